/// What `BucketKeeper` needs besides the services of a node.
package protocol BucketServices: Sendable {
    associatedtype Node: Services

    var node: Node { get }
    /// A number that nobody has drawn before.
    func random() -> UInt64
    /// The bucket of a record. Throws if this node lacks its key.
    func open(_ record: BucketRecord) async throws(Refusal) -> any OpenBucket
    /// Those of the chunks that some member has on its disk.
    func obtainable(_ chunks: [ChunkID]) async throws(Refusal) -> [ChunkID]
    /// Whether a reader at this node needs the chunk, whatever the rows say.
    func isHeld(_ chunk: ChunkID) -> Bool
    /// Whether this cluster runs on copies of another one's directories; nil if that is not known yet.
    /// If this node does, it calls `BucketKeeper.forgetEarlierTokens` first.
    func isCopy(of record: BucketRecord) async throws(Refusal) -> Bool?
    /// Whether a member has had every chunk on its disk since this `BucketRecord.leaving` began.
    func hasEverything(_ member: UInt64, leaving: [UInt64]) async -> Bool
    /// For each version, the backups that list it and lack its bytes. A repository that cannot be read counts as one.
    func backups(lacking versions: [StoredVersion]) async -> [[String]]
    /// Whether the leader must read a chunk's whole object before it trusts it. This is true while a full check runs,
    /// and for the chunks that the last one found damaged.
    func needsFullRead(_ chunk: ChunkID) -> Bool
    /// Whether an import runs. It may come to need any object before the next renewal of the hold.
    var isImporting: Bool { get }
    /// The leader has renewed its hold, or has failed twice.
    func noteRenewal(_ result: Result<BucketLedger, Refusal>, of record: BucketRecord, forImport: Bool)
    /// Why the leader cannot delete what is due; nil if it can.
    func noteSweep(_ failure: Refusal?)
    /// Why the leader cannot bring the records of versions up to date; nil if it can.
    func noteRecording(_ failure: Refusal?)
}

/// A bucket with its key. It may lose, repeat and delay any put and any deletion.
package protocol OpenBucket: Sendable {
    func name(of object: BucketObject) -> String
    func name(of claim: BucketClaim) -> String
    func claims() async throws(Refusal) -> [BucketClaim]
    func put(_ claim: BucketClaim) async throws(Refusal)
    /// Puts a chunk from another object, or else from some member's disk, and reads it back. Nil if it gets no bytes.
    func store(_ object: BucketObject, from source: BucketObject?) async throws(Refusal) -> BucketRow?
    /// How many of these chunks to store at once; nil leaves that to the settings.
    func window(for chunks: [ChunkID]) async -> Int?
    /// Reads an object. Nil if it is missing, damaged or archived.
    func row(of object: BucketObject) async throws(Refusal) -> BucketRow?
    /// Reads a few bytes of an object, and compares its size.
    func isReadable(_ row: BucketRow) async throws(Refusal) -> Bool
    func list(of chunk: ChunkID) async throws(Refusal) -> [ListedObject]
    /// The objects of the chunks in one part, or of all chunks.
    func list(_ part: BucketPart?) async throws(Refusal) -> [ListedObject]
    func delete(_ names: [String]) async throws(Refusal)

    // Holds and records.

    func names(below prefix: String) async throws(Refusal) -> [String]
    /// Nil if there is none. Throws `corrupted` if it is damaged or archived.
    func document(at name: String) async throws(Refusal) -> [UInt8]?
    func put(_ document: [UInt8], at name: String) async throws(Refusal)
    func keyedHash(_ bytes: [UInt8]) -> UInt64
    /// The `keyedHash` of the chunk of a listed object.
    func tag(inName name: String) -> UInt64
    /// The server's clock at its last answer; nil if it does not say.
    var serverMilliseconds: UInt64? { get }
}

/// The chunks that begin with the same twelve bits. The names of their objects begin alike too, so a listing and the
/// rows can be compared part by part.
package struct BucketPart: Sendable, Hashable {
    package static let all = (0..<4_096).map(BucketPart.init)

    package let number: UInt64

    private init(_ number: Int) { self.number = UInt64(number) }
    package init(of chunk: ChunkID) { number = chunk.word0 >> 52 }

    var first: ChunkID { ChunkID(number << 52, 0, 0, 0) }
    var last: ChunkID { ChunkID(number << 52 | .max >> 12, .max, .max, .max) }
}

/// One line of a listing.
package struct ListedObject: Sendable {
    package var name: String
    package var generation: UInt64
    package var random: UInt64
    /// Nil if it is archived.
    package var readableBytes: UInt64?

    package init(name: String, generation: UInt64, random: UInt64, readableBytes: UInt64?) {
        (self.name, self.generation, self.random, self.readableBytes) = (name, generation, random, readableBytes)
    }
}

/// The pace of a `BucketKeeper`.
package struct BucketSettings: Sendable {
    /// How long a version waits before it is stored, unless a cache is full.
    package var delayMilliseconds: UInt64 = 600_000
    /// How often the bucket is listed, and how long after one reading of all objects the next begins.
    package var checkMilliseconds: UInt64 = 7 * 86_400_000
    package var readBytesPerSecond: UInt64 = 4 << 20
    /// The share of the objects that such a reading takes.
    package var readPercent: UInt64 = 100
    /// How long a marked object stays, and how long at most for a backup.
    package var graceMilliseconds = KeptTimes.graceDefault
    package var graceMillisecondsMax = KeptTimes.graceMaxDefault
    /// False for a process that only opens the directory, and knows nothing of its node's grace period.
    package var knowsGrace = true
    /// False for the copy that a drill makes.
    package var holds = true
    /// How often the leader sees whether the state asks for work, and how often it looks without a reason.
    package var tickMilliseconds: UInt64 = 100
    package var lookMilliseconds: UInt64 = 30_000
    /// Up to so many objects, one listing covers all parts.
    package var listedAtOnceMax: UInt64 = 200_000
    /// Objects under way at once, and objects in one batch of puts.
    package var window = 8
    package var batch = 32

    package init() {}

    /// The same with the grace periods that the cluster has stored.
    package func following(_ state: ReplicatedState) -> BucketSettings {
        let times = state.keptTimes
        var settings = self
        settings.graceMilliseconds = times.grace ?? graceMilliseconds
        settings.graceMillisecondsMax = times.graceMax ?? graceMillisecondsMax
        if times.grace != nil || state.featureVersion >= FeatureVersion.sixth && !times.isInherited {
            settings.knowsGrace = true
        }
        return settings
    }

    /// How often the leader renews its hold, and how often it looks for objects that are due.
    var holdMilliseconds: UInt64 { min(max(graceMilliseconds / 10, 200), 10_000) }
    var sweepMilliseconds: UInt64 { min(max(graceMilliseconds / 4, 500), 6 * 3_600_000) }
    /// The most that one renewal adds to the clock.
    var stepMillisecondsMax: UInt64 { max(2 * holdMilliseconds, 1_000) }

    /// Whether a span has passed. The clock may have been one step behind at its beginning.
    func isOver(_ span: UInt64, since: UInt64, at clock: UInt64) -> Bool {
        clock >= since.plus(span).plus(stepMillisecondsMax)
    }

    /// The listings that cover so many objects; nil stands for all chunks.
    package func parts(for objects: UInt64) -> [BucketPart?] { objects > listedAtOnceMax ? BucketPart.all : [nil] }
}

extension OpenBucket {
    package func window(for chunks: [ChunkID]) async -> Int? { nil }
}
