internal import Primitives
public import Holdfast
internal import NIOCore
internal import Synchronization

extension Upstream {
    /// The message of a version that came from a Hub.
    public static let message = "Imported from Hugging Face"

    /// What `fetch` has done.
    public struct Fetched: Sendable {
        /// The upstream's commit.
        public var commit: String
        /// How many of its files were wanted. The cluster has them all.
        public var files: Int
        /// The bytes of these files.
        public var bytes: UInt64
        /// The part of `bytes` that the cluster lacked.
        public var newBytes: UInt64
        /// The whole version; nil while the cluster lacks some files of the commit.
        public var whole: PushResult?
        /// Whether readers of the branch or tag get another commit now. The cluster may have had that commit already.
        public var hasMoved: Bool
    }

    /// Fetches a model ahead of time, as a gateway would. Every gateway then serves it under the upstream's commit.
    /// Each file is kept by itself, so a second call fetches only what the first one has left.
    ///
    /// - Parameters:
    ///   - revision: a branch, a tag or a commit.
    ///   - allowIncomplete: as in `PushOptions`, for the version of the whole commit.
    ///   - isWanted: says by its path whether a file is fetched.
    /// - Throws: `notFound`, `preconditionFailed` if somebody has pushed the name, and the errors of a push.
    public func fetch(
        _ name: String, at revision: String = "main", into store: Store, allowIncomplete: Bool = false,
        where isWanted: (String) -> Bool = { _ in true },
        progress: (@Sendable (TransferProgress) -> Void)? = nil
    ) async throws(HoldfastError) -> Fetched {
        let revision = Resolver.spelling(of: revision)
        return try await importing(name, at: revision) { upstream in
            guard Names.isModel(name) else {
                throw HoldfastError(
                    .invalidArgument, "No model here can be called \(name). Give it another name with --as.")
            }
            let catalog = Catalog()
            guard let history = try await catalog.history(of: name, as: store, forFetching: true) else {
                throw HoldfastError(.permissionDenied, "An import needs the rights to pull and to push \(name).")
            }
            guard !history.wasPushed else {
                let pushed = history.home.pushed.first ?? name
                throw HoldfastError(
                    .preconditionFailed,
                    "Somebody has pushed \(pushed), so it is not fetched. To push the upstream's files as a new version, "
                        + "add --as \(pushed)")
            }
            let source = try await history.upstreamName(at: upstream, catalog, store)
            var pinned: ModelVersion?
            if Catalog.isCommit(revision), case .version(let found) = history.meaning(of: revision), found.isPartial {
                pinned = found
            }
            let version =
                if let pinned { pinned } else {
                    try await history.sighting(at: revision, in: upstream, catalog, store).keep(
                        for: history, from: upstream, catalog, reader: store, writer: store, keepsSpelling: true)
                }
            let model = FetchedModel(name: version.name, store: store, catalog: catalog)
            let listing = try await model.read(version, mendingFrom: (upstream, source))
            let wanted = try Self.files(of: name, in: listing, where: isWanted)
            let newBytes = try await upstream.keep(
                wanted, of: listing, named: version.fetched?.upstreamName ?? source, in: model, progress: progress)
            let (places, missing) = try await model.places(in: listing)
            // A failover or a deletion may have taken what was kept a moment ago.
            let listed = try await store.version(version.version, of: version.name)
            var isKept = listed?.isDeleted == false && listed?.labels == version.labels
            for file in wanted where missing != nil && isKept && file.bytes > 0 {
                isKept = try await model.place(of: file, in: listing.commit) != nil
            }
            guard isKept else {
                throw HoldfastError(.unavailable, "Files of \(name) were lost or deleted during the import. Try again.")
            }
            var whole: PushResult?
            do {
                if missing == nil {
                    whole = try await model.publishWhole(listing, from: places, allowIncomplete: allowIncomplete)
                }
            } catch let error as HoldfastError
                where error.details["fault"] != nil && error.details["file"].map(isWanted) == false
            {
                // The caller's patterns exclude the damaged file, so a partial import is what the caller has asked for.
            }
            whole?.newBytes = newBytes
            var hasMoved = false
            if case .upstream(let kept) = history.meaning(of: revision) {
                hasMoved = kept.first.map { $0.fetchedCommit != listing.commit } ?? (revision == Resolver.main)
            }
            return Fetched(
                commit: listing.commit, files: wanted.count, bytes: wanted.reduce(0) { $0 + $1.bytes },
                newBytes: newBytes,
                whole: whole, hasMoved: hasMoved)
        }
    }

    /// The files of a model, for a push under any name. Each is downloaded and checked when the push reads it.
    ///
    /// - Throws: `notFound`, also if no file is wanted.
    public func files(
        of name: String, at revision: String = "main", where isWanted: (String) -> Bool = { _ in true }
    ) async throws(HoldfastError) -> (commit: String, files: [FileSource]) {
        let found = try await labelledFiles(of: name, at: revision, where: isWanted)
        return (found.commit, found.files)
    }

    /// The same, with the labels that keep the upstream's commit and task.
    package func labelledFiles(of name: String, at revision: String, where isWanted: (String) -> Bool)
        async throws(HoldfastError) -> (commit: String, files: [FileSource], labels: [String: String])
    {
        let revision = Resolver.spelling(of: revision)
        return try await importing(name, at: revision) { upstream in
            let commit = try await upstream.commit(of: name, at: revision)
            let listing = try await upstream.listing(of: commit)
            let sources = try Self.files(of: name, in: listing, where: isWanted).map { file in
                FileSource(path: file.path, bytes: file.bytes, sha256: file.sha256) {
                    await UpstreamFile(upstream: upstream, name: commit.name, commit: commit.sha, file: file)
                        .resumable()
                }
            }
            return (listing.commit, sources, commit.card.lastingLabels.merging(["hf-commit": listing.commit]) { $1 })
        }
    }

    /// Checks the arguments, and gives `work` an upstream with more patience.
    private func importing<Value>(
        _ name: String, at revision: String, _ work: (Upstream) async throws -> Value
    ) async throws(HoldfastError) -> Value {
        guard Self.isRepository(name), Self.isRevision(revision) else {
            throw HoldfastError(
                .invalidArgument,
                "'\(name)@\(revision)' names no model of a Hub. Write hf://ORG/NAME or hf://ORG/NAME@REVISION.")
        }
        var upstream = self
        (upstream.chosenPatience, upstream.isForImport) = (.long(timeout), true)
        do {
            return try await work(upstream)
        } catch {
            throw error as? HoldfastError ?? HoldfastError(.unavailable, Refusal(error).message)
        }
    }

    private static func files(of name: String, in listing: Listing, where isWanted: (String) -> Bool) throws
        -> [HubSnapshot.File]
    {
        let wanted = listing.files.filter { isWanted($0.path) }
        guard wanted.isEmpty else { return wanted }
        let what = listing.files.isEmpty ? "" : " that the patterns let pass"
        throw HoldfastError(.notFound, "There is nothing to import: \(name) holds no files\(what).")
    }

    /// Fetches those files that the cluster lacks, and returns their new bytes.
    private func keep(
        _ files: [HubSnapshot.File], of listing: Listing, named name: String, in model: FetchedModel,
        progress: (@Sendable (TransferProgress) -> Void)?
    ) async throws -> UInt64 {
        var stems: Set<String> = []
        let distinct = files.filter { $0.bytes > 0 && stems.insert(FetchedModel.stem(of: $0)).inserted }
        let meter = Meter(totalBytes: distinct.reduce(0) { $0 + $1.bytes }, tell: progress)
        return try await withThrowingTaskGroup(of: UInt64.self) { group in
            var newBytes: UInt64 = 0
            for (index, file) in distinct.enumerated() {
                if index >= Limits.importFetchesMax { newBytes += try await group.next() ?? 0 }
                group.addTask {
                    let place = try await model.place(of: file, in: listing.commit)
                    if let place, try await !model.hasLost(file, at: place) {
                        meter.note(file.bytes, of: index, wasPresent: true)
                        return 0
                    }
                    return try await model.keep(
                        file, of: listing, isLost: place != nil, progress: { meter.note($0.doneBytes, of: index) }
                    ) {
                        await UpstreamFile(upstream: self, name: name, commit: listing.commit, file: file).resumable()
                    }
                }
            }
            for try await bytes in group { newBytes += bytes }
            return newBytes
        }
    }
}

/// Adds up the progress of several files.
private final class Meter: Sendable {
    private let state: Mutex<(files: [Int: UInt64], sum: TransferProgress)>
    private let tell: (@Sendable (TransferProgress) -> Void)?

    init(totalBytes: UInt64, tell: (@Sendable (TransferProgress) -> Void)?) {
        state = Mutex(([:], TransferProgress(doneBytes: 0, totalBytes: totalBytes)))
        self.tell = tell
    }

    func note(_ doneBytes: UInt64, of file: Int, wasPresent: Bool = false) {
        state.withLock { state in
            let before = state.files.updateValue(doneBytes, forKey: file) ?? 0
            state.sum.doneBytes = state.sum.doneBytes + doneBytes - before
            if wasPresent { state.sum.presentBytes += doneBytes }
            tell?(state.sum)
        }
    }
}
