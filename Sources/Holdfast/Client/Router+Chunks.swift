internal import ChunkReplication
internal import Logging
internal import NIOCore
internal import ReplicaCore
internal import Synchronization

// A client takes the chunks of a large model from all fit nodes, and those of a small one from the node of its reads.
extension Router {
    private enum ChunkEvent: Sendable {
        case arrived(ByteBuffer, from: String)
        case failed
        /// Time to see whether another node would be quicker.
        case tick
    }

    /// The longest wait for one chunk from one node.
    static let chunkPatience = TimeAmount.seconds(30)
    /// How long a client's first large pull waits to hear of all its nodes.
    private static let lookPatience = TimeAmount.milliseconds(250)

    /// A first try to get a chunk; nil if it must be asked for in the usual way.
    func spreadChunk(_ id: ChunkID, _ kind: FrameKind, _ body: ByteBuffer, isOfLargeModel: Bool, deadline: NIODeadline)
        async -> ByteBuffer?
    {
        guard seat == nil, await spreadsChunks(isOfLargeModel, deadline: deadline) else { return nil }
        requests.begun.add(1, ordering: .relaxed)
        defer { requests.ended.add(1, ordering: .relaxed) }
        let (events, queue) = AsyncStream<ChunkEvent>.makeStream()
        let clock = Task {
            var pause = TimeAmount.milliseconds(10)
            while await Self.sleeps(pause) {
                queue.yield(.tick)
                pause = min(pause + .milliseconds(1), .milliseconds(200))
            }
        }
        defer { clock.cancel() }
        var asked: [String] = []
        var running = 0
        queue.yield(.tick)
        for await event in events {
            if case .arrived(let bytes, let name) = event {
                state.withLock { $0.spread.took(id, from: name) }
                return bytes
            }
            if case .failed = event { running -= 1 }
            guard running < 2 else { continue }
            let next = nextSender(besides: asked, isAwaited: running == 1, isOfLargeModel: isOfLargeModel)
            if let next {
                asked.append(next.name)
                running += 1
                Task { queue.yield(await self.fetch(kind, body, from: next, deadline: deadline)) }
            }
            if running == 0 { break }
        }
        return nil
    }

    /// Tells the node that has sent a chunk on a first try that its bytes are wrong, and leaves that node out for a
    /// while. Returns false if no such node is known.
    func doubtSender(of chunk: ChunkID, deadline: NIODeadline) async throws(HoldfastError) -> Bool {
        let sender = state.withLock { state -> (any RequestTarget)? in
            guard let name = state.spread.sender(of: chunk) else { return nil }
            state.spread.looked(at: name, nil, now: .now())
            return state.targets.first { $0.name == name }
        }
        guard let sender else { return false }
        let message = ByteBuffer(bytes: ChunkRequest.suspect(chunk).encoded())
        let (kind, body) = credential?.wrap(.chunkMessage, message) ?? (.chunkMessage, message)
        do throws(CallFailure) {
            _ = try await sender.call(kind, body, deadline: deadline)
        } catch {
            throw error.error
        }
        return true
    }

    /// Whether another node than the preferred one may send a chunk now.
    private func spreadsChunks(_ isOfLargeModel: Bool, deadline: NIODeadline) async -> Bool {
        guard learns else { return false }
        if isOfLargeModel {
            let end = state.withLock { state -> NIODeadline in
                look(at: state.candidates, &state, deadline: deadline)
                let end = state.reading.firstLooksEnd ?? .now() + Self.lookPatience
                state.reading.firstLooksEnd = end
                return end
            }
            await wait(until: end) { $0.knowsCandidates }
        }
        return state.withLock { state in
            state.fit.contains { target in
                target !== state.targets[state.preferred] && (isOfLargeModel || target === state.reading.target)
            }
        }
    }

    /// Chooses a node for a chunk and counts the request.
    ///
    /// - Parameter isAwaited: the last node that was asked has not answered yet.
    private func nextSender(besides asked: [String], isAwaited: Bool, isOfLargeModel: Bool) -> (any RequestTarget)? {
        state.withLock { state in
            let open = state.fit.filter { !asked.contains($0.name) }
            let (names, now) = (open.map { $0.name }, NIODeadline.now())
            let name: String?
            if isAwaited, let last = asked.last {
                name = state.spread.standIn(for: last, among: names, now: now)
            } else if !isOfLargeModel, let reader = state.reading.target?.name, names.contains(reader) {
                name = reader
            } else {
                name = state.spread.next(among: names, now: now)
            }
            guard let name else { return nil }
            state.spread.began(at: name, now: now)
            return open.first { $0.name == name }
        }
    }

    private func fetch(_ kind: FrameKind, _ body: ByteBuffer, from target: any RequestTarget, deadline: NIODeadline)
        async -> ChunkEvent
    {
        let (kind, body) = credential?.wrap(kind, body) ?? (kind, body)
        do throws(CallFailure) {
            let bytes = try await target.call(kind, body, deadline: min(deadline, .now() + Self.chunkPatience))
            state.withLock { $0.spread.ended(at: target.name, bytes: bytes.readableBytes, now: .now()) }
            answered(target, nil)
            return .arrived(bytes, from: target.name)
        } catch {
            logger.debug("This client asks another node for a chunk.", metadata: ["reason": "\(error.error)"])
            state.withLock { $0.spread.ended(at: target.name, bytes: nil, now: .now()) }
            return .failed
        }
    }
}
