package import HoldfastBase
package import NIOCore
package import RaftCore
package import ReplicaCore

/// What the chunk plane of a node needs of the command plane beside it.
package protocol CommandPlane: Sendable {
    /// This node and this life of its disk.
    var node: NodeID { get }
    var incarnation: Incarnation { get }
    /// The index up to which rows are applied here.
    var appliedIndex: LogIndex { get }
    /// Whether everything that the log held at the start is applied; nothing is swept before.
    var isCaughtUpWithStart: Bool { get }
    /// The leader, as far as this node knows.
    var leader: NodeID? { get }
    /// The members of the active configuration as applied here.
    var members: Members { get }
    /// The uploads that are open as applied here.
    var openUploads: [UploadInfo] { get }
    /// Whether the rows here are not to be relied on: nothing is received, vouched for or swept by them.
    var isQuarantined: Bool { get }
    /// Whether another site may have what no member has.
    var hasOtherSite: Bool { get }
    /// The bucket as applied here; nil if there is none.
    var bucket: BucketRecord? { get }
    /// Reads the applied rows; blocks the calling thread on disk reads.
    func withRows<R: Sendable>(_ body: (borrowing any RowReader) throws -> R) throws -> R
    /// Returns when `appliedIndex` is at least `index`.
    func waitApplied(_ index: LogIndex, deadline: NIODeadline) async throws(HoldfastError)
    /// Returns when, on this leader, no configuration change is unapplied; throws `unavailable` at the deadline.
    func waitForMembers(deadline: NIODeadline) async throws(HoldfastError)
    /// Proposes through whoever leads and returns the outcome of the apply.
    func propose(_ command: Command, deadline: NIODeadline) async throws(HoldfastError) -> Outcome
}

extension CommandPlane {
    package var isQuarantined: Bool { false }
    package var hasOtherSite: Bool { false }
    package var bucket: BucketRecord? { nil }
}

/// What the chunk plane of a node asks of the bucket.
package protocol BucketPlane: Sendable {
    /// The raw bytes of a row's object, checked against the chunk's name.
    ///
    /// - Throws: `notFound` if the object is missing, damaged or archived, and otherwise `ChunkFault.bucketFailed`.
    func read(_ row: BucketRow, of record: BucketRecord) async throws(HoldfastError) -> ByteBuffer
    /// Reads and checks a chunk from any object except `known`. Nil if the bucket has no other.
    func search(_ id: ChunkID, besides known: BucketObject?, of record: BucketRecord) async throws(HoldfastError)
        -> ByteBuffer?
    /// Throws if the server has lost sight of the whole bucket. Then it has not lost each object.
    func requireClaims(of record: BucketRecord) async throws(HoldfastError)
    /// What all reads fail with now.
    var outage: HoldfastError? { get }
    /// Whether this node has the key, and knows of no outage.
    func works(_ record: BucketRecord) -> Bool
    /// Asks to find out soon whether the bucket still answers.
    func suspect()
}

/// What the chunk plane of a node asks of the other nodes.
package protocol PeerPlane: Sendable {
    /// Sends a chunk message and returns the answer; throws `unavailable` where the peer cannot be reached.
    func ask(_ node: NodeID, _ request: ChunkRequest, deadline: NIODeadline) async throws(HoldfastError) -> ChunkAnswer
    /// Sends a chunk message without an answer; dropped where the peer cannot be reached.
    func tell(_ node: NodeID, _ request: ChunkRequest)
    /// Reads a chunk from a peer over a bulk connection. `base` is the chunk that the peer has tried to subtract.
    func fetch(_ id: ChunkID, from node: NodeID, takesDelta: Bool, deadline: NIODeadline) async throws(HoldfastError)
        -> (chunk: WireChunk, base: ChunkID?)
}
