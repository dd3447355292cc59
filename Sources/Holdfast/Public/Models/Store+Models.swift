internal import Primitives
internal import NIOCore
package import ReplicaCore

/// How a push goes.
public struct PushOptions: Sendable {
    /// The version to publish; nil for the next number, or for no new version if the latest one has this content.
    public var version: String?
    /// The upload to resume, 32 hex digits. Nil resumes the one that the same push has left on this machine, or begins one.
    public var upload: String?
    /// Bytes sent per second at most; nil for as fast as it goes.
    public var rateLimitBytesPerSecond: UInt64?
    /// What is new in this version: at most 1,024 bytes.
    public var message: String
    /// Labels of the version: at most 16, with values of at most 128 bytes.
    public var labels: [String: String]
    /// If there are any, only files that match one of these patterns are pushed: `*.json`, `onnx/`. `*` also matches
    /// slashes, and a pattern without a slash matches at any depth. What a push leaves out by itself, such as `.git`, is
    /// taken only by a pattern that spells its name out. A pattern that matches no file needs `allowIncomplete`.
    public var include: [String] = []
    /// Files and directories that match one of these patterns are not pushed, whatever `include` says.
    public var exclude: [String] = []
    /// Also takes the files outside of the directory that its links lead to. The Hub's cache needs no such option.
    public var followsLinks = false
    /// Also publishes files that hold what looks like a token or a private key, such as examples in a data set.
    public var allowsCredentials = false
    /// Also publishes a model that may not load, because a file is cut, or one that others name is missing. The version
    /// keeps the reason in `ModelVersion.incomplete`.
    public var allowIncomplete = false
    /// Whether the files are a version of another site, or a piece of one at an upstream. They are not judged again.
    package var isStored = false
    /// Where a push from streams keeps files of unknown length until it ends; nil for `TMPDIR`, or else `/var/tmp`.
    public var spoolDirectory: String?
    /// Publishes only if `latest` is as said at that moment, and otherwise throws `preconditionFailed`. So two writers that
    /// each change the latest version do not undo each other's work. It needs the right to pull, and feature version 4.
    public var ifLatest: ModelAlias.Condition?
    /// A version that this one resembles, such as the model that it was fine-tuned from. The other site then fetches
    /// only the differences. Nil takes the latest version of the same name. A wrong base costs only bytes.
    public var base: ModelReference?
    /// Whether `latest` moves to a new version. Turn it off for a fix to an old line. That needs feature version 6.
    public var movesLatest = true
    /// What the publish does if it is no plain push. `ifLatest` is then about the ref that this moves.
    package var placement: Placement?
    /// Whether a push of streams may only repair `version`. If that is gone, it fails with `preconditionFailed`.
    package var isRepair = false
    /// Makes the files this part, and no version. The result's `model` then only describes the files.
    var part: Part.Name?
    /// Where the push records its upload for a repeat.
    var note: UploadNote?
    /// Whether streams can be opened only once. They are then never written to `spoolDirectory`.
    package var readsOnce = false

    /// Options for one push.
    public init(
        version: String? = nil, upload: String? = nil, rateLimitBytesPerSecond: UInt64? = nil, message: String = "",
        labels: [String: String] = [:]
    ) {
        self.version = version
        self.upload = upload
        self.rateLimitBytesPerSecond = rateLimitBytesPerSecond
        self.message = message
        self.labels = labels
    }

    var fullPlacement: Placement { placement ?? Placement(movesLatest: movesLatest) }

    /// Whether it names a version, to which `latest` should move.
    var isPlain: Bool { version != nil && movesLatest && placement == nil && !isRepair }

    /// The message and the labels, checked.
    func notes() throws(HoldfastError) -> VersionNotes {
        let notes = VersionNotes(message: message, labels: labels)
        if let refusal = notes.refusal { throw HoldfastError(refusal) }
        // What a cluster has published once must come back from a backup or from the other site.
        let wasPublished = isStored || isRepair
        if !allowsCredentials, !wasPublished { try CredentialScan.check(message: message, labels: labels) }
        return notes
    }
}

extension Store {
    /// Pushes a directory or a file as a new version of a model; returns when a quorum holds every byte and the version is visible.
    ///
    /// It leaves out what is no part of a model, such as `.git`. The result's `warnings` name that.
    ///
    /// - Parameters:
    ///   - progress: told of bytes that the cluster has.
    ///   - began: told the upload's ID at once, so that an interrupted push can be resumed with it.
    /// - Throws: `invalidArgument` for an incomplete model, for malformed files and for credentials, `preconditionFailed` if the directory changed meanwhile, `alreadyExists` where the
    ///   version has another content.
    public func push(
        _ path: String, as name: String, options: PushOptions = PushOptions(),
        progress: (@Sendable (TransferProgress) -> Void)? = nil, began: (@Sendable (_ upload: String) -> Void)? = nil
    ) async throws(HoldfastError) -> PushResult {
        try await withEitherCuts(of: name, options) { (cuts) async throws(HoldfastError) in
            try await resumingEarlier(path, as: name, options) { (options) async throws(HoldfastError) in
                try await push(path, as: name, options: options, cuts: cuts, progress: progress, began: began)
            }
        }
    }

    private func push(
        _ path: String, as name: String, options: PushOptions, cuts: ArchiveCuts.Finder,
        progress: (@Sendable (TransferProgress) -> Void)?, began: (@Sendable (_ upload: String) -> Void)?
    ) async throws(HoldfastError) -> PushResult {
        let notes = try options.notes()
        var selection = try FileSelection(include: options.include, exclude: options.exclude)
        (selection.followsLinks, selection.allowsCredentials) = (options.followsLinks, options.allowsCredentials)
        try checkPart(options, of: name)
        var isStored = options.isStored
        if let version = options.version, try await checkVersion(version, of: name, for: path, selection, cuts: cuts) {
            isStored = true
        }
        var (warnings, wholeness) = ([PushWarning](), Wholeness())
        var baseWarnings: [PushWarning] = []
        var result: PushResult
        var plane = RoutedUploads(
            store: self, notes: notes, ifLatest: options.ifLatest, placement: options.fullPlacement)
        (plane.part, plane.note) = (options.part, options.note)
        plane.allowIncomplete = isStored ? nil : options.allowIncomplete
        do throws(HoldfastError) {
            result = try await Pusher.push(
                path, as: name, version: options.version, upload: options.upload, selection: selection,
                rateLimitBytesPerSecond: options.rateLimitBytesPerSecond,
                plane: plane, cuts: cuts, base: { await base(options.base, of: name, warnings: &baseWarnings) },
                progress: progress,
                began: began,
                admit: { (plan) async throws(HoldfastError) in
                    (warnings, wholeness) = (
                        plan.warnings, options.part == nil ? plan.wholeness : plan.wholeness.ofPart
                    )
                    if !isStored, !options.allowIncomplete, let refusal = wholeness.refusal { throw refusal }
                    if options.part == nil { try await checkPolicies(of: name, for: plan) }
                    try await checkRoom(for: plan, progress: progress)
                })
        } catch {
            throw error.details[Self.policyDetail] == nil ? error : error.explained(by: warnings, of: .signedFiles)
        }
        // An upload that is resumed gets the answer of its first publish, however long ago that was.
        if options.upload != nil, result.model.isDeleted {
            throw HoldfastError(
                .preconditionFailed,
                "This upload became \(result.model.reference), which was deleted since. Push again without --upload.")
        }
        // Only the leader compares the files with the latest version.
        let findings = wholeness.findings.isEmpty ? result.model.warningsIfIncomplete : wholeness.findings
        (result.wireBytes, result.warnings) = (plane.wire.bytes, findings + result.warnings + baseWarnings)
        if options.isPlain { result.warnings += await warningsIfNotLatest(result) }
        result.warnings += await warningsIfNotNewest(result, in: notes.labels[Part.label])
        return result
    }

    /// Says so if a repeated push has left `latest` at another version.
    func warningsIfNotLatest(_ result: PushResult) async -> [PushWarning] {
        let model = result.model
        guard result.isUnchanged else { return [] }
        do throws(HoldfastError) {
            guard let latest = try await version(RefTable.latest, of: model.name), latest.version != model.version
            else {
                return []
            }
            let text =
                "\(model.reference) had these files already, so \(latest.reference) stays the latest version. To change "
                + "that, type: holdfast model alias set \(model.name) latest \(model.version)"
            return [PushWarning(.notLatest, text)]
        } catch {
            // A token may be allowed to push, and not to pull.
            if error.code == .permissionDenied { return [] }
            return [PushWarning(.notChecked, "It is not known whether this is the latest version. \(error.message)")]
        }
    }

    /// Updates a directory to a version. Files of earlier pulls are replaced or removed, and other files stay. Nothing
    /// changes before all new files are fetched and checked. An interrupted pull goes on where it stopped.
    ///
    /// - Parameters:
    ///   - files: only these paths are updated, and nothing is removed; empty for the whole version.
    ///   - force: also replaces or removes files that somebody edited; without it they end the pull with `alreadyExists`.
    ///   - consistency: how fresh the node must be that says which version it is; a standby answers what is not linearizable.
    public func pull(
        _ reference: ModelReference, into directory: String, files: [String] = [], force: Bool = false,
        consistency: ReadConsistency = .linearizable, progress: (@Sendable (TransferProgress) -> Void)? = nil
    ) async throws(HoldfastError) -> PullResult {
        try await Puller.pull(
            try await resolve(reference, consistency: consistency), from: chunkSource, into: directory, files: files,
            force: force, bypassesCache: pullsPastCache, progress: progress)
    }

    /// Pulls exactly this content, published or not, from nodes that keep its chunks: what an orphan was.
    ///
    /// - Throws: `notFound` where nobody keeps them any more.
    public func pull(
        _ version: ModelVersion, into directory: String, force: Bool = false,
        progress: (@Sendable (TransferProgress) -> Void)? = nil
    ) async throws(HoldfastError) -> PullResult {
        try await Puller.pull(version, from: chunkSource, into: directory, force: force, progress: progress)
    }

    /// Reads every byte of a model from the node asked and checks it.
    public func verify(
        _ reference: ModelReference, progress: (@Sendable (TransferProgress) -> Void)? = nil
    ) async throws(HoldfastError) -> PullResult {
        try await Puller.verify(try await resolve(reference), from: storedChunks, progress: progress)
    }

    /// The versions of one model, or of all. Partial versions are left out.
    ///
    /// - Parameter includingDeleted: adds the versions that can still be undeleted.
    public func models(
        named name: String? = nil, includingDeleted: Bool = false, consistency: ReadConsistency = .linearizable
    ) async throws(HoldfastError) -> [ModelVersion] {
        try await versions(ModelFilter(name: name), consistency).filter { includingDeleted || !$0.isDeleted }
    }

    /// Opens a model for reading tensors and files.
    public func model(_ reference: ModelReference, consistency: ReadConsistency = .linearizable)
        async throws(HoldfastError) -> Model
    {
        try await Model.load(try await resolve(reference, consistency: consistency), from: chunkSource)
    }

    /// The uploads that have begun and are neither published nor aborted.
    public func uploads() async throws(HoldfastError) -> [UploadStatus] {
        try await router.call(ModelRequests.uploads, Nothing(), deadline: deadline).uploads
    }

    /// Gives an upload up; its chunks go unless something else names them.
    public func abortUpload(_ upload: String) async throws(HoldfastError) {
        guard upload.utf8.count == 32, let id = UploadID(hex: upload) else {
            throw HoldfastError(.invalidArgument, "'\(upload)' is not an upload ID; it has 32 hex digits")
        }
        _ = try await router.command(.uploadAbort(id), deadline: deadline)
    }

    /// The version that a reference names now. If the model of exactly this name has none, `home(of:)` says which
    /// model is meant. Throws `notFound` if there is none.
    public func resolve(
        _ reference: ModelReference, consistency: ReadConsistency = .linearizable
    ) async throws(HoldfastError) -> ModelVersion {
        try await router.call(
            ModelRequests.find, ModelQuestion(name: reference.name, version: reference.version), consistency,
            deadline: deadline)
    }
}
