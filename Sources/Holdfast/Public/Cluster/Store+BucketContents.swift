internal import Primitives
internal import ReplicaCore

/// What `Store.purgeBucket` has deleted, or would delete.
public struct BucketPurge: Codable, Sendable, Hashable {
    /// What to purge besides the objects that nobody needs.
    public struct Wish: Codable, Sendable, Hashable {
        /// `NAME` or `NAME@VERSION`: versions that only the bucket has, and that go although nobody has deleted them.
        public var names: [String] = []
        /// Chooses among versions that have one name. `Version.staysBecause` tells their IDs.
        public var content: String?
        /// The IDs of silent holds whose clusters are gone for good.
        public var holds: [String] = []
        /// Erases only the versions that were freed with `now`, and interrupted uploads. All else keeps its grace period.
        public var isErasedOnly: Bool?
        /// Deletes nothing.
        public var isDryRun = false
        /// The only versions that may go, such as those that a dry run has shown to somebody.
        public var confirmed: [String]?

        /// Purges only what nobody needs.
        public init() {}
    }

    /// A version that the bucket has, and the cluster does not keep.
    public struct Version: Codable, Sendable, Hashable {
        /// `NAME@VERSION`, or `NAME (cached files)` for files that the mirror has kept.
        public var name: String
        /// Whether the purge is meant to remove it.
        public var isChosen: Bool
        /// What its deleted objects took. A shared object counts for one version.
        public var bytes: UInt64
        /// Whether any of its objects is deleted, also one that counts for another version.
        public var losesObjects: Bool?
        /// The backups that list it and lack its bytes. Afterwards they cannot bring it back.
        public var backups: [String]
        /// Why some or all of it stays, as a sentence.
        public var staysBecause: String?
    }

    /// Sorted by name.
    public var versions: [Version]
    /// All deleted objects, also those of no recorded version.
    public var objects: UInt64
    /// What they took.
    public var bytes: UInt64
    /// Objects that stay because another cluster may need them.
    public var heldObjects: UInt64
    /// The IDs of these clusters' holds.
    public var holds: [String]
    /// Whether the bucket's versioning keeps copies of deleted objects. Nil if the purge deletes nothing.
    public var keepsOldVersions: Bool?
    /// With `isErasedOnly`: which versions are erased, and why others are not, in sentences.
    public var findings: [String]?
    /// True if something stays that the purge was meant to remove.
    public var isIncomplete: Bool?

    /// The versions that lose objects or their record.
    package var goingVersions: [Version] {
        versions.filter { $0.staysBecause == nil || $0.losesObjects ?? ($0.bytes > 0) }
    }
}

/// What `Store.importFromBucket` has done. Versions are `NAME@VERSION`.
public struct BucketImport: Codable, Sendable, Hashable {
    /// Something that did not come back.
    public struct Failure: Codable, Sendable, Hashable {
        /// A version, a model, or a record that cannot be read.
        public var name: String
        /// Why, in sentences.
        public var reason: String
    }

    /// The versions that came back.
    public var imported: [String]
    /// Those that the cluster had already.
    public var present: [String]
    /// Those that were skipped because somebody had deleted them.
    public var deleted: [String]
    /// Those of the histories that were not chosen.
    public var passedOver: [String]
    /// Everything else.
    public var failed: [Failure]
    /// Why the hold failed when the import began, or nil. Without a hold, the owner may delete imported versions.
    public var holdTrouble: String?
    /// The versions that have become `latest`, because their models had none.
    public var newLatest: [String]?
    /// The imported versions that were the source's `latest`, and whose models keep another one here.
    public var notLatest: [String]?
    /// The models that have no `latest` after the import, although it added versions to them.
    public var withoutLatest: [String]?
}

extension Store {
    /// Deletes the objects that wait for their grace period, and those that other owners have left. It spares what
    /// another cluster holds, and the versions that nobody has deleted. This cannot be undone.
    ///
    /// - Throws: `preconditionFailed` with `losses` if anything would go.
    public func purgeBucket(_ wish: BucketPurge.Wish = .init(), allowingLoss: Bool = false)
        async throws(HoldfastError) -> BucketPurge
    {
        let request = wish.isErasedOnly == true ? BucketRequests.erase : BucketRequests.purge
        guard !allowingLoss, !wish.isDryRun else { return try await job(request, wish).get() }
        var dry = wish
        dry.isDryRun = true
        let plan = try await job(request, dry).get()
        try HoldfastError.refuse(
            losing: plan.goingVersions.map { "the version \($0.name)" }
                + (plan.objects > 0 ? ["\(Wording.count(plan.objects, "object")) in the bucket"] : [])
                + wish.holds.map { "what the cluster with the hold \($0) needs" })
        return plan
    }

    /// Publishes the versions of which the cluster's bucket has records. Their weights stay there. A model without
    /// `latest` gets that of the source. Aliases, tags, policies, keys and tokens do not come back. Call `attachBucket` with the key first.
    ///
    /// - Parameters:
    ///   - names: only these, each `NAME` or `NAME@VERSION`. The second form also brings a deleted version back,
    ///     even if this cluster has freed it.
    ///   - history: decides for the models that went on differently under two owners. Without it, they fail.
    public func importFromBucket(_ names: [String] = [], history: String? = nil) async throws(HoldfastError)
        -> BucketImport
    {
        try await job(BucketRequests.import, BucketImportWish(names: names, history: history)).get()
    }
}
