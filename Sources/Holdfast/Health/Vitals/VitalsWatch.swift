internal import CoreMetrics
internal import Logging
internal import NIOCore
internal import ReplicaCore
internal import Storage
internal import Synchronization

/// Measures this node, asks the other members what they have measured, and compares: `Docs/Design/Watching.md`.
///
/// Invariants:
/// 1. Nothing is decided here: `PeerComparison` and `VitalsHistory` say what the samples mean.
/// 2. A sample waits for no probe. So a disk or a peer that hangs does not stop the watch.
final class VitalsWatch: Sendable {
    private struct Peer {
        var probe = LatencyProbe()
        /// Nil while the peer does not answer.
        var answer: ProbeAnswer?
    }

    private struct State {
        var comparison: PeerComparison
        var history = VitalsHistory()
        var own = Latencies()
        var disk = LatencyProbe()
        var peers: [UInt64: Peer] = [:]
        var resources: NodeVitals?
        /// The counters when the resources were last measured.
        var counted = (at: NIODeadline.now(), processorSeconds: ProcessUse.processorSeconds, requests: 0)
    }

    /// The time between two samples.
    let sample: TimeAmount
    /// Whether this node takes samples. A local store does not.
    let isSampling: Bool
    /// Counts the requests of clients.
    let requests = Atomic<Int>(0)
    private let node: NodeServices
    private let id: UInt64
    private let space: SpaceWatch
    private let newComparison: @Sendable ([PeerComparison.Usual]) -> PeerComparison
    private let state: Mutex<State>
    private let suspects = Mutex<Set<UInt64>>([])

    init(node: NodeServices, space: SpaceWatch, configuration: NodeConfiguration) {
        self.node = node
        self.space = space
        id = node.directory.identity.node
        sample = .milliseconds(Int64(configuration.slowSampleMilliseconds))
        isSampling = if case .member = configuration.kind { true } else { false }
        let samples = configuration.slowLearningMilliseconds / max(configuration.slowSampleMilliseconds, 1)
        let election = Double(configuration.electionMilliseconds) / 1e3
        newComparison = { PeerComparison(learningSamples: samples, electionSeconds: election, usual: $0) }
        state = Mutex(State(comparison: newComparison([])))
    }

    // MARK: What it knows

    /// The members that are suspected or slow.
    var suspected: Set<UInt64> { suspects.withLock { $0 } }

    var comparison: PeerComparison { state.withLock { $0.comparison } }

    var history: VitalsHistory { state.withLock { $0.history } }

    /// The other members that find this node slow.
    var witnesses: [UInt64] {
        state.withLock { $0.peers.filter { $0.value.answer?.slow.contains(id) == true }.keys.sorted() }
    }

    /// This node's vitals as last measured.
    var latest: NodeVitals {
        state.withLock { state in
            var vitals = state.resources ?? NodeVitals(node: id, timeMilliseconds: WallClock.milliseconds)
            (vitals.diskSeconds, vitals.processorSeconds) = (state.own.disk, state.own.processor)
            vitals.networkSeconds = state.comparison.seconds[.init(signal: .network, nodes: [id])]
            vitals.isSuspected = state.comparison.suspected.contains(id)
            vitals.isSlow = state.comparison.slow.contains(id)
            return vitals
        }
    }

    /// This node's vitals, for a caller who can wait until they are measured.
    func present() async -> NodeVitals {
        if !isSampling || state.withLock({ $0.resources == nil }) { await measureResources() }
        return latest
    }

    /// The answer to another member's probe.
    func answer() async -> ProbeAnswer {
        let queue = await queueSeconds()
        return state.withLock { ProbeAnswer(latencies: $0.own, slow: $0.comparison.slow.sorted(), queueSeconds: queue) }
    }

    /// Sets the gauges.
    func record(in factory: any MetricsFactory) {
        let vitals = latest
        func set(_ name: String, _ value: Double?, _ dimensions: [(String, String)] = []) {
            Gauge(label: "holdfast_" + name, dimensions: dimensions, factory: factory).record(value ?? -1)
        }
        set("processor_use_ratio", vitals.processorShare)
        set("processors_max", vitals.processorsMax)
        set("memory_bytes", Double(vitals.memoryBytes))
        set("memory_bytes_max", Double(vitals.memoryBytesMax))
        set("disk_size_bytes", Double(vitals.diskBytes))
        set("disk_full_in_seconds", vitals.diskFullInSeconds)
        set("probe_seconds", vitals.diskSeconds, [("of", "disk")])
        set("probe_seconds", vitals.networkSeconds, [("of", "network")])
        set("probe_seconds", vitals.processorSeconds, [("of", "processor")])
        set("suspected", vitals.isSuspected ? 1 : 0)
        set("slow", vitals.isSlow ? 1 : 0)
    }

    // MARK: Sampling

    /// Takes samples until the task is cancelled.
    func run() async {
        guard isSampling else { return }
        var savedCount = await load()
        let (pulse, file) = (Pulse(sample: sample), ProbeFile(in: node.directory.layout))
        defer { pulse.stop() }
        var number = 0
        while await node.sleeps(Duration(sample)) {
            compare(processorSeconds: pulse.seconds)
            if state.withLock({ $0.disk.begins() }) {
                LaneThread.start("hf-probe") { [weak self] in
                    let seconds = file.write()
                    self?.state.withLock { $0.disk.ended(after: seconds) }
                }
            }
            await probePeers()
            if number.isMultiple(of: 5) { await measureResources() }
            if number.isMultiple(of: VitalsHistory.samplesPerPoint) {
                let (vitals, usual) = (latest, comparison.usual)
                state.withLock { $0.history.add(vitals, at: .now()) }
                if usual.count != savedCount || (number > 0 && number.isMultiple(of: 3_600)) { save(usual) }
                savedCount = usual.count
            }
            number += 1
        }
    }

    private func compare(processorSeconds: Double?) {
        let now = node.member.now
        let removed = Set(now.roster.records.filter(\.isRemoved).map(\.node))
        let suspected = state.withLock { state in
            state.peers = state.peers.filter { !removed.contains($0.key) }
            state.own = Latencies(disk: state.disk.sample(), processor: processorSeconds)
            var heard: [UInt64: Latencies] = [:]
            for peer in state.peers.keys.sorted() {
                if now.reached[peer] == nil { state.peers[peer]?.answer = nil }
                guard let seconds = state.peers[peer]?.probe.sample(), let answer = state.peers[peer]?.answer else {
                    continue
                }
                state.own.roundTrips.append(.init(node: peer, seconds: seconds))
                heard[peer] = answer.latencies
            }
            heard[id] = state.own
            state.comparison.take(heard, removed: removed)
            return state.comparison.suspected
        }
        suspects.withLock { $0 = suspected }
    }

    private func probePeers() async {
        let now = node.member.now
        let peers = now.members.everyone.filter { now.reached[$0] != nil }
        guard now.members.contains(id), !peers.isEmpty else { return }
        let queue = await queueSeconds()
        for peer in peers {
            let begins = state.withLock { $0.peers[peer, default: Peer()].probe.begins() }
            if begins { Task { await probe(peer, queueSeconds: queue) } }
        }
    }

    private func probe(_ peer: UInt64, queueSeconds: Double) async {
        // A peer that takes longer is silent, not slow.
        let (begun, patience) = (NIODeadline.now(), min(max(10 * sample, .seconds(1)), .seconds(5)))
        let answer = try? await node.replica.peers.ask(
            peer, VitalsRequests.probe, Nothing(), deadline: begun + patience)
        let seconds = answer.map { heard in
            // A busy leader has no slow network. The call has passed each control loop twice, and the peer's once more.
            let queues = 2 * queueSeconds + 3 * min(max(heard.queueSeconds, 0), patience.inSeconds)
            return max((NIODeadline.now() - begun).inSeconds - queues, 0)
        }
        state.withLock { state in
            state.peers[peer]?.probe.ended(after: seconds)
            state.peers[peer]?.answer = answer
        }
    }

    /// How long work waits for this node's control loop.
    private func queueSeconds() async -> Double {
        let begun = NIODeadline.now()
        return await node.replica.loop.run { (NIODeadline.now() - begun).inSeconds }
    }

    private func measureResources() async {
        // `SpaceWatch` reports a disk that cannot be measured.
        let (use, files, disk) = await LaneThread.run("hf-vitals") { [directory = node.directory] in
            (ProcessUse(), ProcessLimits.filesOpen, try? directory.space())
        }
        var vitals = NodeVitals(node: id, timeMilliseconds: WallClock.milliseconds)
        (vitals.memoryBytes, vitals.memoryBytesMax) = (use.memoryBytes, use.memoryBytesMax)
        (vitals.openFiles, vitals.openFilesMax) = (files ?? 0, ProcessLimits.raiseFiles())
        (vitals.diskBytes, vitals.diskFreeBytes) = (disk?.total ?? 0, disk?.free ?? 0)
        vitals.processorsMax = use.processorsMax
        let roomBytes = space.roomBytes
        state.withLock { state in
            let before = state.counted
            state.counted = (.now(), ProcessUse.processorSeconds, requests.load(ordering: .relaxed))
            let seconds = max((state.counted.at - before.at).inSeconds, 0.001)
            let processors = (state.counted.processorSeconds - before.processorSeconds) / seconds
            vitals.processorShare = min(processors / use.processorsMax, 1)
            vitals.requestsPerSecond = Double(state.counted.requests - before.requests) / seconds
            vitals.diskFullInSeconds = state.history.seconds(until: roomBytes)
            state.resources = vitals
        }
    }

    // MARK: The usual ratios

    private var path: String { node.directory.layout.root + "/usual-ratios" }

    /// Returns how many usual ratios were known before this start.
    private func load() async -> Int {
        do {
            let usual = try await LaneThread.run("hf-vitals") { [path] () throws -> [PeerComparison.Usual] in
                try PrivateFile.read(path).map {
                    try JSONForm.decode([PeerComparison.Usual].self, from: ByteBuffer(bytes: $0))
                } ?? []
            }
            state.withLock { $0.comparison = newComparison(usual) }
            return usual.count
        } catch {
            node.log(.notice, "This node learns the usual latencies again.", ["file": path, "reason": "\(error)"])
            return 0
        }
    }

    private func save(_ usual: [PeerComparison.Usual]) {
        guard !Task.isCancelled else { return }
        LaneThread.start("hf-vitals") { [path, logger = node.logger] in
            do {
                try PrivateFile.replace(path) { Array(buffer: try JSONForm.encode(usual)) }
            } catch {
                logger.notice("This node could not save the usual latencies.", metadata: ["reason": "\(error)"])
            }
        }
    }
}
