import NIOCore
import NIOPosix
import Testing

@testable import Transport

@Suite struct LoopTurnsTests {
    /// Works like a connection whose input takes `count` whole turns.
    private static func work(_ turns: LoopTurns, count: Int, onTurn: @escaping () -> Void) {
        guard count > 0 else { return }
        turns.wait {
            guard turns.hasTime() else { return work(turns, count: count, onTurn: onTurn) }
            onTurn()
            while turns.hasTime() {}
            work(turns, count: count - 1, onTurn: onTurn)
        }
    }

    @Test func `a connection with much input does not keep the others waiting until it is done`() async throws {
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let turnsBefore = loop.makePromise(of: Int.self)
        loop.execute {
            let turns = LoopTurns(loop)
            var taken = 0
            Self.work(turns, count: 10) { taken += 1 }
            Self.work(turns, count: 1) { turnsBefore.succeed(taken) }
        }
        #expect(try await turnsBefore.futureResult.get() < 10)
    }
}
