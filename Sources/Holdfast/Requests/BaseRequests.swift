internal import ChunkReplication
internal import NIOCore
internal import ReplicaCore

/// Requests that find the bases of differences. See `ChunkBases`.
enum BaseRequests {
    /// The version that a push should pair its chunks with. One that the sender may not pull is answered like one that
    /// does not exist, and is no refusal.
    static let find = Request(
        "model.base", ModelQuestion.self, answers: PushBase.self, for: .somewhere(.push), isOfPrimary: true)
    /// The bases of these chunks, as far as you still have them.
    static let pairs = Request("site.pairs", PairQuestion.self, answers: PairList.self, for: .otherSite)

    static var handlers: [Handler] {
        [
            .read(find) { (asked, view, call) throws(HoldfastError) in
                try NameRules.check(asked.name)
                if let version = asked.version { try NameRules.check(version: version) }
                let now = call.parts.state.now
                let isUsed = now.site.peer != nil || now.members.everyone.count > 1
                guard call.rights.allows(.model(.pull, asked.name)) else { return PushBase(isUsed: isUsed) }
                let found = try RequestService.rows { () throws(RowError) in try view.model(asked.name, asked.version) }
                return PushBase(model: found?.isDeleted == false ? found : nil, isUsed: isUsed)
            },
            .task(pairs) { (asked, call) async throws(HoldfastError) in
                let keeper = call.parts.chunks.keeper
                let lengths = await keeper.lengths(of: asked.chunks)
                return try await keeper.readers.run { () throws(HoldfastError) in
                    var list = PairList(lengths: lengths)
                    for id in asked.chunks {
                        guard let base = try keeper.rows({ try ChunkBases.base(of: id, rows: $0) }),
                            try keeper.isNamed(base), try keeper.holds(base)
                        else { continue }
                        list.pairs.append(PairList.Pair(chunk: id, base: base))
                    }
                    return list
                }
            },
        ]
    }
}

struct PushBase: Codable, Sendable {
    var model: ModelVersion?
    /// Whether the cluster has another site or several members, and takes `ChunkBases`.
    var isUsed: Bool
}

struct PairQuestion: Codable, Sendable {
    /// So many IDs fit into one input.
    static let chunksMax = 128

    var chunks: [ChunkID]
}

struct PairList: Codable, Sendable {
    struct Pair: Codable, Sendable {
        var chunk: ChunkID
        var base: ChunkID
    }

    var pairs: [Pair] = []
    /// The length of each chunk of the question, if it is known. Release 0.2.0 leaves this out.
    var lengths: [Int?]?
}
