import Testing

@testable import ChunkReplication

@Suite struct DiskQueueTests {
    /// A busy disk, a fast one, and a fast one that is far away.
    @Test(arguments: [(200e6, 0.0, 1...2), (4e9, 0.0, 9...10), (1e9, 0.03, 10...11)])
    func `a disk gets as many writes as it takes without a queue`(rate: Double, trip: Double, wanted: ClosedRange<Int>)
    {
        var depth = DiskQueue.Depth(most: 32)
        for _ in 0..<1_000 { depth.wrote(in: max(trip, Double(depth.count * 4 << 20) / rate), others: 31) }
        #expect(wanted.contains(depth.count))
    }

    @Test func `a failed write gives its place to the next one`() {
        let queue = DiskQueue(most: 32)
        for _ in 0..<3 {
            #expect(throws: CancellationError.self) { try queue.inTurn(4 << 20) { throw CancellationError() } }
        }
        #expect(queue.inTurn(4 << 20) { 7 } == 7)
    }

    @Test func `lone writes earn no depth`() {
        var depth = DiskQueue.Depth(most: 32)
        for _ in 0..<100 { depth.wrote(in: 0.001, others: 0) }
        #expect(depth.count == 1)
    }
}
