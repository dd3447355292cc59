internal import Logging
internal import NIOCore
internal import ReplicaCore

// The cluster compares versions by their roots, and equal files can have different roots (Docs/Design/Models.md). So
// a client gives files the cuts that they already have in the version that the cluster will compare them with.
extension Store {
    /// Runs a push of a directory with its archives cut at their tensors. If the name of the version or the upload has
    /// other content, it tries plain cuts too: the caller may be unable to read the manifest that would have shown them.
    func withEitherCuts(
        of name: String, _ options: PushOptions, _ push: (ArchiveCuts.Finder) async throws(HoldfastError) -> PushResult
    ) async throws(HoldfastError) -> PushResult {
        var hasArchives = false
        do throws(HoldfastError) {
            return try await push { () async throws(HoldfastError) in
                hasArchives = true
                return .atTensors(earlier: try await earlierManifest(of: name, version: options.version))
            }
        } catch {
            guard error.code == .alreadyExists, hasArchives else { throw error }
            if options.upload == nil, let upload = error.details["upload"].flatMap({ UploadID(hex: $0) }) {
                try await RoutedUploads(store: self).abort(upload)
            }
            return try await push { .plain }
        }
    }

    /// The manifest of this version, or else of the latest one. Nil if the caller can read neither.
    func earlierManifest(of name: String, version: String?) async throws(HoldfastError) -> Manifest? {
        var found = try await pullable(ModelReference(name: name, version: version))
        if found == nil, version != nil { found = try await pullable(ModelReference(name: name)) }
        guard let found else { return nil }
        return await readableManifest(of: found)
    }

    /// Whether a version of this store has the files of another version, with other cuts.
    func isTwin(_ own: ModelVersion, of other: ModelVersion, from source: any ChunkSource) async -> Bool {
        guard own.mayBeTwin(of: other), let mine = await readableManifest(of: own) else { return false }
        return await readableManifest(of: other, from: source)?.hasSameFiles(as: mine) == true
    }

    /// Whether every byte of a twin can be read. The other version's chunks cannot repair it.
    package func isWhole(_ twin: ModelVersion) async throws(HoldfastError) -> Bool {
        do throws(HoldfastError) {
            _ = try await verify(twin.reference)
            return true
        } catch {
            guard error.code == .notFound || error.code == .corrupted else { throw error }
            return false
        }
    }

    private func pullable(_ reference: ModelReference) async throws(HoldfastError) -> ModelVersion? {
        let question = ModelQuestion(name: reference.name, version: reference.version)
        return try await router.call(BaseRequests.find, question, deadline: deadline).model
    }

    /// A lost manifest must not stop the push or the copy that may replace it.
    private func readableManifest(of model: ModelVersion, from source: (any ChunkSource)? = nil) async -> Manifest? {
        do throws(HoldfastError) {
            return try await VerifiedChunks((source ?? chunkSource).source(for: model)).manifest(of: model)
        } catch {
            router.logger.warning(
                "The files of a version cannot be compared, because its manifest cannot be read.",
                metadata: ["model": "\(model.reference)", "error": "\(error)"])
            return nil
        }
    }
}

extension ModelVersion {
    /// Whether the two may have the same files with other cuts. Only their manifests can tell.
    fileprivate func mayBeTwin(of other: ModelVersion) -> Bool {
        root != other.root && (bytes, files) == (other.bytes, other.files) && bytes > ModelLimits.chunkBytesMax
    }
}
