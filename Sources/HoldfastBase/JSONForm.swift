internal import FoundationEssentials
package import NIOCore

/// How inputs and answers of requests travel: as JSON. A new field needs no codec.
///
/// `Tests/layers` allows `FoundationEssentials` in this file alone. `Docs/Design/Network.md` says why, and what it costs.
package enum JSONForm {
    /// Why some bytes are not the value that was expected.
    package struct Fault: Error, CustomStringConvertible {
        package var description: String
    }

    package static func encode(_ value: some Encodable) throws(HoldfastError) -> ByteBuffer {
        let encoder = JSONEncoder()
        // The same value always gives the same bytes.
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        do {
            return ByteBuffer(bytes: try encoder.encode(value))
        } catch {
            throw HoldfastError(.invalidArgument, "A number is infinite or undefined, so it cannot be written as JSON.")
        }
    }

    /// Reads a value from whoever sent it. The decoder refuses documents that are nested more than 512 deep.
    package static func decode<Value: Decodable>(_ type: Value.Type, from payload: ByteBuffer) throws(Fault) -> Value {
        do {
            return try JSONDecoder().decode(type, from: Data(payload.readableBytesView))
        } catch {
            throw Fault(description: reason(error))
        }
    }

    /// The bytes that a text in base64 stands for.
    package static func bytes(base64 text: String) -> [UInt8]? { Data(base64Encoded: text).map(Array.init) }

    private static func reason(_ error: any Error) -> String {
        switch error {
        case DecodingError.keyNotFound(let key, _): "it lacks '\(key.stringValue)'"
        case DecodingError.typeMismatch(_, let context), DecodingError.valueNotFound(_, let context),
            DecodingError.dataCorrupted(let context):
            context.codingPath.last.map { "'\($0.stringValue)' is not what it should be" } ?? "it is not the right JSON"
        default: "it is not the right JSON"
        }
    }
}

/// Bytes in a JSON document: as base64.
package struct Base64: Codable, Sendable, Hashable {
    package var bytes: [UInt8]

    package init(_ bytes: some Sequence<UInt8>) { self.bytes = Array(bytes) }

    package init(from decoder: any Decoder) throws {
        bytes = Array(try decoder.singleValueContainer().decode(Data.self))
    }

    package func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode(Data(bytes))
    }
}
