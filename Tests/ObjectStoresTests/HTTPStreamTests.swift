import NIOCore
import NIOHTTP1
import NIOPosix
import Synchronization
import TestSupport
import Testing

@testable import Dialling

/// A server whose answers a test writes byte by byte.
private final class RawServer: Sendable {
    /// Gets the connection, and the number of the request on it, from 1.
    typealias Answer = @Sendable (any Channel, Int) -> Void

    private final class Handler: ChannelInboundHandler {
        typealias InboundIn = HTTPServerRequestPart
        private let answer: Answer
        private var count = 0

        init(_ answer: @escaping Answer) { self.answer = answer }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            guard case .end = unwrapInboundIn(data) else { return }
            count += 1
            answer(context.channel, count)
        }
    }

    let connections = Mutex<[any Channel]>([])
    let client = HTTPClient()

    /// Runs `body` with a function that sends a GET to the server.
    func serve(
        silence: Duration = .seconds(60), _ answer: @escaping Answer,
        while body: (_ get: () async throws -> HTTPStream) async throws -> Void
    ) async throws {
        let listener = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .childChannelInitializer { channel in
                self.connections.withLock { $0.append(channel) }
                return channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandlers(
                        ByteToMessageHandler(HTTPRequestDecoder()), Handler(answer))
                }
            }.bind(host: "127.0.0.1", port: 0).get()
        defer { for channel in connections.withLock({ $0 }) + [listener] { channel.close(promise: nil) } }
        let origin = HTTPOrigin(usesTLS: false, host: "127.0.0.1", port: try #require(listener.localAddress?.port))
        let request = HTTPRequest(
            head: HTTPRequestHead(version: .http1_1, method: .GET, uri: "/"),
            patience: HTTPPatience(connecting: .seconds(60), silence: silence, progressBytesMin: 1_024))
        try await body { try await client.stream(request, by: Route(to: origin, trust: nil, proxy: nil)) }
    }
}

/// An answer that states this length, and has so many bytes.
private func answer(length: Int?, sent: Int) -> ByteBuffer {
    var bytes = ByteBuffer(string: "HTTP/1.1 200 OK\r\n" + (length.map { "Content-Length: \($0)\r\n" } ?? "") + "\r\n")
    bytes.writeRepeatingByte(7, count: sent)
    return bytes
}

extension HTTPStream {
    /// Reads to the end, or to a failure.
    fileprivate func drain() async -> (bytes: Int, largestPiece: Int, failure: HTTPFailure.Cause?) {
        var (bytes, largest) = (0, 0)
        do {
            while let piece = try await next() {
                (bytes, largest) = (bytes + piece.readableBytes, max(largest, piece.readableBytes))
            }
            return (bytes, largest, nil)
        } catch {
            return (bytes, largest, error.cause)
        }
    }
}

@Suite struct HTTPStreamTests {
    @Test(arguments: [0, 10, 24 << 20])
    func `answers that are read to their end share one connection, and little is read ahead`(_ size: Int) async throws {
        let server = RawServer()
        try await server.serve { channel, _ in
            channel.writeAndFlush(answer(length: size, sent: size), promise: nil)
        } while: { get in
            for _ in 0..<3 {
                let read = try await get().drain()
                #expect(read.bytes == size && read.failure == nil)
                #expect(read.largestPiece < 3 * HTTPLimits.aheadBytesMax)
            }
            #expect(server.connections.withLock { $0.count } == 1)
        }
    }

    @Test(arguments: ["closed", "timed out", "silent"])
    func `a kept connection that is stale is replaced`(_ kind: String) async throws {
        let server = RawServer()
        try await server.serve(silence: .seconds(kind == "silent" ? 5 : 60)) { channel, number in
            if number == 1 { return channel.writeAndFlush(answer(length: 10, sent: 10), promise: nil) }
            if kind == "closed" { channel.close(promise: nil) }
            if kind == "timed out" {
                channel.writeAndFlush(
                    ByteBuffer(string: "HTTP/1.1 408 Timeout\r\nContent-Length: 0\r\n\r\n"), promise: nil)
            }
        } while: { get in
            for _ in 0..<2 {
                let read = try await get().drain()
                #expect(read.bytes == 10)
            }
            #expect(server.connections.withLock { $0.count } == 2)
        }
    }

    @Test func `the bytes before a cut arrive, and then the cut is an error`() async throws {
        try await RawServer().serve { channel, _ in
            channel.writeAndFlush(answer(length: 9_000, sent: 5_000)).whenComplete { _ in channel.close(promise: nil) }
        } while: { get in
            let read = try await get().drain()
            #expect(read.bytes == 5_000 && read.failure == .broken)
        }
    }

    @Test(arguments: [9_000, nil])
    func `silence is an error, also in a body without a length`(_ length: Int?) async throws {
        try await RawServer().serve(silence: .milliseconds(300)) { channel, _ in
            channel.writeAndFlush(answer(length: length, sent: 10), promise: nil)
        } while: { get in
            do {
                let read = try await get().drain()
                #expect(read.failure == .silent)
            } catch let failure as HTTPFailure {
                // On a busy machine, the head itself may be late.
                #expect(failure.cause == .silent)
            }
        }
    }

    @Test func `an answer that nobody reads ends its connection`() async throws {
        let server = RawServer()
        try await server.serve { channel, _ in
            channel.writeAndFlush(answer(length: 9_000, sent: 10), promise: nil)
        } while: { get in
            let status = try await get().head.status
            #expect(status == .ok)
            try await eventually("the connection has ended") { server.connections.withLock { !$0[0].isActive } }
        }
    }
}
