internal import Foundation

/// The arithmetic of nodes that fail and are repaired. Docs/Operations/Plan.md explains it.
///
/// Rates and times share one unit of time. Small probabilities are built from sums and products of positive numbers,
/// never as 1 minus a number near 1, so they keep their digits.
enum Reliability {
    /// The seconds in a year of 365.25 days.
    static let yearSeconds = 8_766.0 * 3_600

    /// The probability of at least one event, if `expected` events happen on average.
    static func probability(expected: Double) -> Double { -expm1(-expected) }

    /// Turns the probability of at least one event into the average number of events.
    static func expected(probability: Double) -> Double { -log1p(-probability) }

    /// The probability that at least one of two independent events happens.
    static func either(_ first: Double, _ second: Double) -> Double { first + second * (1 - first) }

    /// The probability that at least `count` of some independent events happen.
    static func atLeast(_ count: Int, of probabilities: [Double]) -> Double {
        var exactly = [1.0]
        for probability in probabilities {
            exactly = zip(exactly + [0], [0] + exactly).map { $0 * (1 - probability) + $1 * probability }
        }
        return min(1, exactly.dropFirst(count).reduce(0, +))
    }

    /// How many of `nodes` make a quorum.
    static func quorum(of nodes: Int) -> Int { nodes / 2 + 1 }

    /// How many of `nodes` must fail before the others are no quorum.
    static func failuresThatStop(_ nodes: Int) -> Int { nodes - quorum(of: nodes) + 1 }

    /// The mean time until `count` nodes are gone at once, if one node is repaired at a time.
    ///
    /// It is exact for equal rates. For different rates, it weighs each set of failed nodes by how often that set
    /// occurs in the long run. That is close if repairs are faster than failures.
    static func meanTime(untilGone count: Int, rates: [Double], repairTime: Double) -> Double {
        let sums = sumsOfProducts(rates)
        var (step, total) = (0.0, 0.0)
        for gone in 0..<count {
            let nextFailureRate = Double(gone + 1) * sums[gone + 1] / sums[gone]
            step = (1 + step / repairTime) / nextFailureRate
            total += step
        }
        return total
    }

    /// If a quorum of disks is lost: the probability that these are the disks with the newest write. The write is
    /// taken to be on the disks that fail most often.
    static func shareWithNewestWrite(rates: [Double]) -> Double {
        let count = quorum(of: rates.count)
        return min(1, rates.sorted().suffix(count).reduce(1, *) / sumsOfProducts(rates)[count])
    }

    /// The share of time without a quorum.
    ///
    /// - Parameters:
    ///   - commonShare: the share of a node's failures that stop all nodes.
    ///   - oneAtATime: whether a stopped node waits until those before it are repaired.
    static func unavailability(
        nodes: Int, rate: Double, repairTime: Double, commonShare: Double = 0, oneAtATime: Bool = false
    ) -> Double {
        // At index k: how much time passes with k nodes down. In the long run, the number rises above k as often as
        // it falls back to k.
        var weights = [1.0]
        for down in 0..<nodes {
            let alone = Double(nodes - down) * (1 - commonShare) * weights[down]
            let together = commonShare * weights.reduce(0, +)
            weights.append((alone + together) * rate * repairTime / Double(oneAtATime ? 1 : down + 1))
        }
        return weights.dropFirst(failuresThatStop(nodes)).reduce(0, +) / weights.reduce(0, +)
    }

    /// The probability that the next drill fails, by Laplace's rule of succession. It is never 0, and it is nil
    /// without a drill.
    static func nextDrillFails(passed: Int, failed: Int) -> Double? {
        guard passed > 0 || failed > 0 else { return nil }
        return (Double(failed) + 1) / (Double(passed) + Double(failed) + 2)
    }

    /// How long a copy takes. We assume that it reaches 70 % of the stated speed.
    static func copySeconds(bytes: Double, bytesPerSecond: Double) -> Double { bytes / (0.7 * bytesPerSecond) }

    /// At index k: the sum, over all sets of k values, of the product of the set.
    private static func sumsOfProducts(_ values: [Double]) -> [Double] {
        values.reduce([1.0]) { sums, value in zip(sums + [0], [0] + sums).map { $0 + $1 * value } }
    }
}
