internal import Certificates
internal import ChunkReplication
public import CoreMetrics
public import Logging
internal import NIOCore
internal import NIOPosix
internal import ReplicaCore
internal import Storage
internal import Synchronization
internal import Transport

/// A node of Holdfast in this process: a member of a cluster, a client of one, or a local store.
///
/// ```swift
/// let node = try HoldfastNode(NodeConfiguration(.local(directory: "models")), logger: logger)
/// try await node.start()
/// let value = try await node.store.get("greeting")
/// await node.stop()
/// ```
/// Every function may be called from any task. For a service group, use `NodeService` of the product `HoldfastService`.
public final class HoldfastNode: Sendable {
    private enum Phase {
        case idle
        case running(Running)
        case stopped
    }

    private struct Running {
        var store: Store
        var member: Member?
        var router: Router
        var group: MultiThreadedEventLoopGroup
        var fault: Member.Fault
        var shared: SharedDirectory?
        var dials: PendingDials?
        var webHandler: WebHandler?
    }

    private let configuration: NodeConfiguration
    private let logger: Logger
    private let registry: MetricsRegistry
    private let factory: any MetricsFactory
    private let phase = Mutex(Phase.idle)

    /// A node that has not started yet; throws `invalidArgument` for a configuration that cannot work.
    ///
    /// - Parameter metrics: also gets every metric; `Store.metrics()` works without it.
    public init(
        _ configuration: NodeConfiguration, logger: Logger, metrics: (any MetricsFactory)? = nil
    ) throws(HoldfastError) {
        try configuration.check()
        self.configuration = configuration
        self.logger = logger
        let registry = MetricsRegistry()
        self.registry = registry
        factory = metrics.map { MultiplexMetricsHandler(factories: [registry, $0]) } ?? registry
    }

    /// The node that has the directory open while the local node `outer` is the host.
    private init(hosting outer: HoldfastNode, isFirst: Bool) {
        var configuration = outer.configuration
        if !isFirst { configuration.createsStore = false }
        self.configuration = configuration
        logger = outer.logger
        registry = outer.registry
        factory = outer.factory
    }

    // MARK: What a running node is

    /// Keys and models. Using it while the node is not running is a trap. Use `runningStore` to get an error instead.
    public var store: Store {
        guard let running else { preconditionFailure("the node is not running; call start() first") }
        return running.store
    }

    /// Keys and models. Throws `unavailable` before `start` has returned, and after `stop`.
    public var runningStore: Store {
        get throws(HoldfastError) {
            switch phase.withLock({ $0 }) {
            case .idle: throw Self.notStarted
            case .running(let running): return running.store
            case .stopped: throw Router.closed
            }
        }
    }

    /// The address that a member listens on, `HOST:PORT`; nil for other kinds, and while the node does not run.
    public var endpoint: String? {
        guard case .member = configuration.kind else { return nil }
        return running?.member?.listener.endpoint.description
    }

    /// The address for more nodes to join at, while this node is the only voter of a cluster that it made itself.
    public var invitation: String? {
        guard case .member = configuration.kind, let member = running?.member else { return nil }
        let identity = member.stores.directory.identity
        return identity.isFounder && member.state.now.members.voters == [identity.node] ? member.endpoint : nil
    }

    /// The node's ID; nil for a client, and while the node does not run.
    public var id: UInt64? { running.flatMap { $0.member?.stores.directory.identity.node ?? $0.shared?.id } }

    /// The member, if this process has a directory open.
    var member: Member? { running.flatMap { $0.member ?? $0.shared?.member } }
    /// The chunks of a member or a local node.
    var chunks: NodeChunks? { member?.chunks }
    /// Consensus and apply of a member or a local node.
    var replica: Replica? { member?.replica }

    private var running: Running? {
        guard case .running(let running) = phase.withLock({ $0 }) else { return nil }
        return running
    }

    private static var notStarted: HoldfastError {
        HoldfastError(.unavailable, "The node has not started. Call start() first, and wait until it returns.")
    }

    // MARK: Life

    /// Starts the node; returns when it serves (a member may still be looking for a leader).
    ///
    /// Throws `notFound` for a directory that is not formatted, `incompatible` for a foreign one, `unavailable` for a locked one or an
    /// address in use, `corrupted` for a damaged one; each says what to do.
    public func start() async throws(HoldfastError) {
        let isIdle = phase.withLock { phase in
            if case .idle = phase { return true }
            return false
        }
        guard isIdle else { throw HoldfastError(.invalidArgument, "A node can be started only once. Make a new one.") }
        switch configuration.kind {
        case .client(let endpoints): try startClient(endpoints)
        case .local(let directory): try await startLocal(directory)
        case .member(let directory): try await startMember(directory, isLocal: false)
        }
    }

    /// Returns when a member has heard from every other one that answers what it is known to have held: a disk that was set back to an older copy
    /// is noticed by then. Whoever restarts one node after another waits for it, or for `Store.status()` to say that the votes of all count.
    /// If the node does not run, it returns at once.
    public func ready() async { await running?.member?.ready() }

    /// Hands leadership over, answers what can be answered, flushes and closes; the directory may then be opened again. Calling it
    /// again does nothing.
    public func stop() async {
        // A task of its own: a cancelled one would not wait for the hand-over.
        await Task { await shutDown()?.released() }.value
    }

    /// Everything of `stop`, and what must be let go until the directory may be opened again.
    private func shutDown() async -> HeldStores? {
        let taken = phase.withLock { phase -> Running? in
            defer { phase = .stopped }
            if case .running(let running) = phase { return running }
            return nil
        }
        guard let taken else { return nil }
        if let member = taken.member { await member.stop() }
        taken.router.close()
        await taken.shared?.stop()
        taken.fault.end()
        // A client does not wait for a dial to a silent address. Its threads end after the dial.
        let isDialling = taken.dials?.close { [group = taken.group] in Task { await self.stopThreads(group) } }
        if isDialling != true { await stopThreads(taken.group) }
        return taken.member.map { HeldStores($0.stores) }
    }

    private func stopThreads(_ group: MultiThreadedEventLoopGroup) async {
        do {
            try await group.shutdownGracefully()
        } catch {
            logger.error("The network threads did not stop cleanly.", metadata: ["error": "\(error)"])
        }
    }

    /// Starts the node, and stops it when the task is cancelled. Throws if the node cannot start or cannot go on.
    public func run() async throws(HoldfastError) {
        try await start()
        let failure = await failure()
        await stop()
        if let failure { throw failure }
    }

    /// Waits until the node cannot go on, and says why: a disk has failed, or the cluster refuses the node. Returns nil
    /// when the node is stopped, the task is cancelled, or its service group shuts down. Before `start` has returned, it
    /// returns `unavailable` at once.
    public func failure() async -> HoldfastError? {
        switch phase.withLock({ $0 }) {
        case .idle: Self.notStarted
        case .running(let running): await running.fault.waitUntilShutdown()
        case .stopped: nil
        }
    }

    /// Formats a directory for a first member of a cluster and returns the bootstrap ID, 64 hex digits, which all first members share.
    ///
    /// - Parameters:
    ///   - members: the addresses of all first members by ID, `HOST:PORT`.
    ///   - secret: the same for all first members. A single member needs none.
    /// - Throws: `alreadyExists` for a directory that is not empty, with nothing touched; `invalidArgument`.
    public static func format(
        directory: String, id: UInt64, cluster: String, members: [UInt64: String], secret: FoundingSecret? = nil
    ) throws(HoldfastError) -> String {
        guard secret != nil || members.count <= 1 else {
            throw HoldfastError(.invalidArgument, "The first members need a secret. Give all the same FoundingSecret.")
        }
        return try MemberStores.format(
            directory,
            FormatRequest(
                node: id, cluster: cluster, token: secret?.authority.publicKey.fingerprint.hex ?? "",
                members: members.sorted { $0.key < $1.key }.map { .init(node: $0.key, endpoint: $0.value) },
                nowMilliseconds: WallClock.milliseconds), shared: secret)
    }

    /// Formats a directory for a node that joins a cluster that runs. The node is started and then added with `Store.addLearner`.
    ///
    /// - Parameters:
    ///   - id: the ID of the new node. The cluster must never have used it before. If it is nil, the cluster chooses one.
    ///   - endpoints: nodes of the cluster, `HOST:PORT`; one that answers is enough.
    ///   - tokens: a join token, or an administrator's. Without any, this looks for tokens as a client does.
    ///   - listen: where the node will listen, `HOST:PORT`; nil if the configuration says so at each start.
    ///   - timeoutMilliseconds: how long the cluster may take to describe itself.
    ///   - allowUnencrypted: lets a directory that is not encrypted join an encrypted cluster.
    /// - Returns: the node's ID.
    /// - Throws: `alreadyExists` for a directory that is not empty or an ID that was used, with nothing touched; `unavailable` where no
    ///   node answers.
    @discardableResult
    public static func format(
        directory: String, id: UInt64? = nil, joining endpoints: [String], tokens: [Token] = [], listen: String? = nil,
        timeoutMilliseconds: Int = 30_000, allowUnencrypted: Bool = false, logger: Logger
    ) async throws(HoldfastError) -> UInt64 {
        var configuration = NodeConfiguration(.client(endpoints: endpoints))
        configuration.timeoutMilliseconds = timeoutMilliseconds
        configuration.tokens = tokens
        do {
            // First, because the cluster replaces the key that it has for a node that waits.
            try DataDirectory.requireUnformatted(DataLayout(directory), isPrepared: false, isRestored: true)
        } catch {
            throw HoldfastError(opening: error, at: directory)
        }
        let client = try HoldfastNode(configuration, logger: logger)
        try await client.start()
        let key = PrivateKey()
        let answer: JoinAnswer
        do throws(HoldfastError) {
            let report = try await client.store.membership(id == nil ? .linearizable : .stale)
            try DiskEncryption.require(for: directory, isNeeded: report.isEncrypted == true && !allowUnencrypted)
            let node = id ?? report.nextID
            answer = try await client.store.carryOut(
                JoinRequests.certify, NodeKey(node: node, key: Base64(key.publicKey.der)))
            await client.stop()
        } catch {
            await client.stop()
            throw error
        }
        try answer.format(directory, key: key, address: listen)
        return answer.node
    }

    // MARK: Kinds

    private func startClient(_ endpoints: [String]) throws(HoldfastError) {
        var targets: [Endpoint] = []
        for text in endpoints {
            guard let endpoint = Endpoint(text), endpoint.port > 0 else {
                throw HoldfastError(.invalidArgument, "'\(text)' is not an endpoint; write HOST:PORT")
            }
            targets.append(endpoint)
        }
        let tokens =
            configuration.tokens.isEmpty
            ? try ClientTokens(finding: Token.find)
            : ClientTokens(configuration.tokens, later: configuration.laterTokens)
        let threads = try TransferThreads.count(configuration.transferThreads)
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1 + threads)
        let loops = ClientLoops(request: group.next(), bulk: (0..<threads).map { _ in group.next() })
        let settings = TransportSettings(logger: logger)
        let router = Router(targets, learns: true, logger: logger) {
            tokens.remote($0, loops: loops, settings: settings, history: $1)
        }
        router.state.withLock { state in
            for endpoint in configuration.learntEndpoints.compactMap({ Endpoint($0) })
            where !state.given.contains("\(endpoint)") {
                state.targets.append(tokens.remote(endpoint, loops: loops, settings: settings, history: state.history))
            }
        }
        let source = RoutedChunks(
            router: router, timeout: .milliseconds(Int64(configuration.timeoutMilliseconds)), directory: nil)
        began(
            Running(
                store: Store(
                    router: router, chunkSource: source, timeoutMilliseconds: configuration.timeoutMilliseconds),
                member: nil, router: router, group: group, fault: Member.Fault(inbox: nil), dials: loops.dials))
    }

    private func startLocal(_ directory: String) async throws(HoldfastError) {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let loops = ClientLoops(request: group.next(), bulk: [group.next()])
        let shared = SharedDirectory(directory, loops: loops, logger: logger) { isFirst throws(HoldfastError) in
            let host = HoldfastNode(hosting: self, isFirst: isFirst)
            try await host.startMember(directory, isLocal: true)
            return host
        }
        let timeout = TimeAmount.milliseconds(Int64(configuration.timeoutMilliseconds))
        do throws(HoldfastError) {
            try await shared.start(deadline: .now() + timeout)
        } catch {
            // The first error is the one to report.
            _ = try? await group.shutdownGracefully()
            throw error
        }
        // Everything goes through the host, also if it is a follower in a cluster.
        let router = Router([shared], learns: false, logger: logger) { _, _ in shared }
        let source = RoutedChunks(router: router, timeout: timeout, directory: DataLayout(directory))
        let store = Store(router: router, chunkSource: source, timeoutMilliseconds: configuration.timeoutMilliseconds)
        began(Running(store: store, member: nil, router: router, group: group, fault: shared.fault, shared: shared))
    }

    private func startMember(_ directory: String, isLocal: Bool) async throws(HoldfastError) {
        var opening = try MemberOpening(
            directory, isLocal: isLocal, configuration: configuration, registry: registry, factory: factory,
            logger: logger)
        if configuration.webHandler != nil {
            // Weak, because the store that the handler holds leads back to the listener.
            opening.webHandler = { [weak self] request in await self?.running?.webHandler?(request) }
        }
        let (member, group) = try await opening.run()
        let source = RoutedChunks(
            router: member.router, timeout: .milliseconds(Int64(configuration.timeoutMilliseconds)),
            directory: member.stores.directory.layout)
        let store = Store(
            router: member.router, chunkSource: source, timeoutMilliseconds: configuration.timeoutMilliseconds)
        began(
            Running(
                store: store, member: member, router: member.router, group: group, fault: member.fault,
                dials: member.dials,
                webHandler: isLocal ? nil : configuration.webHandler?(store)))
    }

    private func began(_ running: Running) { phase.withLock { $0 = .running(running) } }

}

extension NodeConfiguration {
    private static let millisecondsMax = 1_000_000_000_000

    fileprivate func check() throws(HoldfastError) {
        let times = [
            heartbeatMilliseconds, electionMilliseconds, timeoutMilliseconds, uploadIdleMilliseconds, sweepMilliseconds,
            scrubMilliseconds, absenceMilliseconds, historyMilliseconds ?? 0, certificateMilliseconds,
            auditMilliseconds ?? 0,
            replaceAfterMilliseconds, replaceGapMilliseconds, bucketDelayMilliseconds,
        ]
        guard times.allSatisfy({ $0 <= Self.millisecondsMax }) else {
            throw HoldfastError(
                .invalidArgument,
                "One of the configured times is longer than \(Self.millisecondsMax) milliseconds, which is thirty "
                    + "years")
        }
        guard heartbeatMilliseconds > 0, electionMilliseconds >= 2 * heartbeatMilliseconds else {
            throw HoldfastError(
                .invalidArgument,
                "electionMilliseconds (\(electionMilliseconds)) must be at least twice heartbeatMilliseconds "
                    + "(\(heartbeatMilliseconds))")
        }
        guard timeoutMilliseconds > 0 else {
            throw HoldfastError(.invalidArgument, "timeoutMilliseconds must be more than 0.")
        }
        if let featureVersionMax, featureVersionMax < 1 {
            throw HoldfastError(.invalidArgument, "featureVersionMax (\(featureVersionMax)) must be 1 or more")
        }
        guard certificateMilliseconds >= 1_000 else {
            throw HoldfastError(.invalidArgument, "certificateMilliseconds must be 1000 or more.")
        }
        try checkCertificateNames()
        try checkPlace()
        try checkSpares()
        try checkBucket()
        try checkSlowness()
        if joinToken != nil, join.isEmpty {
            throw HoldfastError(.invalidArgument, "A join token does not say where its cluster is. Add --join HOST.")
        }
        guard rowCacheBytes >= 0 else {
            throw HoldfastError(.invalidArgument, "rowCacheBytes (\(rowCacheBytes)) must not be negative")
        }
        if let replace, replace == 0 || join.isEmpty {
            throw HoldfastError(.invalidArgument, "Only a node that joins can replace a member. Add --join HOST.")
        }
        if case .client(let endpoints) = kind, endpoints.isEmpty {
            throw HoldfastError(.invalidArgument, "A client needs the address of at least one node.")
        }
    }
}
