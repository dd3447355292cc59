import Foundation
import TestSupport
import Testing

@testable import HoldfastCLI

/// Whether `value` differs from `expected` by at most the share `tolerance`.
func isClose(_ value: Double?, _ expected: Double, within tolerance: Double = 1e-9) -> Bool {
    value.map { abs($0 - expected) <= tolerance * abs(expected) } ?? false
}

@Suite struct ReliabilityTests {
    @Test func `nodes with different rates survive a year without repair as the known values say`() {
        let failures = [0.01, 0.02, 0.03, 0.04, 0.05].map(Reliability.probability(expected:))
        #expect(isClose(1 - Reliability.atLeast(1, of: failures), 0.8607, within: 5e-5))
        let quorumLost = Reliability.atLeast(3, of: failures)
        #expect(isClose(1 - quorumLost, 0.99979, within: 5e-6))
        let withEvent = Reliability.either(quorumLost, Reliability.probability(expected: 0.01))
        #expect(isClose(1 - withEvent, 0.98985, within: 1e-5))
    }

    @Test func `many parts that rarely fail often have one failure`() {
        #expect(isClose(Reliability.atLeast(1, of: Array(repeating: 0.01, count: 100)), 0.634, within: 1e-3))
        // A full backup and 30 incremental ones, all of which must be good.
        #expect(isClose(Reliability.atLeast(31, of: Array(repeating: 0.999, count: 31)), 0.969, within: 1e-3))
    }

    @Test(arguments: [(1.0, 10.0), (0.02, 365), (1e-8, 3e7), (5, 0.01)])
    func `the mean times of three nodes equal the closed formulas`(rate: Double, repairs: Double) {
        let rates = [rate, rate, rate]
        let two = 5 / (6 * rate) + repairs / (6 * rate * rate)
        let terms: [Double] = [11 / (6 * rate), 2 * repairs / (3 * rate * rate), pow(repairs, 2) / (6 * pow(rate, 3))]
        #expect(isClose(Reliability.meanTime(untilGone: 2, rates: rates, repairTime: 1 / repairs), two))
        #expect(isClose(Reliability.meanTime(untilGone: 3, rates: rates, repairTime: 1 / repairs), terms.reduce(0, +)))
    }

    @Test(arguments: [(3, 2, 2.5), (3, 3, 25.17), (5, 3, 3.783)])
    func `the mean times equal the known values`(nodes: Int, gone: Int, expected: Double) {
        let time = Reliability.meanTime(untilGone: gone, rates: Array(repeating: 1, count: nodes), repairTime: 0.1)
        #expect(isClose(time, expected, within: 2e-4))
    }

    @Test func `tiny probabilities keep their digits`() {
        #expect(isClose(Reliability.probability(expected: 1e-40), 1e-40))
        #expect(isClose(Reliability.either(1e-40, 2e-40), 3e-40))
        #expect(isClose(Reliability.atLeast(5, of: Array(repeating: 1e-12, count: 9)), 126e-60))
    }

    @Test func `a copy of 2 TiB takes 7 hours at 1 Gbit a second`() {
        #expect(isClose(Reliability.copySeconds(bytes: 0x1p41, bytesPerSecond: 125e6), 7 * 3_600, within: 0.01))
        #expect(isClose(Reliability.copySeconds(bytes: 0x1p41, bytesPerSecond: 1.25e9), 0.7 * 3_600, within: 0.01))
    }
}

/// Compares the formulas with nodes that fail by chance. `HOLDFAST_PLAN_SEED` chooses another seed.
@Suite struct ReliabilitySimulationTests {
    /// Nodes that fail and are repaired after exponential times.
    private struct Nodes {
        var rates: [Double]
        var repairTime: Double
        var repairsOneAtATime = true
        var commonRate = 0.0
        /// The failed nodes, in the order in which they failed.
        var down: [Int] = []
        var random = SeededRandom(seed: ReliabilitySimulationTests.seed)

        mutating func uniform() -> Double {
            let bits: UInt64 = random.next()
            return (Double(bits >> 12) + 0.5) * 0x1p-52
        }

        /// Lets the next event happen, and returns the time until it did.
        mutating func step() -> Double {
            var (soonest, chosen, node) = (-log(uniform()) / commonRate, -1, 0)
            while node < rates.count {
                let isDown = down.contains(node)
                if !isDown || !repairsOneAtATime || down[0] == node {
                    let time = -log(uniform()) * (isDown ? repairTime : 1 / rates[node])
                    if time < soonest { (soonest, chosen) = (time, node) }
                }
                node += 1
            }
            if chosen < 0 {
                down = Array(rates.indices)
            } else if let place = down.firstIndex(of: chosen) {
                down.remove(at: place)
            } else {
                down.append(chosen)
            }
            return soonest
        }
    }

    private static let seed = ProcessInfo.processInfo.environment["HOLDFAST_PLAN_SEED"].flatMap { UInt64($0) } ?? 2_026

    init() { print("The seed of the plan's simulation is \(Self.seed).") }

    @Test(arguments: [([1.0, 1, 1], 2), ([2, 2, 2], 3), ([1, 1, 1, 1, 1], 3), ([0.5, 1, 2], 2)])
    func `the mean time until nodes are gone agrees with a simulation`(rates: [Double], gone: Int) {
        var nodes = Nodes(rates: rates, repairTime: 0.1)
        var time = 0.0
        for _ in 0..<1_500 {
            nodes.down = []
            while nodes.down.count < gone { time += nodes.step() }
        }
        #expect(
            isClose(time / 1_500, Reliability.meanTime(untilGone: gone, rates: rates, repairTime: 0.1), within: 0.1))
    }

    @Test func `a third of the lost quorums take the newest write along`() {
        var nodes = Nodes(rates: [1, 1, 1], repairTime: 0.5)
        let hits = (0..<4_000).count { _ in
            nodes.down = []
            while nodes.down.count < 2 { _ = nodes.step() }
            return !nodes.down.contains(2)
        }
        #expect(isClose(Double(hits) / 4_000, Reliability.shareWithNewestWrite(rates: nodes.rates), within: 0.1))
    }

    @Test(arguments: [(false, 0.0), (true, 0), (false, 0.3)])
    func `the time without a quorum agrees with a simulation`(oneAtATime: Bool, common: Double) {
        var nodes = Nodes(
            rates: Array(repeating: 1 - common, count: 3), repairTime: 0.2, repairsOneAtATime: oneAtATime,
            commonRate: common)
        var (total, stopped) = (0.0, 0.0)
        for _ in 0..<30_000 {
            let isStopped = nodes.down.count >= 2
            let time = nodes.step()
            total += time
            if isStopped { stopped += time }
        }
        let expected = Reliability.unavailability(
            nodes: 3, rate: 1, repairTime: 0.2, commonShare: common, oneAtATime: oneAtATime)
        #expect(isClose(stopped / total, expected, within: 0.08))
    }

    @Test func `the loss of a quorum without repair agrees with a simulation`() {
        var nodes = Nodes(rates: [0.1, 0.2, 0.3, 0.4, 0.5], repairTime: .infinity, commonRate: 0.05)
        let losses = (0..<8_000).count { _ in
            nodes.down = []
            var time = 0.0
            while nodes.down.count < 3 { time += nodes.step() }
            return time < 1
        }
        let alone = Reliability.atLeast(3, of: nodes.rates.map(Reliability.probability(expected:)))
        let expected = Reliability.either(alone, Reliability.probability(expected: 0.05))
        #expect(isClose(Double(losses) / 8_000, expected, within: 0.1))
    }
}
