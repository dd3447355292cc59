internal import NIOCore

/// What the first bytes of a connection say.
///
/// A TLS connection cannot move to another loop. So consensus and bulk name their purpose before TLS, in a preamble.
enum Opening: Hashable {
    /// More bytes must come.
    case incomplete
    /// A handshake can begin after `preambleBytes`. Its first TLS record is there in full.
    case ready(Purpose, preambleBytes: Int)
    /// A frame without TLS.
    case plainFrame
    /// HTTP without TLS.
    case plainHTTP
    case unknown

    private static let preambleVersion: UInt8 = 2
    private static let handshakeRecord: UInt8 = 22
    private static let recordHeaderBytes = 5
    private static let recordBytesMax = 16 << 10

    /// What a dialler sends first.
    static func preamble(_ purpose: Purpose) -> ByteBuffer {
        purpose == .request ? ByteBuffer() : ByteBuffer(bytes: Array("HF".utf8) + [preambleVersion, purpose.rawValue])
    }

    /// Reads the first bytes. A Unix socket needs no TLS.
    static func read(_ bytes: ByteBuffer, needsTLS: Bool) -> Opening {
        guard let first = bytes.getBytes(at: bytes.readerIndex, length: 4) else { return .incomplete }
        var (purpose, skipped) = (Purpose.request, 0)
        if first.starts(with: "HF".utf8), first[2] == preambleVersion {
            guard let named = Purpose(rawValue: first[3]) else { return .unknown }
            (purpose, skipped) = (named, first.count)
        }
        guard needsTLS else { return .ready(purpose, preambleBytes: skipped) }
        guard let header = bytes.getBytes(at: bytes.readerIndex + skipped, length: recordHeaderBytes) else {
            return .incomplete
        }
        if header.starts(with: "HF".utf8) { return .plainFrame }
        if header.prefix(3).allSatisfy((UInt8(ascii: "A")...UInt8(ascii: "Z")).contains) { return .plainHTTP }
        let length = Int(header[3]) << 8 | Int(header[4])
        guard header[0] == handshakeRecord, length <= recordBytesMax else { return .unknown }
        let isWhole = bytes.readableBytes >= skipped + recordHeaderBytes + length
        return isWhole ? .ready(purpose, preambleBytes: skipped) : .incomplete
    }

    /// The extensions of the ClientHello in a TLS record (RFC 8446, 4.1.2); nil if they are not there in full.
    static func extensions(in record: ByteBuffer) -> ByteBuffer? {
        var rest = record
        // Two headers, the version and the random number; then session ID, ciphers and compression.
        guard rest.readSlice(length: 5 + 4 + 2 + 32) != nil, rest.readLengthPrefixedSlice(as: UInt8.self) != nil,
            rest.readLengthPrefixedSlice(as: UInt16.self) != nil, rest.readLengthPrefixedSlice(as: UInt8.self) != nil
        else { return nil }
        return rest.readLengthPrefixedSlice(as: UInt16.self)
    }

    /// Whether a handshake that begins with these bytes cannot agree on frames, because it does not offer them.
    static func isForHTTP(_ bytes: ByteBuffer) -> Bool {
        guard let length = bytes.getInteger(at: bytes.readerIndex + 3, as: UInt16.self),
            let record = bytes.getSlice(at: bytes.readerIndex, length: recordHeaderBytes + Int(length)),
            var extensions = extensions(in: record)
        else { return false }
        while let kind: UInt16 = extensions.readInteger(),
            let body = extensions.readLengthPrefixedSlice(as: UInt16.self)
        {
            // The names of protocols (RFC 7301, 3.1).
            if kind == 16 { return body.readableBytesView.firstRange(of: TLSIdentity.protocolName.utf8) == nil }
        }
        return true
    }

    /// The one sentence that somebody without TLS gets, in a form that they can read.
    var answer: ByteBuffer {
        var answer = ByteBuffer()
        if self == .plainHTTP {
            let text = "This port speaks only TLS. Use https:// and a token.\n"
            answer.writeString("HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nConnection: close\r\n")
            answer.writeString("Content-Length: \(text.utf8.count)\r\n\r\n\(text)")
        } else if self == .plainFrame {
            let refusal = Refusal(.protocolVersion, "This node speaks only TLS. Update the client.")
            answer.writeFrame(kind: HandshakeKind.refusal, id: 0) { refusal.encode(into: &$0) }
        }
        return answer
    }
}
