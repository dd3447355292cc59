/// Who made a revision, and what it meant. The chain hash covers it.
package struct Provenance: Sendable, Hashable {
    package var sender: NamedSender
    /// Empty for writes of users' keys: their effects say everything.
    package var actions: [AuditAction] = []
    /// Earlier changes that made no revision. They enter the chain with this one.
    package var carried: [DeferredEvent] = []
}

/// A sender with the name of its token. The trail outlives the token.
package struct NamedSender: Sendable, Hashable {
    package var sender: Sender
    /// Empty for a sender without a token.
    package var name: String
}

extension AccessTable {
    package func named(_ sender: Sender) -> NamedSender {
        NamedSender(sender: sender, name: sender.token.flatMap { self[$0]?.name } ?? "")
    }
}

/// A change in the words of the audit trail, such as `alias.set`, `llama@prod`, `version 3`.
package struct AuditAction: Sendable, Hashable {
    package var verb: String
    package var subject: String
    package var detail: String

    /// Long texts lose their end.
    package init(_ verb: String, _ subject: String = "", _ detail: String = "") {
        self.verb = verb
        self.subject = String(decoding: subject.utf8.prefix(AuditLimits.textBytesMax), as: UTF8.self)
        self.detail = String(decoding: detail.utf8.prefix(AuditLimits.textBytesMax), as: UTF8.self)
    }
}

/// A change that made no revision. It has a row of its own until this site makes its next revision.
package struct DeferredEvent: Sendable, Hashable {
    /// Milliseconds since 1970.
    package var time: UInt64
    package var sender: NamedSender
    package var action: AuditAction
}

/// Who proposed a change of the members, and when. It stands before the addresses in the context of the entry.
package struct ConfigurationStamp: Sendable, Hashable {
    private static let mark: UInt8 = 2

    package var time: UInt64
    package var sender: Sender

    package init(time: UInt64, sender: Sender) {
        self.time = time
        self.sender = sender
    }

    /// The context with this stamp.
    package func added(to context: [UInt8]) -> [UInt8] {
        var writer = ByteWriter([Self.mark])
        writer.varint(time)
        sender.encode(into: &writer)
        return writer.bytes + context
    }

    /// Takes the stamp off a context. A context without a readable stamp stays whole.
    static func split(_ context: [UInt8]) -> (stamp: ConfigurationStamp?, rest: [UInt8]) {
        var reader = ByteReader(context.dropFirst())
        guard context.first == mark, let time = try? reader.varint(), let sender = try? Sender.decode(from: &reader)
        else { return (nil, context) }
        return (ConfigurationStamp(time: time, sender: sender), Array(reader.rest()))
    }
}

extension Provenance: Coded {
    package static var codedName: String { "provenance of a revision" }

    package func encode(into writer: inout ByteWriter) {
        sender.encode(into: &writer)
        actions.encode(into: &writer)
        carried.encode(into: &writer)
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> Provenance {
        Provenance(
            sender: try .decode(from: &reader), actions: try .decode(from: &reader), carried: try .decode(from: &reader)
        )
    }

    /// Nil if the other site has sent bytes that are no provenance. A standby keeps them as they are, because of the hash.
    init?(inRecord bytes: Bytes) {
        var reader = ByteReader(bytes)
        guard let provenance = try? Provenance.decode(from: &reader) else { return nil }
        self = provenance
    }
}

extension NamedSender: Coded {
    package static var codedName: String { "sender" }

    package func encode(into writer: inout ByteWriter) {
        sender.encode(into: &writer)
        writer.text(name)
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> NamedSender {
        let found = NamedSender(sender: try .decode(from: &reader), name: try reader.text())
        guard found.name.utf8.count <= Limits.nameBytesMax else { throw .invalid(what: "name of a token") }
        return found
    }
}

extension AuditAction: Coded {
    package static var codedName: String { "audited action" }

    package func encode(into writer: inout ByteWriter) {
        for text in [verb, subject, detail] { writer.text(text) }
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> AuditAction {
        var action = AuditAction(try reader.text())
        (action.subject, action.detail) = (try reader.text(), try reader.text())
        // A cut through a character adds up to two bytes.
        let longest = max(action.verb.utf8.count, action.subject.utf8.count, action.detail.utf8.count)
        guard longest <= AuditLimits.textBytesMax + 2 else { throw .invalid(what: codedName) }
        return action
    }
}

extension DeferredEvent: Coded {
    package static var codedName: String { "change without a revision" }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(time)
        sender.encode(into: &writer)
        action.encode(into: &writer)
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> DeferredEvent {
        DeferredEvent(time: try reader.varint(), sender: try .decode(from: &reader), action: try .decode(from: &reader))
    }
}
