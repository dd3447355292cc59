package import HoldfastBase
internal import NIOCore
package import ObjectStores
internal import ReplicaCore

// Trying out what a store really does. Its documentation and its configuration do not count.
extension Vault {
    /// Whether the store removes an object when it is asked to.
    func deletes() async throws(HoldfastError) -> Bool {
        var (tried, name) = ([String](), "")
        do throws(HoldfastError) {
            name = try await putProbe(ByteBuffer(), tried: &tried)
        } catch {
            // A full store is the best reason to delete. The deletion itself will tell.
            guard error.code == .resourceExhausted else { throw error }
            return true
        }
        do throws(HoldfastError) {
            try await delete(tried)
        } catch {
            guard error.code == .permissionDenied else { throw error }
        }
        return try await list(name).isEmpty
    }

    /// Writes through this vault and reads through `other`, which has its own connections to the same place.
    /// Throws if backups would not be safe there.
    ///
    /// - Parameter holdsChunks: the findings are for the home of chunks, and not for backups.
    package func probe(beside other: Vault, at address: StoreAddress, holdsChunks: Bool = false)
        async throws(HoldfastError) -> (
            deletes: Bool, findings: [String]
        )
    {
        let deletes = try await deletes()
        let isBucket = if case .s3 = address { true } else { false }
        // What cannot be deleted stays for ever, so there are fewer tries then.
        let count = deletes && isBucket ? try Self.testObjects() : 10
        var (tried, name) = ([String](), "")
        var fault: String?
        // One at a time: beside other writes, a listing that lags by one change would go unnoticed.
        for _ in 0..<count where fault == nil {
            let bytes = ByteBuffer(string: Repository.newRun())
            name = try await putProbe(bytes, tried: &tried)
            if try await other.list(name).map(\.bytes) != [UInt64(bytes.readableBytes)] {
                fault =
                    "does not list an object at once after it has taken it. A clean-up could then delete what is still needed"
            } else if try await other.get(name, bytesMax: 4_096) != bytes {
                fault = "gives back other bytes than it has taken"
            }
        }
        let keepsVersions = self.keepsVersions
        let takesSecondWrite = try await overwrites(name, replacing: false)
        var allowsReplacing = true
        if !deletes { allowsReplacing = try await overwrites(name, replacing: true) }
        if deletes { try await delete(tried) }
        if let fault {
            throw HoldfastError(.incompatible, "\(address) \(fault). Choose another place, or make it consistent.")
        }
        var findings = ["It listed and returned all \(count) test objects at once."]
        let hasPassingCredentials = (store as? S3Store)?.hasPassingCredentials == true
        func passing(_ effect: String, _ verb: String) -> String {
            "WARNING: The credentials are temporary, and Holdfast cannot renew them. \(effect) when they expire. "
                + "Give every node a cloud role, \(CredentialOrigin.commandVariable) or "
                + "\(CredentialOrigin.fileVariable), and run \(verb) again without AWS_ACCESS_KEY_ID."
        }
        if holdsChunks {
            if keepsVersions {
                findings.append(
                    "It keeps versions. To free space, add a rule that removes old versions and delete markers.")
            }
            if hasPassingCredentials { findings.append(passing("Evicted models cannot be read", "'bucket set'")) }
            return (deletes, findings)
        }
        switch (deletes, keepsVersions) {
        case (true, true):
            findings.append(
                "It keeps versions, so a deletion only hides an object. To free space, add a rule that removes old "
                    + "versions. Until then, as-of=TIME in the URL shows what was deleted or overwritten.")
        case (true, false):
            findings.append(
                "It allows deletions, so old backups are removed. A thief with an administrator's token could remove them too."
            )
        case (false, _):
            let thieves =
                keepsVersions
                ? "It keeps versions, so as-of=TIME in the URL shows what was overwritten."
                : allowsReplacing
                    ? "Against thieves, it must also keep what is overwritten." : "It also refuses to overwrite."
            findings.append("It refuses deletions, so no space is ever freed. " + thieves)
        }
        if takesSecondWrite { findings.append("It lets an object be overwritten. Holdfast does not depend on that.") }
        if !isBucket { findings.append("If it is on NFS, mount it with the option noac on every node.") }
        if hasPassingCredentials { findings.append(passing("Backups stop", "init")) }
        return (deletes, findings)
    }

    /// The number of objects that test a new bucket. Each costs three requests.
    private static func testObjects() throws(HoldfastError) -> Int {
        guard let (name, text) = S3Environment.process.first("HOLDFAST_S3_TEST_OBJECTS") else { return 200 }
        guard let count = Int(text), (10...1_000).contains(count) else {
            throw HoldfastError(.invalidArgument, "\(name) is '\(text)'. Set it to a number from 10 to 1000.")
        }
        return count
    }

    /// Stores a test object, and returns its name. Each attempt adds a new name to `tried`.
    private func putProbe(_ bytes: ByteBuffer, tried: inout [String]) async throws(HoldfastError) -> String {
        try await untilAnswered { () throws(HoldfastError) in
            let name = "probes/" + Repository.newRun()
            tried.append(name)
            try await put(name, bytes)
            return name
        }
    }

    /// Whether the store takes a write to a name that it has already.
    private func overwrites(_ name: String, replacing: Bool) async throws(HoldfastError) -> Bool {
        do throws(HoldfastError) {
            try await untilAnswered { () throws(HoldfastError) in
                try await put(name, ByteBuffer(), replacing: replacing)
            }
            return true
        } catch {
            guard error.code == .alreadyExists || error.code == .permissionDenied else { throw error }
            return false
        }
    }
}
