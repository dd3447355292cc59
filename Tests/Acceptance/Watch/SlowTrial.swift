internal import Glibc

/// Runs the product's `SlowDetector` on simulated latencies, and prints what it finds as JSON. `slow_nodes.py` builds
/// this program and judges the figures.
///
///     trial SEED EPISODES WEEKS
@main enum SlowTrial {
    /// What one stage of the detector has found.
    struct Score {
        var (alarms, rightAlarms, found, foundIn30Seconds, flappingFound) = (0, 0, 0, 0, 0)
        var delays: [Int] = []
        var falseAlarmsByWeek: [Int] = []
    }

    static func main() {
        let numbers = CommandLine.arguments.dropFirst().compactMap { Int($0) }
        let (seed, episodes, weeks) = (UInt64(numbers[0]), numbers[1], numbers[2])
        var (scores, large, flapping) = ([Score(), Score()], 0, 0)
        for episode in 0..<episodes {
            let dice = Dice(seed).with(episode)
            let (nodes, kind) = (3 + Int(5 * dice.uniform(0)), episode % 6)
            let fault = Fault(
                node: Int(dice.uniform(1) * Double(nodes)), signal: Int(3 * dice.uniform(2)),
                start: 900 + Int(300 * dice.uniform(3)), factor: [1, 2, 3, 5, 10, 5][kind], flaps: kind == 5)
            let isLarge = (2...4).contains(kind)
            large += isLarge ? 1 : 0
            flapping += fault.flaps ? 1 : 0
            for (stage, raised) in raised(in: Cluster(dice.key, nodes: nodes, seconds: 1_800, fault)).enumerated() {
                scores[stage].alarms += raised.flatMap(alarms).count
                guard kind > 0 else { continue }
                let delays = raised[fault.node].map { $0 - fault.start }
                scores[stage].rightAlarms += alarms(delays).count { (0..<Fault.seconds + 30).contains($0) }
                guard let delay = delays.first(where: { (0..<Fault.seconds).contains($0) }) else { continue }
                scores[stage].flappingFound += fault.flaps ? 1 : 0
                guard isLarge else { continue }
                scores[stage].found += 1
                scores[stage].foundIn30Seconds += delay < 30 ? 1 : 0
                scores[stage].delays.append(delay)
            }
        }
        for week in 0..<weeks {
            let cluster = Cluster(Dice(seed).with(1_000_000 + week).key, nodes: 5, seconds: 7 * 86_400)
            for (stage, raised) in raised(in: cluster).enumerated() {
                scores[stage].falseAlarmsByWeek.append(raised.flatMap(alarms).count)
            }
        }
        let stages = scores.map {
            """
            {"alarms": \($0.alarms), "right": \($0.rightAlarms), "found": \($0.found), "quick": \($0.foundIn30Seconds),
             "flapping": \($0.flappingFound), "delays": \($0.delays.sorted()), "weeks": \($0.falseAlarmsByWeek)}
            """
        }
        print(
            """
            {"dice": \((0..<3).map(Dice(1).with(2).uniform)),
             "sample": \(Cluster(1, nodes: 3, seconds: 60).values(at: 59).map { $0[0] }),
             "large": \(large), "flapping": \(flapping), "suspected": \(stages[0]), "slow": \(stages[1])}
            """)
    }

    /// For "suspected" and for "slow", and for each node, the seconds in which the detector says so.
    static func raised(in cluster: Cluster) -> [[[Int]]] {
        var detectors = Array(repeating: SlowDetector(learningSamples: 600), count: 3 * cluster.nodes)
        var raised = Array(repeating: Array(repeating: [Int](), count: cluster.nodes), count: 2)
        for second in 0..<cluster.seconds {
            for (signal, values) in cluster.values(at: second).enumerated() {
                for (node, others) in SlowDetector.mediansOfOthers(values).enumerated() {
                    detectors[3 * node + signal].take(values[node] - others)
                    if detectors[3 * node + signal].isSuspected { raised[0][node].append(second) }
                    if detectors[3 * node + signal].isSlow { raised[1][node].append(second) }
                }
            }
        }
        return raised
    }

    /// When alarms begin. Those that begin within 300 seconds are one.
    static func alarms(_ raised: [Int]) -> [Int] {
        var alarms: [Int] = []
        for (place, second) in raised.enumerated() {
            if place == 0 || (second - raised[place - 1] > 1 && second - alarms[alarms.count - 1] >= 300) {
                alarms.append(second)
            }
        }
        return alarms
    }
}

/// Random numbers that are counted and not drawn in order, by SplitMix64.
struct Dice {
    private static let step: UInt64 = 0x9E37_79B9_7F4A_7C15
    let key: UInt64

    init(_ seed: UInt64) { key = Self.mix(seed &+ Self.step) }
    private init(key: UInt64) { self.key = key }

    func with(_ part: Int) -> Dice { Dice(key: Self.mix((key ^ UInt64(part)) &+ Self.step)) }

    func uniform(_ index: Int) -> Double { Double(Self.mix(key &+ UInt64(index + 1) &* Self.step) >> 11) * 0x1p-53 }

    func normal(_ index: Int) -> Double {
        sqrt(-2 * log(1 - uniform(2 * index))) * cos(2 * .pi * uniform(2 * index + 1))
    }

    /// A part that changes each second, and one that changes every ten.
    func noise(at second: Int) -> Double { 0.2 * normal(second) + 0.2 * Dice(key).with(1).normal(second / 10) }

    /// For each second, the logarithm of the factor by which events slow it. A slot has at most one event.
    func events(_ seconds: Int, slot: Int, chance: Double, length: (Double, Double), factor: (Double, Double))
        -> [Double]
    {
        var sums = Array(repeating: 0.0, count: seconds)
        for number in 0...seconds / slot where uniform(4 * number) < chance {
            let start = number * slot + Int(uniform(4 * number + 1) * Double(slot))
            let count = Int((length.0 * pow(length.1 / length.0, uniform(4 * number + 2))).rounded())
            let level = log(factor.0 * pow(factor.1 / factor.0, uniform(4 * number + 3)))
            for second in start..<start + count where second < seconds { sums[second] += level }
        }
        return sums
    }

    private static func mix(_ value: UInt64) -> UInt64 {
        let first = (value ^ value >> 30) &* 0xBF58_476D_1CE4_E5B9
        let second = (first ^ first >> 27) &* 0x94D0_49BB_1331_11EB
        return second ^ second >> 31
    }
}

/// A slowdown of one signal of one node. One that flaps is there for 15 seconds of every 30.
struct Fault {
    static let seconds = 300
    let node: Int
    let signal: Int
    let start: Int
    let factor: Double
    let flaps: Bool
}

/// Simulated latencies, as logarithms of milliseconds. The signals are disk, network and processor.
struct Cluster {
    let nodes: Int
    let seconds: Int
    private let phase: Double
    private let bursts: [Double]
    private let shares: [Double]
    /// By node, signal and second: compactions, noisy neighbours, pauses and the fault.
    private var events: [[[Double]]] = []
    /// The usual level and the noise of each signal of each node, and of each link to an earlier node.
    private var parts: [[(level: Double, dice: Dice)]] = []
    private var links: [[(level: Double, dice: Dice)]] = []

    init(_ seed: UInt64, nodes: Int, seconds: Int, _ fault: Fault? = nil) {
        (self.nodes, self.seconds) = (nodes, seconds)
        let dice = Dice(seed)
        phase = dice.with(1).uniform(0)
        bursts = dice.with(2).events(seconds, slot: 1_800, chance: 0.5, length: (20, 300), factor: (1.5, 6))
        shares = (0..<nodes).map { 0.85 + 0.3 * dice.with(3).uniform($0) }
        for node in 0..<nodes {
            let compactions = dice.with(4).with(node).events(
                seconds, slot: 600, chance: 0.8, length: (2, 40), factor: (1.2, 2.5))
            let pauses = dice.with(6).with(node).events(
                seconds, slot: 300, chance: 0.5, length: (1, 2), factor: (5, 50))
            events.append([])
            parts.append([])
            for (signal, (milliseconds, weight)) in [(1.0, 1.0), (0.3, 0.0), (0.1, 0.5)].enumerated() {
                var sums = dice.with(5).with(node).with(signal).events(
                    seconds, slot: 21_600, chance: 0.5, length: (5, 60), factor: (1.3, 3))
                for second in 0..<seconds { sums[second] += pauses[second] + weight * compactions[second] }
                events[node].append(sums)
                let level = log(milliseconds) + 0.25 * dice.with(7).with(signal).normal(node)
                parts[node].append((level, dice.with(8).with(node).with(signal)))
            }
            links.append(
                (0..<node).map { other in
                    (log(0.3) + 0.25 * dice.with(9).normal(node * nodes + other), dice.with(10).with(node).with(other))
                })
        }
        guard let fault else { return }
        for second in 0..<Fault.seconds where !fault.flaps || second % 30 < 15 {
            events[fault.node][fault.signal][fault.start + second] += log(fault.factor)
        }
    }

    /// By signal and node.
    func values(at second: Int) -> [[Double]] {
        let day = 0.4 * sin(2 * .pi * (Double(second) / 86_400 + phase))
        func own(_ signal: Int) -> [Double] {
            (0..<nodes).map { node in
                let (level, dice) = parts[node][signal]
                return level + day + dice.noise(at: second) + events[node][signal][second] + shares[node]
                    * bursts[second]
            }
        }
        var trips = Array(repeating: 0.0, count: nodes * nodes)
        for node in 0..<nodes {
            for (other, link) in links[node].enumerated() {
                let ends = events[node][1][second] + events[other][1][second]
                let burst = (shares[node] + shares[other]) / 2 * bursts[second]
                trips[node * nodes + other] = link.level + day + link.dice.noise(at: second) + ends + burst
            }
        }
        let network = (0..<nodes).map { node -> Double in
            let others = (1..<nodes).map { step -> Double in
                let other = (node + step) % nodes
                return trips[max(node, other) * nodes + min(node, other)]
            }
            return SlowDetector.lowerMedian(others) ?? 0
        }
        return [own(0), network, own(2)]
    }
}
