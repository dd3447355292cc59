package import HoldfastBase
internal import NIOCore
package import ObjectStores
internal import ReplicaCore

// Trying out what a store really does. Its documentation and its configuration do not count.
extension Vault {
    /// Whether the store removes an object when it is asked to.
    func deletes() async throws(HoldfastError) -> Bool {
        let name = "probes/" + Repository.newRun()
        do throws(HoldfastError) {
            try await put(name, ByteBuffer())
        } catch {
            // A full store is the best reason to delete. The deletion itself will tell.
            guard error.code == .resourceExhausted else { throw error }
            return true
        }
        do throws(HoldfastError) {
            try await delete([name])
        } catch {
            guard error.code == .permissionDenied else { throw error }
        }
        return try await list(name).isEmpty
    }

    /// Writes through this vault and reads through `other`, which has its own connections to the same place.
    /// Throws if backups would not be safe there.
    package func probe(beside other: Vault, at address: StoreAddress) async throws(HoldfastError) -> (
        deletes: Bool, findings: [String]
    ) {
        let deletes = try await deletes()
        let isBucket = if case .s3 = address { true } else { false }
        // What cannot be deleted stays for ever, so there are fewer tries then.
        let (prefix, count) = ("probes/\(Repository.newRun())-", deletes && isBucket ? 200 : 10)
        let names = (0..<count).map { prefix + String(1_000 + $0) }
        var fault: String?
        for name in names where fault == nil {
            let bytes = ByteBuffer(string: Repository.newRun())
            try await put(name, bytes)
            if try await other.list(name).map(\.bytes) != [UInt64(bytes.readableBytes)] {
                fault =
                    "does not list an object at once after it has taken it. A clean-up could then delete what a backup needs"
            } else if try await other.get(name, bytesMax: 4_096) != bytes {
                fault = "gives back other bytes than it has taken"
            }
        }
        var refusesSecondWrite = false
        do throws(HoldfastError) {
            try await put(names[0], ByteBuffer())
        } catch {
            guard error.code == .alreadyExists || error.code == .permissionDenied else { throw error }
            refusesSecondWrite = true
        }
        if deletes { try await delete(names) }
        if let fault {
            throw HoldfastError(.incompatible, "\(address) \(fault). Choose another place, or make it consistent.")
        }
        var findings = ["It listed and returned all \(count) test objects at once."]
        findings.append(
            deletes
                ? "It allows deletions, so old backups are removed. A thief with an administrator's token could remove them too."
                : "It refuses deletions, so no space is ever freed. Against thieves, it must also keep what is overwritten."
        )
        if !refusesSecondWrite {
            findings.append("It lets an object be overwritten. Holdfast does not depend on that.")
        }
        if !isBucket { findings.append("If it is on NFS, mount it with the option noac on every node.") }
        if isBucket, deletes { findings.append("If the bucket keeps versions, add a rule that removes old ones.") }
        return (deletes, findings)
    }
}
