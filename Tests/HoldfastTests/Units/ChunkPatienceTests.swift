import NIOCore
import Testing

@testable import Holdfast

@Suite struct ChunkPatienceTests {
    @Test func `the wait for a chunk grows on a slow link, and only large chunks shorten it`() {
        var patience = ChunkPatience()
        patience.ended(after: .seconds(6), bytes: 0)
        #expect(patience.attempt == .seconds(24))
        for bytes in [0, 100] { patience.ended(after: .milliseconds(1), bytes: bytes) }
        #expect(patience.attempt == .seconds(24))
        patience.ended(after: .seconds(48), bytes: 0)
        #expect(patience.attempt == .seconds(120))
        for _ in 1...6 { patience.ended(after: .milliseconds(50), bytes: 4 << 20) }
        #expect(patience.attempt == .seconds(3))
    }
}
