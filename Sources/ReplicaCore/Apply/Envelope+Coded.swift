extension Envelope: Coded {
    package static var codedName: String { "envelope" }

    package func encode(into writer: inout ByteWriter) {
        writer.fixed64(session)
        writer.fixed64(sequence)
        writer.fixed64(lowestUnanswered)
        writer.fixed64(time)
        command.encode(into: &writer)
        if sender != .cluster { sender.encode(into: &writer) }
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> Envelope {
        Envelope(
            session: try reader.fixed64(),
            sequence: try reader.fixed64(),
            lowestUnanswered: try reader.fixed64(),
            time: try reader.fixed64(),
            command: try Command.decode(from: &reader),
            sender: try sender(from: &reader))
    }

    /// The sender ends the envelope, so that a leader can append it. The cluster itself is left out.
    private static func sender(from reader: inout ByteReader) throws(DecodeError) -> Sender {
        guard reader.remaining > 0 else { return .cluster }
        let sender = try Sender.decode(from: &reader)
        guard sender != .cluster else { throw .invalid(what: Sender.codedName) }
        return sender
    }
}
