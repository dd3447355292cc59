import Foundation
import NIOCore
import NIOPosix
import NIOSSL
import Processes
import Synchronization
import Testing
import Transport

extension EndToEndTests {
    /// Many clients take as much as they can at the same time. The node must stay within the limit that it logs.
    @Suite(.serialized) struct ClientBudget {
        private static func frames(_ count: Int, kind: UInt8, _ payload: [UInt8]) -> ByteBuffer {
            var buffer = ByteBuffer()
            for id in 1...UInt64(count) { buffer.writeFrame(kind: kind, id: id) { $0.writeBytes(payload) } }
            return buffer
        }

        private static func hello(_ token: String) -> ByteBuffer {
            var buffer = ByteBuffer()
            buffer.writeFrame(kind: 1, id: 0) {
                Hello(purpose: .request, identity: PeerIdentity(role: .client), token: token).encode(into: &$0)
            }
            return buffer
        }

        /// What one hostile client sends after its hello. It reads none of the answers.
        private static let attacks: [ByteBuffer] = {
            let minute: [UInt8] = [0x60, 0xEA, 0, 0]
            // Every key and value, without asking the leader.
            let ranges = frames(100, kind: 40, minute + [1, 0, 1, 0, 0, 0])
            let statuses = frames(5_000, kind: 48, minute)
            var unfinished = frames(1, kind: 32, [UInt8](repeating: 7, count: 8 << 20))
            unfinished.moveWriterIndex(to: unfinished.writerIndex - 1)
            return [ranges, ranges, unfinished, unfinished, statuses, ByteBuffer()]
        }()

        /// Waits for the node's answer to the hello.
        private final class Greeting: ChannelInboundHandler {
            typealias InboundIn = ByteBuffer

            private let welcomed: EventLoopPromise<Void>

            init(_ welcomed: EventLoopPromise<Void>) { self.welcomed = welcomed }

            func channelRead(context: ChannelHandlerContext, data: NIOAny) { welcomed.succeed(()) }

            func channelInactive(context: ChannelHandlerContext) { welcomed.fail(ChannelError.ioOnClosedChannel) }
        }

        /// Handshakes under way. All clients share one thread, and on a busy machine they would all miss the deadline.
        private static let handshakes = Mutex(0)

        private static func beginsHandshake() -> Bool {
            handshakes.withLock {
                guard $0 < 4 else { return false }
                $0 += 1
                return true
            }
        }

        /// Connects, says hello, sends everything and reads nothing. Connects again when the node has closed the
        /// connection.
        private static func attack(
            _ number: Int, _ port: Int, _ token: String, _ tls: NIOSSLContext, _ group: MultiThreadedEventLoopGroup
        ) async {
            while !Task.isCancelled {
                guard beginsHandshake() else {
                    try? await Task.sleep(for: .milliseconds(200 + number))
                    continue
                }
                let welcomed = group.next().makePromise(of: Void.self)
                welcomed.futureResult.whenComplete { _ in handshakes.withLock { $0 -= 1 } }
                guard
                    let channel = try? await ClientBootstrap(group: group)
                        .channelOption(.autoRead, value: false)
                        .channelInitializer({ channel in
                            channel.eventLoop.makeCompletedFuture {
                                try channel.pipeline.syncOperations.addHandlers(
                                    NIOSSLClientHandler(context: tls, serverHostname: nil), Greeting(welcomed))
                            }
                        })
                        .connect(host: "127.0.0.1", port: port).get()
                else {
                    welcomed.fail(ChannelError.ioOnClosedChannel)
                    continue
                }
                channel.writeAndFlush(hello(token), promise: nil)
                channel.read()
                // A node refuses whoever goes on before its answer.
                try? await welcomed.futureResult.get()
                let sent = channel.eventLoop.makePromise(of: Void.self)
                channel.writeAndFlush(attacks[number % attacks.count], promise: sent)
                try? await sent.futureResult.get()
                // Since the client does not read, only the node can end the connection.
                for _ in 0..<40 where channel.isActive && !Task.isCancelled {
                    try? await Task.sleep(nanoseconds: 50_000_000)
                }
                try? await channel.close().get()
            }
        }

        private static func memory(of node: RunningProgram) throws -> Int {
            let status = try String(contentsOfFile: "/proc/\(node.pid)/status", encoding: .utf8)
            let line = status.split(separator: "\n").first { $0.hasPrefix("VmRSS:") }
            return (Int(line?.split(separator: " ").dropLast().last ?? "") ?? 0) << 10
        }

        @Test(.timeLimit(.minutes(5)))
        func `all clients together take no more memory than the node says, and others are served`() async throws {
            let scratch = try ScratchDirectory()
            let port = Int(try freePorts(1)[0])
            let data = scratch.path + "/n1"
            let format = try await Program.run([
                "node", "format", "--data", data, "--id", "1", "--cluster", "c", "--members", "1=127.0.0.1:\(port)",
            ])
            try #require(format.status == 0, "\(format.error)")
            let serve = "ulimit -n 1024 && exec '\(Program.path)' serve --data '\(data)' --log-level info"
            let node = try RunningProgram(["-c", serve], program: "/bin/bash")
            defer { node.signal(SIGKILL) }
            _ = try await node.line("of readiness") { $0.hasPrefix("ready ") }
            var room: Substring = ""
            try await until("the node has named its bound") {
                room = try node.error().split(separator: "\n").first { $0.contains("megabytes=") } ?? ""
                return !room.isEmpty
            }
            let megabytes = room.split(separator: " ").first { $0.hasPrefix("megabytes=") }?.dropFirst(10)
            let bound = try #require(megabytes.flatMap { Int($0) }) << 20
            let environment = ["HOLDFAST_ENDPOINT": "127.0.0.1:\(port)"]
            for number in 0..<16 {
                let put = try await Program.run(
                    ["key", "put", "big/\(number)", "-"], input: [UInt8](repeating: 5, count: 256 << 10),
                    environment: environment)
                try #require(put.status == 0, "\(put.error)")
            }
            let before = try Self.memory(of: node)
            let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
            let token = try String(contentsOfFile: data + "/admin.token", encoding: .utf8).filter { !$0.isWhitespace }
            var configuration = TLSConfiguration.makeClientConfiguration()
            configuration.certificateVerification = .none
            configuration.applicationProtocols = ["holdfast/1"]
            configuration.shutdownTimeout = .zero
            let tls = try NIOSSLContext(configuration: configuration)
            let crowd = (0..<120).map { number in Task { await Self.attack(number, port, token, tls, group) } }
            var (most, closed) = (0, 0.0)
            // Waits until the clients take a good part of what they may, and the node has closed many of their connections.
            try await until("the node gives up connections", seconds: 200) {
                most = max(most, try Self.memory(of: node))
                let metrics = try await Program.run(["node", "metrics"], environment: environment).text
                let line = metrics.split(separator: "\n").first { $0.hasPrefix("holdfast_connections_given_up ") }
                // A busy node refuses this question now and then.
                closed = max(closed, Double(line?.split(separator: " ").last ?? "") ?? 0)
                return most - before > bound / 5 && closed >= 40
            }
            // The attackers take processor time from this client, too.
            let put = try await Program.run(
                ["key", "put", "other", "v", "--timeout", "120"], environment: environment, seconds: 130)
            #expect(put.status == 0, "\(put.error)")
            for task in crowd { task.cancel() }
            for task in crowd { await task.value }
            try await group.shutdownGracefully()
            print("clients took \((most - before) >> 20) MiB of the \(bound >> 20) that they may take")
            #expect(most - before <= bound)
            node.signal(SIGTERM)
            #expect(try await node.outcome().status == 0)
        }
    }
}
