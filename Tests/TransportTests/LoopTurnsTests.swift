import Glibc
import NIOCore
import NIOPosix
import Testing

@testable import Transport

@Suite struct LoopTurnsTests {
    /// Works like a connection whose input takes `count` whole turns.
    private static func work(_ turns: LoopTurns, count: Int, onTurn: @escaping () -> Void) {
        guard count > 0 else { return }
        turns.wait {
            guard turns.hasTime() else { return work(turns, count: count, onTurn: onTurn) }
            onTurn()
            while turns.hasTime() {}
            work(turns, count: count - 1, onTurn: onTurn)
        }
    }

    @Test func `the loop reads its sockets between turns that leave tasks behind`() async throws {
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let turnsBefore = loop.makePromise(of: Int.self)
        let taken = try await loop.submit { NIOLoopBoundBox(0, eventLoop: loop) }.get()
        let server = try await ServerBootstrap(group: loop).childChannelInitializer { channel in
            turnsBefore.succeed(taken.value)
            return channel.close()
        }.bind(host: "127.0.0.1", port: 0).get()
        let address = try #require(server.localAddress)
        let last = loop.makePromise(of: Void.self)
        loop.execute {
            let turns = LoopTurns(loop, turn: .milliseconds(1))
            for _ in 0..<50 {
                turns.wait {
                    taken.value += 1
                    if taken.value == 1 { Self.knock(at: address) }
                    while turns.hasTime() {}
                    // Like TLS, which goes on with a handshake in a task of its own.
                    loop.execute {
                        let end = loop.now + .milliseconds(2)
                        while loop.now < end {}
                    }
                }
            }
            turns.wait { last.succeed() }
        }
        #expect(try await turnsBefore.futureResult.get() < 50)
        try await last.futureResult.get()
        try await server.close()
    }

    /// Connects and hangs up. The kernel does this at once, and the listener hears of it when its loop reads.
    private static func knock(at address: SocketAddress) {
        let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        #expect(address.withSockAddr { connect(descriptor, $0, socklen_t($1)) } == 0)
        close(descriptor)
    }

    @Test func `a connection with much input does not keep the others waiting until it is done`() async throws {
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let turnsBefore = loop.makePromise(of: Int.self)
        loop.execute {
            let turns = LoopTurns(loop)
            var taken = 0
            Self.work(turns, count: 10) { taken += 1 }
            Self.work(turns, count: 1) { turnsBefore.succeed(taken) }
        }
        #expect(try await turnsBefore.futureResult.get() < 10)
    }
}
