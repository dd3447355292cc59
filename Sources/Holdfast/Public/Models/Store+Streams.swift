internal import Logging
internal import ReplicaCore

extension Store {
    /// How long a failed push waits for the end of its upload, and how long the attempt then goes on in the background.
    private static let abortMilliseconds = [1_000, 60_000]

    /// Pushes streams as a new version of a model, with constant memory. It returns when a quorum holds every byte and
    /// the version is visible.
    ///
    /// The version is the same as from a directory with these files, but this push leaves nothing out. It cannot be
    /// resumed: if it fails or is cancelled, it aborts its upload. So `options` must have no `upload` and no patterns.
    ///
    /// - Parameter progress: told of bytes that the cluster has.
    /// - Throws: `invalidArgument` for an incomplete model, a bad path, a malformed file, credentials, or a wrong length or hash; `alreadyExists`
    ///   where the version has another content. If a stream throws, its `HoldfastError` is passed on, and any other error becomes
    ///   `unavailable`.
    @discardableResult
    public func push(
        _ files: [FileSource], as name: String, options: PushOptions = PushOptions(),
        progress: (@Sendable (TransferProgress) -> Void)? = nil
    ) async throws(HoldfastError) -> PushResult {
        guard options.upload == nil, options.include.isEmpty, options.exclude.isEmpty else {
            throw HoldfastError(.invalidArgument, "A push from streams takes no upload to resume, and no patterns.")
        }
        guard options.readsOnce else { return try await push(streams: files, as: name, options, progress) }
        return try await replacingEarlier(of: name, options) { (options) async throws(HoldfastError) in
            try await push(streams: files, as: name, options, progress)
        }
    }

    private func push(
        streams files: [FileSource], as name: String, _ options: PushOptions,
        _ progress: (@Sendable (TransferProgress) -> Void)?
    ) async throws(HoldfastError) -> PushResult {
        let notes = try options.notes()
        try NameRules.check(name)
        try checkPart(options, of: name)
        var taken: ModelVersion?
        // An evicted entry of the cache and a version that is brought in may take a deleted name again.
        let mayReturn = options.placement.map { $0.origin.kind == .cache || $0.origin.isBroughtIn } == true
        if let version = options.version, !mayReturn { taken = try await takenVersion(version, of: name) }
        if options.part == nil { try await checkPolicies(of: name, for: files.map(\.path)) }
        let plan = try await StreamPlan(
            files, spoolingIn: options.spoolDirectory, readsOnce: options.readsOnce,
            allowsCredentials: options.allowsCredentials
        ) { () async throws(HoldfastError) in
            options.part == nil ? try await earlierManifest(of: name, version: options.version) : nil
        }
        if let taken, plan.isSized && taken.bytes != plan.totalBytes || taken.files != plan.fileCount {
            throw HoldfastError(Refusal.hasOtherContent(name, taken.version))
        }
        var baseWarnings: [PushWarning] = []
        var plane = RoutedUploads(
            store: self, notes: notes, ifLatest: options.ifLatest, placement: options.fullPlacement,
            isRepair: options.isRepair)
        (plane.part, plane.note) = (options.part, options.note)
        plane.allowIncomplete = options.isStored || taken != nil ? nil : options.allowIncomplete
        var result = try await Pusher.push(
            plan, as: name, version: options.version, rateLimitBytesPerSecond: options.rateLimitBytesPerSecond,
            plane: plane, base: { await base(options.base, of: name, warnings: &baseWarnings) }, progress: progress,
            giveUp: { upload in
                // A part that may be sealed has replaced an older one. A commit must see that it was written twice.
                if !plane.hasAskedToSeal { await giveUp(upload) }
            })
        (result.wireBytes, result.warnings) = (
            plane.wire.bytes, result.model.warningsIfIncomplete + result.warnings + baseWarnings
        )
        if options.isPlain { result.warnings += await warningsIfNotLatest(result) }
        result.warnings += await warningsIfNotNewest(result, in: notes.labels[Part.label])
        return result
    }

    /// Opens a version that `resolve` or a list has given, without asking for it again.
    public func open(_ version: ModelVersion) async throws(HoldfastError) -> Model {
        try await Model.load(version, from: chunkSource)
    }

    /// The same for a caller that reads only files. The model lists no tensors, which may take 50 MB of memory.
    public func openFiles(_ version: ModelVersion) async throws(HoldfastError) -> Model {
        try await Model.load(version, from: chunkSource, withTensors: false)
    }

    /// The same model, whose bytes are read with this store's token and deadline. It asks no node. So a server that
    /// shares one model among its callers must find out first whether a caller may see it, with `resolve`.
    public func reopen(_ model: Model) -> Model { model.reading(from: chunkSource) }

    /// Aborts the upload of a failed push, in a task of its own, because the caller's may be cancelled.
    func giveUp(_ upload: UploadID) async {
        await Task { await giveUp(upload, patience: Self.abortMilliseconds[...]) }.value
    }

    private func giveUp(_ upload: UploadID, patience: ArraySlice<Int>) async {
        guard let milliseconds = patience.first else { return }
        do throws(HoldfastError) {
            try await RoutedUploads(store: withTimeout(milliseconds: milliseconds)).abort(upload)
        } catch {
            if patience.count > 1, Attempts.isWorthRepeating(error.code) {
                Task { await giveUp(upload, patience: patience.dropFirst()) }
                return
            }
            router.logger.warning(
                "The upload of a failed push stays open until it expires.",
                metadata: ["upload": "\(upload)", "error": "\(error)"])
        }
    }
}
