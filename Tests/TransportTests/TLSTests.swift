import NIOCore
import NIOEmbedded
import NIOSSL
import TestSupport
import Testing

@testable import Transport

@Suite(.timeLimit(.minutes(2))) struct TLSTests {
    private static let welcome = Admission.accept(Welcome(identity: Loops.node)) { _ in
        Recorder(Board(Heard()), echoes: true)
    }

    private static var hello: [UInt8] {
        var frame = ByteBuffer()
        frame.writeFrame(kind: HandshakeKind.hello, id: 0) { Loops.hello(.request).encode(into: &$0) }
        return Array(buffer: frame)
    }

    /// The first TLS record of a client.
    private static func clientHello(_ passes: [Pass] = []) throws -> [UInt8] {
        let tls = try NIOSSLClientHandler(context: TLSIdentity().dialling(), serverHostname: Pass.serverName(passes))
        let channel = EmbeddedChannel(handler: tls)
        channel.connect(to: try SocketAddress(ipAddress: "127.0.0.1", port: 1), promise: nil)
        let record = try #require(try channel.readOutbound(as: ByteBuffer.self))
        try channel.pipeline.syncOperations.context(handler: tls).close(promise: nil)
        channel.embeddedEventLoop.run()
        return Array(buffer: record)
    }

    @Test(arguments: Purpose.allCases)
    func `both ends see the other's chain, and a new one closes no connection`(_ purpose: Purpose) async throws {
        try await Loops.run { loops in
            let origins = Board<[Origin]>([])
            let listener = try await loops.listen { _, origin in
                origins.change { $0.append(origin) }
                return .later { Self.welcome }
            }
            let first = try loops.settings.identity.renew()
            let heard = Board(Heard())
            let old = try await loops.dial(listener.endpoint, purpose, heard)
            let second = try loops.settings.identity.renew()
            var client = loops.settings
            client.identity = TLSIdentity()
            let new = try await RequestChannel.dial(
                listener.endpoint, hello: Loops.hello(purpose), on: loops.client, settings: client)
            #expect(old.peerChain == first && new.connection.peerChain == second)
            #expect(origins.value.map(\.chain) == [first, []])
            #expect(origins.value.allSatisfy { !$0.isOwner && $0.address.hasPrefix("127.0.0.1:") })
            old.submit(16, id: 1) { _ in }
            #expect(await heard.wait { !$0.frames.isEmpty || $0.reason != nil }.reason == nil)
            await listener.close()
        }
    }

    @Test(arguments: [50, 70, 100, TransportLimits.certificatesMax])
    func `a node with a long chain can dial and be dialled`(_ count: Int) async throws {
        try await Loops.run { loops in
            let origins = Board<[Origin]>([])
            let listener = try await loops.listen { _, origin in
                origins.change { $0.append(origin) }
                return Self.welcome
            }
            let chain = try loops.settings.identity.renew(count: count)
            let connection = try await loops.dial(listener.endpoint, .request, Board(Heard()))
            let shown = try #require(origins.value.first).chain
            #expect(connection.peerChain == chain)
            #expect(shown.count >= 50 && chain.starts(with: shown))
            await listener.close()
        }
    }

    @Test("CVE-2025-51471: a dialler that does not believe the chain sends no hello") func untrusted() async throws {
        try await Loops.run { loops in
            let listener = try await loops.listen { _, _ in
                Issue.record("a hello came")
                return Self.welcome
            }
            await #expect(throws: TransportError.untrusted("No.")) {
                _ = try await RequestChannel.dial(
                    listener.endpoint, purpose: .request, greeting: { _ in .failure(.untrusted("No.")) },
                    on: loops.client, settings: loops.settings)
            }
            await listener.close()
        }
    }

    @Test func `plaintext gets one sentence, and TLS 1.2 gets nothing`() async throws {
        try await Loops.run { loops in
            let listener = try await loops.listen { _, _ in .refuse(.unavailable, "the hello was read") }
            let preamble = Array(buffer: Opening.preamble(.consensus))
            for bytes in [Self.hello, preamble + Self.hello, Array("GET /metrics HTTP/1.1\r\n\r\n".utf8)] {
                let peer = try await RawPeer(listener.endpoint, on: loops.client)
                peer.write(bytes)
                try await peer.waitForEnd()
                #expect(peer.text.value.contains("speaks only TLS"))
            }
            for version in [TLSVersion.tlsv12, .tlsv13] {
                var tls = RawPeer.tls
                tls.maximumTLSVersion = version
                let peer = try await RawPeer(listener.endpoint, .request, on: loops.client, tls: tls)
                peer.write(Self.hello)
                try await peer.waitForEnd()
                #expect(peer.text.value.contains("the hello was read") == (version == .tlsv13))
            }
            await listener.close()
        }
    }

    @Test func `HTTPS hands the token to the node, and never runs on the control loop`() async throws {
        try await Loops.run { loops in
            var settings = loops.settings
            settings.http = HTTPService(on: [loops.bulk]) {
                let isGood = $0.head.headers["Authorization"] == ["Bearer good"]
                return isGood ? HTTPAnswer(.ok, "at \($0.head.uri)") : HTTPAnswer(.unauthorized, "Who are you?")
            }
            let listener = try await loops.listen(settings: settings) { _, _ in Self.welcome }
            func get(_ header: String, _ purpose: Purpose = .request) async throws -> String {
                var tls = RawPeer.tls
                tls.applicationProtocols = []
                let peer = try await RawPeer(listener.endpoint, purpose, on: loops.client, tls: tls)
                peer.write(Array("GET /metrics?a HTTP/1.1\r\n\(header)\r\n\r\n".utf8))
                try await peer.waitForEnd()
                return peer.text.value
            }
            #expect(try await get("authorization: Bearer good").hasSuffix("at /metrics?a\n"))
            #expect(try await get("Host: a").hasPrefix("HTTP/1.1 401"))
            #expect(try await get("Authorization: Bearer good", .consensus) == "")
            #expect(try await get("Host: " + String(repeating: "a", count: 20_000)).hasPrefix("HTTP/1.1 431"))
            await listener.close()
        }
    }

    @Test("CVE-2021-32675: a large frame that is announced before the hello ends the connection")
    func announced() async throws {
        try await Loops.run { loops in
            let listener = try await loops.listen { _, _ in Self.welcome }
            let peer = try await RawPeer(listener.endpoint, .request, on: loops.client)
            var header = Array(Self.hello.prefix(FrameHeader.byteCount))
            header[4...7] = [0, 0, 0x80, 0]
            peer.write(header)
            try await peer.waitForEnd()
            #expect(loops.meter.counters.badFrames == 1)
            await listener.close()
        }
    }

    @Test func `a listener reads the passes before the handshake`() async throws {
        let passes = (0..<20).map { Pass(hash: [UInt8](repeating: 255 - $0, count: 32)) }
        let record = try Self.clientHello(passes)
        #expect(Pass.all(in: ByteBuffer(bytes: record)) == Array(passes.prefix(Pass.countMax)))
        for count in record.indices {
            #expect(Opening.read(ByteBuffer(bytes: record[..<count]), needsTLS: true) == .incomplete)
        }
        try await Loops.run { loops in
            let seen = Board<[Pass]>([])
            var settings = loops.settings
            settings.passes = { passes }
            settings.knowsPass = { pass in
                seen.change { $0.append(pass) }
                return pass == passes[1]
            }
            let listener = try await loops.listen(settings: settings) { _, _ in Self.welcome }
            _ = try await RequestChannel.dial(
                listener.endpoint, hello: Loops.hello(.bulk), on: loops.client, settings: settings)
            #expect(seen.value == Array(passes.prefix(2)))
            await listener.close()
        }
    }

    @Test("CVE-2025-21605: damaged and unfinished handshakes end at the deadline, and leave nothing behind")
    func damaged() async throws {
        let seed = UInt64.random(in: 0...(.max))
        print("damaged handshakes seed \(seed)")
        var dice = SeededRandom(seed: seed)
        let record = try Self.clientHello([Pass(hash: [7])])
        try await Loops.run { loops in
            var settings = loops.settings
            settings.handshakeDeadline = .seconds(1)
            let listener = try await loops.listen(settings: settings) { _, _ in Self.welcome }
            let peers = try await (0..<90).asyncMap { number in
                var bytes = Array(buffer: Opening.preamble(Purpose.allCases[number % 3])) + record
                for _ in 0..<number % 4 { bytes[Int.random(in: bytes.indices, using: &dice)] = dice.bytes(1)[0] }
                if number % 5 == 0 { bytes += dice.bytes(number) }
                if number % 7 == 0 { bytes.removeLast(number) }
                let peer = try await RawPeer(listener.endpoint, on: loops.client)
                peer.write(bytes)
                return peer
            }
            for peer in peers { try await peer.waitForEnd() }
            while loops.meter.counters.strangers > 0 { try await Task.sleep(for: .milliseconds(1)) }
            #expect(loops.meter.counters.handshakesFailed == 90)
            await listener.close()
        }
    }
}
