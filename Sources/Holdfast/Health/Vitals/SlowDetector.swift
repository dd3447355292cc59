internal import Glibc

/// Says whether one latency of one node is worse than usual, compared with the other nodes: `Docs/Design/Watching.md`.
///
/// A ratio is the natural logarithm of the node's latency over that of the others. Time is counted in samples, which
/// are seconds by default.
///
/// Invariants:
/// 1. No sample counts against a node before its usual ratio is known.
/// 2. A slowdown does not become usual: the usual ratio rises only while the node is close to it.
struct SlowDetector: Sendable {
    /// Raised when `needed` of the last `length` samples are bad, and until only half as many are.
    struct Window: Sendable {
        static let quick = Window(needed: 20, length: 30)
        static let quiet = Window(needed: 50, length: 120)

        let needed: Int
        let length: Int
        private(set) var isRaised = false
        /// A bit for each sample. The newest is the lowest.
        private var bad: UInt128 = 0

        private init(needed: Int, length: Int) { (self.needed, self.length) = (needed, length) }

        mutating func take(isBad: Bool) {
            bad = (bad << 1 | (isBad ? 1 : 0)) & ((1 << length) - 1)
            isRaised = bad.nonzeroBitCount >= (isRaised ? needed / 2 : needed)
        }
    }

    private static let (suspectedRatio, slowRatio, closeRatio) = (log(2.0), log(2.2), log(1.5))
    /// A node that is as fast as the others is never slow, even if they were much slower while it learned.
    private static let usualMin = -log(1.9)

    /// Nil while it is being learned.
    private(set) var usual: Double?
    private let learningSamples: Int
    /// The ratios since the usual one last changed.
    private var ratios: [Double] = []
    private var quick = Window.quick
    private var quiet = Window.quiet

    init(learningSamples: Int, usual: Double? = nil) {
        self.learningSamples = learningSamples
        self.usual = usual
    }

    var isSuspected: Bool { quick.isRaised }
    var isSlow: Bool { quiet.isRaised }

    /// Takes the next sample.
    ///
    /// - Parameters:
    ///   - ratio: nil if nothing was measured.
    ///   - isExcused: whether something else explains a high latency.
    mutating func take(_ ratio: Double?, isExcused: Bool = false) {
        var score = 0.0
        if let ratio, let usual, !isExcused { score = ratio - max(usual, Self.usualMin) }
        quick.take(isBad: score >= Self.suspectedRatio)
        quiet.take(isBad: score >= Self.slowRatio)
        guard let ratio else { return }
        ratios.append(ratio)
        guard ratios.count >= (usual == nil ? learningSamples : 60) else { return }
        let median = Self.median(ratios)
        ratios = []
        // Each minute has a 1,440th of a say, so the usual ratio is that of about a day (2).
        usual = usual.map { median - $0 < Self.closeRatio ? $0 + (median - $0) / 1_440 : $0 } ?? median
    }

    /// For each of at least two values, the median of the other ones.
    static func mediansOfOthers(_ values: [Double]) -> [Double] {
        let sorted = values.sorted()
        let (low, high) = ((values.count - 2) / 2, (values.count - 1) / 2)
        return values.map { own in
            (sorted[sorted[low] < own ? low : low + 1] + sorted[sorted[high] < own ? high : high + 1]) / 2
        }
    }

    /// The middle value, or the lower of the middle two. So one bad link does not count against a node with two.
    static func lowerMedian(_ values: [Double]) -> Double? {
        values.isEmpty ? nil : values.sorted()[(values.count - 1) / 2]
    }

    private static func median(_ values: [Double]) -> Double {
        let sorted = values.sorted()
        return (sorted[(values.count - 1) / 2] + sorted[values.count / 2]) / 2
    }
}
