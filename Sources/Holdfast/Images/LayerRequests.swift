internal import ChunkReplication
internal import ModelFiles
internal import NIOCore
internal import ReplicaCore

/// The request for the digests of a version's image.
enum LayerRequests {
    struct Question: Codable, Sendable {
        var name: String
        var version: String
        var root: String
        /// Whether the leader should begin to read the version if the digests are not known.
        var computes: Bool
    }

    struct Answer: Codable, Sendable {
        /// Nil while they are not known.
        var digests: [String]?
    }

    static let digests = Request(
        "model.layers", Question.self, answers: Answer.self, for: .somewhere(.pull), on: { .model(.pull, $0.name) },
        at: .leader)

    /// The same without a quorum. The node reads the version itself if it must, and the cluster keeps nothing.
    static let digestsHere = Request(
        "model.layersHere", Question.self, answers: Answer.self, for: .somewhere(.pull), on: { .model(.pull, $0.name) })

    static var handlers: [Handler] {
        [
            .task(digests) { (asked, call) async throws(HoldfastError) in try await answer(asked, call, keeps: true) },
            .task(digestsHere) { (asked, call) async throws(HoldfastError) in
                try await answer(asked, call, keeps: false)
            },
        ]
    }

    private static func answer(_ asked: Question, _ call: Call, keeps: Bool) async throws(HoldfastError) -> Answer {
        let (parts, keeper) = (call.parts, call.parts.chunks.keeper)
        let stored = try await keeper.readers.run { () throws(HoldfastError) in
            try keeper.rows { rows in try ModelReader.resolve(name: asked.name, version: asked.version, rows: rows) }
        }
        guard let stored, !stored.record.isDeleted, stored.record.root.hex == asked.root else {
            throw HoldfastError(Refusal.noVersion(asked.name, asked.version))
        }
        let end = min(call.deadline, .now() + LayerHashing.waitMax)
        let found = try await parts.layers.digests(
            of: ModelVersion(stored), parts, until: asked.computes ? end : nil, keeps: keeps)
        return Answer(digests: found?.map(\.hex))
    }
}

extension Store {
    /// The SHA-256 of each layer of a version's OCI image, in hex. The leader reads the version once for them, and the
    /// cluster keeps them.
    ///
    /// - Parameter computing: waits until they are known. Otherwise the answer is nil if they are not.
    public func layerDigests(of model: Model, computing: Bool) async throws(HoldfastError) -> [String]? {
        try await layerDigests(of: model, computing: computing, atAnyNode: false)
    }

    /// The same, which needs no leader with `atAnyNode`.
    package func layerDigests(of model: Model, computing: Bool, atAnyNode: Bool) async throws(HoldfastError)
        -> [String]?
    {
        let request = atAnyNode ? LayerRequests.digestsHere : LayerRequests.digests
        let version = model.version
        let question = LayerRequests.Question(
            name: version.name, version: version.version, root: version.root, computes: computing)
        while true {
            let answer = try await router.call(request, question, .stale, deadline: deadline)
            if answer.digests != nil || !computing { return answer.digests }
            if Task.isCancelled { throw HoldfastError(wrapping: CancellationError()) }
        }
    }
}
