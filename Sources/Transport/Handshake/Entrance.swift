internal import CHoldfast
internal import Glibc
internal import Logging
internal import NIOCore
internal import NIOPosix

/// The part of a listener that runs on the client loop. It has every connection from the accept until it is let in, and
/// carries out what `Strangers` decides.
final class Entrance: @unchecked Sendable {
    // Proof of Sendable: the variables are touched only on `loop`.

    private struct Entry {
        /// The connection's channel. It is not there yet while the socket moves to another loop.
        var channel: EventLoopFuture<any Channel>
        /// Has the connection until its handshake begins.
        var opening: OpeningReader?
        var deadline: Scheduled<Void>
        let accepted = NIODeadline.now()
        var isForHTTP = false
    }

    let loop: any EventLoop
    let core: ListenerCore
    /// Nil if the listener has no port.
    let relay: Relay?
    /// Those with a pass have time of their own, so that others cannot use it up.
    private let times = (withPass: HandshakeTime(), without: HandshakeTime())
    /// Throwing away what refused strangers still send has time of its own too.
    let discardingTime = HandshakeTime()
    let turns: (clients: LoopTurns, control: LoopTurns)
    private let bulkTurns: Rotation<LoopTurns>
    /// These turns are long, because one round of many downloads is.
    private let httpTurns: Rotation<LoopTurns>?
    private var settings: TransportSettings { core.settings }
    private var strangers: Strangers
    private var entries: [UInt64: Entry] = [:]
    private var lastID: UInt64 = 0
    private var isNextDue = false
    private var isClosed = false

    init(on loop: any EventLoop, bulkLoops: [any EventLoop], core: ListenerCore, relay: Relay?) {
        self.loop = loop
        self.core = core
        self.relay = relay
        let turn = TransportLimits.handshakeTurn
        turns = (LoopTurns(loop, turn: turn), LoopTurns(core.controlLoop, turn: turn))
        bulkTurns = Rotation(bulkLoops.map { LoopTurns($0, turn: turn) })
        httpTurns = core.settings.http.map { Rotation($0.loops.map { LoopTurns($0) }) }
        strangers = Strangers(placesMax: core.settings.handshakesMax)
    }

    /// Takes a new channel. Another connection that is not let in yet may be closed for it.
    func accepted(_ channel: any Channel) throws {
        loop.preconditionInEventLoop()
        settings.meter.addAccepted()
        guard !isClosed else { throw CloseReason.shutdown }
        if channel.isUnixSocket, try channel.withDescriptor({ chf_peer_is_owner($0) }) != 1 {
            settings.meter.addRefused()
            throw CloseReason.local("the socket is for its owner alone")
        }
        lastID += 1
        let id = lastID
        let opening = OpeningReader(channel, id: id, entrance: self)
        try channel.pipeline.syncOperations.addHandler(opening)
        let deadline = loop.scheduleTask(in: settings.handshakeDeadline) {
            self.dismiss(id, .local("no hello before the deadline"))
        }
        entries[id] = Entry(channel: loop.makeSucceededFuture(channel), opening: opening, deadline: deadline)
        makeRoom(strangers.opened(id, address: channel.remoteAddress?.network ?? ""))
        settings.meter.setStrangers(strangers.count)
    }

    /// A connection is ready for its handshake, which begins with `bytes`.
    func spoke(_ id: UInt64, _ purpose: Purpose, _ bytes: ByteBuffer) {
        loop.preconditionInEventLoop()
        if purpose == .request, httpTurns != nil, Opening.isForHTTP(bytes), var entry = entries[id] {
            entry.deadline.cancel()
            entry.deadline = loop.scheduleTask(deadline: entry.accepted + HTTPLimits.strangerTime) {
                self.dismiss(id, .local("no valid token before the deadline"))
            }
            entry.isForHTTP = true
            entries[id] = entry
        }
        strangers.spoke(id, purpose, pass: Pass.all(in: bytes).first(where: settings.knowsPass))
        beginSoon()
    }

    /// A connection was let in, or has ended. May be called from any thread.
    func left(_ id: UInt64, isAdmitted: Bool) {
        guard loop.inEventLoop else { return loop.execute { self.left(id, isAdmitted: isAdmitted) } }
        entries.removeValue(forKey: id)?.deadline.cancel()
        strangers.left(id, isAdmitted: isAdmitted)
        settings.meter.setStrangers(strangers.count)
    }

    /// A connection has ended before it got an answer. May be called from any thread.
    func noteFailure(_ reason: CloseReason) {
        guard reason != .shutdown else { return }
        settings.meter.addHandshakeFailed()
        settings.logger.debug("A connection ended during its handshake.", metadata: ["reason": "\(reason)"])
    }

    /// Refuses new connections, and returns the channels of those that are not let in yet.
    func close() async throws -> [any Channel] {
        try await loop.flatSubmit {
            self.isClosed = true
            return EventLoopFuture.whenAllComplete(self.entries.values.map(\.channel), on: self.loop)
        }.get().compactMap { if case .success(let channel) = $0 { channel } else { nil } }
    }

    // MARK: Within

    private func makeRoom(_ id: UInt64?) {
        guard let id else { return }
        settings.meter.addRefused()
        dismiss(id, .local("it sent no hello, and others wait"))
    }

    private func dismiss(_ id: UInt64, _ reason: CloseReason) {
        if let opening = entries[id]?.opening { return opening.close(reason) }
        entries[id]?.channel.whenSuccess {
            $0.pipeline.fireUserInboundEventTriggered(HandshakeGate.Dismissal(reason: reason))
        }
    }

    /// Begins one handshake in each turn, while strangers have time left.
    private func beginSoon() {
        guard !isNextDue, !isClosed, strangers.isAnybodyWaiting else { return }
        isNextDue = true
        turns.clients.wait(beginNext)
    }

    private func beginNext() {
        let now = NIODeadline.now()
        guard !isClosed else { return }
        let isLate = { (id: UInt64) in (now - (self.entries[id]?.accepted ?? now)) * 2 > self.settings.handshakeDeadline
        }
        guard
            let next = strangers.next(hasTime: (times.withPass.next <= now, times.without.next <= now), isLate: isLate)
        else {
            // This looks again soon, because time may be given back at any moment.
            loop.scheduleTask(in: TransportLimits.handshakeTurn) { self.allowNext() }
            return
        }
        makeRoom(next.closing)
        begin(next.id, time: next.hasPass ? times.withPass : times.without)
    }

    private func allowNext() {
        isNextDue = false
        beginSoon()
    }

    /// Begins a handshake on its socket's final loop. After that, the next handshake may begin.
    private func begin(_ id: UInt64, time: HandshakeTime) {
        guard let opening = entries[id]?.opening.take(), let (purpose, bytes) = opening.finish() else {
            return allowNext()
        }
        let channel = opening.channel
        let isOfClient = purpose == .request && !channel.isUnixSocket
        let httpTurns = isOfClient && entries[id]?.isForHTTP == true ? httpTurns?.next() : nil
        let staysHere = isOfClient && httpTurns == nil
        let turns = httpTurns ?? (staysHere ? turns.clients : purpose == .bulk ? bulkTurns.next() : turns.control)
        time.charge(TransportLimits.handshakeBaseCost, now: .now())
        let prepare: @Sendable (any Channel) -> EventLoopFuture<Void> = { channel in
            channel.eventLoop.makeCompletedFuture {
                try AcceptHandshake(channel, purpose, id: id, entrance: self, turns: turns, time: time).begin(
                    with: bytes)
            }
        }
        let prepared = staysHere ? prepare(channel).map { channel } : move(channel, to: turns.loop, prepare)
        entries[id]?.channel = prepared
        prepared.whenFailure { error in
            channel.close(promise: nil)
            self.noteFailure(.failed(TransportError.reason(error)))
            self.left(id, isAdmitted: false)
        }
        // Nobody waits for an HTTP loop or a bulk loop, which transfers may keep busy.
        guard !isOfClient, purpose != .bulk else { return allowNext() }
        // The next one waits until the other loop has done the first step. Otherwise a flood hands that loop sockets
        // faster than it can close them, and it sends no more heartbeats.
        prepared.hop(to: turns.loop).whenComplete { _ in
            turns.wait { self.loop.execute { self.allowNext() } }
        }
    }

    /// Gives the channel's socket to a new channel on another loop.
    private func move(
        _ channel: any Channel, to other: any EventLoop,
        _ prepare: @escaping @Sendable (any Channel) -> EventLoopFuture<Void>
    ) -> EventLoopFuture<any Channel> {
        defer { channel.close(promise: nil) }
        do {
            let descriptor = try channel.withDescriptor { fcntl($0, F_DUPFD_CLOEXEC, 0) }
            return ClientBootstrap(group: other).channelInitializer(prepare).withConnectedSocket(descriptor)
        } catch {
            return loop.makeFailedFuture(error)
        }
    }
}

extension Channel {
    /// Makes a system call with the channel's socket. Throws if its result is negative.
    fileprivate func withDescriptor(_ call: (CInt) -> CInt) throws -> CInt {
        let result = try pipeline.syncOperations.withUnsafeTransportIfAvailable(of: NIOBSDSocket.Handle.self, call)
        guard let result, result >= 0 else { throw IOError(errnoCode: errno, reason: "using a socket") }
        return result
    }
}
