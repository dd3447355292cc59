internal import Primitives
internal import Logging
internal import NIOCore
internal import ReplicaCore

/// What became of a version that was brought in.
package enum VersionImport: Sendable {
    /// It is new here, or it was deleted and is back.
    case added(ModelVersion)
    /// The name has these files already.
    case present(ModelVersion)
    /// The name means this other version, or this deleted one.
    case taken(ModelVersion)
}

/// A version whose content exists somewhere, and how to bring it in.
struct IncomingVersion: Sendable {
    /// Its message and labels become those of the new version.
    var version: ModelVersion
    var chunks: any ChunkSource
    var placement: Placement
    /// Whether a deleted version with the same content comes back.
    var revives = false
    /// Whether a version that is here already gets back the bytes that it has lost.
    var repairs = false
    /// Whether a version of this cluster keeps the chunks, so that none has to be sent.
    var isStored = false
    var progress = BackupMeter()
    let upload = UploadID(.random(in: 1 ... .max), .random(in: 0 ... .max))

    /// It keeps its origin and its time.
    init(_ version: ModelVersion, from chunks: any ChunkSource) {
        (self.version, self.chunks) = (version, chunks)
        placement = Placement(importing: version.origin, publishedAt: version.publishedMilliseconds)
    }
}

// The one way in for content that was published before. It moves no ref.
extension Store {
    /// Publishes a version of any store, or an orphan of one, with its message, labels, origin and time. Only the chunks
    /// that this cluster lacks are sent. Equal files with other cuts count as `present`.
    ///
    /// - Parameters:
    ///   - target: without a version, it gets the next number, unless `latest` has this content.
    ///   - revives: whether a deleted version with the same content comes back. That needs the right to delete.
    package func importVersion(
        _ source: ModelVersion, from store: Store, as target: ModelReference, revives: Bool
    ) async throws(HoldfastError) -> VersionImport {
        var incoming = IncomingVersion(source, from: store.chunkSource)
        incoming.revives = revives
        return try await importVersion(incoming, as: target)
    }

    /// Makes `latest` or an alias, which must not exist. Followers skip it if a Hub commit has made the version.
    package func createAfterImport(_ ref: String, of name: String, at version: String) async throws(HoldfastError) {
        var change = AliasChange(name: name, alias: ref, .set(version), if: .absent)
        change.followsImport = true
        _ = try await router.command(.alias(change), deadline: deadline)
    }

    /// Lets `latest` name a version if its model has no `latest`. Returns whether it did.
    package func adoptLatest(_ version: ModelVersion) async throws(HoldfastError) -> Bool {
        let deadline = deadline
        var pause = RetryPause()
        while true {
            do throws(HoldfastError) {
                try await createAfterImport(RefTable.latest, of: version.name, at: version.version)
                return true
            } catch {
                if error.code == .preconditionFailed, error.details[Self.policyDetail] == nil { return false }
                // The condition makes a repeat harmless.
                guard error.code == .outcomeUnknown || error.code == .sessionExpired else { throw error }
                await pause.wait(until: deadline)
                guard NIODeadline.now() < deadline, !Task.isCancelled else { throw error }
            }
        }
    }

    func importVersion(_ incoming: IncomingVersion, as target: ModelReference) async throws(HoldfastError)
        -> VersionImport
    {
        switch try await outcome(of: incoming, as: target) {
        case .taken(let other): return .taken(other)
        case .present(let same) where !incoming.repairs: return .present(same)
        case .present(let twin) where twin.root != incoming.version.root:
            if try await isWhole(twin) { return .present(twin) }
            throw HoldfastError(
                .corrupted,
                "\(twin.reference) lacks some bytes, and the source has its files in other chunks. Bring them in under "
                    + "another name. Then pull them, and push them as \(twin.reference).")
        case .present, .added: break
        case nil: if incoming.placement.origin.kind == .upstream { try await refuseToHide(by: target.name) }
        }
        do throws(HoldfastError) {
            let made = try await publish(incoming, as: target)
            return made.upload == incoming.upload.hex ? .added(made) : .present(made)
        } catch {
            // Somebody may have taken the name meanwhile.
            guard error.code == .alreadyExists, let outcome = try await outcome(of: incoming, as: target),
                case .taken = outcome
            else { throw error }
            return outcome
        }
    }

    /// S3, followers and the command line take the exact name first. So a stranger's model must not get a name that
    /// they now take for a pushed one.
    private func refuseToHide(by name: String) async throws(HoldfastError) {
        let home = try await home(of: name)
        guard home.wasPushed, !home.pushed.contains(name), try await models(named: name).isEmpty else { return }
        throw HoldfastError(
            .alreadyExists,
            "Somebody has pushed \(name) in another letter case, and this version of an upstream would hide that model. "
                + "Choose another name.")
    }

    /// What an import would answer. Nil if the name is free, or if only the cluster can tell.
    func outcome(of incoming: IncomingVersion, as target: ModelReference) async throws(HoldfastError) -> VersionImport?
    {
        guard let word = target.version else { return nil }
        let found: ModelVersion?
        do throws(HoldfastError) {
            found = try await version(word, of: target.name)
        } catch  where error.code == .permissionDenied {
            // A token may be allowed to push, and not to pull.
            return nil
        }
        guard let found else { return nil }
        guard found.version == word else {
            return word == RefTable.main && !(found.aliases + found.tags).contains(word) ? nil : .taken(found)
        }
        let hasRoot = found.root == incoming.version.root
        if found.isDeleted { return hasRoot && incoming.revives ? .added(found) : .taken(found) }
        if hasRoot { return .present(found) }
        return await isTwin(found, of: incoming.version, from: incoming.chunks) ? .present(found) : .taken(found)
    }

    /// The version has an upload of its own. So it keeps its chunks itself, and is visible only if a quorum has them.
    private func publish(_ incoming: IncomingVersion, as target: ModelReference) async throws(HoldfastError)
        -> ModelVersion
    {
        let (model, upload) = (incoming.version, incoming.upload)
        let source = incoming.chunks.source(for: model)
        let (manifest, root, parts) = try await VerifiedChunks(source).manifestAndChunks(of: model)
        var seen: Set<ChunkID> = []
        let ids = (manifest.chunks.map(\.id) + parts + [root]).filter { seen.insert($0).inserted }
        let plane = RoutedUploads(
            store: self, notes: VersionNotes(message: model.message, labels: model.labels),
            placement: incoming.placement)
        let copy = ChunkCopy<Int>(
            id: { ids[$0] }, length: { await source.length(of: ids[$0]) },
            read: { (ordinal) throws(HoldfastError) in try await source.readChunk(ids[ordinal]) },
            doubt: { await source.doubt(ids[$0]) },
            write: { (ordinal, bytes) throws(HoldfastError) in
                try await plane.send(upload, ordinal: ordinal, id: ids[ordinal], bytes: bytes)
                incoming.progress.add(bytes.readableBytes)
            })
        return try await plane.uploading(ids, in: upload, to: target, bytes: model.bytes) { () throws(HoldfastError) in
            // The question makes a sole voter check its files. The publish then misses a damaged one, unless it is repaired.
            let lacking = try await plane.lacking(in: upload, count: ids.count, checksFiles: !incoming.isStored)
            if !incoming.isStored {
                incoming.progress.begin(lacking.count)
                try await copy.copy(lacking)
            }
            return try await plane.publish(
                upload, name: target.name, version: target.version, root: root,
                totals: UploadTotals(bytes: model.bytes, files: model.files, chunks: ids.count))
        }
    }
}

extension RoutedUploads {
    /// Opens an upload that names these chunks, and lets `publish` finish it. If that fails, the upload is aborted.
    /// If the other site takes over meanwhile, everything is done again there, under the same ID.
    fileprivate func uploading(
        _ ids: [ChunkID], in upload: UploadID, to target: ModelReference, bytes: UInt64,
        publish: () async throws(HoldfastError) -> ModelVersion
    ) async throws(HoldfastError) -> ModelVersion {
        var opening = try await begin(upload, name: target.name, version: target.version, bytes: bytes)
        do throws(HoldfastError) {
            while true {
                do throws(HoldfastError) {
                    for first in stride(from: 0, to: ids.count, by: Limits.uploadAddMax) {
                        try await add(
                            upload, firstOrdinal: first, ids: Array(ids[first...].prefix(Limits.uploadAddMax)))
                    }
                    return try await publish()
                } catch {
                    guard error.code == .notFound else { throw error }
                    let earlier = opening
                    opening = try await begin(upload, name: target.name, version: target.version, bytes: bytes)
                    guard opening.hasSiteChanged(since: earlier) else { throw error }
                }
            }
        } catch let failure {
            do throws(HoldfastError) {
                if failure.code != .outcomeUnknown { try await abort(upload) }
            } catch {
                store.router.logger.warning(
                    "The upload of a failed import stays open until it expires.", metadata: ["error": "\(error)"])
            }
            throw failure
        }
    }
}

extension ModelVersion {
    /// Why an import cannot have a name that means this version.
    func refusal(as target: ModelReference) -> HoldfastError {
        guard target.version == version else { return HoldfastError(Refusal.isAlias(name, target.version ?? "")) }
        return HoldfastError(isDeleted ? Refusal.wasDeleted(name, version) : Refusal.hasOtherContent(name, version))
    }
}
