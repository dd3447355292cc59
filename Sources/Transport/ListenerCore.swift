internal import Logging
internal import NIOCore
internal import Synchronization

/// The part of a listener that runs on its control loop. It knows every connection that was let in, and looks at
/// each of them once a second.
final class ListenerCore: @unchecked Sendable {
    // Proof of Sendable: the variables are touched only on `controlLoop`, and each function checks that first.

    private struct Entry {
        let channel: any Channel
        let account: ConnectionAccount
        var patience = Patience()
        var isClosing = false
    }

    let controlLoop: any EventLoop
    let settings: TransportSettings
    let admit: Admit
    private let turns: LoopTurns
    private var entries: [UInt64: Entry] = [:]
    private var slots: ConnectionSlots
    private var clock: RepeatedTask?
    private var isClosed = false
    private let isReliefDue = Atomic<Bool>(false)

    init(controlLoop: any EventLoop, settings: TransportSettings, admit: @escaping Admit) {
        self.controlLoop = controlLoop
        self.settings = settings
        self.admit = admit
        turns = LoopTurns(controlLoop)
        slots = ConnectionSlots(
            SlotLimits(
                clients: settings.connectionsMax, clientsBulk: settings.bulkConnectionsMax,
                members: settings.memberConnectionsMax))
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

    /// Gives a connection that has said hello a slot and an account; nil if there is no room.
    func greeted(
        _ id: UInt64, on channel: any Channel, by holder: ConnectionHolder, _ purpose: Purpose, isExtra: Bool = false
    ) -> ConnectionAccount? {
        controlLoop.preconditionInEventLoop()
        let address = channel.remoteAddress?.network ?? ""
        guard !isClosed,
            case .admitted(let closing) = slots.greeted(id, from: address, by: holder, purpose, isExtra: isExtra)
        else {
            return nil
        }
        if let closing { close(closing, .local("others wait for a connection")) }
        let budget = if case .member = holder { settings.memberBudget } else { settings.clientBudget }
        let account = ConnectionAccount(budget, turns: purpose == .request ? turns : nil) { self.askForRelief() }
        entries[id] = Entry(channel: channel, account: account)
        channel.closeFuture.hop(to: controlLoop).whenComplete { _ in self.ended(id) }
        showCounts()
        return account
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
        if reason == .overBudget { entries[id]?.account.giveUp() }
        settings.meter.addGivenUp()
        settings.logger.debug("This node closes a connection.", metadata: ["reason": "\(reason)"])
        entries[id]?.channel.pipeline.fireErrorCaught(reason)
    }

    private func showCounts() { settings.meter.setConnections(clients: slots.clients, members: slots.members) }

    /// Lets nobody else in, and returns the channels of those who are in.
    func close() async throws -> [any Channel] {
        try await controlLoop.submit {
            self.isClosed = true
            self.clock?.cancel()
            return self.entries.values.map(\.channel)
        }.get()
    }

    // MARK: Looking at them

    private func look() {
        controlLoop.preconditionInEventLoop()
        for (id, entry) in entries {
            guard !entry.isClosing else { continue }
            let sight = entry.account.sight
            if sight.isSending { entry.channel.pipeline.fireUserInboundEventTriggered(ListenerLook()) }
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
            let account = entry.account
            guard account.budget === budget else { continue }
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
}
