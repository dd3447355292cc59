internal import NIOCore
internal import ReplicaCore
internal import Synchronization

extension Store {
    /// This store for one follower: its requests go to a member that does not lead. The requests of `self` do not move.
    /// A node's own store stays as it is.
    func forFollower() -> Store {
        guard router.learns else { return self }
        let seat = Seat()
        var store = changing(router: Router(router, actingAs: router.credential, seat: seat), timeout: timeout)
        store.chunkSource = FollowerChunks(store.chunkSource, router: store.router, seat: seat)
        return store
    }
}

/// The chunks of a follower. A node takes few bulk connections, so a follower waits for its turn, and then hangs up.
private final class FollowerChunks: ChunkSource {
    private struct State {
        var reads = 0
        /// When the follower looks again whether its member has become the leader.
        var nextLook = NIODeadline.distantPast
        var hangUp: Task<Void, Never>?
    }

    private static let pause = TimeAmount.seconds(1)

    private let source: any ChunkSource
    private let router: Router
    private let seat: Seat
    private let state = Mutex(State())

    init(_ source: any ChunkSource, router: Router, seat: Seat) {
        self.source = source
        self.router = router
        self.seat = seat
    }

    func source(for model: ModelVersion) -> any ChunkSource {
        FollowerChunks(source.source(for: model), router: router, seat: seat)
    }

    func readChunk(_ id: ChunkID) async throws(HoldfastError) -> ByteBuffer {
        try await transfer(id, base: nil).raw()
    }

    func transfer(_ id: ChunkID, base: ChunkID?) async throws(HoldfastError) -> WireChunk {
        let looks = state.withLock { state in
            state.reads += 1
            state.hangUp.take()?.cancel()
            return state.nextLook <= .now()
        }
        defer { endRead() }
        if looks {
            await seat.choose(with: router)
            state.withLock { $0.nextLook = .now() + Self.pause }
        }
        while true {
            do throws(HoldfastError) {
                return try await source.transfer(id, base: base)
            } catch {
                let pause = TimeAmount.milliseconds(.random(in: 250...1_500))
                guard error.code == .overloaded, await Router.sleeps(pause) else { throw error }
            }
        }
    }

    private func endRead() {
        state.withLock { state in
            state.reads -= 1
            guard state.reads == 0 else { return }
            state.hangUp = Task { [router] in
                guard await Router.sleeps(Self.pause) else { return }
                for case let node as RemoteNode in router.state.withLock({ $0.targets }) { node.closeIdleBulkLine() }
            }
        }
    }

    func localFile(of id: ChunkID) -> String? { nil }

    func doubt(_ id: ChunkID) async { await source.doubt(id) }

    func permit(_ id: ChunkID, bytes: Int) async throws(HoldfastError) { try await source.permit(id, bytes: bytes) }
}
