internal import Glibc
internal import ObjectStores
internal import ReplicaCore
internal import Storage

// A snapshot file is a repository with one backup that is not encrypted, as one tar file.

extension Store {
    /// Saves the present state into one file: every key with its history, and the models with their bytes. The file
    /// contains everything that was acknowledged before the call, and gets its name once it is whole and durable.
    ///
    /// - Parameters:
    ///   - withChunks: false leaves the models' bytes out. They are most of the file. A cluster restored from such a file
    ///     has no bytes of any model.
    ///   - consistency: `.stale` saves what one node has, also at a standby or without a quorum. The file may then lack
    ///     the newest writes.
    ///   - allowsIncomplete: saves the rest if the cluster has lost parts of versions. `SnapshotSummary.lackingModels`
    ///     names them. Otherwise this throws `corrupted`, and leaves no file.
    /// - Throws: `alreadyExists` if there is a file at `path`; `unavailable` where no node can be reached, `corrupted` if what came is not
    ///   what the node named. If the file cannot be written, the error has the detail `file`.
    public func saveSnapshot(
        to path: String, withChunks: Bool = true, consistency: ReadConsistency = .linearizable,
        allowsIncomplete: Bool = false, progress: Backups.Progress? = nil
    ) async throws(HoldfastError) -> SnapshotSummary {
        guard access(path, F_OK) != 0 else {
            throw HoldfastError(.alreadyExists, "The file \(path) exists already. Choose another name.")
        }
        let file = try await SnapshotFile.onDisk(path, failure: "The file \(path) cannot be written. ") {
            try TarStore(creating: path, threads: BackupThreads.normal.work.pool)
        }
        var options = BackupOptions()
        if !withChunks { options.exclude = ["*"] }
        do throws(HoldfastError) {
            return try await Backups.working(in: path + ".partial") { () throws(HoldfastError) in
                let draft = try await draft(options, consistency, in: path + ".partial")
                // Every changed byte of the file must be found, and a packed object has bits that change nothing.
                let repository = try await Repository.create(
                    Vault(file, key: nil, threads: .normal), at: path, isPacked: false)
                let backup = try await repository.backUp(
                    draft, options, toleratesLoss: true, progress: BackupMeter(progress))
                var summary = try await SnapshotFile(repository: repository, backup: backup).summary()
                guard summary.lackingModels.isEmpty || allowsIncomplete else {
                    throw HoldfastError(
                        .corrupted,
                        "Nothing was saved, because the cluster lacks parts of \(summary.lackingModels.inWords). Push that "
                            + "again. To save all the rest now, add --allow-incomplete.")
                }
                summary.fileBytes = try await SnapshotFile.onDisk(path, finishing: file)
                return summary
            }
        } catch {
            await file.abandon()
            throw error
        }
    }
}

extension HoldfastNode {
    /// Reads a snapshot file and checks every byte of it. Changes nothing. `SnapshotSummary.lackingModels` names the
    /// versions that the cluster had lost when it was saved.
    ///
    /// - Throws: `notFound`, or `corrupted` for a file that is damaged, cut off or no snapshot.
    public static func inspectSnapshot(at path: String) async throws(HoldfastError) -> SnapshotSummary {
        let early = try await LaneThread.run("hf-upgrade") { () throws(HoldfastError) in
            try SnapshotUpgrade.inspect(path)
        }
        if let early { return early }
        return try await SnapshotFile.checked(path).summary()
    }

    /// Makes a data directory of a snapshot file, as `Backups.restore` does. A damaged file touches nothing.
    /// `SnapshotSummary.lackingModels` names the versions that the new cluster cannot deliver.
    ///
    /// - Parameters:
    ///   - directory: none, or an empty one.
    ///   - id: the node's ID.
    ///   - endpoint: where it will be reached, `HOST:PORT`.
    ///   - cluster: the cluster's name; nil keeps the old one.
    ///   - secret: empty nodes with this `NodeConfiguration.secretFile` join the restored cluster by themselves.
    ///     The secret also gives the first administrator's token. Use a new one.
    ///   - allowUnencrypted: lets a directory that is not encrypted take the data of an encrypted cluster.
    /// - Throws: `alreadyExists` if the directory is not empty. It is then left as it is. `incompatible` if a newer
    ///   release wrote the file. Also `notFound`, `corrupted` and `resourceExhausted`.
    public static func restoreSnapshot(
        at path: String, directory: String, id: UInt64, endpoint: String, cluster: String? = nil,
        secret: FoundingSecret? = nil, allowUnencrypted: Bool = false
    ) async throws(HoldfastError) -> SnapshotSummary {
        let early = try await LaneThread.run("hf-upgrade") { () throws(HoldfastError) in
            try SnapshotUpgrade.restore(
                path, into: directory, node: id, endpoint: endpoint, cluster: cluster, secret: secret)
        }
        if let early { return early }
        let file = try await SnapshotFile.checked(path)
        var summary = try await file.summary()
        var options = RestoreOptions(endpoint: endpoint)
        (options.node, options.cluster, options.allowUnencrypted) = (id, cluster, allowUnencrypted)
        let result = try await Restoration(plan: RestorePlan(file.backup), reader: file.repository, secret: secret)
            .restore(
                into: directory, options)
        (summary.lineage, summary.cluster, summary.members) = (result.clusterID, result.cluster, [id])
        summary.lackingModels =
            result.excludedVersions + (result.lacksOrphan == true ? [BackupContents.Version.orphanLabel] : [])
        return summary
    }
}

/// The one backup in a file.
private struct SnapshotFile {
    let repository: Repository
    let backup: BackupManifest

    /// Opens a file, and reads every object in it.
    static func checked(_ path: String) async throws(HoldfastError) -> SnapshotFile {
        let file = try await onDisk(path) { try TarStore(reading: path, threads: BackupThreads.normal.work.pool) }
        let damaged = HoldfastError(
            .corrupted, "\(path) is damaged or cut off. Use another backup.", details: ["file": path])
        do throws(HoldfastError) {
            let vault = Vault(file, key: nil, threads: .normal)
            guard let repository = try await Repository.open(vault, at: path) else { throw damaged }
            let (catalog, inventory) = (try await repository.catalog(), try await repository.remember())
            let copies = Array(inventory.all)
            // Beside the objects, there are the head, the manifest and the claim.
            guard let backup = catalog.backups.first, try await vault.list("").count == copies.count + 3,
                try await repository.hasObjects(of: backup.id),
                try await repository.claim(of: backup.id) != nil
            else { throw damaged }
            try await forEach(copies, window: BackupLimits.window) { (copy) throws(HoldfastError) in
                guard try await repository.read(copy, bytesMax: BackupLimits.largeBytesMax) != nil else {
                    throw damaged
                }
            }
            return SnapshotFile(repository: repository, backup: backup)
        } catch {
            throw error.isDamage || error.code == .invalidArgument ? damaged : error
        }
    }

    func summary() async throws(HoldfastError) -> SnapshotSummary {
        let (contents, inventory) = (try await repository.contents(of: backup), try await repository.remember())
        var names: Set<String> = []
        for list in contents.versions.compactMap(\.list) {
            names.formUnion(try await repository.chunks(in: list).map(\.name))
        }
        let leftOut = contents.versions.filter { $0.list == nil }
        let bytes = names.reduce(0) { $0 + (inventory.sound($1)?.bytes ?? 0) }
        var summary = SnapshotSummary(
            try SnapshotManifest.decode(contents.state.bytes),
            fileBytes: (repository.vault.store as? TarStore)?.bytes ?? 0,
            chunks: leftOut.reduce(names.count) { $0 + Int(clamping: $1.chunks) }, present: names.count,
            chunkBytes: backup.exclude.isEmpty ? bytes : nil)
        if backup.exclude.isEmpty {
            summary.lackingModels = leftOut.filter { !$0.deleted || $0.isOrphan }.map(\.label)
        }
        return summary
    }

    /// Opens the caller's own file. An error has the detail `file`.
    static func onDisk(_ path: String, failure: String = "", _ open: @escaping @Sendable () throws -> TarStore)
        async throws(HoldfastError)
        -> TarStore
    {
        do throws(HoldfastError) {
            return try await BackupThreads.normal.run(open)
        } catch {
            throw HoldfastError(error.code, failure + error.message, details: ["file": path])
        }
    }

    /// Gives the file its name, and returns its size.
    static func onDisk(_ path: String, finishing file: TarStore) async throws(HoldfastError) -> UInt64 {
        do throws(Refusal) {
            return try await file.finish()
        } catch {
            throw HoldfastError(error, details: ["file": path])
        }
    }
}
