import NIOCore
import NIOHTTP1
import TestSupport
import Testing

@testable import Transport

@Suite(.timeLimit(.minutes(2))) struct HTTPDownloadTests {
    /// It sends one byte, and waits until its client leaves. So nothing is unsent, and the server has no reader to blame.
    private static let endless = HTTPAnswer(.ok, headers: [:], bytes: HTTPLimits.downloadBytesMin + 1) { write in
        try await write(ByteBuffer(string: "a"))
        let (pieces, source) = AsyncStream<ByteBuffer>.makeStream()
        defer { source.finish() }
        for await piece in pieces { try await write(piece) }
    }

    @Test func `too many downloads are refused, small answers go on, and a client that leaves makes room`() async throws
    {
        try await Loops.run { loops in
            let listener = try await HTTPListener(
                on: Loops.local, connectionsMax: HTTPLimits.connectionsMax, threads: 1, logger: loops.settings.logger
            ) { $0.head.uri == "/large" ? Self.endless : HTTPAnswer(.ok, "a few bytes") }
            func get(_ path: String) async throws -> (peer: RawPeer, head: String) {
                let peer = try await RawPeer(listener.endpoint, on: loops.client)
                peer.write(Array("GET \(path) HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n".utf8))
                return (peer, await peer.text.wait { $0.contains("\r\n\r\n") })
            }

            let running = try await (0..<256).asyncMap { _ in try await get("/large") }
            #expect(running.allSatisfy { $0.head.hasPrefix("HTTP/1.1 200") })
            let refusal = try await get("/large").head
            #expect(refusal.hasPrefix("HTTP/1.1 503") && refusal.contains("Retry-After: 1"))
            #expect(try await get("/small").head.hasPrefix("HTTP/1.1 200"))

            try await running[0].peer.channel.close().get()
            try await eventually("there was room again") { try await get("/large").head.hasPrefix("HTTP/1.1 200") }
            await listener.close()
        }
    }
}
