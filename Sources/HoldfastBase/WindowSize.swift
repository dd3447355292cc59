package import NIOCore

/// How much a transfer should have under way: what it completes in two round trips and 0.5 s. So the window
/// grows while that raises the rate, and stays small on a slow link, where chunks would only wait until their deadline.
/// This is a pure value.
///
/// It counts bytes, and also requests, because small chunks say nothing about how fast large ones would move.
package struct WindowSize: Sendable {
    /// The most requests under way. Each may have a file open.
    package static let requestsMax = min(64, TransferThreads.filesMax / 16)
    /// The memory that the machine or the cgroup allows this process; 0 if that is unknown.
    package static let memoryBytesOfProcess = ProcessUse().memoryBytesMax
    /// A window takes at most an eighth of that memory, because a push holds about three times its window.
    private static let memoryShare: UInt64 = 8
    /// A longer round trip is taken for a slow link.
    private static let tripMax = TimeAmount.milliseconds(200)
    /// The time that chunks spend in queues, for the hash and for the disk.
    private static let queuedSeconds = 0.5

    /// The least and the most bytes, in chunks of the largest size.
    package let chunks: ClosedRange<Int>
    package private(set) var bytes: Int
    package private(set) var requests: Int
    private var rates = (bytes: RecentRate(), requests: RecentRate())
    private var trips = (large: tripMax, any: tripMax)

    package init(chunks: ClosedRange<Int>, memoryBytes: UInt64 = memoryBytesOfProcess) {
        let fitting = memoryBytes == 0 ? .max : Int(memoryBytes / Self.memoryShare) / ModelLimits.chunkBytesMax
        self.chunks = chunks.lowerBound...max(min(chunks.upperBound, fitting), chunks.lowerBound)
        (bytes, requests) = (chunks.lowerBound * ModelLimits.chunkBytesMax, chunks.lowerBound)
    }

    /// What a chunk takes of `bytes`. A small one takes more than its size, which limits the requests.
    package func cost(of count: Int) -> Int { min(max(count, bytes / requests), ModelLimits.chunkBytesMax) }

    /// A chunk of `count` bytes has arrived at its place.
    package mutating func moved(_ count: Int, in time: TimeAmount, now: NIODeadline) {
        trips.any = min(trips.any, time)
        if count >= ModelLimits.chunkBytesMax / 4 { trips.large = min(trips.large, time) }
        _ = (rates.bytes.add(count, now: now), rates.requests.add(1, now: now))
        update(now: now)
    }

    /// Without new chunks, the window shrinks.
    package mutating func update(now: NIODeadline) {
        let unit = ModelLimits.chunkBytesMax
        func size(_ rate: Double, _ trip: TimeAmount, least: Int, most: Int) -> Int {
            max(min(least / 2 + Int(rate * (2 * Double(trip.nanoseconds) / 1e9 + Self.queuedSeconds)), most), least)
        }
        bytes = size(
            rates.bytes.add(0, now: now), trips.large, least: chunks.lowerBound * unit,
            most: chunks.upperBound * unit)
        requests = size(rates.requests.add(0, now: now), trips.any, least: chunks.lowerBound, most: Self.requestsMax)
    }
}

/// An amount for each second, averaged over about half a second. This is a pure value.
package struct RecentRate: Sendable {
    private static let seconds = 0.5
    private var rate = 0.0
    private var last = NIODeadline.uptimeNanoseconds(0)

    package init() {}

    /// Counts an amount, and returns the rate.
    package mutating func add(_ amount: Int, now: NIODeadline) -> Double {
        let passed = max(Double((now - last).nanoseconds) / 1e9, 0)
        (rate, last) = (rate * Self.seconds / (Self.seconds + passed) + Double(amount) / Self.seconds, now)
        return rate
    }
}
