internal import Glibc
internal import NIOCore
internal import ObjectStores
internal import ReplicaCore
internal import Storage
internal import Synchronization

/// One repository of backups: opened with its key, or one of a cluster's own (`Store.backups(named:)`).
///
/// ```swift
/// let backups = try await Backups(opening: BackupLocation(url: "file:///mnt/backups", key: key))
/// let result = try await backups.restore(into: "./restored", RestoreOptions(endpoint: "10.0.0.1:7001"))
/// await backups.close()
/// ```
/// Every function may be called from any task, and cancelling it is harmless. An error is `unavailable` if the
/// repository does not answer, `permissionDenied` if it refuses, and `corrupted` if it has lost something.
public struct Backups: Sendable {
    /// Hears how far some work is. It is called on any thread.
    public typealias Progress = @Sendable (BackupProgress) -> Void

    enum Place: Sendable {
        case direct(Repository)
        /// The cluster's leader has the key, and does the work.
        case cluster(ClusterRepository)
    }

    let place: Place

    init(_ place: Place) { self.place = place }

    /// Opens a repository without any cluster. Throws `notFound` if there is none, and `unauthenticated` for a wrong key.
    public init(opening location: BackupLocation) async throws(HoldfastError) {
        let (vault, address) = try location.vault(threads: .normal)
        do throws(HoldfastError) {
            guard let repository = try await Repository.open(vault, at: address.description) else {
                throw HoldfastError(
                    .notFound,
                    "There is no repository at \(address). Check the URL"
                        + (address.description.hasPrefix("file:") ? ", and that it is mounted." : ".") + vault.wayBack)
            }
            place = .direct(repository)
        } catch {
            await vault.store.close()
            throw error
        }
    }

    /// Makes a repository that no cluster knows of. Returns what the place really does, and what follows from that.
    public static func create(at location: BackupLocation) async throws(HoldfastError) -> [String] {
        try await location.withVaults { (vault, other, address) throws(HoldfastError) in
            try await vault.makeRoot()
            guard try await vault.list(RepositoryHead.name).isEmpty else {
                throw HoldfastError(.alreadyExists, "\(address) holds a repository already. Choose another place.")
            }
            let findings = try await vault.probe(beside: other, at: address).findings
            _ = try await Repository.create(vault, at: address.description, isPacked: true)
            return findings
        }
    }

    /// Closes the connections.
    public func close() async {
        if case .direct(let repository) = place { await repository.vault.store.close() }
    }

    /// The backups, the moments that can be restored, and how well they are proven.
    public func catalog() async throws(HoldfastError) -> BackupCatalog {
        switch place {
        case .direct(let repository): try await repository.catalog().summary()
        case .cluster(let cluster): try await cluster.work(BackupRequests.list, Nothing())
        }
    }

    /// Everything in one backup.
    public func details(of id: String) async throws(HoldfastError) -> BackupDetails {
        let catalog = try await catalog()
        return try await reading(RestorePoint(backup: id)) { (restoration) throws(HoldfastError) in
            let (contents, base) = (try await restoration.contents(), restoration.plan.base)
            return BackupDetails(
                backup: catalog.backups.first { $0.id == base.id } ?? BackupSummary(base),
                rowBytes: try SnapshotManifest.decode(contents.state.bytes).bytes,
                versions: contents.versions.filter(\.isListed).map {
                    BackupDetails.Version(
                        name: $0.name, version: $0.version, aliases: $0.aliases, root: $0.root.hex, bytes: $0.bytes,
                        isDeleted: $0.deleted, isLeftOut: $0.list == nil)
                }, nodes: contents.nodes, hasProgram: !contents.program.isEmpty)
        }
    }

    /// Removes a backup, and returns the bytes that this has freed. Throws `preconditionFailed` for the newest backup
    /// that is proven, and with `losses` if it has the last copy of writes, or of a version that nobody has deleted.
    public func forget(_ id: String, allowingLoss: Bool = false) async throws(HoldfastError) -> UInt64 {
        switch place {
        case .direct(let repository): try await repository.forget(id, as: nil, allowingLoss: allowingLoss)
        case .cluster(let cluster):
            try await cluster.work(BackupRequests.forget, ForgetWish(id: id, refusesLoss: !allowingLoss)).bytes
        }
    }

    /// Checks backups, and records the proof. Damage is no error: it is in the result.
    ///
    /// - Parameter id: nil for all backups, or for the newest one in a drill.
    public func verify(
        _ level: BackupLevel, of id: String? = nil, progress: Progress? = nil
    ) async throws(HoldfastError) -> BackupVerdict {
        switch place {
        case .direct(let repository):
            try await Self.withScratch { (scratch) throws(HoldfastError) in
                try await Verification(repository: repository, scratch: scratch, progress: BackupMeter(progress)).run(
                    level, of: id)
            }
        case .cluster(let cluster):
            try await cluster.work(BackupRequests.verify, ProofWish(level: level, id: id), progress: progress)
        }
    }

    /// Makes the data directory of the only member of a new cluster. It has a new ID, its revisions leap, and it writes
    /// to no repository until somebody says so. If this is interrupted, the next call goes on.
    ///
    /// - Parameter secret: empty nodes with this `NodeConfiguration.secretFile` join the restored cluster by themselves.
    ///   The secret also gives the first administrator's token. Use a new one.
    /// - Throws: `alreadyExists` for a directory that is not empty; `notFound` for a moment that the repository does
    ///   not have; `corrupted` with what is missing, unless the options allow that.
    public func restore(
        _ point: RestorePoint = RestorePoint(), into directory: String, _ options: RestoreOptions,
        secret: FoundingSecret? = nil, progress: Progress? = nil
    ) async throws(HoldfastError) -> RestoreResult {
        try await reading(point, progress: progress) { (restoration) throws(HoldfastError) in
            var restoration = restoration
            restoration.secret = secret
            if options.bytesPerSecond > 0 { restoration.rate = SendRate(bytesPerSecond: options.bytesPerSecond) }
            do throws(HoldfastError) {
                return try await restoration.restore(into: directory, options)
            } catch {
                guard error.code == .resourceExhausted, options.bucket == nil, !options.isForJoining else {
                    throw error
                }
                throw HoldfastError(
                    error.code,
                    "\(error.message) If the models do not fit on this disk, restore them into a bucket: --bucket URL",
                    details: error.details)
            }
        }
    }

    /// Holds a claim on a state while `body` reads it.
    func reading<Value>(
        _ point: RestorePoint, progress: Progress? = nil, _ body: (Restoration) async throws(HoldfastError) -> Value
    ) async throws(HoldfastError) -> Value {
        let restoration: Restoration =
            switch place {
            case .direct(let repository):
                Restoration(
                    plan: try await repository.plan(point), reader: repository,
                    progress: BackupMeter(progress))
            case .cluster(let cluster):
                Restoration(
                    plan: try await cluster.work(BackupRequests.plan, point), reader: cluster,
                    progress: BackupMeter(progress))
            }
        let result: Result<Value, HoldfastError>
        do throws(HoldfastError) {
            result = .success(try await body(restoration))
        } catch {
            result = .failure(error)
        }
        guard let claim = restoration.plan.claim else { return try result.get() }
        // In a task that is not cancelled. A claim that stays only keeps some space for a week.
        _ = await Task {
            switch place {
            case .direct(let repository): try await repository.release([claim])
            case .cluster(let cluster): _ = try await cluster.work(BackupRequests.release, BackupName(id: claim))
            }
        }.result
        return try result.get()
    }

    /// Removes the temporary directories of all backup work in this process. Call it only when the process is about to
    /// end without waiting for that work.
    public static func removeTemporaryFiles() {
        // Nothing can be done about a failure any more.
        for path in scratches.withLock({ $0 }) { try? RestoreDirectory.remove(path) }
    }

    private static let scratches = Mutex<[String]>([])

    /// Lends `body` a path on this machine where nothing is yet.
    static func withScratch<Value>(
        _ body: (String) async throws(HoldfastError) -> Value
    ) async throws(HoldfastError) -> Value {
        let named = getenv("TMPDIR").map { String(cString: $0) } ?? ""
        let path = (named.isEmpty ? "/var/tmp" : named) + "/holdfast-" + Repository.newRun()
        scratches.withLock { $0.append(path) }
        defer { scratches.withLock { $0.removeAll { $0 == path } } }
        return try await working(in: path) { () throws(HoldfastError) in try await body(path) }
    }

    /// Removes a directory that `body` works in, whatever comes of it.
    static func working<Value>(
        in path: String, _ body: () async throws(HoldfastError) -> Value
    ) async throws(HoldfastError) -> Value {
        let value: Value
        do throws(HoldfastError) {
            value = try await body()
        } catch {
            // The first error is the one to report.
            try? await BackupThreads.normal.run { try RestoreDirectory.remove(path) }
            throw error
        }
        try await BackupThreads.normal.run { try RestoreDirectory.remove(path) }
        return value
    }
}

extension BackupLocation {
    /// Opens the place twice while `body` runs, so that one connection can check the other.
    func withVaults<Value>(
        _ body: (Vault, Vault, StoreAddress) async throws(HoldfastError) -> Value
    ) async throws(HoldfastError) -> Value {
        let ((first, address), (second, _)) = (try vault(threads: .normal), try vault(threads: .normal))
        let result: Result<Value, HoldfastError>
        do throws(HoldfastError) {
            result = .success(try await body(first, second, address))
        } catch {
            result = .failure(error)
        }
        for each in [first, second] { await each.store.close() }
        return try result.get()
    }

    /// The store with its key. This touches neither disk nor network.
    ///
    /// - Parameter warn: gets a message if a renewal fails. Without it, the error shows when the credentials expire.
    func vault(
        threads: BackupThreads, warn: @escaping @Sendable (String) -> Void = { _ in }
    ) throws(HoldfastError) -> (Vault, StoreAddress) {
        do throws(Refusal) {
            let address = try StoreAddress(parsing: url)
            let store: any ObjectStore
            switch address {
            case .directory(let path): store = DirectoryStore(path: path, threads: threads.work.pool)
            case .s3(let bucket): store = self.store(in: bucket, threads: threads, warn: warn)
            }
            return (Vault(store, key: try key.map(AgeKey.init(parsing:)), threads: threads), address)
        } catch {
            throw HoldfastError(error)
        }
    }
}
