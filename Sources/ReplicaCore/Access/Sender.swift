/// Who sent a request or a command, and from where.
package struct Sender: Sendable, Hashable {
    package enum Who: Sendable, Hashable {
        /// Has shown the secret of this token. `AccessTable` says whether the token is still valid.
        case token(TokenID)
        /// A member; 0 is the cluster itself.
        case node(UInt64)
        /// The owner of a node's directory, or the process that embeds a node: an administrator.
        case owner
        case otherSite
        /// A node of a site that was the other site, until an operator enrolled another one.
        case replacedSite
        /// Has proved nothing, and may do nothing.
        case stranger
    }

    package static let addressBytesMax = 64
    /// The most bytes that a sender adds to an envelope.
    package static let bytesMax = addressBytesMax + 12
    /// The sender of what a leader does by itself.
    package static let cluster = Sender(.node(0))

    package let who: Who
    /// As the node saw it; empty for a sender in the same process.
    package let address: String

    /// Keeps only the printable ASCII characters of the address, up to the limit.
    package init(_ who: Who, address: String = "") {
        self.who = who
        self.address =
            Self.isAddress(address)
            ? address
            : String(decoding: address.utf8.filter(Self.isPrintable).prefix(Self.addressBytesMax), as: UTF8.self)
    }

    private init(_ who: Who, checkedAddress: String) { (self.who, address) = (who, checkedAddress) }

    /// Nil for a sender without a token. Members and owners share what belongs to one of them, such as a client
    /// session: a follower passes on the writes of its owner.
    package var token: TokenID? { if case .token(let id) = who { id } else { nil } }

    package var isMember: Bool { if case .node = who { true } else { false } }

    private static func isPrintable(_ byte: UInt8) -> Bool { byte >= 0x20 && byte < 0x7F }

    private static func isAddress(_ text: String) -> Bool {
        text.utf8.count <= addressBytesMax && text.utf8.allSatisfy(isPrintable)
    }
}

/// The public part of a token: eight letters and digits.
package struct TokenID: Sendable, Hashable, Comparable, CustomStringConvertible {
    private let word: UInt64

    package init?(_ text: some StringProtocol) { self.init(bytes: Bytes(text.utf8)) }

    init?(bytes: Bytes) {
        guard bytes.count == 8, bytes.allSatisfy({ $0 &- 0x30 < 10 || ($0 | 0x20) &- 0x61 < 26 }) else { return nil }
        word = bytes.withUnsafeBytes { $0.bigEndianWord(at: 0) }
    }

    var bytes: [UInt8] { withUnsafeBytes(of: word.bigEndian) { Array($0) } }
    package var description: String { String(decoding: bytes, as: UTF8.self) }

    package static func < (left: TokenID, right: TokenID) -> Bool { left.word < right.word }
}

extension TokenID: Coded {
    package static var codedName: String { "token ID" }

    package func encode(into writer: inout ByteWriter) { writer.bytes.appendBigEndian(word) }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> TokenID {
        guard let id = TokenID(bytes: try reader.take(8)) else { throw .invalid(what: codedName) }
        return id
    }
}

extension Sender.Who: Coded {
    package static var codedName: String { "sender" }

    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .token(let id):
            writer.byte(1)
            id.encode(into: &writer)
        case .node(let node):
            writer.byte(2)
            writer.varint(node)
        case .owner: writer.byte(3)
        case .otherSite: writer.byte(4)
        case .stranger: writer.byte(5)
        case .replacedSite: writer.byte(6)
        }
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> Self {
        switch try reader.byte() {
        case 1: return .token(try .decode(from: &reader))
        case 2: return .node(try reader.varint())
        case 3: return .owner
        case 4: return .otherSite
        case 5: return .stranger
        case 6: return .replacedSite
        case let tag: throw .unknownTag(what: codedName, tag)
        }
    }
}

extension Sender: Coded {
    package static var codedName: String { "sender" }

    package func encode(into writer: inout ByteWriter) {
        who.encode(into: &writer)
        writer.text(address)
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> Sender {
        let (who, bytes) = (try Who.decode(from: &reader), try reader.string())
        guard bytes.count <= addressBytesMax, bytes.allSatisfy(isPrintable) else {
            throw .invalid(what: "address of a sender")
        }
        return Sender(who, checkedAddress: bytes.withUnsafeBufferPointer { String(decoding: $0, as: UTF8.self) })
    }
}
