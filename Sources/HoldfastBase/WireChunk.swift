package import NIOCore
package import ReplicaCore
internal import Storage
internal import Synchronization

/// A chunk as it has crossed a network: raw, packed, or as the difference to a base. Nothing about it is checked.
package struct WireChunk: Sendable {
    /// In an answer to `getPacked`, this byte stands before raw bytes. No packed form begins with it.
    package static let rawMark = ByteBuffer(integer: UInt8(0))

    private var bytes: ByteBuffer
    private var isPacked = false

    package init(raw bytes: ByteBuffer) { self.bytes = bytes }

    /// Reads an answer to `getPacked`.
    package init(answer: ByteBuffer) {
        bytes = answer
        isPacked = answer.readableBytesView.first != 0
        if !isPacked { bytes.moveReaderIndex(forwardBy: 1) }
    }

    /// How many bytes have crossed.
    package var wireBytes: Int { bytes.readableBytes }

    /// The length that the chunk claims to have; nil for a difference, whose time on the wire says nothing about it.
    package var wholeBytes: Int? {
        guard isPacked else { return wireBytes }
        return bytes.withUnsafeReadableBytes { ChunkCodec.Head($0) }.flatMap { $0.isDifference ? nil : $0.rawBytes }
    }

    /// A copy of the difference, which keeps no larger buffer alive; nil for a whole chunk.
    package var difference: ByteBuffer? {
        wholeBytes == nil ? bytes.withUnsafeReadableBytes { ByteBuffer(bytes: $0) } : nil
    }

    /// The chunk's own bytes. If they cannot be unpacked, they are empty, and so do not match the chunk's name.
    package func raw(against base: ByteBuffer? = nil) async -> ByteBuffer {
        guard isPacked else { return bytes }
        return await WorkThreads.models.compute { bytes.unpacked(against: base) ?? ByteBuffer() }
    }
}

/// Counts the bytes of chunks that one transfer has really sent or fetched.
package final class WireCount: Sendable {
    private let sum = Atomic<UInt64>(0)

    package init() {}

    package var bytes: UInt64 { sum.load(ordering: .relaxed) }

    package func add(_ count: Int) { sum.add(UInt64(count), ordering: .relaxed) }
}

extension ChunkSource {
    /// A source on this machine has nothing to save.
    package func transfer(_ id: ChunkID, base: ChunkID?) async throws(HoldfastError) -> WireChunk {
        WireChunk(raw: try await readChunk(id))
    }
}
