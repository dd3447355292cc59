internal import NIOCore
internal import ReplicaCore

// A cluster's repositories for backups. Changing them needs an administrator. Everything else needs the verb `snapshot`.
extension Store {
    /// The detail of an error after which a repository may exist with the key that the caller has sent.
    public static let mayHaveKeyDetail = "mayHaveKey"

    /// The cluster's repositories, by name.
    public func backupRepositories() async throws(HoldfastError) -> [BackupRepository] {
        try await router.call(BackupRequests.repositories, Nothing(), deadline: deadline).repositories
    }

    /// One of the cluster's repositories. The leader does the work, and no key leaves the cluster.
    public func backups(named name: String) -> Backups { Backups(.cluster(ClusterRepository(store: self, name: name))) }

    /// Adds a repository, and makes it if the place has none. For one that the cluster has, this replaces the
    /// credentials, and lets a restored cluster write there again. Every member gets the key and the credentials.
    ///
    /// - Parameters:
    ///   - name: nil for the name that the URL has already, or else `main`.
    ///   - isKeyNew: the key is only a proposal for a repository that is still to be made.
    /// - Throws: `incompatible` for a store whose listings are out of date.
    public func addBackupRepository(
        _ location: BackupLocation, named name: String? = nil, isKeyNew: Bool = false, isPaused: Bool = false
    ) async throws(HoldfastError) -> BackupSetup {
        var hasBegun = false
        do throws(HoldfastError) {
            let wish = RepositoryWish(location: location, isKeyNew: isKeyNew, isPaused: isPaused)
            _ = try await backupRepositories()
            hasBegun = true
            let state = try await job(BackupRequests.add, wish, repository: name ?? "")
            hasBegun = false
            return try state.get()
        } catch {
            guard hasBegun, Attempts.isWorthRepeating(error.code) else { throw error }
            throw HoldfastError(
                .outcomeUnknown, "It is not known whether the repository was added. " + error.message,
                details: [Self.mayHaveKeyDetail: "true"])
        }
    }

    /// Replaces the schedule of a repository.
    ///
    /// - Parameter removing: whether it may remove backups that the old schedule would keep. If not, and it would, nothing changes.
    /// - Returns: those backups.
    public func setBackupSchedule(
        _ schedule: BackupSchedule, of name: String, removing: Bool = false, isDryRun: Bool = false
    ) async throws(HoldfastError) -> [BackupSummary] {
        try await ClusterRepository(store: self, name: name)
            .work(
                BackupRequests.schedule,
                ScheduleWish(schedule: schedule, resumes: false, removes: removing, isDryRun: isDryRun)
            ).backups
    }

    /// Ends the pause of a schedule. This also lets a recovered cluster write to the repository again.
    public func resumeBackups(of repository: BackupRepository) async throws(HoldfastError) {
        var wish = ScheduleWish(schedule: repository.schedule, resumes: true, removes: false, isDryRun: false)
        wish.schedule.isPaused = false
        _ = try await ClusterRepository(store: self, name: repository.name).work(BackupRequests.schedule, wish)
    }

    /// Makes the cluster forget a repository, with its key and credentials. The backups stay where they are.
    public func removeBackupRepository(_ name: String) async throws(HoldfastError) {
        _ = try await ClusterRepository(store: self, name: name).work(BackupRequests.remove, Nothing())
    }

    /// Makes a backup with every write that was acknowledged before the call. If it is interrupted, the next one sends
    /// only what is still missing. The bytes of a repository that the caller has opened pass through this process.
    ///
    /// - Throws: `corrupted` with the names of versions of which no member has all bytes. No backup is listed then.
    public func backUp(
        to backups: Backups, _ options: BackupOptions = BackupOptions(), progress: Backups.Progress? = nil
    ) async throws(HoldfastError) -> BackupSummary {
        try BackupOptions.check(exclude: options.exclude)
        switch backups.place {
        case .cluster(let cluster): return try await cluster.work(BackupRequests.run, options, progress: progress)
        case .direct(let repository):
            return try await Backups.withScratch { (scratch) throws(HoldfastError) in
                let earlier = try await repository.catalog()
                let draft = try await draft(options, .linearizable, in: scratch, after: earlier)
                return BackupSummary(try await repository.backUp(draft, options, progress: BackupMeter(progress)))
            }
        }
    }
}

/// A repository whose key only the cluster has.
struct ClusterRepository: BackupReader {
    let store: Store
    let name: String

    /// Has the leader do a job on this repository.
    func work<Input, Answer>(
        _ request: Request<Job<Input>, JobState<Answer>>, _ input: Input, progress: Backups.Progress? = nil
    ) async throws(HoldfastError) -> Answer {
        try await store.job(request, input, repository: name, progress: progress).get()
    }

    func read(_ object: String, bytesMax: Int) async throws(HoldfastError) -> ByteBuffer {
        var whole = ByteBuffer()
        while true {
            let body = try JSONForm.encode(ObjectSlice(repository: name, object: object, offset: whole.readableBytes))
            let slice = try await store.router.send(
                .backupObject, body, to: .any, deadline: .now() + max(store.timeout, .seconds(60)),
                attempt: .seconds(60))
            if whole.readableBytes == 0 { whole = slice } else { whole.writeImmutableBuffer(slice) }
            guard whole.readableBytes <= bytesMax else { throw Vault.damaged(object) }
            if slice.readableBytes < BackupLimits.sliceBytes { return whole }
        }
    }
}
