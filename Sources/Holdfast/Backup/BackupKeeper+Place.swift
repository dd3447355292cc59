internal import NIOCore
internal import ObjectStores
internal import ReplicaCore
internal import Synchronization

// What `backup init` has tried may change: somebody adds a rule to the bucket, or a node to the cluster.
extension BackupKeeper {
    /// Keeps the standing up to date on these, until the task is cancelled.
    func watchPlace() async {
        var shared = (members: [UInt64](), until: NIODeadline.distantPast)
        repeat {
            await noteExpiry()
            await noteDisk()
            let members = node.state.members.everyone
            if members != shared.members || shared.until < .now(), await isShared() {
                shared = (members, .now() + .seconds(60))
            }
        } while await node.sleeps(.seconds(5))
    }

    /// Notes whether a rule of the bucket deletes objects.
    func noteExpiry() async {
        guard let store = repository.vault.store as? S3Store else { return }
        do throws(Refusal) {
            let rule = try await store.expiringRule(isSuspected: standing.expiringRule != nil)
            state.withLock { if $0.duty != nil { $0.standing.expiringRule = rule } }
        } catch {
            node.log(.debug, "The leader could not read the rules of a repository.", ["reason": error.message])
        }
    }

    /// Notes whether one disk has both the only node's data and its backups.
    private func noteDisk() async {
        var sharesDisk = false
        if node.state.members.everyone.count == 1, case .directory(let path)? = try? StoreAddress(parsing: settings.url)
        {
            let data = node.directory.layout.root
            sharesDisk = await repository.vault.threads.compute { BackupDirectory(path: path).sharesDisk(with: data) }
        }
        state.withLock { [sharesDisk] in if $0.duty != nil { $0.standing.sharesDisk = sharesDisk ? true : nil } }
    }

    /// Whether every member has confirmed that it sees the directory. A member that does not is a failure in the standing.
    private func isShared() async -> Bool {
        guard case .directory(let path)? = try? StoreAddress(parsing: settings.url) else { return true }
        // If the leader cannot read the directory itself, its other work reports that.
        if node.state.members.everyone.count > 1, (try? await requireRepository()) == nil { return false }
        let hasAllAnswers = try? await recording("check of the directory") { () throws(HoldfastError) in
            try await service.requireShared(path, object: RepositoryHead.name, in: repository.vault)
        }
        return hasAllAnswers == true
    }
}
