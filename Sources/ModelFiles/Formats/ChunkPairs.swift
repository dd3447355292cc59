internal import ReplicaCore

/// Finds the chunk of an earlier version that each chunk of a file most likely resembles. `Base` is what the caller
/// knows of such a chunk. A bad pair costs only bytes.
///
/// Chunks are paired in order, and only if they have the same length. A chunk that begins with a tensor is paired with
/// the earlier chunk that begins with that tensor. So pairs survive new shards, a new head and a longer embedding.
struct ChunkPairs<Base: Sendable>: Sendable {
    private struct Start: Hashable {
        /// Nil stands for any file.
        var path: String?
        /// Nil stands for the beginning of the file.
        var tensor: String?
    }

    /// The chunks of all earlier files, one file after the other.
    private var chunks: [(bytes: UInt32, base: Base?)] = []
    private var starts: [Start: Int] = [:]

    /// Adds an earlier file, with one base for each of its chunks.
    mutating func add(_ file: FileLayout, bases: [Base?]) {
        var found = [(Start(path: file.path), 0)] + (file.tensors.isEmpty ? [] : [(Start(), 0)])
        for (place, tensor) in file.tensorsAtCuts {
            found += [(Start(path: file.path, tensor: tensor), place), (Start(tensor: tensor), place)]
        }
        for (start, place) in found where starts[start] == nil { starts[start] = chunks.count + place }
        chunks += zip(file.chunks, bases).map { ($0, $1) }
    }

    /// One base, or nil, for each chunk of a file.
    func bases(of file: FileLayout) -> [Base?] {
        let tensors = Dictionary(file.tensorsAtCuts) { first, _ in first }
        var next = starts[Start(path: file.path)] ?? (file.tensors.isEmpty ? nil : starts[Start()])
        return file.chunks.enumerated().map { place, bytes in
            if let name = tensors[place] {
                next = starts[Start(path: file.path, tensor: name)] ?? starts[Start(tensor: name)] ?? next
            }
            guard let partner = next, partner < chunks.count else { return nil }
            next = partner + 1
            return chunks[partner].bytes == bytes ? chunks[partner].base : nil
        }
    }
}

extension ChunkPairs<ChunkID> {
    /// The chunks of a published version.
    init(of manifest: Manifest) {
        for (index, file) in manifest.files.enumerated() {
            add(FileLayout(path: file.path, copying: index, of: manifest), bases: manifest.chunks(of: file).map(\.id))
        }
    }
}

extension FileLayout {
    /// The places of the chunks that begin with a tensor, and the names of those tensors.
    fileprivate var tensorsAtCuts: [(Int, String)] {
        let names = Dictionary(tensors.filter { $0.bytes > 0 }.map { ($0.offset, $0.name) }) { first, _ in first }
        var offset: UInt64 = 0
        return chunks.enumerated().compactMap { place, bytes in
            defer { offset += UInt64(bytes) }
            return names[offset].map { (place, $0) }
        }
    }
}
