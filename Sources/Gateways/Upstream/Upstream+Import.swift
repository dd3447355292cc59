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
        /// The version. Its `newBytes` are those that the cluster lacked.
        public var result: PushResult
        /// The ref that has moved to the version, if any. The cluster may have had the version already.
        public var movedRef: String?
        /// Why the branch or the tag has got no ref of its name, although a ref can have that name.
        public var refusal: HoldfastError?
    }

    /// Imports a commit as a version of the model of the same name. It fetches only the files that the cache lacks, and
    /// keeps each one there, so a second call goes on where the first one has stopped.
    ///
    /// The version of a whole commit is named after it, and has its ID. A selection has a name and an ID of its own.
    /// In a second step, an import of `main` sets `latest`. Another branch or tag becomes a ref if its name is free.
    ///
    /// - Parameters:
    ///   - revision: a branch, a tag or a commit.
    ///   - allowIncomplete: as in `PushOptions`. It also allows a selection of `main` that leaves out all weights.
    ///   - isWanted: says by its path whether a file belongs to the version.
    ///   - admit: may refuse the selection before any file is fetched.
    /// - Throws: `notFound`, `preconditionFailed` if somebody has pushed the name, `permissionDenied` for what is
    ///   blocked, and the errors of a push.
    public func fetch(
        _ name: String, at revision: String = "main", into store: Store, allowIncomplete: Bool = false,
        where isWanted: (String) -> Bool = { _ in true }, admit: () throws -> Void = {},
        progress: (@Sendable (TransferProgress) -> Void)? = nil
    ) async throws(HoldfastError) -> Fetched {
        let revision = HubRevision.spelling(of: revision)
        return try await importing(name, at: revision) { upstream in
            guard Names.isModel(name) else {
                throw HoldfastError(
                    .invalidArgument, "No model here can be called \(name). Give it another name with --as.")
            }
            let (model, listing, source) = try await upstream.keepListing(of: name, at: revision, in: store)
            let wanted = try Self.files(of: name, in: listing, where: isWanted)
            try admit()
            if revision == HubRevision.main, !allowIncomplete,
                !wanted.contains(where: { FileName($0.path).isOfWeights }),
                listing.files.contains(where: { FileName($0.path).isOfWeights })
            {
                throw HoldfastError(
                    .invalidArgument,
                    "The selection has none of the weights of \(name), and followers and Hub clients would get only its "
                        + "files. If you want that, add --allow-incomplete. To keep it apart, add --as OTHER. To fill the "
                        + "cache, run 'hf download' through a gateway.")
            }
            let newBytes = try await upstream.keep(wanted, of: listing, named: source, in: model, progress: progress)
            try await model.advanceRefs(to: listing)
            let files = try await upstream.sources(of: wanted, in: listing.commit, named: source, cachedIn: model)
            var result = try await model.publish(files, of: listing, allowIncomplete: allowIncomplete)
            result.newBytes = newBytes
            var fetched = Fetched(commit: listing.commit, result: result)
            do throws(HoldfastError) {
                fetched.movedRef = try await store.setRef(for: revision, to: result.model)
            } catch {
                let isRefused = [.preconditionFailed, .alreadyExists, .permissionDenied].contains(error.code)
                guard isRefused, revision != HubRevision.main else {
                    let message = "\(result.model.reference) is imported, but no ref was set. \(error.message)"
                    throw HoldfastError(error.code, message, details: error.details)
                }
                fetched.refusal = error
            }
            return fetched
        }
    }

    /// The files of a model, for a push under any name. Each is downloaded and checked when the push reads it.
    ///
    /// - Throws: `notFound`, also if no file is wanted.
    public func files(
        of name: String, at revision: String = "main", where isWanted: (String) -> Bool = { _ in true }
    ) async throws(HoldfastError) -> (commit: String, files: [FileSource]) {
        let found = try await labelledFiles(of: name, at: revision, cachedIn: nil, where: isWanted)
        return (found.commit, found.files)
    }

    /// The same, with the labels that tell the upstream's commit and task.
    ///
    /// - Parameter store: its blocks hold, and its cache gives the files that it has.
    package func labelledFiles(
        of name: String, at revision: String, cachedIn store: Store?, where isWanted: (String) -> Bool
    ) async throws(HoldfastError) -> (commit: String, files: [FileSource], labels: [String: String]) {
        let revision = HubRevision.spelling(of: revision)
        return try await importing(name, at: revision) { upstream in
            let commit = try await upstream.commit(of: name, at: revision)
            var model: FetchedModel?
            let catalog = Catalog(acceptsStandby: false)
            for name in Set([name, commit.name]) {
                guard let store, let mirror = try await catalog.history(of: name, as: store)?.mirror else { continue }
                try mirror.record.requireUnblocked(commit.sha, of: name)
                model = FetchedModel(mirror, store: store, catalog: catalog)
            }
            let wanted = try Self.files(of: name, in: try await upstream.listing(of: commit), where: isWanted)
            let sources = try await upstream.sources(of: wanted, in: commit.sha, named: commit.name, cachedIn: model)
            return (commit.sha, sources, commit.card.labels(importing: commit.sha))
        }
    }

    /// Sees to it that the cache has the listing of a revision. `source` is what the upstream calls the model.
    private func keepListing(of name: String, at revision: String, in store: Store) async throws -> (
        model: FetchedModel, listing: Listing, source: String
    ) {
        let catalog = Catalog(acceptsStandby: false)
        func find() async throws -> (history: History, model: FetchedModel) {
            guard let history = try await catalog.history(of: name, as: store) else {
                throw HoldfastError(.permissionDenied, "An import needs the rights to pull and to push \(name).")
            }
            let imports = history.mirror?.imports ?? []
            return (history, FetchedModel(name: history.name, store: store, catalog: catalog, imports: imports))
        }
        let (before, known) = try await find()
        let source = try await before.upstreamName(at: self, catalog, store)
        try before.mirror?.record.requireUnblocked(revision, of: name)
        // A commit that the cache has needs no upstream.
        if Catalog.isCommit(revision), try await known.listing(of: revision) != nil {
            return (known, try await known.listing(of: Commit(name: source, sha: revision), from: self).listing, source)
        }
        var seen = try await Sighting(of: before, at: revision, in: self, catalog, store)
        try await seen.keep(for: before, from: self, catalog, store)
        let (history, model) = try await find()
        try history.mirror?.record.requireUnblocked(seen.commit.sha, of: name)
        return (model, try await model.listing(of: seen.commit, from: self).listing, seen.commit.name)
    }

    /// The files for a push. Those that the cluster has move no bytes, and the others come from the upstream.
    private func sources(
        of files: [HubSnapshot.File], in commit: String, named name: String, cachedIn model: FetchedModel?
    ) async throws -> [FileSource] {
        let places = try await model?.places(of: files, in: commit)
        var (sources, holders) = ([FileSource](), [String: Model]())
        for (index, file) in files.enumerated() {
            guard let model, let place = places?[index] else {
                sources.append(
                    FileSource(path: file.path, bytes: file.bytes, sha256: file.sha256) {
                        await UpstreamFile(upstream: self, name: name, commit: commit, file: file).resumable()
                    })
                continue
            }
            let (_, path) = try await model.open(file, at: place)
            let word = place.version.version
            let holder = if let known = holders[word] { known } else { try await model.store.open(place.version) }
            holders[word] = holder
            sources.append(FileSource(path: file.path, copying: path, of: holder))
        }
        return sources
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
        var entries: Set<String> = []
        let distinct = files.filter { $0.bytes > 0 && entries.insert($0.entry).inserted }
        let meter = Meter(totalBytes: distinct.reduce(0) { $0 + $1.bytes }, tell: progress)
        return try await withThrowingTaskGroup(of: UInt64.self) { group in
            var newBytes: UInt64 = 0
            for (index, file) in distinct.enumerated() {
                if index >= Limits.importFetchesMax { newBytes += try await group.next() ?? 0 }
                group.addTask {
                    let place = try await model.places(of: [file], in: listing.commit)[0]
                    if let place, try await !model.hasLost(file, of: listing.commit, at: place) {
                        meter.note(file.bytes, of: index, wasPresent: true)
                        return 0
                    }
                    return try await model.keep(
                        file, of: listing.commit, isLost: place != nil,
                        progress: { meter.note($0.doneBytes, of: index) }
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
