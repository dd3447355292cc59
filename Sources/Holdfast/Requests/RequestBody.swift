internal import NIOCore
internal import ReplicaCore

/// What stands in front of every request's body.
struct RequestHead {
    /// How long the caller waits, in milliseconds.
    var timeoutMilliseconds: UInt32

    static func encode(deadline: NIODeadline, into buffer: inout ByteBuffer) {
        let left = (deadline - .now()).nanoseconds / 1_000_000
        buffer.writeInteger(UInt32(clamping: max(left, 1)), endianness: .little)
    }

    /// Reads the head; what remains in `payload` is the body.
    static func decode(_ payload: inout ByteBuffer) throws(HoldfastError) -> NIODeadline {
        guard let timeout = payload.readInteger(endianness: .little, as: UInt32.self) else {
            throw HoldfastError(.invalidArgument, "The request has no timeout. Check the client.")
        }
        return .now() + .milliseconds(Int64(timeout))
    }
}

extension ByteBuffer {
    /// A reader over everything that is left.
    mutating func byteReader() -> ByteReader { ByteReader(readBytes(length: readableBytes) ?? []) }

    /// A buffer of what `body` writes.
    static func written(_ body: (inout ByteWriter) -> Void) -> ByteBuffer {
        var writer = ByteWriter()
        // Most answers fit, and need not grow step by step.
        writer.bytes.reserveCapacity(512)
        body(&writer)
        return ByteBuffer(bytes: writer.bytes)
    }
}

extension ReadConsistency {
    var tag: UInt8 {
        switch self {
        case .linearizable: 0
        case .stale: 1
        case .atLeast: 2
        }
    }

    /// Writes a request for a read around its query. The revision comes last.
    func encode(into writer: inout ByteWriter, _ query: (inout ByteWriter) -> Void) {
        writer.byte(tag)
        query(&writer)
        if case .atLeast(let revision) = self { writer.varint(revision) }
    }

    /// Reads what `encode` wrote.
    static func decode<Query>(
        from reader: inout ByteReader, _ query: (inout ByteReader) throws(DecodeError) -> Query
    ) throws(DecodeError) -> (ReadConsistency, Query) {
        let tag = try reader.byte()
        let found = try query(&reader)
        switch tag {
        case 1: return (.stale, found)
        case 2: return (.atLeast(try reader.varint()), found)
        default: return (.linearizable, found)
        }
    }
}

/// The start of a watch.
struct WatchRequest {
    var keys: KeySelector
    var space: Keyspace
    /// The first revision wanted; 0 for whatever comes next.
    var from: UInt64

    func encode(into writer: inout ByteWriter) {
        RangeQuery(keys, space: space).encode(into: &writer)
        writer.varint(from)
    }

    static func decode(from reader: inout ByteReader) throws(DecodeError) -> WatchRequest {
        let query = try RangeQuery.decode(from: &reader)
        return WatchRequest(keys: query.keys, space: query.space, from: try reader.varint())
    }
}

/// One frame of a watch: events, and the revision from which the next frame goes on.
struct WatchFrame {
    var next: UInt64
    var events: [WatchEvent]

    func encode(into writer: inout ByteWriter) {
        writer.varint(next)
        events.encode(into: &writer)
    }

    static func decode(from reader: inout ByteReader) throws(DecodeError) -> WatchFrame {
        WatchFrame(next: try reader.varint(), events: try [WatchEvent].decode(from: &reader))
    }
}
