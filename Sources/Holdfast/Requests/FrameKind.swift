internal import NIOCore
internal import ReplicaCore

/// The kinds of frames that nodes and clients exchange; drawn in `Docs/Reference/WireProtocol.md`.
///
/// Every request is answered by one `success` or `failure` with its id; a watch is answered by any number of `event`
/// frames and then a `failure`.
package enum FrameKind: UInt8, Sendable, CaseIterable {
    // Consensus connections.
    case consensus = 16
    /// The index through which the leader has every member's word: logs may be compacted up to there.
    case logFloor = 20
    /// A follower's word on a state snapshot that it was offered: it did not come to be installed.
    case snapshotRefused = 21
    /// What members remember about each other: see `MemoryMessage`. This is the first frame on a connection between
    /// members.
    case memory = 22

    // Answers.
    case success = 17
    case failure = 18
    case event = 19

    /// A request that its payload names: see `RequestTable`. The kinds below are those of requests with a format of their own.
    case call = 46
    /// Another request, which the node passes on to the leader: see `Relay`.
    case relay = 47
    /// Another request, for the token or the signature that stands before it: see `Credential`.
    case acting = 48
    /// The same on bulk connections.
    case actingBulk = 49

    // Keys.
    case command = 32
    case range = 40
    case watch = 44
    case stopWatch = 45

    // Bytes of a state snapshot's files, on bulk connections.
    case snapshotPart = 59
    /// Bytes of an object in a repository of backups, decrypted by the node, on bulk connections.
    case backupObject = 60

    // What one site asks of any node of the other: see `LinkRequests`.
    case sitePoll = 72
    case siteChunks = 73
    /// A chunk that has arrived damaged, once more: see `CheckedChunk`.
    case siteChunk = 80
    case siteSeed = 88
    case siteRows = 89

    // Chunk messages on request connections, chunk bytes on bulk connections.
    case chunkMessage = 56
    case putChunk = 57
    case getChunk = 58
    /// The same with bytes that are packed, or may be: see `ChunkCodec` and `PackedGet`.
    case putPacked = 61
    case getPacked = 62
}

/// The wire form of an error: code, message, details.
enum ErrorCodec {
    static func encode(_ error: HoldfastError, into buffer: inout ByteBuffer) {
        buffer.writeInteger(ErrorCode(rawValue: error.code.rawValue)?.tag ?? 0)
        writeText(error.message, into: &buffer)
        buffer.writeInteger(UInt16(error.details.count), endianness: .little)
        for (name, value) in error.details.sorted(by: { $0.key < $1.key }) {
            writeText(name, into: &buffer)
            writeText(value, into: &buffer)
        }
    }

    static func decode(_ payload: ByteBuffer) -> HoldfastError {
        var rest = payload
        guard
            let tag = rest.readInteger(as: UInt8.self), let known = ErrorCode(tag: tag),
            let code = HoldfastError.Code(rawValue: known.rawValue), let message = readText(&rest),
            let count = rest.readInteger(endianness: .little, as: UInt16.self)
        else {
            return HoldfastError(.incompatible, "The node sent an unknown error. Use the same release as the node.")
        }
        var details: [String: String] = [:]
        for _ in 0..<count {
            guard let name = readText(&rest), let value = readText(&rest) else { break }
            details[name] = value
        }
        return HoldfastError(code, message, details: details)
    }

    private static func writeText(_ text: String, into buffer: inout ByteBuffer) {
        let kept = text.utf8.prefix(Int(UInt16.max))
        buffer.writeInteger(UInt16(kept.count), endianness: .little)
        buffer.writeBytes(kept)
    }

    private static func readText(_ buffer: inout ByteBuffer) -> String? {
        guard let count = buffer.readInteger(endianness: .little, as: UInt16.self) else { return nil }
        return buffer.readString(length: Int(count))
    }
}
