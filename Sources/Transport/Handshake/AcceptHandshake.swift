internal import Logging
internal import NIOCore

/// The accepting end of a handshake, on the loop of its socket: TLS, then the hello, then the control loop's answer.
final class AcceptHandshake: WireReader {
    private enum Stage { case listening, deciding, over }

    /// What the control loop has decided. There is an account if the connection is accepted and there is room.
    private typealias Decision = (admission: Admission, account: ConnectionAccount?, cost: TimeAmount)

    private let purpose: Purpose
    private let id: UInt64
    private let entrance: Entrance
    private let gate: HandshakeGate
    private let wire: SocketWire
    private var settings: TransportSettings { entrance.core.settings }
    private var loop: any EventLoop { wire.channel.eventLoop }
    private var decoder = FrameDecoder(payloadBytesMax: TransportLimits.handshakePayloadBytesMax)
    private var stage = Stage.listening
    private var isExtra = false
    private var task: Task<Void, Never>?

    /// Sets up the channel that the entrance knows as `id`. `purpose` is what its first bytes have named.
    init(
        _ channel: any Channel, _ purpose: Purpose, id: UInt64, entrance: Entrance, turns: LoopTurns,
        time: HandshakeTime
    ) throws {
        self.purpose = purpose
        self.id = id
        self.entrance = entrance
        gate = HandshakeGate(turns: turns, time: time)
        try channel.pipeline.syncOperations.addHandler(gate)
        wire = try SocketWire(channel, purpose)
        guard !channel.isUnixSocket else { return }
        guard let tls = settings.identity.listening else { throw CloseReason.local("this node has no certificate yet") }
        try wire.secure(with: tls, isDialling: false)
    }

    /// Begins with the bytes that were read before.
    func begin(with bytes: ByteBuffer) {
        wire.reader = self
        wire.channel.pipeline.fireChannelRead(bytes)
    }

    // MARK: From the wire

    func secured(speaksFrames: Bool) {
        guard !speaksFrames else { return }
        guard stage == .listening, purpose == .request, let service = settings.http else {
            return failed(.local("it speaks another protocol"))
        }
        do {
            let stranger = HTTPStranger(id: id, entrance: entrance, gate: gate)
            try HTTPConnection(over: wire, service, stranger: stranger, account: nil)
        } catch {
            failed(.failed(TransportError.reason(error)))
        }
    }

    func received(_ bytes: ByteBuffer) {
        guard stage != .over else { return }
        guard stage == .listening else { return refuse(.badHello, Self.oneHello) }
        var input = bytes
        switch decoder.next(&input) {
        case .needMore: break
        case .bad(let fault):
            settings.meter.addBadFrame()
            failed(.badFrame(fault))
        case .frame(let header, let payload):
            guard header.kind == HandshakeKind.hello, input.readableBytes == 0 else {
                return refuse(.badHello, Self.oneHello)
            }
            do throws(HandshakeFault) {
                heard(try Hello(decoding: payload))
            } catch {
                refuse(.badHello, "\(error.message); update the client")
            }
        }
    }

    func failed(_ reason: CloseReason) {
        if stage != .over { entrance.noteFailure(reason) }
        stage = .over
        wire.close(dropping: false)
    }

    func ended() {
        failed(.remote)
        task?.cancel()
        entrance.left(id, isAdmitted: false)
    }

    // MARK: Within

    private static let oneHello = "a connection begins with one hello and nothing behind it; update the client"

    private func heard(_ hello: Hello) {
        guard let version = hello.commonVersion else {
            return refuse(
                .protocolVersion,
                "this node speaks protocol versions \(TransportLimits.protocolVersionMin) to "
                    + "\(TransportLimits.protocolVersionMax), the other end \(hello.protocolVersionMin) to "
                    + "\(hello.protocolVersionMax); update the older one")
        }
        guard hello.purpose == purpose else {
            return refuse(.badHello, "the hello names another purpose than the first bytes; update the client")
        }
        (stage, isExtra) = (.deciding, hello.isExtra)
        // The entrance has turned away everybody else on the Unix socket.
        let origin = Origin(
            address: wire.channel.peerAddress, chain: wire.peerChain, isOwner: wire.channel.isUnixSocket)
        let peer = Connection.Peer(
            purpose: purpose, identity: hello.identity, protocolVersion: version, address: origin.address,
            chain: origin.chain)
        decide(about: peer) { [core = entrance.core] in core.admit(hello, origin) }
    }

    /// Runs `admit` on the control loop when handshakes have their turn there, and answers.
    private func decide(about peer: Connection.Peer, _ admit: @escaping @Sendable () -> Admission) {
        let this = NIOLoopBound(self, eventLoop: loop)
        entrance.core.controlLoop.execute { [entrance, id, isExtra, time = gate.time, channel = wire.channel] in
            entrance.turns.control.wait {
                guard channel.isActive else { return }
                var admission = Admission.refuse(.unavailable, "")
                let cost = time.measure { admission = admit() }
                var account: ConnectionAccount?
                if case .accept(_, let holder, _) = admission {
                    account = entrance.core.greeted(id, on: channel, by: holder, peer.purpose, isExtra: isExtra)
                }
                let decision = (admission, account, cost)
                // A member's connection opens in the same step, so that no removal can come in between.
                if channel.eventLoop.inEventLoop { return this.value.answer(peer, decision) }
                channel.eventLoop.execute { this.value.answer(peer, decision) }
            }
        }
    }

    private func answer(_ peer: Connection.Peer, _ decision: Decision) {
        guard stage == .deciding else { return }
        switch decision.admission {
        case .refuse(let code, let sentence):
            refuse(code, sentence)
        case .later(let decide):
            task = Task { [loop, this = NIOLoopBound(self, eventLoop: loop)] in
                let admission = await decide()
                if !Task.isCancelled { loop.execute { this.value.decide(about: peer) { admission } } }
            }
        case .accept(var welcome, _, let makeHandler):
            guard let account = decision.account else {
                return refuse(
                    .overloaded, "The node has no room for another connection. Ask another node, or try again later.")
            }
            do {
                try wire.setOptions()
            } catch {
                return failed(.failed("setting socket options: \(TransportError.reason(error))"))
            }
            welcome.protocolVersion = peer.protocolVersion
            wire.sendHandshake(HandshakeKind.welcome) { welcome.encode(into: &$0) }
            // A write that fails has ended the connection.
            guard stage == .deciding else { return }
            gate.open()
            gate.time.charge(.zero - TransportLimits.handshakeBaseCost - gate.cost - decision.cost, now: .now())
            entrance.left(id, isAdmitted: true)
            open(peer, account, makeHandler)
        }
    }

    private func open(
        _ peer: Connection.Peer, _ account: ConnectionAccount,
        _ makeHandler: @escaping @Sendable (Connection) -> any ConnectionHandler
    ) {
        stage = .over
        guard purpose == .request, !wire.channel.isUnixSocket, let relay = entrance.relay else {
            let connection = Connection(to: peer, over: wire, on: loop, account: account, settings: settings)
            let reader = FrameReader(connection, makeHandler(connection))
            wire.reader = reader
            return reader.begin()
        }
        wire.reader = RelayedWire(wire, over: relay) { [core = entrance.core] wire in
            let connection = Connection(
                to: peer, over: wire, on: core.controlLoop, account: account, settings: core.settings)
            let reader = FrameReader(connection, makeHandler(connection))
            reader.begin()
            return reader
        }
    }

    private func refuse(_ code: RefusalCode, _ sentence: String) {
        stage = .over
        settings.meter.addRefused()
        settings.logger.debug(
            "This node refused a connection.", metadata: ["code": "\(code.rawValue)", "sentence": "\(sentence)"])
        loop.assumeIsolated().scheduleTask(in: code == .unauthenticated ? TransportLimits.refusalDelay : .zero) {
            [weak wire] in
            wire?.sendHandshake(HandshakeKind.refusal) { Refusal(code, sentence).encode(into: &$0) }
            wire?.close(dropping: false)
        }
    }
}
