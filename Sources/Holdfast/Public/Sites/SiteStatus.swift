/// A cluster's part in a pair of sites, as its leader knows it.
public struct SiteStatus: Codable, Sendable, Equatable {
    /// What a site is.
    public enum Role: String, Codable, Sendable, CaseIterable {
        /// Belongs to no pair.
        case alone
        /// Takes writes; the other site follows.
        case primary
        /// Follows, and takes no writes.
        case standby
        /// Was a primary, and neither writes nor follows.
        case fenced
    }

    /// How the other site is reached.
    public enum Link: String, Codable, Sendable, CaseIterable {
        /// There is no other site.
        case none
        /// The last poll was answered.
        case connected
        /// The last poll was answered, and an operator has paused the link.
        case paused
        /// It does not answer, or the link carries nothing for the reason in `linkFault`.
        case unreachable
        /// The two have different histories: `rejoin` is needed.
        case diverged
        /// The primary's feed no longer reaches back to where this site is.
        case reseedRequired
        /// Because of that, this site is being brought to what the primary is: until that is over it stays what it was.
        case seeding
    }

    /// How far a seed is.
    public struct Seeding: Codable, Sendable, Equatable {
        /// The primary's revision that this site arrives at.
        public var revision: Revision
        /// Rows written so far.
        public var rows: UInt64
        /// Their bytes.
        public var bytes: UInt64
        /// Ranges of keys that are the same on both sites.
        public var sameRanges: UInt64
        /// Ranges of keys that differed.
        public var changedRanges: UInt64
    }

    /// How far the copy of one version is.
    public struct Copying: Codable, Sendable, Equatable {
        /// `NAME@VERSION`.
        public var model: String
        /// The size of its files.
        public var bytes: UInt64
        /// How much of it the standby's leader has stored.
        public var fetchedBytes: UInt64
    }

    /// What the standby's leader has fetched from the primary since that node started.
    public struct Traffic: Codable, Sendable, Equatable {
        /// The bytes of the chunks.
        public var chunkBytes: UInt64
        /// What has really crossed the link for them: packed, or as differences.
        public var wireBytes: UInt64
    }

    /// What this site is.
    public var role: Role
    /// The epoch that the role belongs to; 0 while alone.
    public var epoch: UInt64
    /// 32 hex digits; empty while alone.
    public var lineage: String
    /// How the other site is reached.
    public var link: Link
    /// Why the link carries nothing, although somebody answers at the addresses of the other site; nil otherwise.
    public var linkFault: String?
    /// The latest revision here.
    public var revision: Revision
    /// As the other site said last; nil if it never did.
    public var peerRevision: Revision?
    /// The role of the other site, as it said last; nil if it never did.
    public var peerRole: Role?
    /// Revisions that the standby lacks, as far as is known.
    public var missingEntries: UInt64?
    /// About so many bytes of the feed, chunks not counted; nil where the primary keeps nothing for the standby any more.
    public var missingBytes: UInt64?
    /// For a standby: how much may be lost if the primary disappeared now, as a time. Nil if that is unknown, or if
    /// versions are missing.
    public var recoveryPointSeconds: Double?
    /// Published versions, `NAME@VERSION`, that may lack chunks here: no quorum of this site's nodes reports that it
    /// has them all. At most one hundred are listed. Their chunks come from the other site. If that site is lost, they
    /// may be lost too.
    public var missingVersions: [String] = []
    /// On a primary: bytes that may be written before a standby that does not move must be seeded anew; nil if nothing is kept for it.
    public var retentionHeadroomBytes: UInt64?
    /// On a standby whose primary's feed does not reach back to it: what it is being brought to; nil otherwise.
    public var seeding: Seeding?
    /// The version that this standby is copying from the primary, if any.
    public var copying: Copying?
    /// A primary has it from its standby, up to a second late. Nil if that has not said it.
    public var traffic: Traffic?
    /// Where the other site is, `HOST:PORT` each.
    public var peer: [String]
    /// A switchover is under way here.
    public var isFrozen: Bool
    /// The highest epoch heard of.
    public var epochSeen: UInt64 = 0
    /// Whether another cluster was enrolled in place of this one. Then this site accepts no writes and follows nobody.
    public var isReplaced = false
    /// Why the standby does not take the primary's next revisions, although the primary answers. Empty if it does.
    public var obstacle = ""
    /// The last drill here; nil if there never was one.
    public var lastDrill: SiteDrillResult?
    /// How fast chunks cross while this site is the standby.
    public var pace = LinkPace()
    /// What of it is in force now, in bytes a second; nil for as fast as it goes.
    public var rateBytesPerSecond: UInt64?

    /// What keeps an isolated primary from writing.
    public var fencing: String { "epochs: an isolated primary learns of another only when it hears of it" }
}

extension SiteStatus {
    /// The most addresses, or versions, that a node lists.
    static let namesMax = 128

    /// Refuses a status that no sound node sends.
    func checked() throws(HoldfastError) -> SiteStatus {
        guard max(peer.count, missingVersions.count) <= Self.namesMax,
            (0...Double(UInt64.max) / 1e9).contains(recoveryPointSeconds ?? 0),
            pace.windows.allSatisfy({ min($0.fromMinute, $0.belowMinute) >= 0 })
        else {
            throw HoldfastError(.incompatible, "The node's status has a list that is too long, or an impossible time.")
        }
        _ = try lastDrill?.checked()
        return self
    }
}
