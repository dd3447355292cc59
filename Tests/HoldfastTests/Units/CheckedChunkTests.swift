import NIOCore
import Testing

@testable import ChunkReplication
@testable import HoldfastBase

@Suite struct CheckedChunkTests {
    /// A zstd frame with so many blocks, each of which repeats the byte 7 for 128 KiB.
    private func frame(blocks: Int) -> ByteBuffer {
        var buffer = ByteBuffer(bytes: [1, 0x28, 0xB5, 0x2F, 0xFD, 0xA0])
        buffer.writeInteger(UInt32(blocks << 17), endianness: .little)
        for block in 1...blocks { buffer.writeBytes([block == blocks ? 3 : 2, 0, 0x10, 7]) }
        return buffer
    }

    @Test func `a chunk comes out as it went in, also from a site that compresses it`() throws {
        for chunk in [[], [1], [0, 1, 2]] as [[UInt8]] {
            #expect(Array(buffer: try CheckedChunk.decode(CheckedChunk.encode(ByteBuffer(bytes: chunk)))) == chunk)
        }
        #expect(try CheckedChunk.decode(frame(blocks: 2)) == ByteBuffer(repeating: 7, count: 2 << 17))
    }

    @Test func `bytes that are no chunk are refused, and so is one that would grow past any chunk`() {
        var refused = ([[], [2, 1, 1], [1], [1, 2, 3, 4]] as [[UInt8]]).map { ByteBuffer(bytes: $0) }
        refused.append(frame(blocks: (ChunkLimits.chunkBytesMax >> 17) + 1))
        refused.append(ByteBuffer(frame(blocks: 2).readableBytesView.dropLast(3)))
        for bytes in refused { #expect(throws: HoldfastError.self) { try CheckedChunk.decode(bytes) } }
    }
}
