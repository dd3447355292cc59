package import HoldfastBase
package import ReplicaCore

/// What a cluster does with a repository by itself. A time or a number of 0 means "none of these".
public struct BackupSchedule: Codable, Sendable, Hashable {
    /// The time between two backups.
    public var everySeconds: UInt64 = 86_400
    /// The time between two full backups.
    public var fullEverySeconds: UInt64 = 0
    /// How often new revisions are archived.
    public var archiveSeconds: UInt64 = 10
    /// For how long every moment can be restored.
    public var keepMomentsSeconds: UInt64 = 14 * 86_400
    /// For so many days that have a backup, the newest one of the day stays.
    public var keepDaily = 14
    /// The same for weeks.
    public var keepWeekly = 8
    /// The same for months.
    public var keepMonthly = 12
    /// How often the existence of all objects is checked.
    public var verifySeconds: UInt64 = 86_400
    /// How many bytes are read then.
    public var sampleBytes: UInt64 = 10_000_000_000
    /// How often the newest backup is restored and tried out.
    public var drillSeconds: UInt64 = 7 * 86_400
    /// Names of models, or prefixes with `*`, whose bytes are left out.
    public var exclude: [String] = []
    /// The highest speed of backups and verifications; 0 for no limit.
    public var bytesPerSecond: UInt64 = 0
    /// While it is paused, the cluster makes, archives, checks and removes nothing by itself.
    public var isPaused = false

    /// The defaults.
    public init() {}

    /// Throws `invalidArgument` for a schedule that cannot work.
    package func check() throws(HoldfastError) {
        let times = [everySeconds, fullEverySeconds, archiveSeconds, keepMomentsSeconds, verifySeconds, drillSeconds]
        guard times.allSatisfy({ $0 <= 100 * 366 * 86_400 }), min(keepDaily, keepWeekly, keepMonthly) >= 0 else {
            throw HoldfastError(.invalidArgument, "A time can be 100 years at most, and no number can be negative.")
        }
        guard archiveSeconds > 0 else {
            throw HoldfastError(
                .invalidArgument, "The archive needs 1 second or more. To turn it off, use --keep-moments 0.")
        }
        try BackupOptions.check(exclude: exclude)
    }

    /// Whether a backup has all models that this schedule wants.
    package func isMet(by backup: BackupManifest) -> Bool { backup.exclude.allSatisfy(exclude.contains) }

    /// Whether a backup was meant to have them. It may be incomplete.
    package func isTried(by backup: BackupManifest) -> Bool { backup.patterns.allSatisfy(exclude.contains) }

    /// The kind of backup that is due; nil if none is. The repository decides, so no two leaders make the same one.
    ///
    /// - Parameters:
    ///   - published: the newest revision that has published a version.
    ///   - hasGap: whether the archive no longer leads on from the newest backup.
    package func dueBackup(in catalog: Catalog, _ timeline: Timeline, published: UInt64, hasGap: Bool, now: UInt64)
        -> BackupKind?
    {
        let own = catalog.backups(of: timeline.owner).filter(isTried)
        if let full = own.last(where: { $0.kind == .full }) ?? own.first,
            Self.isOver(fullEverySeconds, since: full.time, at: now)
        {
            return .full
        }
        guard everySeconds > 0 || keepMomentsSeconds > 0 else { return nil }
        guard let newest = own.last(where: { $0.timeline == timeline }), catalog.verdicts[newest.id]?.damage == nil
        else {
            return .incremental
        }
        let lacksModel = published > newest.revision && Self.isOver(archiveSeconds, since: newest.time, at: now)
        let isDue =
            Self.isOver(everySeconds, since: newest.time, at: now) || (keepMomentsSeconds > 0 && (hasGap || lacksModel))
        return isDue ? .incremental : nil
    }

    /// The verification that is due; nil if none is.
    package func dueProof(in catalog: Catalog, of owner: Lineage, now: UInt64) -> BackupLevel? {
        guard let newest = catalog.backups(of: owner).last else { return nil }
        let own = Set(catalog.withoutOtherHistories.backups(of: owner).map(\.id))
        let proofs = catalog.proofs.filter { ($0.passed + $0.failed.keys).contains(where: own.contains) }
        func isDue(_ seconds: UInt64, _ levels: [BackupLevel]) -> Bool {
            Self.isOver(seconds, since: proofs.last { levels.contains($0.level) }?.time ?? 0, at: now)
        }
        if isDue(verifySeconds, sampleBytes > 0 ? [.sample, .all] : [.existence, .sample, .all]) {
            return sampleBytes > 0 ? .sample : .existence
        }
        // A new backup may have mended the damaged ones.
        if verifySeconds > 0, proofs.last?.failed.isEmpty == false, catalog.verdicts[newest.id] == nil {
            return .existence
        }
        return isDue(drillSeconds, [.drill]) ? .drill : nil
    }

    /// A time far ahead came from a wrong clock, and must not hold the schedule up.
    private static func isOver(_ seconds: UInt64, since time: UInt64, at now: UInt64) -> Bool {
        seconds > 0 && (now >= time ? now - time >= seconds * 1_000 : time - now > max(seconds * 1_000, 600_000))
    }
}

/// One of a cluster's repositories, as the cluster remembers it. This needs no answer from the repository.
public struct BackupRepository: Codable, Sendable {
    /// What the leader last saw there. Times are milliseconds since 1970, and never later than the truth.
    public struct Standing: Codable, Sendable, Hashable {
        /// The ID of the newest backup that has all that the schedule wants.
        public var newest: String?
        /// Its time.
        public var newestMilliseconds: UInt64?
        /// How long it took.
        public var durationMilliseconds: UInt64?
        /// Its size.
        public var bytes: UInt64?
        /// For each level, the time of the newest backup that has passed this level or a higher one.
        public var provenMilliseconds: [String: UInt64] = [:]
        /// Every write before this time can be restored.
        public var restorableMilliseconds: UInt64?
        /// The same for the bytes of models.
        public var modelsRestorableMilliseconds: UInt64?
        /// Whether the last verification found that the archive has lost moments.
        public var hasDamagedArchive = false
        /// Whether the archive lacks revisions that the cluster has forgotten, and no backup has followed yet.
        public var hasGap = false
        /// How many backups are damaged.
        public var damaged = 0
        /// The ID of a newest backup that has disappeared, although this cluster did not forget it.
        public var vanished: String?
        /// Why the last try of each kind of work has failed: `backup`, `archive`, `verification`, `cleanup`, `listing`
        /// or `check of the directory`.
        public var failures: [String: String] = [:]
        /// How many drills of this site have passed.
        public var drillsPassed = 0
        /// How many have failed.
        public var drillsFailed = 0
        /// How long the last one took that passed.
        public var drillMilliseconds: UInt64?
        /// How many versions the last backup lacks at least; nil unless it is incomplete.
        public var lackingVersions: Int?
        /// The lifecycle rule of the bucket that deletes objects of the backups, in quotes.
        public var expiringRule: String?
        /// True if the repository is on the disk of the only node's data, and nil otherwise.
        public var sharesDisk: Bool?
        package var holdings: [BackupHolding]?
        /// True if the newest backup leaves out every model, and else nil.
        package var isWithoutModels: Bool?
        /// The backups and marks of the present timeline are known to be the cluster's own up to this revision.
        package var ownThroughRevision: UInt64?

        package init() {}
    }

    /// What commands call it.
    public var name: String
    /// Where it is.
    public var url: String
    /// What the cluster does there by itself.
    public var schedule: BackupSchedule
    /// False in a cluster that was restored, recovered or copied: it writes nothing there until somebody says so.
    public var isOwn: Bool
    /// False if the repository refuses deletions. The cluster then frees no space there.
    public var deletes: Bool
    /// When it was added, in milliseconds since 1970.
    public var addedMilliseconds: UInt64
    /// What the leader last saw there.
    public var standing: Standing

    package init(
        name: String, url: String, schedule: BackupSchedule, isOwn: Bool, deletes: Bool, addedMilliseconds: UInt64,
        standing: Standing
    ) {
        self.name = name
        self.url = url
        self.schedule = schedule
        self.isOwn = isOwn
        self.deletes = deletes
        self.addedMilliseconds = addedMilliseconds
        self.standing = standing
    }
}

/// What came of adding a repository.
public struct BackupSetup: Codable, Sendable {
    /// The repository.
    public var repository: BackupRepository
    /// Whether the repository has the key that the caller sent. If not, the cluster had its key already.
    public var hasSentKey: Bool
    /// What the store really does, and what follows from that.
    public var findings: [String]

    package init(repository: BackupRepository, hasSentKey: Bool, findings: [String]) {
        self.repository = repository
        self.hasSentKey = hasSentKey
        self.findings = findings
    }
}
