internal import Primitives

/// What the client says about a version when it publishes the version.
package struct VersionNotes: Sendable, Hashable, Codable {
    /// The label in which the leader says why a version may not load.
    package static let incompleteLabel = "holdfast.incomplete"

    /// Empty for none.
    package var message: String
    package var labels: [String: String]
    /// Bytes of its files that no other version had.
    package var newBytes: UInt64

    package init(message: String = "", labels: [String: String] = [:], newBytes: UInt64 = 0) {
        self.message = message
        self.labels = labels
        self.newBytes = newBytes
    }

    /// Why no version can have these notes, if so.
    package var refusal: Refusal? {
        guard message.utf8.count <= Limits.messageBytesMax else {
            return Refusal(
                .invalidArgument,
                "The message has \(message.utf8.count) bytes. Shorten it to \(Limits.messageBytesMax).")
        }
        guard labels.count <= Limits.labelsMax else {
            return Refusal(.invalidArgument, "There are \(labels.count) labels. Give at most \(Limits.labelsMax).")
        }
        guard labels.keys.allSatisfy(Names.isModel) else {
            return Refusal(
                .invalidArgument,
                "The key of a label is not allowed. Use up to \(Limits.nameBytesMax) letters, digits, '.', '_' and '-'."
            )
        }
        guard
            labels.values.allSatisfy({ $0.utf8.count <= Limits.labelValueBytesMax && $0.utf8.allSatisfy { $0 >= 32 } })
        else {
            return Refusal(
                .invalidArgument,
                "The value of a label is not allowed. Use one line of up to \(Limits.labelValueBytesMax) bytes.")
        }
        return nil
    }
}

extension VersionNotes: Coded {
    package static var codedName: String { "notes of a version" }

    package func encode(into writer: inout ByteWriter) {
        writer.text(message)
        writer.varint(labels.count)
        for (key, value) in labels.sorted(by: { $0.key < $1.key }) {
            writer.text(key)
            writer.text(value)
        }
        writer.varint(newBytes)
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> VersionNotes {
        var notes = VersionNotes(message: try reader.text())
        var last = ""
        for _ in 0..<(try reader.count(itemBytes: 2)) {
            let key = try reader.text()
            guard last < key, notes.labels.count < Limits.labelsMax else { throw .invalid(what: codedName) }
            notes.labels[key] = try reader.text()
            last = key
        }
        notes.newBytes = try reader.varint()
        guard notes.refusal == nil else { throw .invalid(what: codedName) }
        return notes
    }
}
