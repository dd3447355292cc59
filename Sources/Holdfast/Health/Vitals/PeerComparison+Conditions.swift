// What a comparison has found, in words.
extension PeerComparison {
    /// What a node is most to blame for.
    func finding(about node: UInt64) -> Finding? { findings.first { $0.subject.nodes == [node] } }

    /// The conditions that concern the members that run.
    func conditions(
        of running: [UInt64], leader: UInt64, isPaused: Bool, endpoint: (UInt64) -> String
    ) -> [Condition] {
        var found = running.compactMap { node -> Condition? in
            guard let finding = finding(about: node) else { return nil }
            var condition =
                finding.isSlow
                ? Condition(
                    .nodeSlow, node: node,
                    "Node \(node) is slow. \(finding.sentence) \(finding.subject.signal.advice) If it stays slow, replace the node.",
                    "holdfast serve --data NEW-DIR --join HOST --replace \(node) --join-token TOKEN")
                : Condition(.nodeSuspected, node: node, "Node \(node) is slower than usual. \(finding.sentence)")
            let leadership =
                if node != leader || !finding.isSlow {
                    ""
                } else if isPaused {
                    " It stays the leader, because automation is paused."
                } else if slow.count > 1 {
                    " It stays the leader, because another node is slow too."
                } else {
                    " It hands the leadership over as soon as another voter can take it."
                }
            condition.automatic = "Clients read from the other nodes." + leadership
            return condition
        }
        let healthy = Set(running).subtracting(suspected)
        let links = findings.map(\.subject).filter { $0.signal == .link && healthy.isSuperset(of: $0.nodes) }
            .map(\.nodes).sorted { $0.lexicographicallyPrecedes($1) }
        if let signal = slowEverywhere {
            found.append(
                Condition(
                    .clusterSlow, node: nil,
                    "The \(signal.rawValue) is slow at every node, so writes are slow. Check what the nodes share.",
                    "holdfast node metrics --endpoint \(endpoint(leader))"))
        }
        if let first = links.first?.first, slowEverywhere != .network {
            let pairs = links.map { "between nodes " + $0.map { String($0) }.joined(separator: " and ") }
            found.append(
                Condition(
                    .linkSlow, node: nil,
                    "The network is much slower than usual \(pairs.joined(separator: ", and ")). Check the route.",
                    "holdfast node metrics --endpoint \(endpoint(first))"))
        }
        return found
    }
}

extension PeerComparison.Finding {
    /// What was measured.
    var sentence: String {
        func text(_ seconds: Double) -> String { seconds < 0.001 ? "under 1 ms" : "\(Int(seconds * 1_000)) ms" }
        let what =
            switch subject.signal {
            case .processor: "Its process is held up"
            case .disk: "Writes to its disk take long"
            case .network, .link: "Round trips over its network take long"
            }
        return what + (seconds.map { ": \(text($0.own)), against \(text($0.others)) at the other nodes." } ?? ".")
    }
}

extension PeerComparison.Signal {
    fileprivate var advice: String {
        switch self {
        case .processor: "Check its machine for other work, swapping and a processor limit."
        case .disk: "Check the disk."
        case .network, .link: "Check its network."
        }
    }
}
