/// Counts how long something took, in the buckets that all histograms of a node share.
package struct Histogram: Sendable, Hashable {
    /// The upper edges of the buckets. They include the limits of the usual alerts.
    package static let edgeMicroseconds: [UInt64] = [
        100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000, 2_500_000,
        10_000_000,
    ]

    /// For each edge, the times up to it that no earlier bucket counts. The last bucket counts the rest.
    package private(set) var buckets = [UInt64](repeating: 0, count: edgeMicroseconds.count + 1)
    /// The sum of all times.
    package private(set) var nanoseconds: UInt64 = 0

    package init() {}

    /// Counts one time.
    package mutating func add(nanoseconds time: UInt64) {
        let edges = Self.edgeMicroseconds
        buckets[edges.firstIndex { time <= $0 * 1_000 } ?? edges.count] += 1
        nanoseconds &+= time
    }
}
