internal import Glibc
internal import Logging
internal import NIOCore
internal import NIOPosix
internal import Synchronization

/// The part of a listener that runs on its control loop. It knows every accepted connection and its slot, and looks at
/// each of them once a second.
final class ListenerCore: @unchecked Sendable {
    // Proof of Sendable: the variables are touched only on `controlLoop`, and each function checks that first.

    private struct Entry {
        /// Nil while the socket moves to the other loop.
        var channel: (any Channel)?
        /// Counts what the connection holds; nil until it has a slot.
        var account: ConnectionAccount?
        var patience = Patience()
        var isClosing = false
    }

    let controlLoop: any EventLoop
    let bulkLoop: any EventLoop
    let settings: TransportSettings
    let admit: Admit
    private let turns: LoopTurns
    private var entries: [UInt64: Entry] = [:]
    private var slots: ConnectionSlots
    private var lastID: UInt64 = 0
    private var clock: RepeatedTask?
    private var isClosed = false
    private let isReliefDue = Atomic<Bool>(false)

    init(controlLoop: any EventLoop, bulkLoop: any EventLoop, settings: TransportSettings, admit: @escaping Admit) {
        self.controlLoop = controlLoop
        self.bulkLoop = bulkLoop
        self.settings = settings
        self.admit = admit
        turns = LoopTurns(controlLoop)
        slots = ConnectionSlots(
            SlotLimits(
                clients: settings.connectionsMax, clientsBulk: settings.bulkConnectionsMax,
                members: settings.memberConnectionsMax, greeting: settings.handshakesMax))
    }

    /// Starts to look at the connections once a second.
    func start() {
        controlLoop.execute {
            guard !self.isClosed else { return }
            let pause = self.settings.lookInterval
            self.clock = self.controlLoop.scheduleRepeatedTask(initialDelay: pause, delay: pause) { _ in self.look() }
        }
    }

    // MARK: Connections

    /// Starts the handshake on a new channel. The oldest connection that has not said anything may be closed for it.
    func accepted(_ channel: any Channel) throws {
        controlLoop.preconditionInEventLoop()
        settings.meter.addAccepted()
        guard !isClosed else { throw CloseReason.shutdown }
        lastID += 1
        let id = lastID
        entries[id] = Entry(channel: channel)
        follow(channel, id)
        if let silent = slots.opened(id, address: channel.remoteAddress?.ipAddress ?? "") {
            settings.meter.addRefused()
            close(silent, .local("it sent no hello, and others wait"))
        }
        if let pages = settings.pages { try channel.pipeline.syncOperations.addHandler(PageDetector(pages)) }
        try channel.pipeline.syncOperations.addHandler(
            FrameChannelHandler(AcceptHandshake(core: self, id: id), meter: settings.meter, logger: settings.logger))
    }

    /// Gives a connection that has said hello a slot and an account; nil if there is no room.
    func greeted(_ id: UInt64, by holder: ConnectionHolder, _ purpose: Purpose) -> ConnectionAccount? {
        controlLoop.preconditionInEventLoop()
        guard case .admitted(let closing) = slots.greeted(id, by: holder, purpose) else { return nil }
        if let closing { close(closing, .local("it was idle, and others wait for a connection")) }
        let budget = if case .member = holder { settings.memberBudget } else { settings.clientBudget }
        let account = ConnectionAccount(budget, turns: purpose == .request ? turns : nil) { self.askForRelief() }
        entries[id]?.account = account
        showCounts()
        return account
    }

    private func follow(_ channel: any Channel, _ id: UInt64) {
        channel.closeFuture.hop(to: controlLoop).whenComplete { _ in
            // The socket of this channel may live on in another channel: then the connection has not ended.
            if self.entries[id]?.channel === channel { self.ended(id) }
        }
    }

    private func ended(_ id: UInt64) {
        entries[id] = nil
        slots.ended(id)
        showCounts()
    }

    private func close(_ id: UInt64, _ reason: CloseReason) {
        slots.ended(id)
        guard entries[id]?.isClosing == false else { return }
        entries[id]?.isClosing = true
        settings.meter.addGivenUp()
        settings.logger.debug("This node closes a connection.", metadata: ["reason": "\(reason)"])
        entries[id]?.channel?.pipeline.fireErrorCaught(reason)
    }

    private func showCounts() { settings.meter.setConnections(clients: slots.clients, members: slots.members) }

    /// Closes every accepted connection, and refuses new ones.
    func closeAll() async {
        let open = controlLoop.submit {
            self.isClosed = true
            self.clock?.cancel()
            return self.entries.values.compactMap(\.channel)
        }
        do {
            for channel in try await open.get() {
                channel.pipeline.fireErrorCaught(CloseReason.shutdown)
                try await channel.closeFuture.get()
            }
        } catch {
            settings.logger.debug("This node could not close all connections cleanly.", metadata: ["error": "\(error)"])
        }
    }

    // MARK: Looking at them

    private func look() {
        controlLoop.preconditionInEventLoop()
        for (id, entry) in entries {
            guard let account = entry.account, !entry.isClosing else { continue }
            let sight = account.sight
            if sight.isSending { entry.channel?.pipeline.fireUserInboundEventTriggered(ListenerLook()) }
            if let reason = entries[id]?.patience.look(sight) { close(id, reason) }
        }
        slots.look { entries[$0]?.patience.idleLooks ?? 0 }
    }

    /// A budget is exceeded, so some connections must be closed. May be called from any thread.
    private func askForRelief() {
        guard !isReliefDue.exchange(true, ordering: .relaxed) else { return }
        controlLoop.execute {
            self.isReliefDue.store(false, ordering: .relaxed)
            self.relieve(self.settings.clientBudget)
            self.relieve(self.settings.memberBudget)
        }
    }

    private func relieve(_ budget: ClientBudget) {
        var excess = budget.bytes - budget.bytesMax
        var holdings: [ClientBudget.Holding] = []
        for (id, entry) in entries {
            guard let account = entry.account, account.budget === budget else { continue }
            if entry.isClosing {
                excess -= account.heldBytes
            } else {
                holdings.append(
                    ClientBudget.Holding(
                        id: id, bytes: account.heldBytes, standsStill: entry.patience.idleLooks > 0))
            }
        }
        guard excess > 0 else { return }
        for id in ClientBudget.leaving(holdings, excess: excess) { close(id, .overBudget) }
    }

    // MARK: Bulk

    /// Moves the socket of `context`'s channel to the bulk loop. The dialler sends nothing before the welcome, so no byte
    /// is on its way through the old channel.
    func moveToBulkLoop(
        _ id: UInt64, _ driver: FrameChannelHandler, _ context: ChannelHandlerContext, _ stage: AdoptedHandshake
    ) throws {
        controlLoop.preconditionInEventLoop()
        let copied = try context.pipeline.syncOperations.withUnsafeTransportIfAvailable(
            of: NIOBSDSocket.Handle.self
        ) { fcntl($0, F_DUPFD_CLOEXEC, 0) }
        guard let descriptor = copied, descriptor >= 0 else {
            throw IOError(errnoCode: errno, reason: "duplicating a bulk socket")
        }
        entries[id]?.channel = nil
        driver.abandon(context)
        let settings = settings
        ClientBootstrap(group: bulkLoop)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(
                        FrameChannelHandler(stage, meter: settings.meter, logger: settings.logger))
                }
            }
            .withConnectedSocket(descriptor)
            .hop(to: controlLoop)
            .whenComplete { result in
                switch result {
                case .success(let channel):
                    let isUnwanted = self.isClosed || self.entries[id]?.isClosing != false
                    self.entries[id]?.channel = channel
                    self.follow(channel, id)
                    if isUnwanted { channel.pipeline.fireErrorCaught(CloseReason.shutdown) }
                case .failure(let error):
                    self.ended(id)
                    settings.meter.addHandshakeFailed()
                    settings.logger.warning(
                        "This node could not set up a connection for chunks.", metadata: ["error": "\(error)"])
                }
            }
    }
}
