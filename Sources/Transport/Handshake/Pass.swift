internal import NIOCore

/// A number that a dialler shows in its very first TLS message, as the name of the server.
///
/// Before the handshake, a node cannot tell an honest client from a flood at the same address. With a pass that the node
/// knows, the client waits in a line of its own. A pass gives nothing else, and an eavesdropper can read it.
package struct Pass: Sendable, Hashable {
    /// So many passes fit into a name of 253 characters.
    static let countMax = 14
    private static let domain = "holdfast"

    private let number: UInt64

    /// The pass for the hash of something that strangers don't know.
    package init(hash: [UInt8]) { number = hash.prefix(8).reduce(0) { $0 << 8 | UInt64($1) } }

    private init(number: UInt64) { self.number = number }

    /// The name that shows these passes; nil for none.
    static func serverName(_ passes: [Pass]) -> String? {
        passes.isEmpty ? nil : passes.prefix(countMax).map { String($0.number, radix: 16) + "." }.joined() + domain
    }

    /// The passes in a TLS record with a ClientHello (RFC 8446, 4.1.2, and RFC 6066, 3).
    static func all(in record: ByteBuffer) -> [Pass] {
        guard var extensions = Opening.extensions(in: record) else { return [] }
        while let kind: UInt16 = extensions.readInteger(),
            let body = extensions.readLengthPrefixedSlice(as: UInt16.self)
        {
            if kind == 0 { return all(inName: body.readableBytesView.dropFirst(5).prefix(253)) }
        }
        return []
    }

    private static func all(inName name: ByteBufferView) -> [Pass] {
        name.split(separator: UInt8(ascii: ".")).prefix(countMax).compactMap {
            UInt64(String(decoding: $0, as: UTF8.self), radix: 16).map(Pass.init(number:))
        }
    }
}
