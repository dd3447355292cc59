internal import Primitives
public import HoldfastBase
internal import ObjectStores
internal import ReplicaCore

/// Where a repository of backups is, and what opens it.
public struct BackupLocation: Codable, Sendable {
    /// The access key of an S3 bucket.
    public struct Credentials: Codable, Sendable {
        /// What `AWS_ACCESS_KEY_ID` holds.
        public var accessKey: String
        /// What `AWS_SECRET_ACCESS_KEY` holds.
        public var secretKey: String
        /// What `AWS_SESSION_TOKEN` holds, if the credentials are temporary.
        public var sessionToken: String?

        /// Credentials from their parts.
        public init(accessKey: String, secretKey: String, sessionToken: String? = nil) {
            (self.accessKey, self.secretKey, self.sessionToken) = (accessKey, secretKey, sessionToken)
        }
    }

    /// `file:///PATH`, or `s3://BUCKET/PREFIX?endpoint=URL`.
    public var url: String
    /// The text of a key file of `age`; nil for a repository that is not encrypted.
    public var key: String?
    /// Nil for a directory.
    public var credentials: Credentials?

    /// A location from its parts; they are checked when it is used.
    public init(url: String, key: String?, credentials: Credentials? = nil) {
        (self.url, self.key, self.credentials) = (url, key, credentials)
    }

    /// A new random key.
    public static func newKey() -> String { AgeKey().text }
}

/// Which older objects a backup relies on. Every backup lists all that it needs, whatever its kind.
public enum BackupKind: String, Codable, Sendable, CaseIterable {
    /// It relies on any object in the repository.
    case incremental
    /// It relies only on the objects of the last full backup.
    case differential
    /// It relies on no object of another backup.
    case full
}

/// How well a backup is proven. Each level includes those before it.
public enum BackupLevel: String, Codable, Sendable, CaseIterable, Comparable {
    /// Everything that describes the backup can be read.
    case metadata
    /// Every object is listed with its size.
    case existence
    /// A share of the bytes was read and has its hashes.
    case sample
    /// All bytes were.
    case all
    /// The backup was restored, and the copy has served a model and taken a write.
    case drill

    /// Whether the left level proves less.
    public static func < (left: BackupLevel, right: BackupLevel) -> Bool {
        allCases.firstIndex(of: left) ?? 0 < allCases.firstIndex(of: right) ?? 0
    }
}

/// How one backup is made.
public struct BackupOptions: Codable, Sendable {
    /// Which older objects it relies on.
    public var kind = BackupKind.incremental
    /// Names of models, or prefixes with `*`, whose bytes are left out. The cluster adds those of its schedule.
    public var exclude: [String] = []
    /// The highest speed; 0 for that of the schedule, or for no limit.
    public var bytesPerSecond: UInt64 = 0
    /// A program file to keep in the backup. A node keeps its own: see `NodeConfiguration.program`.
    public var program: String?

    /// An incremental backup of everything.
    public init() {}

    /// Throws `invalidArgument` for patterns that cannot be used.
    package static func check(exclude: [String]) throws(HoldfastError) {
        guard exclude.count <= BackupLimits.patternsMax else {
            throw HoldfastError(
                .invalidArgument, "A backup can leave out \(BackupLimits.patternsMax) patterns. Use a common prefix.")
        }
        for pattern in exclude {
            guard
                pattern == "*"
                    || Names.isModel(pattern.hasSuffix("*") ? pattern.dropLast() + "x" : pattern)
            else {
                throw HoldfastError(
                    .invalidArgument,
                    "'\(pattern.prefix(100))' is no model's name and no prefix. Write it like 'team-a/*'.")
            }
        }
    }
}

/// How far a backup, a restore or a verification is.
public struct BackupProgress: Codable, Sendable, Hashable {
    /// The objects that are to be moved, as far as they are known yet.
    public var objects = 0
    /// Those that are done.
    public var doneObjects = 0
    /// The bytes that were moved.
    public var bytes: UInt64 = 0
    /// Whether the work waits for other work on the same repository. The figures are then those of that work.
    public var isWaiting = false

    package init() {}
}

/// One backup.
public struct BackupSummary: Codable, Sendable, Hashable {
    /// 16 hex digits.
    public var id: String
    /// The name of the cluster that it is of.
    public var cluster: String
    /// The ID of that cluster. Both sites of a pair have the same one here.
    public var clusterID: String
    /// Which older objects it relies on.
    public var kind: BackupKind
    /// It has every write that was acknowledged before this time, in milliseconds since 1970.
    public var timeMilliseconds: UInt64
    /// How long it took.
    public var milliseconds: UInt64
    /// Its revision.
    public var revision: Revision
    /// The chain hash after that revision.
    public var hash: String
    /// The patterns of the models that it leaves out.
    public var exclude: [String]
    /// The versions that it holds, without deleted ones.
    public var versions: Int
    /// The bytes of all objects that it needs.
    public var bytes: UInt64
    /// The bytes of those that it had to send.
    public var sentBytes: UInt64
    /// The release that wrote it.
    public var release: String
    /// The highest level that it has passed; nil for none.
    public var proven: BackupLevel?
    /// Why it has failed a verification; nil if it has not.
    public var damage: String?
    /// True if it has writes that a forced promotion has given up; nil if the repository does not show that.
    public var isGivenUp: Bool?
    /// The versions that it lacks because the cluster had lost parts of them; nil unless it is incomplete. After 64
    /// versions, `*@*` stands for the rest.
    public var lackingVersions: [String]?
    /// True if the backup lacks an orphan's weights, and nil otherwise. Such a backup still counts as complete.
    public var lacksOrphan: Bool?

    package init(_ backup: BackupManifest, proven: BackupLevel? = nil, damage: String? = nil) {
        (id, cluster, clusterID, kind) = (backup.id, backup.cluster, backup.timeline.owner.hex, backup.kind)
        (timeMilliseconds, milliseconds) = (backup.time, backup.milliseconds)
        (revision, hash, exclude, versions) = (backup.revision, backup.hash.hex, backup.patterns, backup.versions)
        lackingVersions = backup.lacking.isEmpty ? nil : backup.lacking
        lacksOrphan = backup.dropped?.contains(BackupContents.Version.orphanLabel) == true ? true : nil
        (bytes, sentBytes, release) = (backup.bytes, backup.sentBytes, backup.release)
        (self.proven, self.damage) = (proven, damage)
    }
}

/// A stretch of time in which every moment can be restored. Times are milliseconds since 1970.
public struct MomentRange: Codable, Sendable, Hashable {
    /// As in `BackupSummary`.
    public var clusterID: String
    /// Tells the sites and epochs of one cluster apart. It is the one in which the range ends.
    public var timeline: String
    /// The time of its first backup.
    public var fromMilliseconds: UInt64
    /// Every write that was acknowledged before this time can be restored.
    public var keysUntilMilliseconds: UInt64
    /// The same for the bytes of models. It is earlier while a new version is on its way, and 0 if every backup of
    /// the range is incomplete.
    public var modelsUntilMilliseconds: UInt64
    /// Its first revision.
    public var fromRevision: Revision
    /// Its last revision.
    public var throughRevision: Revision
    /// The ID of its newest backup.
    public var lastBackup: String?
    /// The first of its revisions that a forced promotion has given up; nil for none.
    public var givenUpFromRevision: Revision?
    /// The freed versions that some of its moments list, and that no backup has; nil for none.
    public var unsavedVersions: [UnsavedVersion]?

    /// A version that a restore of some revisions lacks.
    public struct UnsavedVersion: Codable, Sendable, Hashable {
        /// `NAME@VERSION`.
        public var version: String
        /// The first of these revisions.
        public var fromRevision: Revision
        /// The last one.
        public var throughRevision: Revision
    }
}

/// What a repository holds.
public struct BackupCatalog: Codable, Sendable {
    /// Oldest first.
    public var backups: [BackupSummary]
    /// The IDs of backups whose manifests are damaged.
    public var unreadable: [String]
    /// Oldest first. Between two ranges there is a gap.
    public var ranges: [MomentRange]
    /// For each level, the time of the newest backup that has passed this level or a higher one.
    public var provenMilliseconds: [String: UInt64]
    /// How long the cluster's bucket keeps a freed version for a backup that lacks its bytes; nil without a bucket.
    public var bucketGraceMillisecondsMax: UInt64?
}

/// Everything in one backup.
public struct BackupDetails: Codable, Sendable {
    /// One version of a model.
    public struct Version: Codable, Sendable {
        /// The model's name.
        public var name: String
        /// Its version.
        public var version: String
        /// The aliases that named it.
        public var aliases: [String]
        /// The hash of its manifest: equal roots are equal models.
        public var root: String
        /// The bytes of all its files.
        public var bytes: UInt64
        /// Whether it was deleted, and could still be undeleted.
        public var isDeleted: Bool
        /// Whether the backup has only its name and its hashes.
        public var isLeftOut: Bool

        package init(
            name: String, version: String, aliases: [String], root: String, bytes: UInt64, isDeleted: Bool,
            isLeftOut: Bool
        ) {
            self.name = name
            self.version = version
            self.aliases = aliases
            self.root = root
            self.bytes = bytes
            self.isDeleted = isDeleted
            self.isLeftOut = isLeftOut
        }
    }

    /// Its line in the catalog.
    public var backup: BackupSummary
    /// The size of the keys with their history.
    public var rowBytes: UInt64
    /// By name and version.
    public var versions: [Version]
    /// The settings of each member, by its ID.
    public var nodes: [String: [String: String]]
    /// Whether it has the program that wrote it.
    public var hasProgram: Bool

    package init(
        backup: BackupSummary, rowBytes: UInt64, versions: [Version], nodes: [String: [String: String]],
        hasProgram: Bool
    ) {
        self.backup = backup
        self.rowBytes = rowBytes
        self.versions = versions
        self.nodes = nodes
        self.hasProgram = hasProgram
    }
}

/// What a verification has found.
public struct BackupVerdict: Codable, Sendable {
    /// The level. A sample that has read everything counts as `all`.
    public var level: BackupLevel
    /// The IDs of the backups that have passed.
    public var passed: [String] = []
    /// What is wrong with each of the others.
    public var failed: [String: String] = [:]
    /// Whether damage in the archive has taken some moments away.
    public var hasDamagedArchive = false
    /// The revisions at which gaps in the archive begin; nil for none. A gap comes from a paused schedule or a lost piece.
    /// Revisions before the oldest piece, and moments that the schedule no longer keeps, do not count.
    public var archiveGaps: [Revision]?
    /// The version that a drill has loaded.
    public var loadedModel: String?
    /// How many versions the backup of a drill leaves out; nil for none.
    public var excludedVersions: Int?
    /// How many of those the drill has found in the cluster's bucket; nil if it had no bucket to look in.
    public var versionsInBucket: Int?
    /// Versions that the backup of a drill leaves out, and that the drill has not looked for in the bucket, as after
    /// their deletion. Nil for none.
    public var uncheckedVersions: [String]?
    /// Versions that a drill could not restore, because its backup is incomplete. Nil for none.
    public var lackingVersions: [String]?
    /// The backups that have passed, but lack versions that the cluster had lost. Nil for none.
    public var incomplete: [String]?
    /// Says that the check has read another history than that of its cluster. Nil otherwise.
    public var warning: String?
    /// How much it has read.
    public var readBytes: UInt64 = 0
    /// How long it took.
    public var milliseconds: UInt64 = 0
    /// Why the proof could not be written into the repository; nil if it was.
    public var unrecorded: String?

    package init(level: BackupLevel) {
        self.level = level
    }

    /// Whether nothing is wrong.
    public var hasPassed: Bool { areBackupsWhole && archiveGaps == nil }

    /// Whether nothing is wrong, except perhaps for gaps between the backups.
    package var areBackupsWhole: Bool { !hasFoundDamage && lackingVersions == nil }

    package var hasFoundDamage: Bool { !failed.isEmpty || hasDamagedArchive }
}

/// Which state to get out of a repository. With nothing set, it is the newest one.
public struct RestorePoint: Codable, Sendable {
    /// The ID of a backup, or its first four digits or more. Without a moment, this means exactly that backup.
    public var backup: String?
    /// A moment by its time, in milliseconds since 1970.
    public var milliseconds: UInt64?
    /// A moment by its revision.
    public var revision: Revision?
    /// The last moment that the archive has.
    public var isLatest: Bool
    /// Without an ID, take the newest backup that has `model`, and nothing from the archive.
    package var isBackupAlone = false
    package var model: String?

    /// A point from its parts.
    public init(backup: String? = nil, milliseconds: UInt64? = nil, revision: Revision? = nil, isLatest: Bool = false) {
        (self.backup, self.milliseconds, self.revision, self.isLatest) = (backup, milliseconds, revision, isLatest)
    }

    package var hasMoment: Bool { milliseconds != nil || revision != nil || isLatest }
}

/// What the restored node is to be.
public struct RestoreOptions: Sendable {
    /// Its ID.
    public var node: UInt64 = 1
    /// Where it will be reached, `HOST:PORT`.
    public var endpoint: String
    /// The name of the new cluster.
    public var cluster: String?
    /// Whether to restore the rest if the repository lacks something.
    public var allowsMissing = false
    /// Whether a directory that is not encrypted may take the backup of an encrypted cluster.
    public var allowUnencrypted = false
    /// Fetches only the models, for a node that will join the restored cluster.
    public var isForJoining = false
    /// How the models lie in the new directory. A backup from before feature version 4 is restored raw.
    public var chunkForm = ChunkForm.raw
    /// The highest speed; 0 for no limit.
    public var bytesPerSecond: UInt64 = 0
    /// An empty prefix that takes the models in place of the disk. The new cluster owns it. Without a key, the restore
    /// makes one, and keeps it in the directory for the next attempt.
    public var bucket: BackupLocation?
    /// Hears the key that the restore has made for `bucket`, before anything is stored with it.
    public var onBucketKey: (@Sendable (String) -> Void)?

    /// Options for the first node of a new cluster.
    public init(endpoint: String) { self.endpoint = endpoint }
}

/// What a restore has made.
public struct RestoreResult: Codable, Sendable {
    /// The backup that it began with.
    public var backup: BackupSummary
    /// The name of the new cluster, and its new ID.
    public var cluster: String
    /// Its new ID.
    public var clusterID: String
    /// The restored revision.
    public var revision: Revision
    /// The chain hash after it.
    public var hash: String
    /// Its time, in milliseconds since 1970.
    public var lastWriteMilliseconds: UInt64
    /// Why the state is older than the one that was asked for; nil if it is not.
    public var shortfall: String?
    /// Warns that the restored data may lack writes or parts of deleted versions, or may come from another cluster or
    /// history. Nil otherwise.
    public var warning: String?
    /// Whether a claim kept others from deleting what the restore was reading.
    public var isProtected: Bool
    /// How many versions can be pulled.
    public var versions = 0
    /// The bytes that were fetched.
    public var bytes: UInt64 = 0
    /// Versions that were left out on request. Nobody can pull them, or the next two kinds, until they are pushed again.
    public var excludedVersions: [String] = []
    /// Versions that no backup has saved yet.
    public var unsavedVersions: [String] = []
    /// Versions of which the repository has lost parts.
    public var damagedVersions: [String] = []
    /// True if the repository lacks an orphan's weights, and nil otherwise.
    public var lacksOrphan: Bool?
    /// The address of the saved cluster's bucket, which may have the versions that the backup lacks; nil without one.
    public var bucket: String?
    /// The address of `RestoreOptions.bucket`. The new cluster uses it in place of `bucket`.
    public var newBucket: String?
    /// Its key, if the restore has made one. Somebody must save it.
    public var bucketKey: String?
    /// The only versions that a drill had room for; nil for all.
    package var keptVersions: [String]?

    package init(
        backup: BackupSummary, cluster: String, clusterID: String, revision: Revision, hash: String,
        lastWriteMilliseconds: UInt64, shortfall: String? = nil, isProtected: Bool
    ) {
        self.backup = backup
        self.cluster = cluster
        self.clusterID = clusterID
        self.revision = revision
        self.hash = hash
        self.lastWriteMilliseconds = lastWriteMilliseconds
        self.shortfall = shortfall
        self.isProtected = isProtected
    }
}
