internal import ChunkReplication
internal import CoreMetrics
internal import Logging
internal import NIOCore
internal import NIOPosix
internal import RaftCore
internal import ReplicaCore
internal import Storage
internal import Synchronization
internal import Transport

/// A running member (or a local node, which is a member without peers): its stores, threads, connections and their wiring.
///
/// The parts are made in one order, and each gets only what stands before it:
/// ```
///  inbox ─▶ state, rules, links ─▶ threads ─▶ replica (the engine) ─▶ router, chunks ─▶ repair ─▶ sites, members ─▶ requests ─▶ inbox opens
/// ```
/// What runs on a thread, or decides for consensus, reports through the inbox; `Member+Reports` has the answers. Stopping goes the other way, after
/// leadership was handed over.
final class Member: Sendable {
    let stores: MemberStores
    let inbox: Inbox
    let router: Router
    let dials: PendingDials
    let chunks: NodeChunks
    /// The address that this node gives to others.
    let endpoint: String
    /// Whether the node was told to join by itself. Then nobody needs to add it.
    private let joinsByItself: Bool
    let fault: Fault
    let listener: Listener
    let rules: AdmissionRules
    /// The authorities of other clusters that this machine has tokens for: see `Claim`.
    let acquaintances: Set<Digest>
    private let tickMilliseconds: Int
    /// The times of `SpareKeeper`.
    let replacing: (afterMilliseconds: UInt64, gapMilliseconds: UInt64)
    let replica: Replica
    let state: MemberState
    let peers: Peers
    let watches: WatchHub
    let service: RequestService
    private let versions: PeerVersions
    let seal: FeatureSeal
    let raiser: FeatureRaiser
    let shelf: SnapshotShelf
    let fetchThreads = WorkThreads(count: 1)
    let departure: Departure
    let space: SpaceWatch
    let parts: NodeParts
    private let feedCheck: FeedCheck
    let services: NodeServices
    let startCheck: StartCheck
    let recollection: Recollection
    let orphans: NodeOrphans
    let quarantine: Quarantine
    let site: SiteService
    let rebuild: Rebuild
    let housekeeping: Housekeeping
    let backups: BackupService
    let accessLog: AccessLog
    let damage: RowsDamage
    let scrub: Scrub
    let logger: Logger
    let running = Mutex(Running())
    let jobs = RunningJobs()
    private let refusals = Mutex(Refusals())

    struct Running {
        /// Whether others are let in.
        var isOpen = false
        var clocks: [RepeatedTask] = []
    }

    /// The first failure that a member cannot survive.
    final class Fault: Sendable {
        private struct State {
            var error: HoldfastError?
            var waiting: [CheckedContinuation<HoldfastError?, Never>] = []
            var isOver = false
        }

        private let state = Mutex(State())
        private let inbox: Inbox?

        /// `inbox` is nil for a client, which has no member.
        init(inbox: Inbox?) { self.inbox = inbox }

        /// Reports a failure, from any thread; the first one counts, and callers hear of it at once.
        func report(_ error: HoldfastError) {
            let (isFirst, waiting) = state.withLock { state in
                let isFirst = state.error == nil
                if isFirst { state.error = error }
                defer { state.waiting = [] }
                return (isFirst, state.waiting)
            }
            if isFirst { inbox?.post { $0.replica.disable(error) } }
            for continuation in waiting { continuation.resume(returning: error) }
        }

        /// The failure, if there has been one.
        var error: HoldfastError? { state.withLock { $0.error } }

        /// Ends every wait without a failure.
        func end() {
            let waiting = state.withLock { state in
                state.isOver = true
                defer { state.waiting = [] }
                return state.waiting
            }
            for continuation in waiting { continuation.resume(returning: nil) }
        }

        /// Waits for a failure, or nil for the member's orderly end.
        func wait() async -> HoldfastError? {
            await withCheckedContinuation { continuation in
                let (isOver, error) = state.withLock { state -> (Bool, HoldfastError?) in
                    if state.isOver || state.error != nil { return (true, state.error) }
                    state.waiting.append(continuation)
                    return (false, nil)
                }
                if isOver { continuation.resume(returning: error) }
            }
        }
    }

    /// Makes all parts; nothing but the apply and read threads runs before `start`.
    init(
        stores: MemberStores, inbox: Inbox, configuration: NodeConfiguration, loops: ClientLoops, listener: Listener,
        address: Endpoint?, registry: MetricsRegistry, factory: any MetricsFactory, settings: TransportSettings,
        logger: Logger
    ) {
        self.stores = stores
        self.inbox = inbox
        self.logger = logger
        (self.listener, dials) = (listener, loops.dials)
        joinsByItself = !configuration.join.isEmpty
        tickMilliseconds = configuration.heartbeatMilliseconds
        replacing = (UInt64(configuration.replaceAfterMilliseconds), UInt64(configuration.replaceGapMilliseconds))
        let identity = stores.directory.identity
        let endpoint = address ?? listener.endpoint
        let figures = NodeFigures(factory: factory, cluster: identity.cluster, node: identity.node)
        let fault = Fault(inbox: inbox)
        self.fault = fault
        let state = MemberState(
            MemberState.Values(
                stores.applier.replicated,
                identity: identity,
                startIndex: stores.start.lastIndex))
        self.state = state
        let abuse = AbuseWatch(node: identity.node, state: state, suspends: configuration.autoSuspend)
        self.endpoint = "\(endpoint)"

        // Who may connect, and the links to the others.
        let seal = FeatureSeal(directory: stores.directory, configuration: configuration)
        self.seal = seal
        versions = PeerVersions()
        let rules = AdmissionRules(
            directory: stores.directory, keyring: stores.keyring, state: state, featureVersion: seal.known,
            activeFeatureVersion: { state.now.featureVersion })
        self.rules = rules
        acquaintances = configuration.acquaintances.subtracting(stores.keyring.keys.authorities)
        let introduction = Introduction(rules: rules, endpoint: "\(endpoint)")
        peers = Peers(
            members: state.now.endpoints, self: identity.node, loops: loops, settings: settings, logger: logger,
            introduction: introduction)

        // The threads that read and apply, and what the engine has carried out.
        let room = RoomWait()
        space = SpaceWatch(
            directory: stores.directory, log: stores.log, rows: stores.rows, rowsWait: room, logger: logger,
            onFault: { fault.report($0) })
        accessLog = AccessLog(
            directory: stores.directory.layout.audit, node: identity.node,
            lost: figures.auditEventsLost, logger: logger,
            table: { state.access }, isDiskFull: { [space] in space.report.isFull }, onRefusal: abuse.refused)
        let snapshots = SnapshotCounters()
        shelf = SnapshotShelf(
            directory: stores.directory.layout.snapshots, cluster: identity.cluster, rows: stores.rows,
            bytesPerSecond: configuration.snapshotBytesPerSecond, refusal: { state.now.quarantine },
            counters: snapshots,
            logger: logger)
        replica = Replica(
            raft: Self.raft(stores, configuration), memory: stores.memory, settings: Engine.Settings(configuration),
            logBytesMax: UInt64(configuration.logBytesMax), log: stores.log, rows: stores.rows,
            applyLane: ApplyLane(
                rows: stores.rows, applier: stores.applier, state: state, room: room, inbox: inbox, figures: figures),
            readLane: ReadLane(rows: stores.rows, state: state),
            scanLane: ReadLane(rows: stores.rows, state: state, number: 1, isShared: false),
            replies: ReplyQueue(loop: loops.request), peers: peers, state: state, shelf: shelf,
            fetch: SnapshotFetch(
                plane: PeerSnapshots(peers: peers, members: { state.now.members }),
                staging: SnapshotStaging(stores.directory.layout, onStep: configuration.onInstallStep),
                threads: fetchThreads, options: stores.rowOptions, cluster: identity.cluster,
                lineage: { [recorded = stores.directory.lineage] in state.now.lineage ?? recorded },
                seal: { version throws(HoldfastError) in try await seal.seal(version) }, counters: snapshots,
                logger: logger),
            inbox: inbox, figures: figures, logger: logger)
        recollection = Recollection(directory: stores.directory, replica: replica, peers: peers, logger: logger)
        watches = WatchHub(
            loop: loops.request, readLane: replica.readLane, scanLane: replica.scanLane, replies: replica.replies,
            figures: figures, revision: stores.applier.state.revision)

        // Requests of this process, and the chunks.
        let local = LocalTarget(name: "\(endpoint)", node: identity.node, inbox: inbox)
        router = Router([local], learns: false, logger: logger) { endpoint, _ in
            // Any member may answer.
            RemoteNode(
                endpoint, loops: loops, settings: settings, check: { _ in nil },
                greeting: { introduction.greet(0, $0, $1) })
        }
        router.know(state.now.others(than: identity.node))
        let commands = MemberCommands(
            identity: identity, state: state, rows: stores.rows, replica: replica, router: router)
        let secretsFile = SecretsFile(path: stores.directory.layout.backupSecrets)
        let link = BucketLink(secretsFile: secretsFile, logger: logger)
        chunks = NodeChunks(
            store: stores.chunks, commands: commands, peers: PeerChunks(peers: peers),
            options: ChunkOptions(
                configuration, space, in: stores.directory, state, peers, link, threads: loops.bulk.all.count),
            logger: logger)

        // Damage and repair.
        quarantine = Quarantine(
            directory: stores.directory, state: state, replica: replica, watches: watches, chunks: chunks, fault: fault,
            figures: figures, logger: logger)
        orphans = NodeOrphans(
            node: identity.node, directory: stores.directory, state: state, commands: commands, rows: stores.rows,
            replica: replica, peers: peers, quarantine: quarantine, recollection: recollection, logger: logger)
        rebuild = Rebuild(
            directory: stores.directory, replica: replica, log: stores.log, commands: commands, quarantine: quarantine,
            orphans: orphans, inbox: inbox, figures: figures, logger: logger)
        damage = RowsDamage(quarantine: quarantine, rebuild: rebuild, logger: logger)
        scrub = Scrub(
            chunks: chunks, rows: stores.rows, damage: damage, bytesPerSecond: configuration.scrubBytesPerSecond,
            intervalMilliseconds: configuration.scrubMilliseconds, logger: logger)
        let integrity = IntegrityService(
            identity: identity, commands: commands, replica: replica, peers: IntegrityPeers(peers: peers),
            quarantine: quarantine, rebuild: rebuild, scrub: scrub, figures: figures, logger: logger)
        feedCheck = FeedCheck(
            node: identity.node, state: state, peers: IntegrityPeers(peers: peers), quarantine: quarantine,
            figures: figures, logger: logger)
        startCheck = StartCheck(
            node: identity.node, state: state, replica: replica, recollection: recollection,
            peers: IntegrityPeers(peers: peers), logger: logger)
        departure = Departure(directory: stores.directory, fault: fault)

        // The other site, changes of the members, and the requests about all of it.
        let looks = DiskLooks(
            node: identity.node, chunks: chunks, peers: peers, evicted: EvictedVersions(chunks: chunks, link: link),
            lastCopies: LastCopies(chunks))
        services = NodeServices(
            directory: stores.directory, keyring: stores.keyring, replica: replica, member: state, commands: commands,
            chunks: chunks, secretsFile: secretsFile,
            looks: looks, connections: SiteConnections(state: state, loops: loops, settings: settings, logger: logger),
            logger: logger, beforeSeedRows: configuration.beforeSeedRows
        )
        housekeeping = Housekeeping(
            times: Timekeeper(node: services, peers: peers, versions: versions, configuration: configuration),
            watches: watches, accessLog: accessLog)
        backups = BackupService(
            node: services, rows: stores.rows, scrub: scrub, peers: peers, accessLog: accessLog,
            configuration: configuration)
        let bucket = BucketService(
            node: services, link: link, peers: peers, backups: backups, space: space, configuration: configuration)
        let diskUse = DiskUse(services)
        let vitals = VitalsWatch(node: services, space: space, configuration: configuration)
        site = SiteService(
            node: services,
            fork: SiteFork(directory: stores.directory, rows: stores.rows, chunks: chunks, logger: logger),
            looks: looks, bucket: bucket, logger: logger)
        let raiser = FeatureRaiser(
            replica: replica, peers: peers, versions: versions, state: state, seal: seal, logger: logger)
        self.raiser = raiser
        let sampler = FigureSampler(
            factory: factory, log: stores.log, rows: stores.rows, state: state, transport: settings, chunks: chunks,
            shelf: shelf, snapshots: snapshots, space: space, diskUse: diskUse, scrub: scrub, site: site,
            keyring: stores.keyring, backups: backups)
        parts = NodeParts(
            identity: identity, endpoint: "\(endpoint)", replica: replica, state: state, peers: peers, chunks: chunks,
            integrity: integrity, orphans: orphans, snapshots: shelf, seal: seal, versions: versions, space: space,
            diskUse: diskUse, abuse: abuse, vitals: vitals, services: services, site: site, accessLog: accessLog,
            backups: backups, bucket: bucket,
            events: EventLog(directory: stores.directory, configuration: configuration, logger: logger),
            metricsText: {
                sampler.sample($0)
                sampler.sampleTimes(figures)
                vitals.record(in: factory)
                return registry.text()
            })
        service = RequestService(
            replica: replica, watches: watches, parts: parts, recollection: recollection, figures: figures,
            logger: logger)
        state.update {
            if let (text, hash) = stores.keyring.firstToken, let id = TokenID(text) {
                $0.firstToken = .first(id: id, secretHash: hash)
            }
            $0.hasNoVote = stores.start.withholdsVotes
            // Nobody else could know better.
            if $0.members.everyone == [identity.node] { $0.standing = .confirmed }
        }
        inbox.open(by: self)
    }

    // MARK: Starting and stopping

    /// Starts the log thread, the links, the clock and the jobs.
    func start() async throws(HoldfastError) {
        let replica = self.replica
        let fault = self.fault
        let path = stores.directory.layout.root
        do throws(LogError) {
            try stores.log.start(
                onDurable: { [inbox] number in inbox.post { $0.replica.take(.written(through: number)) } },
                onFailure: { fault.report(HoldfastError(log: $0, at: path)) })
        } catch {
            throw HoldfastError(log: error, at: path)
        }
        chunks.start()
        if parts.events.isKept { await parts.events.load() }
        let node = stores.directory.identity.node
        parts.events.note(
            kind: "start", "Node \(node) started at \(endpoint), with Holdfast \(HoldfastVersion.number).")
        let interval = TimeAmount.milliseconds(Int64(tickMilliseconds))
        await replica.loop.run { [self] in
            let events = PeerEvents(
                replica: replica, recollection: recollection, peers: peers, versions: versions, logger: logger,
                members: { [state] in state.now.members },
                onUp: { [service, weak raiser] in
                    service.reached($0)
                    raiser?.check()
                },
                onRefusal: { [state, own = rules.directory.identity.node, logger] node, code, sentence, isNews in
                    // A node that waits to be added is refused until it is. A new node may stand at a lost one's address.
                    let now = state.now
                    let waits = !now.members.contains(own)
                    let isReplaced = now.members.everyone.count { now.endpoint(of: $0) == now.endpoint(of: node) } > 1
                    let isExpected =
                        code == .unavailable || (code == .notMember && waits)
                        || (code == .otherNode && (waits || isReplaced))
                    logger.log(
                        level: isExpected || !isNews ? .debug : code == .otherNode ? .notice : .error,
                        "Another node refuses this one.",
                        metadata: ["node": "\(node)", "reason": "\(sentence)"])
                }, onDismissal: { [departure] in departure.refused($0, $1) })
            peers.start(events)
            let now = state.now
            if !now.members.contains(replica.raft.id), !joinsByItself {
                logger.notice(
                    "This node is not a member yet and waits to be added.",
                    metadata: [
                        "command": "holdfast cluster add-learner \(replica.raft.id)=\(endpoint)",
                        "members": "\(now.members.everyone.compactMap { now.endpoint(of: $0) }.joined(separator: ","))",
                    ])
            }
            let clock = replica.loop.scheduleRepeatedTask(initialDelay: interval, delay: interval) { [self] _ in
                recollection.tellAcknowledged()
                replica.tick(lacksChunks: lacksChunks)
                state.update { state in
                    state.commit = replica.raft.commitIndex
                    state.compacted = replica.raft.firstIndex - 1
                }
            }
            let care = replica.loop.scheduleRepeatedTask(initialDelay: .seconds(1), delay: .seconds(1)) { [self] _ in
                replica.care()
                raiser.check()
                feedCheck.begin()
                expireCheckpoints()
                checkSpace()
                recollection.check(state.now)
                parts.lookForConditions()
                watches.endForbidden()
                service.gate.sweep()
                service.gate.closeUnproven(by: keyring.keys)
            }
            running.withLock { $0.clocks = [clock, care] }
            jobs.start(backgroundJobs)
            jobs.start(eventJobs)
            if replica.raft.confState.voters == [replica.raft.id] { replica.take(.campaign) }
        }
    }

    /// Returns when this node has heard what the other members that answer remember of it, or is stopped.
    /// A node that joins also waits until the leader has reached it.
    func ready() async {
        let own = stores.directory.identity.node
        while state.now.standing == .started
            || (joinsByItself && !state.now.members.contains(own) && fault.error == nil), !state.now.isStopped,
            !Task.isCancelled
        {
            // Cancellation ends the pause, and then the loop.
            try? await Task.sleep(nanoseconds: 10_000_000)
        }
    }

    /// Returns when a leader is known and everything that was committed is applied here: a local node then leads itself.
    func settle() async throws(HoldfastError) {
        let deadline = NIODeadline.now() + .seconds(10)
        while true {
            do throws(HoldfastError) {
                return try await replica.barrier(deadline: .now() + .seconds(1))
            } catch {
                let path = stores.directory.layout.root
                // After a crash, only the log shows that the cluster has grown.
                guard state.now.members.isQuorum([stores.directory.identity.node]) else {
                    throw .needsItsCluster(path)
                }
                if stores.log.isWaitingForSpace || space.rowsAreWaiting, !space.isReserveHeld {
                    throw HoldfastError(.resourceExhausted, "The disk of \(path) is full. Free a few megabytes on it.")
                }
                if let refusal = await replica.loop.run({ [replica] in replica.refusalOfWork }) { throw refusal }
                guard .now() < deadline else {
                    throw HoldfastError(
                        .unavailable, "The store at \(path) was not ready after 10 seconds. Check its disk.",
                        details: ["reason": error.message])
                }
            }
        }
    }

    /// Looks at this node's disk and, on the leader, asks the other voters about theirs (on the control loop).
    private func checkSpace() {
        // The view of an idle thread keeps the tables that a compaction has replaced, which can double the rows on disk.
        replica.applyLane.release()
        replica.readLane.release {}
        space.check()
        guard replica.raft.role == .leader else { return space.forgetOthers() }
        space.askOthers { [parts] in await parts.compareDisks() }
    }

    /// Lets go of checkpoints that nobody reads.
    private func expireCheckpoints() {
        Task { [shelf, inbox, logger] in
            do throws(HoldfastError) {
                if try await shelf.expire() { inbox.post { $0.replica.take(.checkpointGone) } }
            } catch {
                logger.debug("This node could not remove old snapshots.", metadata: ["reason": "\(error.message)"])
            }
        }
    }

    /// Whether this node lacks published chunks; nil while it has not looked.
    private var lacksChunks: Bool? {
        let (through, missing) = chunks.completeness
        if missing > 0 { return true }
        return through >= state.now.publishedRevision ? false : nil
    }

    var keyring: Keyring { stores.keyring }

    /// How this node names itself.
    var identity: PeerIdentity { rules.identity(endpoint: endpoint) }

    /// From now on others may connect.
    func open() async {
        running.withLock { $0.isOpen = true }
        do throws(TransportError) {
            try await listener.listen(atSocket: stores.directory.layout.socket)
        } catch {
            // Some file systems have no sockets. Then only this process can use `--local`.
            logger.warning(
                "Other processes cannot use this directory with --local, because its socket could not be made.",
                metadata: ["error": "\(error)"])
        }
    }

    /// This node's word on a hello (on the control loop).
    func admit(_ hello: Hello, _ remote: Origin) -> Admission {
        let proof = hello.identity.role == .member ? rules.proof(in: remote.chain) : nil
        if let proof { hearClaim(in: hello, remote.chain, proof) }
        guard running.withLock({ $0.isOpen }) else { return .refuse(.unavailable, closedSentence) }
        guard let proof else { return admitClient(hello, remote, with: Welcome(identity: identity)) }
        if let (code, sentence) = rules.refusal(of: hello, with: proof) {
            if proof == .nothing { accessLog.refusedConnection(at: remote.address, sentence) }
            // Whoever looks for another node here says so in its own log.
            let isNews =
                code != .otherNode
                && refusals.withLock { $0.isNews(proof == .nothing ? 0 : hello.identity.nodeID, sentence, now: .now()) }
            logger.log(
                level: isNews ? .warning : .debug, "This node refused a connection.",
                metadata: ["remote": "\(remote)", "reason": "\(sentence)"])
            return .refuse(code, sentence)
        }
        let sender = Sender(.node(hello.identity.nodeID), address: remote.address)
        return accept(sender, hello.purpose, with: Welcome(identity: identity))
    }
}
