import Foundation
import NIOCore
import NIOPosix
import TestSupport
import Testing
import Transport

@testable import Holdfast

@Suite struct RemoteNodeTests {
    /// A member that leaves the configuration is dropped, perhaps while somebody waits for a connection to it.
    @Test func whoeverWaitsForAConnectionIsToldThatItWillNotCome() async throws {
        // It takes connections and never answers the hello.
        let silent = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .childChannelOption(.autoRead, value: false)
            .bind(host: "127.0.0.1", port: 0).get()
        let port = try #require(silent.localAddress?.port)
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let node = RemoteNode(
            Endpoint(host: "127.0.0.1", port: port), loops: ClientLoops(request: loop, bulk: [loop]),
            settings: TransportSettings(logger: quiet), check: { _ in nil },
            greeting: { purpose, _ in .success(Hello(purpose: purpose, identity: PeerIdentity(role: .client))) })
        let failures = Shared<[HoldfastError.Code]>([])
        let asked = Shared(0)
        for kind in [FrameKind.call, .call, .getChunk] {
            Task {
                asked.withLock { $0 += 1 }
                do throws(CallFailure) {
                    _ = try await node.call(kind, ByteBuffer(), deadline: .now() + .hours(1))
                } catch {
                    failures.withLock { $0.append(error.error.code) }
                }
            }
        }
        try await eventually("three wait") { asked.withLock { $0 } == 3 }
        node.close()
        try await eventually("all three have failed") {
            failures.withLock { $0 } == [.unavailable, .unavailable, .unavailable]
        }
        try await silent.close()
    }

    /// A node that is stopping does this. The client must reach that node again after its restart.
    @Test func `a connection that ends before its first use is dialled again`() async throws {
        final class Leaving: ConnectionHandler {
            let ended: DispatchSemaphore

            init(_ connection: Connection, _ ended: DispatchSemaphore) {
                self.ended = ended
                connection.eventLoop.execute { connection.close() }
            }

            func received(_ connection: Connection, _ header: FrameHeader, _ payload: ByteBuffer) {}
            func closed(_ connection: Connection, _ reason: CloseReason) { ended.signal() }
        }
        let ended = DispatchSemaphore(value: 0)
        let server = try await FakeNode(at: "127.0.0.1:0", as: nil) { _ in
            .accept(Welcome(identity: PeerIdentity(role: .member, nodeID: 1))) { Leaving($0, ended) }
        }
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let node = RemoteNode(
            try #require(Endpoint(server.endpoint)), loops: ClientLoops(request: loop, bulk: [loop]),
            settings: TransportSettings(logger: quiet),
            check: { _ in
                // This runs between the handshake and the first use.
                #expect(ended.wait(timeout: .now() + 30) == .success)
                for _ in 0..<2 { #expect(throws: Never.self) { try loop.submit {}.wait() } }
                return nil
            },
            greeting: { purpose, _ in .success(Hello(purpose: purpose, identity: PeerIdentity(role: .client))) })
        try await eventually("the client has dialled again") {
            await #expect(throws: CallFailure.self) {
                _ = try await node.call(.call, ByteBuffer(), deadline: .now() + .seconds(30))
            }
            return server.hellos.withLock { $0 } > 1
        }
        node.close()
        try await server.stop()
    }
}
