import NIOCore
import Testing

@testable import Holdfast

/// What a client that has seen a newer primary tells every other node first.
@Suite struct EpochTests {
    @Test(.timeLimit(.minutes(1))) func `no write reaches a node before it has confirmed the epoch`() async throws {
        let target = LateTarget()
        let router = Router([target], learns: false, logger: quiet) { _, _ in target }
        router.note(SiteWord(epoch: 2, lineage: .zero, site: .zero), from: "the new primary")
        try await withThrowingTaskGroup(of: Void.self) { group in
            for _ in 0..<10 {
                group.addTask {
                    _ = try await router.send(.command, ByteBuffer(), to: .leader, deadline: .now() + .seconds(10))
                }
            }
            try await group.waitForAll()
        }
        let (written, early) = target.counts
        #expect(written == 10 && early == 0)
    }
}

/// A node that loses the connection when it is first told of the epoch, and later takes a moment to confirm it.
private final class LateTarget: RequestTarget {
    private struct State {
        var isTold = false
        var isConfirmed = false
        var written = 0
        var early = 0
    }

    let name = "late"
    private let state = Shared(State())

    /// The writes that came, and those of them that came before the epoch was confirmed.
    var counts: (written: Int, early: Int) { state.withLock { ($0.written, $0.early) } }

    func call(_ kind: FrameKind, _ body: ByteBuffer, deadline: NIODeadline) async throws(CallFailure) -> ByteBuffer {
        var body = body
        guard kind == .call, (try? CallHead.decode(&body))?.name == LinkRequests.epoch.name else {
            state.withLock { state in
                state.written += 1
                if !state.isConfirmed { state.early += 1 }
            }
            return ByteBuffer()
        }
        let isLost = state.withLock { state in
            defer { state.isTold = true }
            return !state.isTold
        }
        if isLost {
            throw CallFailure(error: HoldfastError(.unavailable, "the connection ended"), mayHaveHappened: true)
        }
        try? await Task.sleep(nanoseconds: 20_000_000)
        state.withLock { $0.isConfirmed = true }
        return ByteBuffer(string: "{}")
    }

    func watch(
        _ request: WatchRequest, deadline: NIODeadline,
        take: @escaping @Sendable (Result<WatchFrame, HoldfastError>) -> Void
    ) async throws(CallFailure) -> @Sendable () -> Void {
        {}
    }
}
