import Certificates
import Logging
import NIOCore
import NIOPosix
import NIOSSL
import Synchronization
import TestSupport
import Testing

@testable import Transport

/// A value that tests wait on: `wait` returns once a change makes the condition true (the suite's time limit is the deadline).
final class Board<Value: Sendable>: Sendable {
    private struct State {
        var value: Value
        var waiters: [(condition: @Sendable (Value) -> Bool, resume: CheckedContinuation<Value, Never>)] = []
    }

    private let state: Mutex<State>

    init(_ value: Value) { state = Mutex(State(value: value)) }

    var value: Value { state.withLock { $0.value } }

    func change(_ body: @Sendable (inout Value) -> Void) {
        let woken = state.withLock { state -> [CheckedContinuation<Value, Never>] in
            body(&state.value)
            let value = state.value
            let ready = state.waiters.filter { $0.condition(value) }.map(\.resume)
            state.waiters.removeAll { $0.condition(value) }
            return ready
        }
        let value = value
        for waiter in woken { waiter.resume(returning: value) }
    }

    @discardableResult
    func wait(_ condition: @escaping @Sendable (Value) -> Bool) async -> Value {
        await withCheckedContinuation { continuation in
            let now = state.withLock { state -> Value? in
                if condition(state.value) { return state.value }
                state.waiters.append((condition, continuation))
                return nil
            }
            if let now { continuation.resume(returning: now) }
        }
    }
}

/// What a handler has heard.
struct Heard: Sendable {
    var connection: Connection?
    var frames: [(header: FrameHeader, payload: ByteBuffer)] = []
    var bursts = 0
    var writable: [Bool] = []
    var reason: CloseReason?
    var loops: [ObjectIdentifier] = []
}

/// Writes down what it hears; echoes if asked to.
final class Recorder: ConnectionHandler {
    let heard: Board<Heard>
    let echoes: Bool
    private var isClosed = false

    init(_ heard: Board<Heard>, echoes: Bool = false) {
        self.heard = heard
        self.echoes = echoes
    }

    func connected(_ connection: Connection) {
        connection.eventLoop.preconditionInEventLoop()
        heard.change {
            $0.connection = connection
            $0.loops.append(ObjectIdentifier(connection.eventLoop))
        }
    }

    func received(_ connection: Connection, _ header: FrameHeader, _ payload: ByteBuffer) {
        connection.eventLoop.preconditionInEventLoop()
        if echoes { connection.send(header.kind, id: header.id, flags: header.flags, payload: payload) }
        heard.change { $0.frames.append((header, payload)) }
    }

    func readCompleted(_ connection: Connection) { heard.change { $0.bursts += 1 } }

    func writabilityChanged(_ connection: Connection) {
        let isWritable = connection.isWritable
        heard.change { $0.writable.append(isWritable) }
    }

    func closed(_ connection: Connection, _ reason: CloseReason) {
        connection.eventLoop.preconditionInEventLoop()
        #expect(!isClosed, "closed is told once")
        isClosed = true
        heard.change { $0.reason = reason }
    }
}

/// Four loops of their own: the three of a node, and the dialler's.
struct Loops: Sendable {
    let group: MultiThreadedEventLoopGroup
    let control: any EventLoop
    let bulk: any EventLoop
    let entrance: any EventLoop
    let client: any EventLoop
    let settings: TransportSettings
    var meter: TransportMeter { settings.meter }

    static let local = Endpoint(host: "127.0.0.1", port: 0)

    static func run(_ body: (Loops) async throws -> Void) async throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 4)
        var settings = TransportSettings(logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
        try settings.identity.renew()
        // On a busy machine, a handshake may take longer than the usual deadline.
        settings.handshakeDeadline = .minutes(5)
        let loops = Loops(
            group: group, control: group.next(), bulk: group.next(), entrance: group.next(), client: group.next(),
            settings: settings)
        do {
            try await body(loops)
        } catch {
            try await group.shutdownGracefully()
            throw error
        }
        try await group.shutdownGracefully()
    }

    func listen(
        _ endpoint: Endpoint = local, settings: TransportSettings? = nil, admit: @escaping Admit
    ) async throws -> Listener {
        try await Listener.bind(
            endpoint, controlLoop: control, bulkLoops: [bulk], clientLoop: entrance,
            settings: settings ?? self.settings,
            admit: admit)
    }

    /// A listener that lets everyone in with a recorder of `heard`.
    func listen(_ endpoint: Endpoint = local, heard: Board<Heard>, echoes: Bool = false) async throws -> Listener {
        try await listen(endpoint) { _, _ in
            .accept(Welcome(identity: Loops.node)) { _ in Recorder(heard, echoes: echoes) }
        }
    }

    func dial(_ endpoint: Endpoint, _ purpose: Purpose, _ heard: Board<Heard>) async throws -> Connection {
        try await Dialer.dial(endpoint, hello: Loops.hello(purpose), on: client, settings: settings) { _ in
            Recorder(heard)
        }
    }

    static let node = PeerIdentity(role: .member, cluster: "north", nodeID: 7, endpoint: "127.0.0.1:7000")

    static func hello(_ purpose: Purpose) -> Hello {
        Hello(purpose: purpose, identity: PeerIdentity(role: .client, cluster: "north"))
    }
}

extension TLSIdentity {
    /// Takes a new key with a chain of so many certificates, and returns the chain.
    @discardableResult
    func renew(count: Int = 2) throws -> [[UInt8]] {
        let (key, authority) = (PrivateKey(), PrivateKey())
        let chain = try ([key] + repeatElement(authority, count: count - 1)).map {
            try Signer(authority: authority).certify($0.publicKey, as: .node(7)).der
        }
        try replace(chain: chain, key: key.der)
        return chain
    }
}

extension SeededRandom {
    mutating func bytes(_ count: Int) -> [UInt8] { (0..<count).map { _ in UInt8.random(in: 0...255, using: &self) } }
}

extension Sequence {
    /// The results of `body`, called one after the other.
    func asyncMap<Result>(_ body: (Element) async throws -> Result) async rethrows -> [Result] {
        var results: [Result] = []
        for element in self { results.append(try await body(element)) }
        return results
    }
}

/// A bare socket of the kernel, for peers that do not keep to the protocol.
final class RawPeer: Sendable {
    let channel: any Channel
    /// Bytes received.
    let received: Board<Int>
    /// The first of them, as text.
    let text = Board("")

    private final class Collector: ChannelInboundHandler, Sendable {
        typealias InboundIn = ByteBuffer
        let received: Board<Int>
        let text: Board<String>
        init(_ received: Board<Int>, _ text: Board<String>) { (self.received, self.text) = (received, text) }
        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            let count = unwrapInboundIn(data).readableBytes
            if received.value < 1_000 { text.change { [bytes = unwrapInboundIn(data)] in $0 += String(buffer: bytes) } }
            received.change { $0 += count }
        }
        func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }
    }

    /// With a purpose, the peer sends its preamble and speaks TLS.
    init(_ endpoint: Endpoint, _ purpose: Purpose? = nil, on loop: any EventLoop, tls: TLSConfiguration = RawPeer.tls)
        async throws
    {
        let received = Board(0)
        self.received = received
        channel = try await ClientBootstrap(group: loop)
            .channelInitializer { [text] channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(Collector(received, text))
                }
            }
            .connect(host: endpoint.host, port: endpoint.port).get()
        guard let purpose else { return }
        try await loop.submit { [channel] in
            channel.write(Opening.preamble(purpose), promise: nil)
            let handler = try NIOSSLClientHandler(context: NIOSSLContext(configuration: tls), serverHostname: nil)
            try channel.pipeline.syncOperations.addHandler(handler, position: .first)
        }.get()
    }

    static var tls: TLSConfiguration {
        var tls = TLSConfiguration.makeClientConfiguration()
        tls.certificateVerification = .none
        tls.applicationProtocols = [TLSIdentity.protocolName]
        tls.shutdownTimeout = .zero
        return tls
    }

    func write(_ bytes: [UInt8]) { channel.writeAndFlush(ByteBuffer(bytes: bytes), promise: nil) }

    func waitForEnd() async throws { try await channel.closeFuture.get() }
}
