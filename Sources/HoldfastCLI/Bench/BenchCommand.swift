internal import ArgumentParser
internal import Foundation
internal import Holdfast
internal import Logging

/// What `bench` measures.
enum BenchKind: String, CaseIterable, ExpressibleByArgument {
    /// Writes of keys.
    case put
    /// Linearizable reads of keys.
    case get
    /// Writes of new keys, which stay.
    case fill
    /// A push of a model of fresh bytes.
    case push
    /// A pull of a model that was just pushed.
    case pull
    /// Pushes of a tiny model that has many versions.
    case publish
}

/// `holdfast bench put|get|fill|push|pull|publish`.
struct BenchCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "bench",
        abstract: "Measure the throughput and latency of a store.",
        discussion: """
            First it measures this machine: the disk in TMPDIR, the network and SHA-256. Then it measures the store, \
            and compares each figure with what the machine allows.

            'put', 'get' and 'fill' use keys. 'push' and 'pull' move a large model. 'publish' pushes many versions of \
            a tiny one.

            'fill' leaves its keys below holdfast-bench/. The others remove what they have written, unless you \
            interrupt them.

            Example:
              holdfast bench put --clients 128 --seconds 10 --endpoint 127.0.0.1:7001
              holdfast bench get --clients 128 --keys 100000 --history 10
              holdfast bench push --bytes 1073741824 --json
            """)

    @Argument(help: "What to measure.")
    var kind: BenchKind
    @Option(help: ArgumentHelp("How many requests run at a time (put, get, fill).", valueName: "n"))
    var clients = 1
    @Option(help: ArgumentHelp("Connections that the clients share (put, get, fill).", valueName: "n"))
    var connections = 1
    @Option(
        help: ArgumentHelp("The length of a value (put, get, fill). (default: 256)", valueName: "n"),
        transform: Units.sizeArgument)
    var valueBytes: Int = 256
    @Option(help: ArgumentHelp("How long to measure (put, get).", valueName: "n"))
    var seconds = 10.0
    @Option(
        help: ArgumentHelp(
            "How many keys to pick from (put, get). (default: 4000, fewer with long values)", valueName: "n"))
    var keys: Int?
    @Option(
        help: ArgumentHelp("Write every key N times before measuring. (default: 0 for put, 1 for get)", valueName: "n"))
    var history: Int?
    @Option(help: ArgumentHelp("Publish N versions before measuring (publish).", valueName: "n"))
    var versions = 10
    @Option(help: ArgumentHelp("How many keys to write (fill).", valueName: "n"))
    var rows = 100_000
    @Option(
        help: ArgumentHelp("The size of the model (push, pull). (default: 256MiB)", valueName: "n"),
        transform: Units.sizeArgument)
    var bytes: Int = 256 << 20
    @Option(
        help: ArgumentHelp("Use this model instead of random bytes (push, pull).", valueName: "path"),
        transform: TypedPath.argument)
    var source: String?
    @Option(help: ArgumentHelp("Send N requests a second in total (put, get).", valueName: "n"))
    var rate: Double?
    @Flag(help: "Count failed requests and continue (put, get).")
    var keepGoing = false
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func validate() throws {
        func check<Number>(_ option: String, _ value: Number?, _ range: ClosedRange<Number>) throws {
            guard let value, !range.contains(value) else { return }
            throw ValidationError("--\(option) must be from \(range.lowerBound) to \(range.upperBound).")
        }
        try check("clients", clients, 1...65_536)
        try check("connections", connections, 1...4_096)
        try check("value-bytes", valueBytes, 0...Input.valueBytesMax)
        try check("seconds", seconds, 0.01...86_400)
        try check("keys", keys, 1...10_000_000)
        try check("history", history, (kind == .get ? 1 : 0)...10_000)
        try check("versions", versions, 0...1_000_000)
        try check("rows", rows, 1...1_000_000_000)
        try check("bytes", bytes, 1...1 << 40)
        try check("rate", rate, 0.1...1_000_000)
    }

    func run() async throws {
        // A wrong address or a lost quorum is reported before the machine is measured.
        if case .endpoints = try global.place() { _ = try await global.withStore { try await $0.members() } }
        var report = FigureReport(json: global.json)
        let directory = ProcessInfo.processInfo.environment["TMPDIR"].flatMap { $0.isEmpty ? nil : $0 } ?? "/tmp"
        let limits = try MachineLimits.measure(in: directory)
        report.add(limits.figures)
        // Also if the clean-up fails.
        defer { report.finish() }
        switch kind {
        case .put: try await load(.put, limits, into: &report)
        case .get: try await load(.get, limits, into: &report)
        case .publish: try await publish(in: directory, limits, into: &report)
        case .fill: report.add(try await fill(limits))
        case .push, .pull: report.add(try await transfer(in: directory, limits))
        }
    }

    /// No other run has this name.
    private static var runName: String { "\(getpid())-\(Clock.nanoseconds())" }

    private func benchKeys(_ count: Int) -> BenchKeys {
        BenchKeys(count: count, valueBytes: valueBytes, clients: clients, prefix: "holdfast-bench/\(Self.runName)/")
    }

    private func fill(_ limits: MachineLimits) async throws -> [Figure] {
        let seconds = try await withStores { try await benchKeys(rows).write(times: 1, to: $0) }
        let megabytes = Double(rows) * Double(valueBytes) / 1e6
        return [
            Figure("fill.rate", Double(rows) / seconds, "1/s"),
            Figure("fill.bytes", megabytes / seconds, "MB/s", limit: limits.sequentialWriteMegabytes),
            Figure("fill.seconds", seconds, "s"),
        ]
    }

    /// `Cluster/bench` counts processor time from `prepare.seconds` to the next figure, so both are printed at once.
    private func load(_ verb: KeyLoad.Verb, _ limits: MachineLimits, into report: inout FigureReport) async throws {
        let keys = benchKeys(keys ?? BenchKeys.usualCount(valueBytes: valueBytes))
        let load = KeyLoad(verb: verb, keys: keys, seconds: seconds, rate: rate, keepGoing: keepGoing)
        try await withStores { stores in
            let prepared = try await keys.write(times: history ?? (verb == .get ? 1 : 0), to: stores)
            report.add([Figure("prepare.seconds", prepared, "s")])
            let outcome = try await load.run(stores)
            if outcome.latencies.count > 0 { report.add(Self.figures(verb, outcome, limits)) }
            try await keys.remove(from: stores)
            guard outcome.latencies.count == 0 else { return }
            throw HoldfastError(.deadlineExceeded, "No request was answered during the run. Give it more --seconds.")
        }
    }

    private func publish(in directory: String, _ limits: MachineLimits, into report: inout FigureReport) async throws {
        let name = "holdfast-bench-\(Self.runName)"
        let load = PublishLoad(path: "\(directory)/\(name)", name: name)
        defer { TransferLoad.remove(load.path) }
        try await withStores { stores in
            let begin = ContinuousClock.now
            try await load.prepare(versions: versions, in: stores[0])
            report.add([Figure("prepare.seconds", (ContinuousClock.now - begin).inSeconds, "s")])
            let latencies = try await load.run(stores[0])
            let floor = limits.roundTripMicroseconds + limits.fdatasyncMicroseconds
            report.add([
                Figure("publish.p50", latencies.microseconds(50), "us", limit: floor),
                Figure("publish.p99", latencies.microseconds(99), "us", limit: floor),
                Figure("publish.requests", Double(latencies.count), "count"),
            ])
            try await stores[0].deleteModel(ModelReference(name: name), all: true, now: true)
        }
    }

    /// Runs `body` over one store for each connection, and closes them.
    private func withStores<Value>(_ body: ([Store]) async throws -> Value) async throws -> Value {
        let nodes = try await open()
        do {
            let value = try await body(nodes.map(\.store))
            for node in nodes { await node.stop() }
            return value
        } catch {
            for node in nodes { await node.stop() }
            throw error
        }
    }

    /// One node for each connection; a directory has one, whatever was asked for.
    private func open() async throws -> [HoldfastNode] {
        let place = try global.place()
        let configuration = try global.configuration(for: place)
        var count = min(connections, clients)
        if case .local = place { count = 1 }
        let logger = try global.logger(default: .error)
        var nodes: [HoldfastNode] = []
        do {
            for _ in 0..<count { nodes.append(try await place.open(configuration, logger: logger)) }
        } catch {
            for node in nodes { await node.stop() }
            throw error
        }
        return nodes
    }

    /// The figures of a load of puts or gets.
    static func figures(_ verb: KeyLoad.Verb, _ outcome: KeyLoad.Outcome, _ limits: MachineLimits) -> [Figure] {
        let floor = limits.roundTripMicroseconds + (verb == .put ? limits.fdatasyncMicroseconds : 0)
        let name = verb.rawValue
        return [
            Figure("\(name).p50", outcome.latencies.microseconds(50), "us", limit: floor),
            Figure("\(name).p99", outcome.latencies.microseconds(99), "us", limit: floor),
            Figure("\(name).max", outcome.latencies.microseconds(100), "us", limit: floor),
            Figure("\(name).rate", Double(outcome.latencies.count) / outcome.seconds, "1/s", limit: 1e6 / floor),
            Figure("\(name).longestGap", outcome.longestGapMilliseconds, "ms", limit: floor / 1000),
            Figure("\(name).errors", Double(outcome.errors), "count"),
            Figure("\(name).requests", Double(outcome.requests), "count"),
        ]
    }

    private func transfer(in directory: String, _ limits: MachineLimits) async throws -> [Figure] {
        let load = TransferLoad(
            bytes: bytes, source: source, pulls: kind == .pull, directory: directory,
            name: "holdfast-bench-\(Self.runName)",
            timeoutMilliseconds: max(try global.timeoutMilliseconds(), 600_000))
        let outcome = try await global.withStore(creating: true) { store in try await load.run(store) }
        return Self.figures(outcome, limits)
    }

    /// The figures of a push, and of a pull where there was one.
    static func figures(_ outcome: TransferLoad.Outcome, _ limits: MachineLimits) -> [Figure] {
        let megabytes = Double(outcome.bytes) / 1e6
        let write = limits.sequentialWriteMegabytes
        var figures = [
            Figure("push.published", megabytes / outcome.published, "MB/s", limit: write),
            Figure("push.complete", megabytes / outcome.complete, "MB/s", limit: write),
            Figure("push.seconds", outcome.complete, "s"),
        ]
        if let pulled = outcome.pulled {
            figures.append(Figure("pull.rate", megabytes / pulled, "MB/s", limit: limits.sha256Megabytes))
            figures.append(Figure("pull.seconds", pulled, "s"))
        }
        return figures
    }
}
