internal import CoreMetrics

/// The counters of a node; `MetricHelp` explains every name.
final class NodeFigures: Sendable {
    let proposals: Counter
    let readRounds: Counter
    let reads: Counter
    let readsFromMemory: Counter
    let appliedGroups: Counter
    let appliedEntries: Counter
    let leaderChanges: Counter
    let requestsRefused: Counter
    let tokensRefused: Counter
    let watches: Counter
    let watchReads: Counter
    let malformedFrames: Counter
    let feedChecks: Counter
    let quarantines: Counter
    let configurations: Counter
    let configurationsRefused: Counter
    let handOvers: Counter
    let logRepairs: Counter
    let rebuilds: Counter
    let auditEventsLost: Counter
    let requestTimes = RequestTimes()
    /// From a proposal at the leader until it is applied there.
    let commitTimes = Stopwatch()

    private let factory: any MetricsFactory

    /// Counters made by `factory`.
    init(factory: any MetricsFactory, cluster: String, node: UInt64) {
        self.factory = factory
        let labels = [("cluster", cluster), ("node", "\(node)"), ("version", HoldfastVersion.number)]
        Gauge(label: "holdfast_node_info", dimensions: labels, factory: factory).record(1)
        func counter(_ name: String) -> Counter { Counter(label: "holdfast_\(name)_total", factory: factory) }
        proposals = counter("proposals")
        readRounds = counter("read_rounds")
        reads = counter("reads")
        readsFromMemory = counter("reads_from_memory")
        appliedGroups = counter("applied_groups")
        appliedEntries = counter("applied_entries")
        leaderChanges = counter("leader_changes")
        requestsRefused = counter("requests_refused")
        tokensRefused = counter("tokens_refused")
        watches = counter("watches")
        watchReads = counter("watch_reads")
        malformedFrames = counter("malformed_frames")
        feedChecks = counter("feed_checks")
        quarantines = counter("quarantines")
        configurations = counter("configuration_changes")
        configurationsRefused = counter("configuration_changes_refused")
        handOvers = counter("leadership_hand_overs")
        logRepairs = counter("log_repairs")
        auditEventsLost = counter("audit_events_lost")
        rebuilds = counter("rebuilds")
    }

    /// The counter of the requests with this name, which must be one of the `RequestTable`.
    func requests(_ name: String) -> Counter {
        Counter(label: "holdfast_requests_total", dimensions: [("request", name)], factory: factory)
    }
}
