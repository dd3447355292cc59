internal import HoldfastBase
internal import Logging
internal import NIOCore
internal import RaftCore
internal import ReplicaCore
internal import Synchronization

/// Reads chunks from other members, as deltas where that is quicker. The peer chooses the base.
final class PeerReader: Sendable {
    private let keeper: ChunkKeeper
    private let peers: any PeerPlane
    private let logger: Logger
    private let choices = Mutex<[NodeID: DeltaChoice]>([:])

    init(keeper: ChunkKeeper, peers: any PeerPlane, logger: Logger) {
        (self.keeper, self.peers, self.logger) = (keeper, peers, logger)
    }

    /// The bytes of a chunk, not checked yet. If they come from a delta, `base` says so.
    func read(_ id: ChunkID, from source: NodeID, takesDelta: Bool) async throws(HoldfastError) -> (
        bytes: ByteBuffer, base: ChunkID?
    ) {
        let begun = NIODeadline.now()
        let wantsDelta = takesDelta && choices.withLock { $0[source]?.wantsDelta ?? true }
        let (sent, base) = try await peers.fetch(
            id, from: source, takesDelta: wantsDelta, deadline: begun + ChunkLimits.fetchWait)
        guard let base else {
            note(source) { $0.fetchedWhole(sent.wireBytes, in: .now() - begun) }
            return (await sent.raw(), nil)
        }
        let isDelta = sent.wholeBytes == nil
        let bytes = await sent.raw(against: isDelta ? keeper.base(base, logger: logger) : nil)
        guard bytes.readableBytes > 0 else {
            note(source) { $0.wasted() }
            return try await read(id, from: source, takesDelta: false)
        }
        note(source) { $0.fetchedDelta(of: bytes.readableBytes, wireBytes: sent.wireBytes) }
        keeper.packings.received(sent, of: id, base: base, rawBytes: bytes.readableBytes)
        return (bytes, isDelta ? base : nil)
    }

    /// A delta has given wrong bytes. The peer checks its copy of the base, and the scrub finds damage in this node's.
    func doubt(_ base: ChunkID, at source: NodeID) {
        keeper.packings.forget(base)
        note(source) { $0.wasted() }
        peers.tell(source, .suspect(base))
    }

    private func note(_ source: NodeID, _ change: (inout DeltaChoice) -> Void) {
        choices.withLock { change(&$0[source, default: DeltaChoice()]) }
    }
}
