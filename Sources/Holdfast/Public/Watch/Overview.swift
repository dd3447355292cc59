/// The answer to "is everything all right?", for people and for programs: the document of `holdfast status --json`.
///
/// ```swift
/// let overview = try await store.overview()
/// if overview.level != .ok { print(overview.summary, overview.conditions.map(\.text)) }
/// ```
///
/// The sentences are for people, and a release may change them. A part that could not be had is nil, and its line
/// says why.
public struct Overview: Codable, Sendable {
    /// How bad the worst is. These three are all that there will be.
    public enum Level: String, Codable, Sendable {
        /// Nobody has to do anything.
        case ok
        /// It works, but somebody should look.
        case warning
        /// Somebody is refused, or something may be lost.
        case critical
    }

    /// One part of the cluster, in a few words.
    public struct Line: Codable, Sendable, Hashable {
        /// `nodes`, `models`, `followers`, `site`, `backups`, `disks`, or `bucket` if the cluster has one.
        public var id: String
        /// The same for people.
        public var title: String
        /// What matters most, such as "2 of 3 answer".
        public var value: String
        /// The rest; it may be empty.
        public var detail: String
        /// Whether it shows that something is wrong or unknown.
        public var hasFault: Bool?
    }

    /// What the answering node knows of models and backups.
    public struct Holdings: Codable, Sendable, Hashable {
        /// The models that the caller may pull, without deleted and partial versions.
        public struct Models: Codable, Sendable, Hashable {
            /// How many models there are.
            public var names: Int
            /// How many versions they have.
            public var versions: Int
        }

        /// One repository. Times are those of backups, in milliseconds since 1970, and nil if there is no such backup.
        public struct Backup: Codable, Sendable, Hashable {
            /// The name of the repository.
            public var name: String
            /// The newest backup.
            public var newestMilliseconds: UInt64?
            /// The newest one whose objects were all found.
            public var provenMilliseconds: UInt64?
            /// The newest one that was restored as a test.
            public var restoredMilliseconds: UInt64?
            /// Whether its backups have only the names of models.
            public var isWithoutModels: Bool?
            /// True if it is on the disk of the only node's data, and nil otherwise.
            public var sharesDisk: Bool?
        }

        /// The sum of all `VersionCopies`. A name is `NAME@VERSION`, or `(hidden)` if the caller may not see it. The
        /// counts are of the versions that the caller may pull.
        public struct Copies: Codable, Sendable, Hashable {
            /// The versions that no answering node has, or can read from the bucket.
            public var unavailable: [String]
            /// The same by the word of the other site.
            public var unavailableAtOtherSite: [String]
            /// Why the other site has not said what it has; nil if it has, or if there is none.
            public var otherSiteFailure: String?
            /// How many versions no backup has.
            public var notInBackups: Int
            /// Nil without a bucket.
            public var bucket: Bucket?
        }

        /// What the bucket means for the models.
        public struct Bucket: Codable, Sendable, Hashable {
            /// How many versions were stored there whole.
            public var versions: Int
            /// The nodes that have evicted no version.
            public var independentNodes: [UInt64]
            /// Whether some node has its key.
            public var hasKey: Bool
            /// Whether some node can read it.
            public var isReadable: Bool
            /// When its objects were last seen; nil while that is due after a restore, a take-over or a loss.
            public var listedMilliseconds: UInt64?
        }

        /// Nil if the caller may pull nothing.
        public var models: Models?
        /// By name.
        public var backups: [Backup]
        /// Whether the caller may ask for more, with `Store.backupRepositories`.
        public var maySeeBackups: Bool
        /// Where the versions are; nil from a release before 0.3.0.
        public var copies: Copies?
        /// How long the cluster keeps old values of keys; nil while it has stored no time.
        public var historyMilliseconds: UInt64?
        /// The same for the audit trail.
        public var auditMilliseconds: UInt64?
        /// Names that may mean other weights than their readers think. `Overview.conditions` has them too.
        var doubtfulNames: [Condition]?
        /// The upstreams that gateways cannot reach.
        var outages: [Condition]?
    }

    /// The followers of the models that the caller may pull, at both sites.
    public struct Followers: Codable, Sendable, Hashable {
        /// All of them.
        public var count: Int
        /// Those that report, and do not serve what their alias names.
        public var behind: Int
        /// Those that have stopped reporting.
        public var silent: Int
        /// Those that report an error.
        public var failing: Int
        /// Whether some may be missing, because a node could not tell.
        public var isPartial: Bool
    }

    /// The cluster's name; empty if no node answered.
    public var cluster = ""
    /// When this was found out, by the caller's clock: milliseconds since 1970.
    public var timeMilliseconds: UInt64
    /// The worst severity of the conditions. It is also critical without a leader, and at a standby without a primary.
    public var level = Level.critical
    /// Whether it works, and how many more nodes may fail.
    public var summary = ""
    /// Whether this site takes writes now. A standby takes none.
    public var takesWrites = false
    /// How many more voters may fail before the rest is no quorum.
    public var failuresTolerated = 0
    /// One line for each part, always in the same order; none if no node answered.
    public var lines: [Line] = []
    /// What is wrong, the worst first, with what is being done and what to type. What only follows from a lost quorum
    /// is left out.
    public var conditions: [Condition] = []
    /// Nil if no node answered.
    public var status: ClusterStatus?
    /// Nil without a second site.
    public var site: SiteStatus?
    /// What each node that answers has measured.
    public var vitals: [NodeVitals] = []
    /// Whether the cluster acts by itself, and its spares.
    public var automation: Automation?
    /// Models and backups.
    public var holdings: Holdings?
    /// Nil if the caller may pull nothing.
    public var followers: Followers?
}

extension Overview {
    /// The critical overview of a cluster that could not be asked.
    public init(failure: HoldfastError) {
        self.init(timeMilliseconds: WallClock.milliseconds, summary: failure.message)
    }
}
