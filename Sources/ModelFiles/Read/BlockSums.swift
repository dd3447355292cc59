internal import CHoldfast
internal import HoldfastBase
package import NIOCore
package import ReplicaCore
internal import Synchronization

/// The CRC32C of each block of a chunk, taken from bytes that had the chunk's SHA-256.
///
/// SHA-256 is slower than a network, and it cannot check a part of a chunk. So a process hashes a chunk once, and checks
/// later reads of its file against these sums. They find damage, and not forgery: whoever can write the chunk files can
/// also write the rows that name them. The sums follow from the chunk's name, so all readers share them.
package struct BlockSums: Sendable {
    private var sums: [UInt32] = []
    /// The length of all blocks together.
    private(set) var chunkBytes = 0

    /// When the newer half is full, the older one is forgotten.
    private static let kept = Mutex<(newer: [ChunkID: BlockSums], older: [ChunkID: BlockSums])>(([:], [:]))

    /// Keeps the sums of a chunk whose SHA-256 the caller has checked, so that its first reader need not hash it.
    package static func note(_ id: ChunkID, checked bytes: ByteBuffer) {
        // Many small chunks would push out those that take long to hash.
        guard bytes.readableBytes > ModelLimits.blockBytes else { return }
        var (sums, rest) = (BlockSums(), bytes)
        while rest.readableBytes > 0,
            let block = rest.readSlice(length: min(rest.readableBytes, ModelLimits.blockBytes))
        {
            sums.append(block)
        }
        sums.keep(for: id)
    }

    /// The sums of a chunk, if they are kept and the chunk has this length.
    static func known(of chunk: Manifest.Chunk) -> BlockSums? {
        let (newer, older) = kept.withLock { ($0.newer[chunk.id], $0.older[chunk.id]) }
        if newer == nil { older?.keep(for: chunk.id) }
        return (newer ?? older).flatMap { $0.chunkBytes == chunk.bytes ? $0 : nil }
    }

    /// Adds the next block.
    mutating func append(_ block: ByteBuffer) {
        sums.append(Self.sum(of: block))
        chunkBytes += block.readableBytes
    }

    /// Whether these are the bytes of a block.
    func matches(_ bytes: ByteBuffer, at block: Int) -> Bool {
        bytes.readableBytes == min(ModelLimits.blockBytes, chunkBytes - block * ModelLimits.blockBytes)
            && Self.sum(of: bytes) == sums[block]
    }

    /// Keeps these sums for later readers.
    func keep(for id: ChunkID) {
        Self.kept.withLock { kept in
            if kept.newer.count >= ModelLimits.summedChunksMax / 2 { kept = ([:], kept.newer) }
            kept.newer[id] = self
        }
    }

    private static func sum(of bytes: ByteBuffer) -> UInt32 {
        bytes.withUnsafeReadableBytes { chf_crc32c(0, $0.baseAddress, $0.count) }
    }
}
