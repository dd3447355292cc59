internal import ReplicaCore

/// The bucket that is the home of a cluster's chunks, and the caches in front of it.
public struct BucketStatus: Codable, Sendable, Hashable {
    /// The cache of one member.
    public struct Node: Codable, Sendable, Hashable {
        /// The member's ID.
        public var id: UInt64
        /// If this is false, nothing else is known.
        public var answers: Bool
        /// The bytes of the chunks on its disk; nil while it is counting them.
        public var cacheBytes: UInt64?
        /// Its `NodeConfiguration.cacheBytes`.
        public var cacheBytesMax: UInt64?
        /// The chunks that readers of models have asked it for since its start.
        public var reads: UInt64 = 0
        /// How many of these no member's disk had.
        public var bucketReads: UInt64 = 0
        /// Why it cannot read the bucket, or cannot bring everything back.
        public var trouble: String?
    }

    /// Another cluster that uses the bucket. Nothing is deleted that it may need.
    public struct Hold: Codable, Sendable, Hashable {
        /// It changes with that cluster's leader.
        public var id: String
        /// Whether nobody renews it. It then ends after the grace period.
        public var isSilent: Bool
    }

    /// Where the bucket is.
    public var url: String
    /// False if the cluster only reads there: see `Store.takeOverBucket`.
    public var isOwn: Bool
    /// Whether the nodes are fetching everything, after `Store.leaveBucket`.
    public var isLeaving: Bool
    /// The chunks in the bucket.
    public var objects: UInt64
    /// Their size.
    public var bytes: UInt64
    /// What they take in the bucket, packed and encrypted.
    public var storedBytes: UInt64
    /// About how many bytes of models the bucket lacks.
    public var waitingBytes: UInt64
    /// How long a new version waits, unless a cache is full.
    public var delayMilliseconds: UInt64
    /// Objects that were found missing, damaged or archived, and are not mended yet.
    public var badObjects: UInt64
    /// Why the leader cannot store chunks there; nil if it can.
    public var trouble: String?
    /// When the bucket was set or last listed: milliseconds since 1970. Nil while a listing is due.
    public var listedMilliseconds: UInt64?
    /// How long the regular check takes to read every object; 0 if it is turned off.
    public var readRoundSeconds: UInt64
    /// The members, ascending by ID.
    public var nodes: [Node]

    // A leader of release 0.2.0 gives none of the following.

    /// The objects that wait for their deletion.
    public var markedObjects: UInt64?
    /// What they take.
    public var markedBytes: UInt64?
    /// How long they wait at least.
    public var graceMilliseconds: UInt64?
    /// The other clusters that use the bucket.
    public var holds: [Hold]?
    /// Why the leader cannot renew this cluster's hold; nil if it can.
    public var holdTrouble: String?
    /// The share of the objects that the regular check reads.
    public var scrubPercent: UInt64?
    /// What that check downloads in 30 days, once the bucket has all that waits.
    public var scrubBytesPerMonth: UInt64?
    /// The same for a bucket of 1 TB.
    public var scrubBytesPerMonthAtTerabyte: UInt64?

    /// What the regular check would download in 30 days, from a bucket of this size.
    public static func scrubBytesPerMonth(of bytes: UInt64, with configuration: NodeConfiguration) -> UInt64 {
        BucketSettings(configuration).scrubBytesPerMonth(of: bytes)
    }
}

/// What came of `Store.setBucket` or `Store.takeOverBucket`.
public struct BucketSetup: Codable, Sendable, Hashable {
    /// The address in its canonical form.
    public var url: String
    /// Whether the new key that the caller has proposed is the bucket's key now. Then somebody must save it.
    public var hasSentKey: Bool
    /// What the cluster has found out about the store, in sentences.
    public var findings: [String]
    /// The status just afterwards; nil from a leader of release 0.2.0.
    public var status: BucketStatus?
    /// True if the cluster was already the only owner, so that the take-over changed nothing. Nil otherwise.
    public var wasOwner: Bool?
}

/// What `Store.checkBucket` has found.
public struct BucketCheck: Codable, Sendable, Hashable {
    /// The objects that the cluster needs.
    public var objects: UInt64
    /// A check deletes nothing, but clients of release 0.3.0 need this field.
    var deletedObjects: UInt64 = 0
    /// Objects that are missing, damaged or archived. The leader stores again what a node or the other site has.
    public var badObjects: UInt64
    /// Objects of versions that were freed with `now`, which no purge would erase, because another cluster may need them.
    public var heldObjects: UInt64?
    /// What is wrong, and which deleted versions the bucket still has, in sentences.
    public var findings: [String]?
}

// The bucket of this site. A client of a standby means the standby's, although its writes go to the primary.
// Only the status needs no administrator.
extension Store {
    /// How much the bucket holds, how much waits, and how the caches do; nil if the cluster has no bucket.
    public func bucketStatus() async throws(HoldfastError) -> BucketStatus? {
        try await router.call(BucketRequests.status, Nothing(), deadline: deadline).bucket
    }

    /// Makes an empty prefix of an S3 bucket the home of the chunks. The leader tries the store out, and then moves the
    /// chunks there in the background. For the bucket that the cluster has, this replaces the credentials. Another
    /// cluster's bucket is attached for reading, if the key opens it.
    ///
    /// - Parameters:
    ///   - isKeyNew: the key is only a proposal. A bucket that the cluster has keeps its key.
    ///   - force: moves to a place that lacks some of the cluster's chunks, or to another cluster's bucket.
    /// - Throws: with the detail `mayHaveKeyDetail` if the bucket may have been set with that key.
    public func setBucket(
        _ location: BackupLocation, isKeyNew: Bool = false, force: Bool = false
    ) async throws(HoldfastError) -> BucketSetup {
        try await set(BucketWish(location: location, isKeyNew: isKeyNew, takesOver: false, isForced: force))
    }

    /// The same for a bucket to import from. Throws `notFound`, and changes nothing, if it has no records of versions.
    public func attachBucket(_ location: BackupLocation) async throws(HoldfastError) -> BucketSetup {
        try await set(BucketWish(location: location, isKeyNew: false, takesOver: false, needsRecords: true))
    }

    private func set(_ wish: BucketWish) async throws(HoldfastError) -> BucketSetup {
        var wish = wish
        wish.formerURL = try await bucketStatus()?.url
        let result: Result<BucketSetup, HoldfastError>
        do throws(HoldfastError) {
            result = try await job(BucketRequests.set, wish)
        } catch {
            guard Attempts.isWorthRepeating(error.code) else { throw error }
            throw HoldfastError(
                .outcomeUnknown, "It is not known whether the bucket was set. " + error.message,
                details: [Self.mayHaveKeyDetail: "true"])
        }
        return try result.get()
    }

    /// Lets a restored, recovered or copied cluster write to its bucket. This deletes nothing. The former owner only
    /// reads from then on.
    ///
    /// - Parameter location: a key or credentials that it lacks are those that the cluster has.
    public func takeOverBucket(_ location: BackupLocation) async throws(HoldfastError) -> BucketSetup {
        try await job(BucketRequests.set, BucketWish(location: location, isKeyNew: false, takesOver: true)).get()
    }

    /// Begins to bring every chunk back to every node. When that is done, `bucketStatus` is nil. The objects stay.
    ///
    /// - Throws: `resourceExhausted` if the models do not fit on some node's disk.
    public func leaveBucket() async throws(HoldfastError) { _ = try await job(BucketRequests.leave, Nothing()).get() }

    /// Compares a listing of the bucket with what the cluster needs. It deletes nothing.
    ///
    /// - Parameter readingAll: also reads every object, as fast as the bucket gives them.
    public func checkBucket(readingAll: Bool = false) async throws(HoldfastError) -> BucketCheck {
        try await job(BucketRequests.check, BucketCheckWish(readsAll: readingAll)).get()
    }
}
