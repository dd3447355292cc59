internal import Primitives
internal import ChunkReplication
internal import NIOCore
internal import ReplicaCore

/// Requests about the parts of a version that several writers push, and about pushes that read their input once.
enum PartRequests {
    /// One page of the parts that the sender may use.
    static let list = Request(
        "model.parts", PartFilter.self, answers: PartList.self, for: .clients,
        on: { $0.name.map { .model(.push, $0) } ?? .clients }, isOfPrimary: true)
    /// Makes an upload a part. Answered once a quorum has every chunk.
    static let seal = Request(
        "model.seal", PublishRequest.self, answers: Nothing.self, for: .somewhere(.push),
        on: { .model(.push, $0.name) }, at: .leader, isWrite: true, isOfPrimary: true)
    /// A chunk of the manifest of a part.
    static let manifest = Request(
        "model.partManifest", PartChunk.self, answers: PartBytes.self, for: .somewhere(.push), at: .leader,
        isOfPrimary: true)
    /// Which of these chunks of an open upload a quorum has.
    static let held = Request(
        "model.held", UploadChunks.self, answers: UploadChunks.self, for: .somewhere(.push), at: .leader,
        isOfPrimary: true)

    static var handlers: [Handler] {
        [
            .read(list) { (asked, view, call) throws(HoldfastError) in
                let state = call.parts.state.now
                if asked.after == .max { return PartList(parts: [], hasMore: false) }
                if view.isShared { return nil }
                let rights = call.gate.rights
                let all = state.replicated.uploads.all
                // A commit ends all parts of its folder, so it must see them all.
                if let folder = asked.folder, all.contains(where: { asked.takes($0) && !rights.mayUse($0) }) {
                    throw HoldfastError(
                        .permissionDenied,
                        "'\(folder)' has parts of other tokens. To commit them, a token needs the permission 'pull' too."
                    )
                }
                let parts = all.compactMap { upload in
                    asked.takes(upload) && rights.mayUse(upload) ? ListedPart(upload) : nil
                }
                return PartList(
                    parts: Array(parts.sorted { $0.number < $1.number }.prefix(RequestLimits.partsPage)),
                    hasMore: parts.count > RequestLimits.partsPage,
                    folder: asked.folder.map { Part.Folder(name: $0, of: asked.name ?? "", among: all) })
            },
            .task(seal) { (asked, call) async throws(HoldfastError) in
                guard let part = asked.part else { throw HoldfastError(.invalidArgument, "Name the part.") }
                let totals = try asked.totals
                try await call.gate.publish(asked, deadline: call.deadline) { (number) async throws(HoldfastError) in
                    try await call.parts.chunks.publisher.seal(
                        asked.upload, number: number, name: asked.name, as: part, root: asked.root, totals: totals,
                        deadline: call.deadline
                    ) { (publication) async throws(HoldfastError) in
                        // Whoever commits may have more rights, so the manifest must name only the part's own chunks.
                        let found = try await call.findings(for: &publication)?.1
                        if asked.allowIncomplete == false, let refusal = found?.wholeness.ofPart.refusal {
                            throw refusal
                        }
                    }
                }
                return Nothing()
            },
            .task(manifest) { (asked, call) async throws(HoldfastError) in
                try await call.parts.replica.barrier(deadline: call.deadline)
                guard let root = try await call.gate.ownUpload(asked.upload)?.part?.root else {
                    throw ChunkFault.noUpload(asked.upload)
                }
                func read(_ id: ChunkID) async throws(HoldfastError) -> [UInt8] {
                    let bytes = try await VerifiedChunks(call.parts.chunks).read(id, bytes: nil, of: "a manifest")
                    return Array(buffer: bytes)
                }
                let description = try await read(root)
                if asked.chunk == root { return PartBytes(bytes: Base64(description)) }
                guard try ManifestRoot(decoding: description).parts.contains(asked.chunk) else {
                    throw HoldfastError(.notFound, "The manifest of this part has no such chunk.")
                }
                return PartBytes(bytes: Base64(try await read(asked.chunk)))
            },
            .task(held) { (asked, call) async throws(HoldfastError) in
                try await call.parts.replica.barrier(deadline: call.deadline)
                guard let upload = try await call.gate.ownUpload(asked.upload) else {
                    throw ChunkFault.noUpload(asked.upload)
                }
                let known = try await call.gate.known(ordinals: asked.ordinals, of: upload)
                guard !known.isEmpty else { return UploadChunks(upload: upload.id, ordinals: []) }
                let (held, lost) = try await call.parts.chunks.held(known, of: upload.id, deadline: call.deadline)
                return UploadChunks(upload: upload.id, ordinals: held, lost: lost)
            },
        ]
    }
}

struct PartFilter: Codable, Sendable {
    /// Nil for the parts of all models.
    var name: String?
    /// Nil for those of all folders.
    var folder: String?
    /// The page begins behind the part with this number.
    var after: UInt64 = 0

    func takes(_ upload: UploadInfo) -> Bool {
        guard let part = upload.part, upload.number > after, name ?? upload.name == upload.name else { return false }
        return folder?.utf8.elementsEqual(part.name.folder.utf8) ?? true
    }
}

struct ListedPart: Codable, Sendable {
    var upload: UploadID
    var number: UInt64
    var name: String
    var part: Part
    var bytes: UInt64
    var touchedMilliseconds: UInt64

    init?(_ info: UploadInfo) {
        guard let part = info.part else { return nil }
        (upload, number, name, self.part) = (info.id, info.number, info.name, part)
        (bytes, touchedMilliseconds) = (info.statedBytes, info.lastActive)
    }
}

struct PartList: Codable, Sendable {
    /// Ascending by number.
    var parts: [ListedPart]
    var hasMore: Bool
    /// The folder that was asked for, with the parts of all pages.
    var folder: Part.Folder?
}

struct PartChunk: Codable, Sendable {
    var upload: UploadID
    var chunk: ChunkID
}

struct PartBytes: Codable, Sendable {
    var bytes: Base64
}

struct UploadChunks: Codable, Sendable {
    var upload: UploadID
    var ordinals: [UInt64]
    /// In an answer: the chunks that every voter lacks.
    var lost: [UInt64]?
}
