internal import Dispatch
internal import Glibc
internal import NIOCore
internal import ReplicaCore
internal import Storage

/// The deltas for which `Packings` has no more memory, in temporary files of the chunk store.
///
/// Nothing depends on them. A delta that cannot be written or read is made again, and whoever applies one checks the
/// result. The store removes such files at its start.
///
/// `@unchecked Sendable`: every variable is touched only on `queue`.
final class DeltaFiles: @unchecked Sendable {
    private struct File {
        var base: ChunkID
        var path: String
        var bytes: Int
        var rawBytes: Int
    }

    /// A training step of a model of 400 GB. Each file counts with at least `fileBytesMin`.
    private static let bytesMax = 2 << 30
    private static let fileBytesMin = 16 << 10
    /// A disk with less room keeps no deltas.
    private static let roomMin = 2 * bytesMax
    private static let lifeSeconds = 600

    private let store: ChunkStore
    private let hasRoom: @Sendable (Int) -> Bool
    private let queue = DispatchQueue(label: "hf-deltas")
    /// Limits the deltas that wait in memory for a slow disk.
    private let places = DispatchSemaphore(value: 16)
    private var files: [ChunkID: File] = [:]
    private var chunksByBase: [ChunkID: Set<ChunkID>] = [:]
    private var bytes = 0

    init(store: ChunkStore, hasRoom: @escaping @Sendable (Int) -> Bool) {
        (self.store, self.hasRoom) = (store, hasRoom)
    }

    func keep(_ delta: ByteBuffer, of id: ChunkID, base: ChunkID, rawBytes: Int) {
        guard places.wait(timeout: .now()) == .success else { return }
        queue.async { [self] in
            defer { places.signal() }
            guard files[id] == nil, bytes + delta.readableBytes <= Self.bytesMax, hasRoom(Self.roomMin) else { return }
            let path = store.temporaryPath(for: id)
            do {
                try OpenFile(path, O_WRONLY | O_CREAT | O_EXCL).write(Array(buffer: delta), at: 0)
            } catch {
                return _ = unlink(path)
            }
            files[id] = File(base: base, path: path, bytes: delta.readableBytes, rawBytes: rawBytes)
            chunksByBase[base, default: []].insert(id)
            bytes += max(delta.readableBytes, Self.fileBytesMin)
            queue.asyncAfter(deadline: .now() + .seconds(Self.lifeSeconds)) { [weak self] in
                if self?.files[id]?.path == path { self?.remove(id) }
            }
        }
    }

    func packing(of id: ChunkID, base: ChunkID) async -> Packings.Packing? {
        await withCheckedContinuation { caller in queue.async { caller.resume(returning: self.read(id, base: base)) } }
    }

    /// Removes every delta that was made from this chunk.
    func forget(_ id: ChunkID) {
        queue.async { [self] in for each in [id] + (chunksByBase[id] ?? []) { remove(each) } }
    }

    /// Gives all room back. Blocks.
    func clear() { queue.sync { for id in Array(files.keys) { remove(id) } } }

    private func read(_ id: ChunkID, base: ChunkID) -> Packings.Packing? {
        guard let file = files[id], file.base == base else { return nil }
        var delta = ByteBuffer()
        let count = try? delta.writeWithUnsafeMutableBytes(minimumWritableBytes: file.bytes) {
            try OpenFile(file.path, O_RDONLY).read(into: $0, at: 0)
        }
        if count == file.bytes { return Packings.Packing(bytes: delta, rawBytes: file.rawBytes) }
        remove(id)
        return nil
    }

    private func remove(_ id: ChunkID) {
        guard let file = files.removeValue(forKey: id) else { return }
        _ = unlink(file.path)
        bytes -= max(file.bytes, Self.fileBytesMin)
        chunksByBase[file.base]?.remove(id)
        if chunksByBase[file.base]?.isEmpty == true { chunksByBase[file.base] = nil }
    }
}
