internal import Glibc
package import ReplicaCore

/// A part of a file that does not change. A backup treats it like a chunk.
package struct FilePiece: Sendable {
    /// The length of every piece but the last one of a file.
    package static let bytesMax = 4 << 20

    /// The SHA-256 of its bytes.
    package let id: ChunkID
    private let path: String
    private let offset: Int

    /// Reads a whole file, and returns its pieces. Blocks.
    package static func all(of path: String) throws(SnapshotError) -> [FilePiece] {
        var pieces: [FilePiece] = []
        while case let offset = pieces.count * bytesMax, case let bytes = try read(path, at: offset), !bytes.isEmpty {
            pieces.append(FilePiece(id: SHA256.digest(of: bytes), path: path, offset: offset))
        }
        return pieces
    }

    /// Its bytes, not checked. Blocks.
    package func read() throws(SnapshotError) -> [UInt8] { try Self.read(path, at: offset) }

    private static func read(_ path: String, at offset: Int) throws(SnapshotError) -> [UInt8] {
        do {
            let file = try OpenFile(path, O_RDONLY)
            let count = min(max(try file.size() - offset, 0), bytesMax)
            return try [UInt8](unsafeUninitializedCapacity: count) { buffer, filled in
                filled = try file.read(
                    into: UnsafeMutableRawBufferPointer(start: buffer.baseAddress, count: count), at: offset)
            }
        } catch {
            throw SnapshotError(any: error)
        }
    }
}
