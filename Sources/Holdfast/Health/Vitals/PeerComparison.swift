internal import Glibc

/// The latencies that a member has measured, in seconds.
struct Latencies: Codable, Sendable {
    struct RoundTrip: Codable, Sendable {
        var node: UInt64
        var seconds: Double
    }

    var disk: Double?
    var processor: Double?
    var roundTrips: [RoundTrip] = []
}

/// One node's opinion of all members, itself included: a `SlowDetector` for each of their latencies and for each link.
struct PeerComparison: Sendable {
    /// In the order of blame: a process that is held up also seems to have a slow disk and a slow network.
    enum Signal: String, Codable, CaseIterable {
        case processor, disk, network, link

        /// Latencies below this are all equally good. Their ratios are large and mean nothing.
        var floorSeconds: Double {
            switch self {
            case .disk, .network: 0.005
            case .link: 0.01
            case .processor: 0.02
            }
        }
    }

    struct Subject: Hashable, Codable {
        var signal: Signal
        /// One node, or the two ends of a link in their order.
        var nodes: [UInt64]
    }

    /// What survives a restart.
    struct Usual: Codable {
        var of: Subject
        var ratio: Double
    }

    /// A latency that is too long.
    struct Finding: Sendable {
        var subject: Subject
        var isSlow: Bool
        /// The last sample that was clearly worse than the others, and what those had. Nil for a link.
        var seconds: (own: Double, others: Double)?
    }

    private let learningSamples: Int
    /// If every member is beyond one of these, comparing them shows nothing.
    private let limits: [Signal: Double]
    private var detectors: [Subject: SlowDetector] = [:]
    private var examples: [Subject: (own: Double, others: Double)] = [:]
    private var beyondLimits: [Signal: SlowDetector.Window] = [:]
    /// The last sample.
    private(set) var seconds: [Subject: Double] = [:]
    /// The slow ones first, and otherwise in the order of blame.
    private(set) var findings: [Finding] = []

    /// The limits are those of etcd's alerts. A long election timeout says that the network is meant to be slow.
    init(learningSamples: Int, electionSeconds: Double, usual: [Usual] = []) {
        self.learningSamples = learningSamples
        limits = [.disk: 0.5, .network: max(0.15, electionSeconds / 2)]
        for known in usual { detectors[known.of] = SlowDetector(learningSamples: learningSamples, usual: known.ratio) }
    }

    var usual: [Usual] { detectors.compactMap { subject, each in each.usual.map { Usual(of: subject, ratio: $0) } } }

    /// The nodes that are suspected or slow.
    var suspected: Set<UInt64> { Set(findings.filter { $0.subject.signal != .link }.flatMap(\.subject.nodes)) }

    var slow: Set<UInt64> { Set(findings.filter { $0.isSlow && $0.subject.signal != .link }.flatMap(\.subject.nodes)) }

    /// What is slow at every member.
    var slowEverywhere: Signal? { Signal.allCases.first { beyondLimits[$0]?.isRaised == true } }

    /// Takes one sample of the members that answer, and forgets those that were removed.
    mutating func take(_ heard: [UInt64: Latencies], removed: Set<UInt64>) {
        seconds = Self.seconds(in: heard)
        var ratios: [Subject: Double] = [:]
        for signal in Signal.allCases {
            let group = Array(seconds.filter { $0.key.signal == signal })
            if let limit = limits[signal] {
                beyondLimits[signal, default: .quiet].take(isBad: group.map(\.value).min() ?? 0 > limit)
            }
            func level(_ seconds: Double) -> Double { log(max(seconds, signal.floorSeconds)) }
            if signal == .link {
                // A link is compared with its own past, because two members have only one.
                for (subject, own) in group { ratios[subject] = level(own) - level(0) }
            } else if group.count > 1 {
                let levels = SlowDetector.mediansOfOthers(group.map { level($0.value) })
                let plain = SlowDetector.mediansOfOthers(group.map(\.value))
                for (place, (subject, own)) in group.enumerated() {
                    ratios[subject] = level(own) - levels[place]
                    if level(own) - levels[place] > log(1.25) { examples[subject] = (own, plain[place]) }
                }
            }
        }
        judge(ratios, removed: removed, wait: SlowDetector.lowerMedian(heard.values.compactMap(\.processor)) ?? 0)
    }

    /// - Parameter wait: how long the threads of most members wait for a processor. Every probe includes such waits.
    private mutating func judge(_ ratios: [Subject: Double], removed: Set<UInt64>, wait: Double) {
        let suspected = self.suspected
        var found: [Finding] = []
        for subject in Set(detectors.keys).union(ratios.keys) {
            guard removed.isDisjoint(with: subject.nodes) else {
                (detectors[subject], examples[subject]) = (nil, nil)
                continue
            }
            let isLink = subject.signal == .link
            let isBusy = seconds[subject] ?? 0 < wait * (isLink ? 5 : 2)
            var detector = detectors.removeValue(forKey: subject) ?? SlowDetector(learningSamples: learningSamples)
            detector.take(ratios[subject], isExcused: isBusy || (isLink && !suspected.isDisjoint(with: subject.nodes)))
            detectors[subject] = detector
            if detector.isSlow || (detector.isSuspected && !isLink) {
                found.append(Finding(subject: subject, isSlow: detector.isSlow, seconds: examples[subject]))
            }
        }
        findings = [true, false].flatMap { isSlow in
            Signal.allCases.flatMap { signal in found.filter { $0.isSlow == isSlow && $0.subject.signal == signal } }
        }
    }

    private static func seconds(in heard: [UInt64: Latencies]) -> [Subject: Double] {
        var seconds: [Subject: Double] = [:]
        for (node, latencies) in heard {
            seconds[Subject(signal: .disk, nodes: [node])] = latencies.disk
            seconds[Subject(signal: .processor, nodes: [node])] = latencies.processor
            // The worse direction counts: a slow proxy in front of a node delays only the calls to that node.
            for trip in latencies.roundTrips where trip.node != node && heard[trip.node] != nil {
                let link = Subject(signal: .link, nodes: [node, trip.node].sorted())
                seconds[link] = max(seconds[link] ?? 0, trip.seconds)
            }
        }
        let links = seconds.filter { $0.key.signal == .link }
        for node in heard.keys {
            seconds[Subject(signal: .network, nodes: [node])] =
                SlowDetector.lowerMedian(links.compactMap { $0.key.nodes.contains(node) ? $0.value : nil })
        }
        // The numbers come from other nodes.
        return seconds.mapValues { min(max($0, 0), 86_400) }
    }
}
