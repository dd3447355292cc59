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
    /// - Parameters:
    ///   - holdsChunks: the findings are for the home of chunks, and not for backups.
    ///   - check: the caller's own test. It gets the name of a test object.
    package func probe(
        beside other: Vault, at address: StoreAddress, holdsChunks: Bool = false,
        check: (String) async throws(HoldfastError) -> Void = { _ in }
    ) async throws(HoldfastError) -> (deletes: Bool, findings: [String]) {
        let deletes = try await deletes()
        let isBucket = if case .s3 = address { true } else { false }
        // What cannot be deleted stays for ever, so there are fewer tries then.
        let count = deletes && isBucket ? try Self.testObjects() : 10
        var (tried, name, bytes) = ([String](), "", ByteBuffer())
        var fault: String?
        // One at a time: beside other writes, a listing that lags by one change would go unnoticed.
        for _ in 0..<count where fault == nil {
            bytes = ByteBuffer(string: Repository.newRun())
            name = try await putProbe(bytes, tried: &tried)
            if try await other.list(name).map(\.bytes) != [UInt64(bytes.readableBytes)] {
                fault =
                    "does not list an object at once after it has taken it. A clean-up could then delete what is still needed"
            } else if try await other.get(name, bytesMax: 4_096) != bytes {
                fault = "gives back other bytes than it has taken"
            }
        }
        var refusal = fault.map {
            HoldfastError(.incompatible, "\(address) \($0). Choose another place, or make it consistent.")
        }
        do throws(HoldfastError) {
            try await requireLasting(at: address, isSuspected: true)
            try await other.requireLasting(at: address, isSuspected: false)
            if refusal == nil { try await check(name) }
        } catch {
            // The test objects go first.
            refusal = refusal ?? error
        }
        let takesSecondWrite = try await overwrites(name, replacing: false)
        var allowsReplacing = true
        if !deletes { allowsReplacing = try await overwrites(name, replacing: true) }
        if deletes { try await delete(tried) }
        if let refusal { throw refusal }
        // A server may name versions and keep none, so only a read of what is gone counts.
        let isGone = deletes || allowsReplacing
        var (keepsVersions, givesVersions) = (false, false)
        if let server = store as? S3Store, server.namesVersions, isGone {
            givesVersions = try await asking { () throws(Refusal) in
                try await server.givesVersion(of: name, with: bytes)
            }
            keepsVersions = givesVersions ? true : try await hidesDeletions()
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
                    "It \(givesVersions ? "keeps" : "may keep") versions. To free space, add a rule that removes old versions and delete markers."
                )
            }
            if hasPassingCredentials { findings.append(passing("Evicted models cannot be read", "'bucket set'")) }
            return (deletes, findings)
        }
        switch (deletes, givesVersions) {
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
                givesVersions
                ? "It keeps versions, so as-of=TIME in the URL shows what was overwritten."
                : allowsReplacing
                    ? "Against thieves, it must also keep what is overwritten." : "It also refuses to overwrite."
            findings.append("It refuses deletions, so no space is ever freed. " + thieves)
        }
        if keepsVersions, !givesVersions {
            findings.append(
                "It names versions, but did not give an old version of a test object back. Either it keeps none, or "
                    + "these credentials lack s3:ListBucketVersions or s3:GetObjectVersion.")
        }
        if takesSecondWrite { findings.append("It lets an object be overwritten. Holdfast does not depend on that.") }
        if !isBucket { findings.append("If it is on NFS, mount it with the option noac on every node.") }
        if hasPassingCredentials { findings.append(passing("Backups stop", "init")) }
        return (deletes, findings)
    }

    /// Throws if a rule of the bucket deletes current objects. New backups and versions use old objects.
    private func requireLasting(at address: StoreAddress, isSuspected: Bool) async throws(HoldfastError) {
        let rule = try await asking { () throws(Refusal) in
            try await (store as? S3Store)?.expiringRule(isSuspected: isSuspected)
        }
        guard let rule else { return }
        throw HoldfastError(
            .preconditionFailed,
            "The lifecycle rule \(rule) expires the objects at \(address), so the server would delete data that is still "
                + "needed. Remove that rule, limit it to noncurrent versions, or choose a prefix that it does not cover."
        )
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
