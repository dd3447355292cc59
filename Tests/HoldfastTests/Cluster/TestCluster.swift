import Foundation
import Logging
import Storage
import Synchronization
import TestSupport
import Testing

@testable import Holdfast
@testable import HoldfastBase

/// Everything that runs several nodes: one test at a time, since elections are timed and the machine is small.
@Suite(.serialized) struct ClusterTests {}

extension ScratchDirectory {
    /// The administrators' tokens of all nodes whose directories lie here.
    var tokens: [Token] {
        get throws {
            try FileManager.default.contentsOfDirectory(atPath: path).sorted()
                .compactMap { FileManager.default.contents(atPath: self("\($0)/admin.token")) }
                .map { try Token(String(decoding: $0, as: UTF8.self)) }
        }
    }
}

extension NodeConfiguration {
    static func client(_ endpoints: [String], _ tokens: [Token]) -> NodeConfiguration {
        var configuration = NodeConfiguration(.client(endpoints: endpoints))
        configuration.tokens = tokens
        return configuration
    }
}

/// A value that several tasks of a test touch.
final class Shared<Value: Sendable>: Sendable {
    private let value: Mutex<Value>

    init(_ value: Value) { self.value = Mutex(value) }

    func withLock<R: Sendable>(_ body: (inout Value) throws -> R) rethrows -> R {
        try value.withLock { value in try body(&value) }
    }
}

/// A logger that says nothing.
let quiet = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

/// Members of one cluster in this process, on directories and ports of their own.
final class TestCluster: Sendable {
    let scratch: ScratchDirectory
    let name: String
    let secret = FoundingSecret()
    let members: [UInt64: String]
    private let configure: @Sendable (inout NodeConfiguration) -> Void
    private let nodes = Mutex<[UInt64: HoldfastNode]>([:])
    private let others = Mutex<[HoldfastNode]>([])
    private let recentLog = RecentLog()
    /// Further tokens for the clients, such as those of the other site.
    let extraTokens = Shared<[Token]>([])

    /// Formats the directories of `count` members.
    init(
        _ count: Int = 3, name: String = "test",
        configure: @escaping @Sendable (inout NodeConfiguration) -> Void = { _ in }
    ) throws {
        scratch = try ScratchDirectory()
        self.name = name
        self.configure = configure
        let ports = try freePorts(count)
        members = Dictionary(
            uniqueKeysWithValues: ports.enumerated().map { (UInt64($0.offset + 1), "127.0.0.1:\($0.element)") })
        for id in members.keys { try format(id) }
    }

    var ids: [UInt64] { members.keys.sorted() }
    var running: [UInt64] { nodes.withLock { $0.keys.sorted() } }

    func directory(_ id: UInt64) -> String { scratch("node-\(id)") }

    /// Formats as `HoldfastNode.format` does, but with small segments: 128 MiB a node would be written before the first entry.
    func format(_ id: UInt64, token: String = "") throws {
        let request = FormatRequest(
            node: id, cluster: name, token: token,
            members: members.sorted { $0.key < $1.key }.map { .init(node: $0.key, endpoint: $0.value) },
            nowMilliseconds: WallClock.milliseconds)
        _ = try DataDirectory.format(at: directory(id), request) { layout, identity throws(DirectoryError) in
            try NodeKeys.found(layout, as: id, shared: secret)
            do throws(LogError) {
                var options = LogOptions()
                options.segmentBytes = 4 << 20
                try LogStore.format(directory: layout.log, identity: identity.incarnation.low, options: options)
            } catch {
                throw DirectoryError(.inputOutput, "\(error)")
            }
        }
    }

    func make(_ id: UInt64) throws -> HoldfastNode {
        var configuration = NodeConfiguration(.member(directory: directory(id)))
        configuration.rowCacheBytes = 4 << 20
        configure(&configuration)
        ClusterReports.add(self) { [weak self] say in await self?.report(to: say) }
        return try HoldfastNode(configuration, logger: recentLog.logger(for: "\(name) node \(id)"))
    }

    private func report(to say: @Sendable (String) -> Void) async {
        say(recentLog.text)
        for id in ids {
            let store: Store? = nodes.withLock { $0[id]?.store }
            let status = await store?.statusText() ?? "does not run"
            say("\(name) node \(id): \(status)")
        }
    }

    func start(_ id: UInt64) async throws {
        let node = try make(id)
        try await node.start()
        nodes.withLock { $0[id] = node }
    }

    /// Starts every member that does not run and waits for a leader that uses all features which the members know.
    func start() async throws {
        for id in ids where !running.contains(id) { try await start(id) }
        let known = try running.compactMap { try node($0).member?.seal.known }.min() ?? 0
        try await eventually("the feature version has risen") {
            let leader = try await self.leader()
            return try self.node(leader).member?.state.now.featureVersion ?? 0 >= known
        }
    }

    func stop(_ id: UInt64) async throws {
        let node = try node(id)
        nodes.withLock { $0[id] = nil }
        await node.stop()
    }

    func stop() async {
        ClusterReports.remove(self)
        let all = others.withLock { others in
            defer { others = [] }
            return others
        }
        for node in all { await node.stop() }
        for id in running.reversed() { await nodes.withLock { $0.removeValue(forKey: id) }?.stop() }
    }

    func node(_ id: UInt64) throws -> HoldfastNode { try #require(nodes.withLock { $0[id] }) }

    /// The store of the member itself: as a process that embeds it uses it.
    func store(_ id: UInt64) throws -> Store { try node(id).store }

    /// The token of the first administrator, and `extraTokens`.
    var tokens: [Token] { get throws { try scratch.tokens + extraTokens.withLock { $0 } } }

    /// The store of a client of these members, or of all in order of their IDs.
    func client(_ ids: [UInt64]? = nil, as token: Token? = nil, timeoutMilliseconds: Int = 20_000) async throws -> Store
    {
        let endpoints = (ids ?? self.ids).compactMap { members[$0] }
        var configuration = NodeConfiguration(.client(endpoints: endpoints))
        configuration.tokens = try token.map { [$0] } ?? tokens
        configuration.timeoutMilliseconds = timeoutMilliseconds
        let node = try HoldfastNode(configuration, logger: quiet)
        try await node.start()
        others.withLock { $0.append(node) }
        return node.store
    }

    /// A client of these nodes; whoever makes it stops it.
    static func client(of endpoints: [String], tokens: [Token]) async throws -> HoldfastNode {
        let node = try HoldfastNode(.client(endpoints, tokens), logger: quiet)
        try await node.start()
        // It learns about members, and epochs, at answers.
        _ = try await node.store.status()
        return node
    }

    /// The running member that leads, by its own word; waits for one.
    func leader() async throws -> UInt64 {
        var found: UInt64?
        try await eventually("a member leads") {
            for id in self.running {
                let status = try await self.store(id).status()
                if status.leader == id, !status.lineage.isEmpty { found = id }
            }
            return found != nil
        }
        return try #require(found)
    }

    /// A running member that does not lead.
    func follower() async throws -> UInt64 {
        let leader = try await leader()
        return try #require(running.first { $0 != leader })
    }

    /// Every running member by its own word.
    func statuses() async throws -> [ClusterStatus.Node] {
        var nodes: [ClusterStatus.Node] = []
        for id in running {
            nodes.append(try #require(try await store(id).status().nodes.first { $0.id == id }))
        }
        return nodes
    }

    /// Waits until every running member has applied the same revisions, and returns the last one.
    @discardableResult
    func agree() async throws -> Revision {
        var revision: Revision = 0
        try await eventually("all members agree") {
            let statuses = try await self.statuses()
            revision = statuses.map(\.revision).max() ?? 0
            return statuses.allSatisfy { $0.revision == revision } && Set(statuses.map(\.applied)).count == 1
        }
        let statuses = try await statuses()
        #expect(Set(statuses.map(\.feedHash)).count == 1, "the members' histories differ: \(statuses)")
        return revision
    }
}

/// Runs `body` with a started cluster and stops it afterwards, whatever happened.
func withCluster(
    _ count: Int = 3, configure: @escaping @Sendable (inout NodeConfiguration) -> Void = { _ in },
    _ body: (TestCluster) async throws -> Void
) async throws {
    let cluster = try TestCluster(count, configure: configure)
    do {
        try await cluster.start()
        try await body(cluster)
    } catch {
        await cluster.stop()
        throw error
    }
    await cluster.stop()
}

/// The error that `body` throws, which must be one of Holdfast's.
func refusal(
    sourceLocation: SourceLocation = #_sourceLocation, _ body: () async throws -> Void
) async -> HoldfastError? {
    do {
        try await body()
        Issue.record("it was not refused", sourceLocation: sourceLocation)
        return nil
    } catch let error as HoldfastError {
        return error
    } catch {
        Issue.record("an error of another kind: \(error)", sourceLocation: sourceLocation)
        return nil
    }
}

extension Store {
    /// Whether all nodes that answer have this revision. A site's status speaks only for its leader, and a stale read
    /// may go to any node.
    func everyNodeHas(_ revision: Revision) async throws -> Bool {
        try await status().nodes.allSatisfy { $0.role == .unreachable || $0.revision >= revision }
    }

    func text(_ key: Key, consistency: ReadConsistency = .linearizable) async throws -> String? {
        try await get(key, consistency: consistency).map { String(decoding: $0.value, as: UTF8.self) }
    }

    @discardableResult
    func put(_ key: Key, _ text: String, ifRevision: Revision? = nil) async throws -> KeyValue {
        try await put(key, Array(text.utf8), ifRevision: ifRevision)
    }
}

/// Copies the directory of a node that may be running. Leaves out its socket, and files that are about to be renamed.
func copyDataDirectory(_ directory: String, to copy: String) throws {
    try FileManager.default.createDirectory(atPath: copy, withIntermediateDirectories: false)
    for name in try FileManager.default.contentsOfDirectory(atPath: directory) {
        if name == "log" || name == "events" {
            try copyDataDirectory("\(directory)/\(name)", to: "\(copy)/\(name)")
        } else if name != "socket", !name.hasSuffix(".new") {
            try FileManager.default.copyItem(atPath: "\(directory)/\(name)", toPath: "\(copy)/\(name)")
        }
    }
}
