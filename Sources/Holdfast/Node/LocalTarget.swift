internal import NIOCore
internal import ReplicaCore
internal import Transport

/// The node in this process, asked without a socket.
final class LocalTarget: RequestTarget {
    let name: String
    /// The node's ID. The router uses it to notice that a hint names this node as the leader.
    let node: UInt64?
    private let inbox: Inbox

    init(name: String, node: UInt64? = nil, inbox: Inbox) {
        self.name = name
        self.node = node
        self.inbox = inbox
    }

    private static let gone = CallFailure(
        error: HoldfastError(.unavailable, "The node is stopping."), mayHaveHappened: false, isAnswer: true)

    func call(
        _ kind: FrameKind, _ body: ByteBuffer, deadline: NIODeadline
    ) async throws(CallFailure) -> ByteBuffer {
        guard let member = inbox.member else { throw Self.gone }
        let arrival = NIODeadline.now()
        defer { member.service.figures.requestTimes[kind].add(since: arrival) }
        if kind.purpose == .bulk { return try await bulk(kind, body, deadline: deadline, member) }
        var payload = ByteBuffer()
        RequestHead.encode(deadline: deadline, into: &payload)
        payload.writeImmutableBuffer(body)
        let request = payload
        let result = await withCheckedContinuation {
            (continuation: CheckedContinuation<Result<ByteBuffer, HoldfastError>, Never>) in
            let once = Once(continuation)
            // The replica answers everything but a command that never commits; that one ends here.
            let late = HoldfastError(.outcomeUnknown, "No quorum confirmed the write in time.")
            let timer = inbox.loop.scheduleTask(deadline: deadline) { once.resume(.failure(late)) }
            inbox.loop.execute {
                member.service.handle(
                    kind, request, from: Sender(.node(member.service.parts.identity.node)),
                    reply: .local {
                        timer.cancel()
                        once.resume($0)
                    })
            }
        }
        switch result {
        case .success(let answer): return answer
        case .failure(let error):
            throw CallFailure(error: error, mayHaveHappened: error.code == .outcomeUnknown, isAnswer: true)
        }
    }

    func watch(
        _ request: WatchRequest, deadline: NIODeadline,
        take: @escaping @Sendable (Result<WatchFrame, HoldfastError>) -> Void
    ) async throws(CallFailure) -> @Sendable () -> Void {
        guard let service = inbox.member?.service else { throw Self.gone }
        let loop = inbox.loop
        let result = await withCheckedContinuation {
            (continuation: CheckedContinuation<Result<UInt64, HoldfastError>, Never>) in
            loop.execute {
                do throws(HoldfastError) {
                    continuation.resume(
                        returning: .success(try service.begin(request, sink: .local(take), deadline: deadline)))
                } catch {
                    continuation.resume(returning: .failure(error))
                }
            }
        }
        switch result {
        case .success(let begun): return { loop.execute { service.watches.stop(begun) } }
        case .failure(let error): throw CallFailure(error: error, mayHaveHappened: false, isAnswer: true)
        }
    }

    private func bulk(
        _ kind: FrameKind, _ body: ByteBuffer, deadline: NIODeadline, _ member: Member
    ) async throws(CallFailure) -> ByteBuffer {
        do throws(HoldfastError) {
            var body = body
            if kind == .putChunk { _ = try RequestHead.decode(&body) }
            var (kind, gate) = (kind, ChunkGate(parts: member.service.parts, sender: Sender(.owner)))
            if kind == .actingBulk {
                (kind, gate) = try await ActingRequests.openBulk(&body, from: gate.sender, at: member.service)
            }
            return try await BulkConnection.answer(kind, body, deadline: deadline, gate, member.service.pulls)
        } catch {
            throw CallFailure(error: error, mayHaveHappened: false, isAnswer: true)
        }
    }
}
