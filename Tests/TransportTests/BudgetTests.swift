import Glibc
import NIOCore
import TestSupport
import Testing

@testable import Transport

@Suite("Budget of all clients", .timeLimit(.minutes(1))) struct BudgetTests {
    /// The listener looks often here. So tests need not wait for seconds.
    private static func hasty(_ settings: TransportSettings) -> TransportSettings {
        var settings = settings
        settings.lookInterval = .milliseconds(1)
        return settings
    }

    /// A frame that announces `bytes` of payload and contains only `part` of them.
    private static func unfinished(_ bytes: Int, bringing part: Int) -> [UInt8] {
        var frame = ByteBuffer()
        frame.writeFrame(kind: 16, id: 1) { $0.writeRepeatingByte(0, count: bytes) }
        return [UInt8](frame.readableBytesView.prefix(FrameHeader.byteCount + part))
    }

    private static func greeted(_ endpoint: Endpoint, _ loops: Loops) async throws -> RawPeer {
        let peer = try await RawPeer(endpoint, .request, on: loops.client)
        var hello = ByteBuffer()
        hello.writeFrame(kind: HandshakeKind.hello, id: 0) { Loops.hello(.request).encode(into: &$0) }
        peer.write([UInt8](hello.readableBytesView))
        await peer.received.wait { $0 > 0 }
        return peer
    }

    // MARK: Who has to go

    @Test("those that stand still go first, and of these who holds most") func order() {
        let holdings = [(1, 50, false), (2, 10, true), (3, 40, true), (4, 0, true), (5, 60, false)].map {
            ClientBudget.Holding(id: $0.0, bytes: $0.1, standsStill: $0.2)
        }
        #expect(ClientBudget.leaving(holdings, excess: 0) == [])
        #expect(ClientBudget.leaving(holdings, excess: 1) == [3])
        #expect(ClientBudget.leaving(holdings, excess: 41) == [3, 2])
        #expect(ClientBudget.leaving(holdings, excess: 51) == [3, 2, 5])
        #expect(ClientBudget.leaving(holdings, excess: 1_000) == [3, 2, 5, 1])
    }

    @Test("no connection gets all that requests may hold: as much is left as it has") func shares() {
        let budget = ClientBudget(bytesMax: 200)
        let greedy = ConnectionAccount(budget) {}
        var own = 0
        while greedy.mayCarryOut(1, own: own) {
            greedy.carryOut(1)
            own += 1
        }
        #expect(own == 50)
        let modest = ConnectionAccount(budget) {}
        #expect(modest.mayCarryOut(49, own: 0) && !modest.mayCarryOut(51, own: 0))
        greedy.carryOut(-own)
        #expect(budget.bytes == 0 && budget.requestBytes == 0)
    }

    @Test("a sum is told in steps, and always when it is over") func tally() {
        var tally = Tally()
        var told = 0
        for _ in 0..<1_000 { told += tally.change(by: 1_000) }
        #expect(told > 0 && tally.bytes == 1_000_000 && tally.bytes - told < TransportLimits.accountedBytesMin)
        for _ in 0..<1_000 { told += tally.change(by: -1_000) }
        #expect(told == 0 && tally.bytes == 0)
    }

    // MARK: Who has no patience left

    @Test("a frame that stands still ends after some looks, one that goes on does not") func frames() {
        let pace = UInt64(TransportLimits.bytesPerLookMin)
        var patience = Patience()
        var sight = Patience.Sight(isReceiving: true)
        #expect(patience.look(sight) == nil)
        for _ in 1..<TransportLimits.receivingLooksMax { #expect(patience.look(sight) == nil) }
        #expect(patience.look(sight) == .unfinishedFrame)
        patience = Patience()
        for _ in 0..<1_000 {
            sight.received += pace
            #expect(patience.look(sight) == nil)
        }
        // The same goes for a frame that this end does not read, and for one of many short frames.
        sight.isReceiving = false
        for _ in 0..<1_000 { #expect(patience.look(sight) == nil) }
        sight.isReceiving = true
        for _ in 0..<1_000 {
            sight.frames += 1
            #expect(patience.look(sight) == nil)
        }
    }

    @Test("half the least pace is too slow in the end") func slow() {
        var patience = Patience()
        var sight = Patience.Sight(isReceiving: true)
        var looks = 0
        while patience.look(sight) == nil {
            sight.received += UInt64(TransportLimits.bytesPerLookMin / 2)
            looks += 1
            guard looks < 1_000 else { break }
        }
        #expect(looks == 2 * TransportLimits.receivingLooksMax)
    }

    @Test("answers that nobody takes end the connection, and idle is who does nothing") func answers() {
        var patience = Patience()
        var sight = Patience.Sight(isSending: true)
        for _ in 0..<TransportLimits.takingLooksMax { #expect(patience.look(sight) == nil) }
        #expect(patience.look(sight) == .peerNotReading)
        #expect(patience.idleLooks == TransportLimits.takingLooksMax + 1)
        sight.isInUse = true
        _ = patience.look(sight)
        #expect(patience.idleLooks == 0)
    }

    // MARK: Connections

    @Test("a frame that never ends closes its connection, and a silent connection stays") func unfinishedFrame()
        async throws
    {
        try await Loops.run { loops in
            let server = Board(Heard())
            let listener = try await loops.listen(settings: Self.hasty(loops.settings)) { _, _ in
                .accept(Welcome(identity: Loops.node)) { _ in Recorder(server) }
            }
            let client = Board(Heard())
            let silent = try await loops.dial(listener.endpoint, .request, client)
            let peer = try await Self.greeted(listener.endpoint, loops)
            peer.write(Self.unfinished(1_000, bringing: 10))
            #expect(await server.wait { $0.reason != nil }.reason == .unfinishedFrame)
            try await peer.waitForEnd()
            #expect(client.value.reason == nil)
            silent.close()
            await listener.close()
        }
    }

    @Test("unfinished frames that fill the budget end the connections that hold most, and others are served")
    func unfinishedFrames() async throws {
        try await Loops.run { loops in
            var settings = loops.settings
            settings.clientBudget = ClientBudget(bytesMax: 4 << 20)
            settings.lookInterval = .hours(1)
            let listener = try await loops.listen(settings: settings) { _, _ in
                .accept(Welcome(identity: Loops.node)) { _ in Recorder(Board(Heard()), echoes: true) }
            }
            let peers = try await (0..<6).asyncMap { _ in try await Self.greeted(listener.endpoint, loops) }
            for peer in peers { peer.write(Self.unfinished(2 << 20, bringing: (2 << 20) - 1)) }
            while loops.meter.counters.givenUp < 4 { try await Task.sleep(nanoseconds: 1_000_000) }
            let heard = Board(Heard())
            let client = try await loops.dial(listener.endpoint, .request, heard)
            client.submit(16, id: 1, payload: ByteBuffer(repeating: 7, count: 1 << 20))
            await heard.wait { $0.frames.count == 1 }
            await listener.close()
            try await eventually("the budget is given back") { settings.clientBudget.bytes == 0 }
        }
    }

    @Test("answers that are not taken fill the budget no further than it goes") func unreadAnswers() async throws {
        try await Loops.run { loops in
            var settings = loops.settings
            settings.clientBudget = ClientBudget(bytesMax: 8 << 20)
            settings.lookInterval = .hours(1)
            let accepted = Board<[Connection]>([])
            let listener = try await loops.listen(settings: settings) { _, _ in
                .accept(Welcome(identity: Loops.node)) { connection in
                    accepted.change { $0.append(connection) }
                    return Recorder(Board(Heard()))
                }
            }
            let peers = try await (0..<6).asyncMap { _ in try await Self.greeted(listener.endpoint, loops) }
            for peer in peers { try await peer.channel.setOption(.autoRead, value: false).get() }
            let payload = ByteBuffer(repeating: 1, count: 1 << 20)
            var most = 0
            for _ in 0..<32 {
                for connection in accepted.value {
                    try await connection.eventLoop.submit {
                        if connection.isOpen { connection.send(16, id: 1, payload: payload) }
                        connection.flush()
                    }.get()
                    most = max(most, settings.clientBudget.bytes)
                    // A connection that must go gives its memory back when the client loop has closed its socket.
                    while settings.clientBudget.bytes > 8 << 20 { try await Task.sleep(for: .milliseconds(1)) }
                }
            }
            #expect(loops.meter.counters.givenUp > 0)
            #expect(most <= (8 << 20) + 2 * payload.readableBytes)
            await listener.close()
            withExtendedLifetime(peers) {}
        }
    }

    @Test("requests of a connection that has ended wait no longer until the other end takes answers")
    func untakenAnswersAreForgotten() async throws {
        try await Loops.run { loops in
            let server = Board(Heard())
            let listener = try await loops.listen(heard: server)
            let peer = try await Self.greeted(listener.endpoint, loops)
            try await peer.channel.setOption(.autoRead, value: false).get()
            let connection = try #require(await server.wait { $0.connection != nil }.connection)
            let account = try #require(connection.account)
            let payload = ByteBuffer(repeating: 1, count: 1 << 20)
            // The account takes answers again whenever the kernel has found room for some of them.
            try await eventually("the account takes no more answers") {
                try await connection.eventLoop.submit {
                    connection.send(16, id: 1, payload: payload)
                    connection.flush()
                    return !account.takesAnswers
                }.get()
            }
            peer.channel.close(promise: nil)
            await server.wait { $0.reason != nil }
            try await eventually("the account takes answers again") { account.takesAnswers }
            await listener.close()
        }
    }

    @Test("a member connects while clients hold every connection") func memberAmongClients() async throws {
        try await Loops.run { loops in
            var settings = loops.settings
            settings.connectionsMax = 3
            settings.lookInterval = .hours(1)
            let listener = try await loops.listen(settings: settings) { hello, _ in
                .accept(
                    Welcome(identity: Loops.node),
                    for: hello.identity.role == .member ? .member(hello.identity.nodeID) : .client(name: "")
                ) { _ in Recorder(Board(Heard())) }
            }
            for _ in 0..<3 { _ = try await loops.dial(listener.endpoint, .request, Board(Heard())) }
            await #expect(throws: TransportError.self) {
                _ = try await loops.dial(listener.endpoint, .request, Board(Heard()))
            }
            for purpose in Purpose.allCases {
                _ = try await Dialer.dial(
                    listener.endpoint, hello: Hello(purpose: purpose, identity: Loops.node), on: loops.client,
                    settings: loops.settings
                ) { _ in Recorder(Board(Heard())) }
            }
            #expect(loops.meter.counters.clients == 3 && loops.meter.counters.members == 3)
            await listener.close()
        }
    }

    @Test("both ends ask within a minute whether the other machine is still there", arguments: Purpose.allCases)
    func keepAlive(_ purpose: Purpose) async throws {
        try await Loops.run { loops in
            let server = Board(Heard())
            let client = Board(Heard())
            let listener = try await loops.listen(heard: server)
            _ = try await loops.dial(listener.endpoint, purpose, client)
            await server.wait { $0.connection != nil }
            let sockets = Self.sockets(at: listener.endpoint.port)
            #expect(sockets.count >= 2)
            for socket in sockets {
                #expect(Self.option(socket, SOL_SOCKET, SO_KEEPALIVE) == 1)
                let idle = Self.option(socket, tcp, TCP_KEEPIDLE)
                let asked = Self.option(socket, tcp, TCP_KEEPINTVL) * Self.option(socket, tcp, TCP_KEEPCNT)
                #expect((1..<60).contains(idle + asked))
                #expect((1..<60_000).contains(Self.option(socket, tcp, TCP_USER_TIMEOUT)))
            }
            await listener.close()
        }
    }

    private let tcp = CInt(IPPROTO_TCP)

    /// The connected sockets of this process that have `port` at either end.
    private static func sockets(at port: Int) -> [CInt] {
        (0..<4_096 as Range<CInt>).filter { descriptor in
            var ports: [Int] = []
            for name in [getsockname, getpeername] {
                var address = sockaddr_in()
                var length = socklen_t(MemoryLayout<sockaddr_in>.size)
                let result = withUnsafeMutablePointer(to: &address) {
                    $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { name(descriptor, $0, &length) }
                }
                if result == 0 { ports.append(Int(in_port_t(bigEndian: address.sin_port))) }
            }
            return ports.count == 2 && ports.contains(port)
        }
    }

    private static func option(_ socket: CInt, _ level: CInt, _ name: CInt) -> CInt {
        var value: CInt = -1
        var length = socklen_t(MemoryLayout<CInt>.size)
        getsockopt(socket, level, name, &value, &length)
        return value
    }
}
