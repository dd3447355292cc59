import NIOCore
import Testing

@testable import ChunkReplication

@Suite struct DeltaChoiceTests {
    /// How many of 1,000 chunks come as deltas, after one whole chunk has shown the link's rate.
    private func deltas(percent: Int, megabytesPerSecond: Int) -> Int {
        let bytes = 4 << 20
        var (choice, count) = (DeltaChoice(), 0)
        for index in 0...1_000 {
            if index > 0, choice.wantsDelta {
                choice.fetchedDelta(of: bytes, wireBytes: bytes * percent / 100)
                count += 1
            } else {
                choice.fetchedWhole(bytes, in: .microseconds(Int64(bytes / megabytesPerSecond)))
            }
        }
        return count
    }

    @Test func `a training step crosses as deltas on any link, and a fine-tune only on a slow one`() {
        #expect(deltas(percent: 1, megabytesPerSecond: 3_000) == 1_000)
        #expect(deltas(percent: 50, megabytesPerSecond: 100) == 1_000)
        #expect(deltas(percent: 50, megabytesPerSecond: 3_000) < 80)
    }

    @Test func `unrelated weights are tried only now and then`() {
        #expect((20...40).contains(deltas(percent: 100, megabytesPerSecond: 100)))
    }
}
