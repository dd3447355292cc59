internal import Primitives
internal import Logging
internal import ReplicaCore

extension Store {
    /// Publishes the content of a version under another name. No bytes are sent, and none are stored twice. Either
    /// version can be deleted without harm to the other one.
    ///
    /// - Parameters:
    ///   - target: the model, and the version to make. Without a version it works as a push does.
    ///   - message: nil says where the copy came from.
    ///   - labels: added to those of the source. A copy within one model does not inherit the label `folder`.
    /// - Throws: `notFound` for the source, `alreadyExists` if the target is an alias or has other content.
    public func copy(
        _ source: ModelReference, to target: ModelReference, message: String? = nil, labels: [String: String] = [:]
    ) async throws(HoldfastError) -> PushResult {
        var model = try await resolve(source)
        // A copy must not become the newest checkpoint of the source's own folder.
        let inherited = model.labels.filter { $0.key != Part.label || target.name != model.name }
        let notes = VersionNotes(
            message: message ?? "Copy of \(model.reference)", labels: inherited.merging(labels) { $1 })
        if let refusal = notes.refusal { throw HoldfastError(refusal) }
        let folder = notes.labels[Part.label]
        if let twin = try await twin(of: model, at: target), target.version != nil || twin.isIn(folder: folder) {
            if try await isWhole(twin) {
                model = twin
            } else if target.version != nil {
                throw HoldfastError(
                    .corrupted,
                    "\(twin.reference) lacks some bytes, and \(model.reference) has its files in other chunks. Pull "
                        + "\(model.reference), and push it as \(twin.reference).")
            }
        }
        let (manifest, root, parts) = try await VerifiedChunks(chunkSource.source(for: model)).manifestAndChunks(
            of: model)
        var seen: Set<ChunkID> = []
        let ids = (manifest.chunks.map(\.id) + parts + [root]).filter { seen.insert($0).inserted }

        // The copy has an upload of its own. So it keeps its chunks itself, and is visible only if a quorum has them.
        var result = try await uploading(
            ids, to: target, bytes: model.bytes, notes: notes,
            placement: Placement(importing: VersionOrigin(), publishedAt: nil)
        ) { (plane, upload) throws(HoldfastError) in
            // The question makes a sole voter check its files. The publish then misses a damaged one, unless it is repaired.
            _ = try await plane.lacking(in: upload, count: ids.count)
            let copy = try await plane.publish(
                upload, name: target.name, version: target.version, root: root,
                totals: UploadTotals(bytes: model.bytes, files: model.files, chunks: ids.count))
            return PushResult(model: copy, newBytes: 0, upload: upload.hex)
        }
        result.warnings += await warningsIfFolderMoved(by: result)
        result.warnings += await warningsIfNotNewest(result, in: folder)
        return result
    }

    /// Opens an upload that names these chunks, and lets `publish` finish it. If that fails, the upload is aborted.
    /// If the other site takes over meanwhile, everything is done again there, under the same ID.
    func uploading<Value>(
        _ ids: [ChunkID], to target: ModelReference, bytes: UInt64, notes: VersionNotes, placement: Placement,
        publish: (RoutedUploads, UploadID) async throws(HoldfastError) -> Value
    ) async throws(HoldfastError) -> Value {
        let plane = RoutedUploads(store: self, notes: notes, placement: placement)
        let upload = UploadID(.random(in: 1 ... .max), .random(in: 0 ... .max))
        var opening = try await plane.begin(upload, name: target.name, version: target.version, bytes: bytes)
        do throws(HoldfastError) {
            while true {
                do throws(HoldfastError) {
                    for first in stride(from: 0, to: ids.count, by: Limits.uploadAddMax) {
                        try await plane.add(
                            upload, firstOrdinal: first, ids: Array(ids[first...].prefix(Limits.uploadAddMax)))
                    }
                    return try await publish(plane, upload)
                } catch {
                    guard error.code == .notFound else { throw error }
                    let earlier = opening
                    opening = try await plane.begin(upload, name: target.name, version: target.version, bytes: bytes)
                    guard opening.hasSiteChanged(since: earlier) else { throw error }
                }
            }
        } catch let failure {
            do throws(HoldfastError) {
                if failure.code != .outcomeUnknown { try await plane.abort(upload) }
            } catch {
                router.logger.warning(
                    "The upload of a failed copy stays open until it expires.", metadata: ["error": "\(error)"])
            }
            throw failure
        }
    }
}
