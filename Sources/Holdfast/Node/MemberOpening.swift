internal import CoreMetrics
internal import Logging
internal import NIOCore
internal import NIOPosix
internal import ReplicaCore
internal import Storage
internal import Synchronization
internal import Transport

/// Opens a data directory and starts a member on it.
struct MemberOpening: Sendable {
    private let directory: String
    /// Whether the member is a local node, which listens on no port.
    private let isLocal: Bool
    private let budget: ResourceBudget
    private let configuration: NodeConfiguration
    private let registry: MetricsRegistry
    private let factory: any MetricsFactory
    private let logger: Logger
    /// Answers HTTPS on every path but `/metrics`. It returns nil while the node starts or stops.
    var webHandler: (@Sendable (WebRequest) async -> WebResponse?)?

    init(
        _ directory: String, isLocal: Bool, configuration: NodeConfiguration, registry: MetricsRegistry,
        factory: any MetricsFactory, logger: Logger
    ) throws(HoldfastError) {
        // Before anything is opened: a limit that is too low is a refusal, not a failure in the middle of the work.
        budget = try ResourceBudget(
            files: ProcessLimits.raiseFiles(), mappings: ProcessLimits.mappings,
            threads: TransferThreads.count(configuration.transferThreads))
        self.directory = directory
        self.isLocal = isLocal
        self.configuration = configuration
        self.registry = registry
        self.factory = factory
        self.logger = logger
    }

    /// Returns the running member, and the threads of its connections. If it throws, nothing stays open.
    func run() async throws(HoldfastError) -> (Member, MultiThreadedEventLoopGroup) {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: (isLocal ? 1 : 2) * (1 + budget.threads))
        func several() -> [any EventLoop] { (0..<budget.threads).map { _ in group.next() } }
        let loops = ClientLoops(request: group.next(), bulk: several(), clients: isLocal ? nil : group.next())
        for loop in loops.bulk.all { loop.execute { TransferThreads.giveWay() } }
        let inbox = Inbox(loop: loops.request)
        var settings = TransportSettings(logger: logger)
        if !isLocal {
            settings.http = HTTPService(on: several()) { [webHandler] in await inbox.answer($0, orAsk: webHandler) }
        }
        settings.connectionsMax = budget.clientConnections
        settings.bulkConnectionsMax = budget.bulkConnections
        settings.memberConnectionsMax = budget.memberConnections
        settings.handshakesMax = budget.handshakes
        let held = Mutex<HeldStores?>(nil)
        do throws(HoldfastError) {
            let member = try await startMember(loops, settings, inbox, held)
            // This comes only now: if the directory was refused, standard error must show nothing but the refusal.
            if !isLocal {
                logger.info(
                    "This node has set its limits for connections.",
                    metadata: [
                        "clients": "\(budget.clientConnections)", "bulk": "\(budget.bulkConnections)",
                        "members": "\(budget.memberConnections)", "megabytes": "\(budget.connectionBytes >> 20)",
                    ])
            }
            return (member, group)
        } catch {
            // The first error is the one to report.
            _ = try? await group.shutdownGracefully()
            await held.withLock { $0 }?.released()
            throw error
        }
    }

    /// Opens the stores and starts the member on them; tells in `held` what it opened.
    private func startMember(
        _ loops: ClientLoops, _ settings: TransportSettings, _ inbox: Inbox, _ held: borrowing Mutex<HeldStores?>
    ) async throws(HoldfastError) -> Member {
        var settings = settings
        let passes = KnownPasses(inbox)
        settings.passes = { passes.own }
        settings.knowsPass = { passes.contains($0) }
        let doorway = Doorway(configuration: configuration, loops: loops, settings: settings, inbox: inbox)
        let first = FirstStart(directory: directory, configuration: configuration, doorway: doorway, logger: logger)
        var door = isLocal ? nil : try await first.run()
        let isNew = door != nil
        let stores: MemberStores
        do throws(HoldfastError) {
            stores = try await openWholeStores(loops, settings)
        } catch {
            await door?.listener.close()
            throw error
        }
        held.withLock { $0 = HeldStores(stores) }
        var made: Member?
        do throws(HoldfastError) {
            if !isLocal, !isNew { door = try await doorway.open(for: stores) }
            try await LaneThread.run("hf-open") {
                [tls = settings.identity, host = door?.address.host] () throws(HoldfastError) in
                try stores.keyring.show(on: tls, host: host, stores.applier.replicated)
            }
            let listener =
                door?.listener
                ?? Listener(
                    controlLoop: loops.request, bulkLoops: loops.bulk.all, settings: settings, admit: inbox.admit)
            let member = Member(
                stores: stores, inbox: inbox, configuration: configuration, loops: loops, listener: listener,
                address: door?.address,
                registry: registry,
                factory: factory, settings: settings, logger: logger)
            made = member
            try await member.start()
            if let door { try await member.takePlace(at: door, doorway, configuration, isNew: isNew) }
            if isLocal { try await member.settle() }
            // A store that lives for one command must not apply it by the rules of an older release.
            if isLocal { await member.raiser.raiseAlone() }
            await member.open()
            return member
        } catch {
            if let made {
                await made.stop()
            } else {
                stores.log.close()
            }
            throw error
        }
    }

    /// Opens the stores; rows that cannot be read are fetched from the peers first.
    private func openWholeStores(
        _ loops: ClientLoops, _ settings: TransportSettings
    ) async throws(HoldfastError) -> MemberStores {
        do throws(HoldfastError) {
            return try await openStores()
        } catch {
            guard !isLocal, error.details[MemberStores.needsRows] != nil else { throw error }
        }
        let repair = RowsRepair(
            path: directory, configuration: configuration, budget: budget, loops: loops, settings: settings,
            logger: logger)
        try await repair.run()
        return try await openStores()
    }

    private func openStores() async throws(HoldfastError) -> MemberStores {
        try await LaneThread.run("hf-open") { () throws(HoldfastError) in
            if isLocal { try Self.requireStore(directory, creating: configuration.createsStore, logger) }
            let stores = try MemberStores.open(
                at: directory, configuration: configuration, budget: budget, logger: logger)
            if isLocal { try Self.checkAlone(stores, directory) }
            return stores
        }
    }

    /// Makes a missing store, or says that it is missing. Waits if another process is just making it.
    private static func requireStore(_ directory: String, creating: Bool, _ logger: Logger) throws(HoldfastError) {
        do {
            try DataDirectory.inTurn(at: directory, creating: creating) {
                try DataDirectory.undoInterruptedFormatting(at: directory)
                if creating { return try formatIfAbsent(directory, logger) }
                guard DataDirectory.isAbsentOrEmpty(directory) else { return }
                throw HoldfastError(
                    .notFound,
                    "There is no store at \(directory). Check the path, or make a store with a first model: "
                        + "holdfast model push NAME PATH")
            }
        } catch {
            throw HoldfastError(opening: error, at: directory)
        }
    }

    /// A local node makes its own directory: one member that nobody dials.
    private static func formatIfAbsent(_ directory: String, _ logger: Logger) throws(HoldfastError) {
        guard DataDirectory.isAbsentOrEmpty(directory) else { return }
        _ = try HoldfastNode.format(directory: directory, id: 1, cluster: "local", members: [1: NodeIdentity.noAddress])
        logger.notice("This process has made a new store.", metadata: ["directory": "\(directory)"])
    }

    /// A member of several has no quorum without its peers: a local node would wait for them in vain.
    private static func checkAlone(_ stores: MemberStores, _ directory: String) throws(HoldfastError) {
        let identity = stores.directory.identity
        guard stores.applier.members.everyone != [identity.node] else { return }
        stores.log.close()
        throw .needsItsCluster(directory)
    }
}

extension HoldfastError {
    /// Why no local node can open the directory of a member.
    static func needsItsCluster(_ directory: String) -> HoldfastError {
        HoldfastError(
            .incompatible,
            "\(directory) belongs to one of several nodes of a cluster, and that node is not running. "
                + "Start it with: holdfast serve --data \(directory)")
    }
}

/// The locks of a member that has stopped: they go with the last reference, which an answer under way may hold a moment longer.
struct HeldStores: Sendable {
    let directory: Closing
    let rows: Closing

    init(_ stores: MemberStores) {
        directory = stores.directory.closing
        rows = stores.rows.closing
    }

    /// Waits until both are let go, five seconds at most: longer than any question to a peer that was closed.
    func released() async {
        let deadline = NIODeadline.now() + .seconds(5)
        while !directory.hasEnded || !rows.hasEnded, .now() < deadline {
            // Detached, so that a cancelled caller waits as well.
            await Task.detached { try? await Task.sleep(nanoseconds: 1_000_000) }.value
        }
    }
}
