internal import ChunkReplication
internal import NIOCore
internal import Primitives
internal import ReplicaCore
internal import Storage

/// How many new bytes a quorum can still store.
struct PushRoom: Codable, Sendable, Equatable {
    /// Nil if that is not known.
    var bytes: UInt64?
    /// The node whose disk sets this limit.
    var node: UInt64?
    /// Whether that node packs what it stores.
    var isPacked: Bool?
    /// The cluster's feature version. Without it, a client of release 0.3.0 pushes no large manifest.
    var featureVersion: UInt32?

    /// A node that does not answer counts as one with room, so a push is refused only if it cannot succeed.
    init(_ nodes: [ClusterStatus.Node], isQuorum: (Set<UInt64>) -> Bool) {
        var roomiest: Set<UInt64> = []
        for member in nodes.sorted(by: { $0.roomBytes ?? .max > $1.roomBytes ?? .max }) {
            roomiest.insert(member.id)
            guard isQuorum(roomiest) else { continue }
            (bytes, node, isPacked) = (member.roomBytes, member.id, member.packsChunks)
            return
        }
    }
}

extension Store {
    /// Throws before a push begins if its new bytes do not fit. The files
    /// are read only if the whole model does not fit.
    func checkRoom(for plan: PushPlan, progress: (@Sendable (TransferProgress) -> Void)?) async throws(HoldfastError) {
        // To ask all nodes can take longer than to send so little.
        guard plan.totalBytes > ModelLimits.chunkBytesMax else { return }
        let answer = try await router.call(ModelRequests.room, Nothing(), deadline: deadline)
        guard let free = answer.bytes, let node = answer.node, plan.totalBytes > free,
            let deleted = try await deletedBytes(), plan.totalBytes - free > deleted
        else { return }
        let room = free + deleted
        let meter = TransferMeter(totalBytes: plan.totalBytes, phase: .comparing, progress: progress)
        var seen: Set<ChunkID> = []
        var (needed, unread) = (UInt64(0), plan.totalBytes)
        for file in plan.files {
            var offset: UInt64 = 0
            for length in file.layout.chunks.map(UInt64.init) {
                let (id, stored) = try await WorkThreads.models.run { [offset] () throws(HoldfastError) in
                    let bytes = ByteBuffer(bytes: try plan.open(file).read(count: Int(length), at: offset))
                    let packed = answer.isPacked == true ? bytes.packed() : nil
                    return (SHA256.digest(of: bytes), UInt64((packed ?? bytes).readableBytes))
                }
                if seen.insert(id).inserted, try await !leaderHolds(id) { needed += stored }
                offset += length
                unread -= length
                meter.add(length)
                if needed + unread <= room { return }
                guard needed > room else { continue }
                throw HoldfastError(
                    .resourceExhausted,
                    "The model does not fit, so nothing was sent. It needs up to \(ByteSize.text(needed + unread)), and "
                        + "the disk of node \(node) has room for \(ByteSize.roundedDown(room)). Enlarge the disk, or delete "
                        + "versions. See what they cost with: holdfast model list",
                    details: ["node": "\(node)", "roomBytes": "\(room)"])
            }
        }
    }

    /// At most so many bytes come back if a full disk takes all deleted versions; nil if that is not known.
    private func deletedBytes() async throws(HoldfastError) -> UInt64? {
        let deleted: [ModelVersion]
        do throws(HoldfastError) {
            deleted = try await models(includingDeleted: true).filter(\.isDeleted)
        } catch {
            guard error.code == .permissionDenied else { throw error }
            return nil
        }
        var sum: UInt64 = 0
        for (name, models) in Dictionary(grouping: deleted, by: \.name) {
            guard let bytes = try await cost(of: name, models.map(\.version), isNow: false).bytes.first else {
                return nil
            }
            sum += min(bytes, .max - sum)
        }
        return sum
    }

    private func leaderHolds(_ id: ChunkID) async throws(HoldfastError) -> Bool {
        let question = ByteBuffer(bytes: ChunkRequest.locate([id]).encoded())
        switch try ChunkAnswer.decode(try await router.send(.chunkMessage, question, to: .leader, deadline: deadline)) {
        case .bitmap(let bitmap) where bitmap.count == 1: return bitmap[0]
        case .refused(let code, let message, let details):
            throw HoldfastError(HoldfastError.Code(rawValue: code.rawValue) ?? .unavailable, message, details: details)
        default: throw HoldfastError(.incompatible, "The node gave an answer of the wrong kind.")
        }
    }
}
