internal import NIOCore

/// The dialling end of a handshake: preamble, TLS, hello, welcome.
final class DialHandshake: WireReader {
    private let wire: SocketWire
    private let purpose: Purpose
    private let greeting: Greeting
    private let settings: TransportSettings
    private let makeHandler: @Sendable (Connection) -> any ConnectionHandler
    private var completion: (@Sendable (Result<Connection, TransportError>) -> Void)?
    private var decoder = FrameDecoder(payloadBytesMax: TransportLimits.handshakePayloadBytesMax)
    /// The hello that was sent.
    private var hello: Hello?
    private var timer: Scheduled<Void>?

    init(
        _ channel: any Channel, _ purpose: Purpose, greeting: @escaping Greeting, settings: TransportSettings,
        makeHandler: @escaping @Sendable (Connection) -> any ConnectionHandler,
        completion: @escaping @Sendable (Result<Connection, TransportError>) -> Void
    ) throws {
        wire = try SocketWire(channel, purpose)
        self.purpose = purpose
        self.greeting = greeting
        self.settings = settings
        self.makeHandler = makeHandler
        self.completion = completion
    }

    func begin(deadline: NIODeadline) {
        guard wire.channel.isActive else { return ended() }
        wire.reader = self
        timer = wire.channel.eventLoop.assumeIsolated().scheduleTask(deadline: deadline) {
            self.fail(.handshakeFailed("no welcome before the deadline"))
        }
        wire.channel.write(Opening.preamble(purpose), promise: nil)
        guard !wire.channel.isUnixSocket else { return greet() }
        do {
            try wire.secure(
                with: settings.identity.dialling(), isDialling: true, serverName: Pass.serverName(settings.passes()))
        } catch {
            fail(.handshakeFailed(TransportError.reason(error)))
        }
    }

    // MARK: From the wire

    func secured(speaksFrames: Bool) {
        guard speaksFrames, !wire.peerChain.isEmpty else { return fail(.handshakeFailed("it speaks another protocol")) }
        greet()
    }

    func received(_ bytes: ByteBuffer) {
        guard completion != nil, let hello else { return }
        var input = bytes
        do throws(HandshakeFault) {
            switch decoder.next(&input) {
            case .needMore: break
            case .bad(let fault):
                settings.meter.addBadFrame()
                throw HandshakeFault(message: fault.description)
            case .frame(let header, let payload) where header.kind == HandshakeKind.welcome:
                try open(hello, Welcome(decoding: payload), rest: input)
            case .frame(let header, let payload) where header.kind == HandshakeKind.refusal:
                let refusal = try Refusal(decoding: payload)
                fail(.refused(refusal.code, refusal.sentence))
            case .frame(let header, _):
                throw HandshakeFault(message: "frame of kind \(header.kind) instead of a welcome")
            }
        } catch {
            fail(.handshakeFailed(error.message))
        }
    }

    func failed(_ reason: CloseReason) { fail(.handshakeFailed(reason.description)) }

    func ended() { fail(.handshakeFailed("the other end closed the connection without an answer")) }

    // MARK: Within

    private func greet() {
        switch greeting(wire.peerChain) {
        case .failure(let error): fail(error)
        case .success(let hello):
            self.hello = hello
            wire.sendHandshake(HandshakeKind.hello) { hello.encode(into: &$0) }
        }
    }

    private func open(_ hello: Hello, _ welcome: Welcome, rest: ByteBuffer) throws(HandshakeFault) {
        guard hello.protocolVersionMin <= welcome.protocolVersion, welcome.protocolVersion <= hello.protocolVersionMax
        else { throw HandshakeFault(message: "welcome with protocol version \(welcome.protocolVersion)") }
        do {
            try wire.setOptions()
        } catch {
            throw HandshakeFault(message: "setting socket options: \(TransportError.reason(error))")
        }
        timer?.cancel()
        let peer = Connection.Peer(
            purpose: purpose, identity: welcome.identity, protocolVersion: welcome.protocolVersion,
            address: wire.channel.peerAddress, chain: wire.peerChain)
        let connection = Connection(to: peer, over: wire, on: wire.channel.eventLoop, account: nil, settings: settings)
        let reader = FrameReader(connection, makeHandler(connection))
        wire.reader = reader
        reader.begin()
        completion.take()?(.success(connection))
        reader.received(rest)
    }

    private func fail(_ error: TransportError) {
        timer?.cancel()
        completion.take()?(.failure(error))
        wire.close(dropping: false)
    }
}
