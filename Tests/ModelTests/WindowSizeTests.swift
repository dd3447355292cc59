import HoldfastBase
import NIOCore
import Testing

@Suite struct WindowSizeTests {
    /// Moves chunks over a link that queues what it cannot carry yet.
    private func transfer(_ count: Int, of bytes: Int, rate: Double, trip: Double, memory: UInt64 = 0) -> (
        seconds: Double, size: WindowSize
    ) {
        var size = WindowSize(chunks: ModelLimits.pullChunks, memoryBytes: memory)
        var underWay: [(cost: Int, begun: Double, end: Double)] = []
        var (now, free, left) = (0.0, 0.0, count)
        for _ in 0..<count {
            while left > 0, underWay.reduce(size.cost(of: bytes), { $0 + $1.cost }) <= size.bytes {
                free = max(free, now) + Double(bytes) / rate
                underWay.append((size.cost(of: bytes), now, free + trip))
                left -= 1
            }
            let done = underWay.removeFirst()
            now = done.end
            size.moved(
                bytes, in: .nanoseconds(Int64((now - done.begun) * 1e9)), now: .uptimeNanoseconds(UInt64(now * 1e9)))
        }
        return (now, size)
    }

    @Test func `a window fills a long fast link, within its budget`() {
        let (seconds, size) = transfer(2_000, of: 4 << 20, rate: 1e9, trip: 0.1)
        #expect(Double(2_000 * 4 << 20) / seconds > 0.9e9)
        #expect(size.bytes == 128 << 20)
        var idle = size
        idle.update(now: .uptimeNanoseconds(UInt64((seconds + 60) * 1e9)))
        #expect(idle.bytes == 32 << 20)
    }

    @Test(arguments: [(128, 32), (512, 64), (8_192, 128)])
    func `a window stays within an eighth of a container's memory, or at its least size`(limit: Int, window: Int) {
        #expect(
            transfer(500, of: 4 << 20, rate: 1e9, trip: 0.1, memory: UInt64(limit << 20)).size.bytes == window << 20)
    }

    @Test(arguments: [(1e6, 0.1), (1e7, 0.05)])
    func `a window stays small on a slow link`(rate: Double, trip: Double) {
        #expect(transfer(500, of: 4 << 20, rate: rate, trip: trip).size.bytes == 32 << 20)
    }

    @Test func `small chunks raise the requests, and not the bytes`() {
        let (seconds, size) = transfer(2_000, of: 4_096, rate: 1e8, trip: 0.05)
        #expect(seconds < 3)
        #expect((size.requests, size.bytes) == (WindowSize.requestsMax, 32 << 20))
    }

    @Test func `a cancelled transfer never ends as a success`() async {
        let task = Task {
            withUnsafeCurrentTask { $0?.cancel() }
            try await TransferWindow(chunks: 1...1).run(next: { 1 }, bytes: { $0 }) { _ in }
        }
        await #expect(throws: HoldfastError.self) { try await task.value }
    }
}
