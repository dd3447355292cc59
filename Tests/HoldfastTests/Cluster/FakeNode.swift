import NIOCore
import NIOPosix
import Testing
import Transport

@testable import Holdfast

/// Listens at an address, but is no node. It refuses every hello, or accepts it and answers requests as a test wants.
final class FakeNode: Sendable {
    /// A client trusts a fake node without keys of its own if it has the token of this secret.
    static let secret = FoundingSecret()

    let endpoint: String
    /// How many connections have said hello.
    let hellos: Shared<Int>
    private let listener: Listener
    private let group: MultiThreadedEventLoopGroup

    init(
        at endpoint: String, as keys: NodeKeys?, _ admission: @escaping @Sendable (Hello) -> Admission
    ) async throws {
        let hellos = Shared(0)
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        self.hellos = hellos
        self.group = group
        listener = try await Listener.bind(
            try #require(Endpoint(endpoint)), controlLoop: group.next(), bulkLoops: [group.next()],
            settings: try (keys ?? Self.secret.keys()).settings,
            admit: { hello, _ in
                hellos.withLock { $0 += 1 }
                return admission(hello)
            })
        self.endpoint = "\(listener.endpoint)"
    }

    /// Refuses everybody.
    convenience init(at endpoint: String, as keys: NodeKeys? = nil, refusing code: RefusalCode) async throws {
        try await self.init(at: endpoint, as: keys) { _ in .refuse(code, "a sentence that nobody should believe") }
    }

    /// Answers every request with the result of `answer`, which gets the request's kind and its body after the timeout.
    convenience init(as keys: NodeKeys? = nil, answer: @escaping @Sendable (FrameKind?, [UInt8]) -> ByteBuffer)
        async throws
    {
        try await self.init(at: "127.0.0.1:0", as: keys) { _ in
            .accept(Welcome(identity: PeerIdentity(role: .member, nodeID: keys?.node ?? 1))) { _ in Answers(answer) }
        }
    }

    func stop() async throws {
        await listener.close()
        try await group.shutdownGracefully()
    }

    private final class Answers: ConnectionHandler {
        private let answer: @Sendable (FrameKind?, [UInt8]) -> ByteBuffer

        init(_ answer: @escaping @Sendable (FrameKind?, [UInt8]) -> ByteBuffer) { self.answer = answer }

        func received(_ connection: Connection, _ header: FrameHeader, _ payload: ByteBuffer) {
            let answer = answer(FrameKind(rawValue: header.kind), Array(payload.readableBytesView.dropFirst(4)))
            connection.send(FrameKind.success.rawValue, id: header.id, payload: answer)
        }

        func closed(_ connection: Connection, _ reason: CloseReason) {}
    }
}

/// A consensus connection from any node that a test wants to imitate.
final class Speaker: ConnectionHandler, Sendable {
    private let group: MultiThreadedEventLoopGroup
    private let connection: Shared<Connection?> = Shared(nil)

    init() { group = MultiThreadedEventLoopGroup(numberOfThreads: 1) }

    /// Says hello. Throws if the node refuses it.
    static func say(_ hello: Hello, at endpoint: String, as keys: NodeKeys? = nil) async throws -> Speaker {
        let speaker = Speaker()
        let made = try await Dialer.dial(
            try #require(Endpoint(endpoint)), hello: hello, on: speaker.group.next(),
            settings: try keys?.settings ?? TransportSettings(logger: quiet), deadline: .seconds(5)
        ) { _ in speaker }
        speaker.connection.withLock { $0 = made }
        return speaker
    }

    func send(_ kind: FrameKind, _ body: (inout ByteBuffer) -> Void) {
        var payload = ByteBuffer()
        body(&payload)
        let frame = payload
        _ = connection.withLock { $0 }?.submit(kind.rawValue, id: 0, payload: frame)
    }

    func stop() async throws {
        connection.withLock { $0 }?.close()
        try await group.shutdownGracefully()
    }

    func received(_ connection: Connection, _ header: FrameHeader, _ payload: ByteBuffer) {}
    func closed(_ connection: Connection, _ reason: CloseReason) {}
}
