internal import NIOCore
internal import ReplicaCore
internal import Synchronization

// What a store that acts for a token does besides wrapping its requests.
extension Router {
    /// Frames of a watch that may wait for their check. A watch that falls further behind begins anew where it was.
    private static let uncheckedFramesMax = 64

    /// Watches with the router's own rights, and passes each frame on only if the token may read these keys then.
    func watchForToken(
        _ request: WatchRequest, deadline: NIODeadline, in history: ClientHistory,
        take: @escaping @Sendable (Result<WatchFrame, HoldfastError>) -> Void
    ) async throws(HoldfastError) -> (node: any RequestTarget, stop: @Sendable () -> Void) {
        let patience = max(deadline - .now(), .seconds(1))
        let query = RangeQuery(request.keys, space: request.space, limit: 1, keysOnly: true)
        let read = ByteBuffer.written { ReadConsistency.stale.encode(into: &$0) { query.encode(into: &$0) } }
        _ = try await send(.range, read, to: .any, deadline: deadline, in: history)
        let (frames, queue) = AsyncStream<Result<WatchFrame, HoldfastError>>.makeStream(
            bufferingPolicy: .bufferingOldest(Self.uncheckedFramesMax))
        let (node, stop) = try await Router(self, actingAs: nil).watch(request, deadline: deadline, in: history) {
            if case .dropped = queue.yield($0) { queue.finish() }
        }
        let checker = Task {
            var end = HoldfastError(.overloaded, "The watch has fallen behind.")
            do throws(HoldfastError) {
                for await result in frames {
                    let frame = try result.get()
                    _ = try await send(.range, read, to: .any, deadline: .now() + patience, in: history)
                    if !Task.isCancelled { take(.success(frame)) }
                }
            } catch {
                end = error
            }
            guard !Task.isCancelled else { return }
            if !isClosed { stop() }
            take(.failure(end))
        }
        return (
            node,
            {
                checker.cancel()
                stop()
            }
        )
    }
}

extension RoutedChunks {
    /// The same for all stores of one node that act for one token.
    var caller: String? { "\(ObjectIdentifier(router.state)) \(router.credential?.id?.description ?? "")" }

    /// Only a store with its own rights to the directory reads there without asking.
    func permit(_ id: ChunkID, bytes: Int) async throws(HoldfastError) {
        hasBegun.mutex.withLock { $0 = true }
        guard directory == nil || router.credential != nil else { return }
        let use = ChunkUse(chunk: id, model: model?.description ?? "", bytes: UInt32(clamping: bytes))
        _ = try await router.call(ActingRequests.permit, use, .stale, deadline: .now() + timeout)
    }
}
