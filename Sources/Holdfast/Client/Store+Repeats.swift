internal import Glibc
internal import ReplicaCore

// A push that is killed leaves its upload open, and the upload keeps its bytes and its share of the quotas for a day.
// So a repeat of that push on the same machine takes the upload over.
extension Store {
    /// Runs the push of a directory. If an earlier push has left an upload, `push` gets options that resume it.
    func resumingEarlier(
        _ path: String, as name: String, _ options: PushOptions,
        _ push: (PushOptions) async throws(HoldfastError) -> PushResult
    ) async throws(HoldfastError) -> PushResult {
        try await noting(path, name, options) { (options, earlier) async throws(HoldfastError) in
            guard let earlier else { return try await push(options) }
            var resuming = options
            resuming.upload = earlier.hex
            do throws(HoldfastError) {
                return try await push(resuming)
            } catch {
                guard error.details["reason"] == HoldfastError.otherUpload else { throw error }
            }
            // The files have changed since, or the earlier push has just been published.
            try await abortIfOpen(earlier)
            return try await push(options)
        }
    }

    /// Runs a push from streams that come from another process. It cannot resume an earlier upload, and so aborts it.
    func replacingEarlier(
        of name: String, _ options: PushOptions, _ push: (PushOptions) async throws(HoldfastError) -> PushResult
    ) async throws(HoldfastError) -> PushResult {
        try await noting(nil, name, options) { (options, earlier) async throws(HoldfastError) in
            if let earlier { try await abortIfOpen(earlier) }
            return try await push(options)
        }
    }

    /// Gives `body` options that have a note, and the upload in that note if it is still open.
    private func noting(
        _ path: String?, _ name: String, _ options: PushOptions,
        _ body: (PushOptions, UploadID?) async throws(HoldfastError) -> PushResult
    ) async throws(HoldfastError) -> PushResult {
        let words = [name, options.version ?? "", options.part.map { "\($0)" } ?? ""]
        let note = await WorkThreads.models.compute { () -> UploadNote? in
            let real = path.flatMap { realpath($0, nil) }
            defer { free(real) }
            return UploadNote(key: (words + [real.map { String(cString: $0) } ?? ""]).joined(separator: "\0"))
        }
        // A push from streams aborts its own upload if it fails.
        var keepsUpload = path != nil
        defer { note?.end(keepsUpload: keepsUpload) }
        var (options, earlier) = (options, options.upload == nil ? note?.earlier : nil)
        options.note = note
        if let id = earlier, try await !isOpen(id) { earlier = nil }
        let result = try await body(options, earlier)
        keepsUpload = false
        return result
    }

    /// False for an upload that has become a version or a part.
    private func isOpen(_ upload: UploadID) async throws(HoldfastError) -> Bool {
        try await uploads().contains { $0.upload == upload.hex }
    }

    private func abortIfOpen(_ upload: UploadID) async throws(HoldfastError) {
        if try await isOpen(upload) { try await RoutedUploads(store: self).abort(upload) }
    }
}
