package import HoldfastBase
package import NIOCore
package import ReplicaCore
internal import Synchronization

/// Reads chunks from a source that is not trusted: every one is checked against its name.
package struct VerifiedChunks: Sendable {
    /// Where the chunks come from.
    package let source: any ChunkSource
    /// What these reads have taken from the source.
    let wire = WireCount()

    package init(_ source: any ChunkSource) { self.source = source }

    /// A chunk to read: its length if that is known, the file that errors name, and where the caller puts it.
    typealias Wanted<Place> = (id: ChunkID, bytes: Int?, owner: String, place: Place)

    /// The copy from the source to `write`. It doubts a wrong chunk at the source, which replaces a bad copy.
    func copying<Place: Sendable>(
        to write: @escaping @Sendable (Place, ByteBuffer) async throws(HoldfastError) -> Void
    ) -> ChunkCopy<Wanted<Place>> {
        ChunkCopy(
            id: { $0.id }, length: { $0.bytes },
            read: { (wanted) throws(HoldfastError) in try await fetch(wanted.id) },
            doubt: { await source.doubt($0.id) },
            write: { (wanted, chunk) throws(HoldfastError) in
                // A manifest may give a wrong length for the right bytes.
                if let bytes = wanted.bytes, bytes != chunk.readableBytes { throw Self.damaged(wanted) }
                try await write(wanted.place, chunk)
            },
            failed: { (wanted, error) throws(HoldfastError) in
                throw error.code == .corrupted && error.details["chunk"] != nil ? Self.damaged(wanted) : error
            })
    }

    /// The bytes of a chunk, not checked. They may cross as the difference to `base`.
    func fetch(_ id: ChunkID, base: (id: ChunkID, bytes: ByteBuffer)? = nil) async throws(HoldfastError) -> ByteBuffer {
        let sent = try await source.transfer(id, base: base?.id)
        wire.add(sent.wireBytes)
        return await sent.raw(against: base?.bytes)
    }

    private static func damaged<Place>(_ wanted: Wanted<Place>) -> HoldfastError {
        HoldfastError(
            .corrupted,
            "A part of '\(wanted.owner)' arrived damaged twice. Check the nodes' data with: holdfast cluster scrub",
            details: ["file": wanted.owner, "chunk": wanted.id.hex])
    }

    /// Copies one chunk into memory.
    package func read(_ id: ChunkID, bytes: Int?, of owner: String) async throws(HoldfastError) -> ByteBuffer {
        let kept = Mutex(ByteBuffer())
        try await copying { (_: Void, chunk) in kept.withLock { $0 = chunk } }.copy(one: (id, bytes, owner, ()))
        return kept.withLock { $0 }
    }

    /// Reads the manifest of a published version and holds it against what was published.
    package func manifest(of model: ModelVersion) async throws(HoldfastError) -> Manifest {
        try await manifestAndChunks(of: model).manifest
    }

    /// The same, with the chunks that hold the manifest.
    package func manifestAndChunks(of model: ModelVersion) async throws(HoldfastError) -> (
        manifest: Manifest, root: ChunkID, parts: [ChunkID]
    ) {
        let (root, description) = try await root(of: model)
        let what = "the manifest of \(model.reference)"
        var encoded: [UInt8] = []
        encoded.reserveCapacity(Int(description.manifestBytes))
        for (index, part) in description.parts.enumerated() {
            let bytes = try await read(part, bytes: description.bytes(ofPart: index), of: what)
            encoded.append(contentsOf: bytes.readableBytesView)
        }
        let complete = encoded
        let manifest = try await WorkThreads.models.run { () throws(HoldfastError) in try Manifest(decoding: complete) }
        guard manifest.totalBytes == model.bytes, manifest.files.count == model.files else {
            throw HoldfastError(
                .corrupted, "\(model.reference) does not have the files and bytes that were published. Push it again.")
        }
        return (manifest, root, description.parts)
    }

    /// Where the manifest of a version is.
    package func root(of model: ModelVersion) async throws(HoldfastError) -> (id: ChunkID, description: ManifestRoot) {
        guard let root = ChunkID(hex: model.root) else {
            throw HoldfastError(.corrupted, "The node gave a damaged description of \(model.reference).")
        }
        let what = "the manifest of \(model.name)@\(model.version)"
        return (root, try ManifestRoot(decoding: Array(await read(root, bytes: nil, of: what).readableBytesView)))
    }
}
