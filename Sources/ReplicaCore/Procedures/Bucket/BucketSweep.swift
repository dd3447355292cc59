/// One pass that deletes objects: what is asked for, what it must spare, and what it has done.
///
/// Invariant: what it spares once, it spares to its end. So a later look at the bucket can only keep more.
package struct BucketSweep: Sendable {
    package enum Reach: Sendable {
        /// What has waited for its grace period.
        case due
        /// The versions that `delete --now` has freed, and abandoned puts.
        case erased
        /// Everything that nobody needs.
        case all
    }

    /// A version with a record, which this cluster does not keep.
    package struct Version: Sendable {
        package var stored: StoredVersion
        var entries: [RecordedVersion.Entry]
        /// Whether `delete --now` had freed it before this sweep has announced anything.
        let wasErased: Bool
        /// Whether this cluster has freed it, whatever the record says.
        package let isFreedHere: Bool
        /// Whether its record lacks chunks. Release 0.2.0 forgot those before it had deleted their objects.
        package let isPartial: Bool
        /// Whether the sweep is meant to remove it.
        package var isChosen: Bool
        /// Whether it stays because another version has its name too, in the bucket or in the rows.
        package var isAmbiguous = false
        /// The backups that list it, and lack its bytes.
        package var backups: [String] = []
        package var bytes: UInt64 = 0
        /// Whether the sweep deletes one of its objects. The bytes of that one may count for another version.
        package var losesObjects = false
        /// Whether a version that the cluster keeps has some of its chunks too.
        package var hasKeptChunks = false
        /// Why other objects of it stay.
        package var obstacles: Set<Obstacle> = []

        /// Whether its record says that somebody has deleted it.
        package var isDeleted: Bool { entries.last?.state.isDeleted == true }
        /// Whether its record says that a rejoin has undone it.
        package var isOrphaned: Bool { entries.last?.state == .orphaned }
    }

    package enum Obstacle: Sendable {
        /// Another cluster holds the object.
        case held
        /// A reader still has its chunk.
        case inUse
        /// No version has its chunk, but an open upload or an orphan does.
        case unpublished
        /// Its put may still be under way.
        case arriving
        /// Its version was deleted after the sweep had begun to list objects.
        case late
        /// A version that only the bucket has needs it.
        case shared
        /// Kept versions have all its chunks. Once these are freed, only its record keeps the chunks for a backup.
        case backedUp
        /// This owner has not marked it, so only an operator's purge removes it.
        case unmarked
    }

    let reach: Reach
    /// Versions that go although nobody has deleted them, and holds that do not count.
    package var names: [String] = []
    package var endedHolds: [UInt64] = []
    /// Limits `names` to the versions with these `contentID`s. Without it, a shared name means only deleted versions.
    package var contents: [UInt64] = []
    /// The only versions that may go, if somebody has confirmed a list.
    package var confirmed: [String]?
    package var isDry = false

    package internal(set) var versions: [UInt64: Version] = [:]
    /// The versions whose damaged records it has written again.
    package internal(set) var repaired: [String] = []
    package internal(set) var holders: Set<UInt64> = []
    package internal(set) var objects: UInt64 = 0
    package internal(set) var bytes: UInt64 = 0
    package internal(set) var heldObjects: UInt64 = 0
    /// Counts the puts that may still arrive although their versions are freed.
    package internal(set) var arrivingObjects: UInt64 = 0
    /// Counts the objects that no row, mark or record explains. They may be those of an erased version.
    package internal(set) var unknownObjects = 0

    /// A full bucket takes no record, and only deleting makes room again.
    package var isBucketFull = false
    /// The records that it has tried to replace by one in the state `removing`.
    var announced: Set<RecordedVersion.Entry> = []

    /// Whether an operator's sweep has had its first look at the records.
    var hasChosen = false
    var holdsEverything = false
    var heldEras: Set<UInt64> = []
    var heldVersions: Set<UInt64> = []
    /// Tags of chunks: those that other clusters hold, those of versions that stay, and those of the chosen ones.
    var held: Set<UInt64> = []
    var spared: Set<UInt64> = []
    var chosen: [UInt64: [UInt64]] = [:]

    package init(_ reach: Reach) { self.reach = reach }

    /// Why the object of a chunk must stay, if so.
    func obstacle(tag: UInt64, generation: UInt64) -> Obstacle? {
        if holdsEverything || heldEras.contains(generation >> 32) || held.contains(tag) { return .held }
        return spared.contains(tag) ? .shared : nil
    }

    /// Leaves a version alone that has come back since an earlier look.
    mutating func release(_ key: UInt64) {
        guard versions.removeValue(forKey: key)?.isChosen == true else { return }
        spared.formUnion(chosen.filter { $0.value.contains(key) }.keys)
    }

    mutating func note(_ obstacle: Obstacle, tag: UInt64) {
        if obstacle == .held { heldObjects += 1 }
        if obstacle == .arriving { arrivingObjects += 1 }
        for key in chosen[tag] ?? [] { versions[key]?.obstacles.insert(obstacle) }
    }

    /// An object that several versions share counts for the first one.
    mutating func noteDeleted(tag: UInt64, bytes: UInt64) {
        objects += 1
        self.bytes += bytes
        if let key = chosen[tag]?.first { versions[key]?.bytes += bytes }
        for key in chosen[tag] ?? [] { versions[key]?.losesObjects = true }
    }
}

extension BucketSweep {
    /// Whether the operator has named this version.
    package func isNamed(_ version: StoredVersion) -> Bool {
        version.isAmong(names) && (contents.isEmpty || contents.contains(version.contentID))
    }
}
