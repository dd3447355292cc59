internal import Holdfast
internal import Logging
internal import NIOCore
internal import NIOHTTP1
internal import Synchronization

/// Serves what was fetched from an upstream hub, and fetches what is missing if it has an upstream.
///
/// Invariants:
/// 1. Nothing is asked of the upstream before the caller's own store has just said that the name was never pushed. A
///    caller that may not pull the name does not get that far.
/// 2. The caller's store reads, and the gateway's store writes.
/// 3. A client learns of a commit only when the cluster has its listing. So any gateway can answer its next request.
/// 4. The work for the upstream belongs to no request. Requests join it, and may leave.
final class PullThrough: Sendable {
    /// A question to the upstream about one revision.
    private struct Look: Sendable {
        let begun = NIODeadline.now()
        let outcome = Watched<Result<ModelVersion, any Error>?>(nil)
    }

    /// A listing that was read, and how far this gateway has got with its whole version.
    private final class Known: Sendable {
        let listing: Listing
        let search = Mutex((missing: 0, pausedUntil: ContinuousClock.now))

        init(_ listing: Listing) { self.listing = listing }
    }

    private struct State {
        /// By the model and the revision.
        var looks: [ModelReference: Look] = [:]
        /// By the model and `FetchedModel.stem`.
        var fetches: [ModelReference: Fetch] = [:]
        /// By the model and the root of the listing's version.
        var listings: [ModelReference: Known] = [:]
    }

    private let store: Store
    private let upstream: Upstream?
    private let directory: String
    private let catalog: Catalog
    private let logger: Logger
    private let state = Mutex(State())
    private let runningFetches = Watched(0)

    init(store: Store, upstream: Upstream?, directory: String, catalog: Catalog, logger: Logger) {
        self.store = store.withTimeout(milliseconds: Limits.callMilliseconds)
        (self.upstream, self.directory, self.catalog, self.logger) = (upstream, directory, catalog, logger)
    }

    /// The files of a revision. Nil leaves the answer to the model's own versions: the name was pushed or is hidden, the
    /// revision is one of their names, or nothing is known of the model.
    func snapshot(of name: String, at revision: String, for caller: Store) async throws -> HubSnapshot? {
        let model = FetchedModel(name: name, store: caller, catalog: catalog)
        let version: ModelVersion?
        do {
            version = try await listing(of: model, at: revision)
        } catch let error as HoldfastError where error.code == .permissionDenied {
            return nil
        }
        guard let version else { return nil }
        let known: Known
        do { known = try await read(version, of: model) } catch { throw Refusal(reading: error) }
        return HubSnapshot(
            commit: known.listing.commit, milliseconds: known.listing.milliseconds, files: known.listing.files,
            open: { [self] in open($0, in: $1, of: model, known) }, message: Upstream.message)
    }

    // MARK: Listings

    /// The version that keeps the listing of a revision. Only the caller's own calls throw a `HoldfastError`.
    private func listing(of model: FetchedModel, at revision: String) async throws -> ModelVersion? {
        // A pin holds even after somebody has pushed the name.
        if Catalog.isCommit(revision), let kept = try await model.listing(of: revision) { return kept }
        let history: [ModelVersion]
        do {
            history = try await model.history()
        } catch let error as HoldfastError where error.code == .incompatible && upstream == nil {
            // A cluster with members of an older release has fetched nothing.
            return nil
        }
        guard !history.wasPushed else { return nil }
        let wholes = history.filter { $0.isFetched && !$0.isDeleted }
        let word = String(revision.trimmingPrefix("refs/heads/").trimmingPrefix("refs/tags/"))
        if wholes.contains(where: {
            ["latest", $0.version, String($0.root.prefix(40))].contains(word) || $0.aliases.contains(word)
        }) {
            return nil
        }
        let kept = FetchedModel.listing(at: revision, in: history)
        guard let upstream, Upstream.isRevision(revision) else {
            guard kept == nil, wholes.isEmpty, history.contains(where: { !$0.isDeleted }) else { return kept }
            throw Refusal.noRevision(revision, of: model.name)
        }
        do {
            let look = try look(at: revision, of: model.name, in: upstream, history: history)
            let deadline = kept.map { _ in look.begun + TimeAmount(Limits.branchTime) }
            return try await look.outcome.wait(until: deadline) { $0 != nil }?.get() ?? kept
        } catch {
            // A model also outlives its removal at the upstream.
            guard let kept else { throw Refusal(fetching: error) }
            return kept
        }
    }

    private func look(at revision: String, of name: String, in upstream: Upstream, history: [ModelVersion]) throws
        -> Look
    {
        let (key, look) = (ModelReference(name: name, version: revision), Look())
        let running = try state.withLock { state -> Look? in
            if let running = state.looks[key] { return running }
            guard state.looks.count < Limits.upstreamJobsMax else { throw Self.busy }
            state.looks[key] = look
            return nil
        }
        if let running { return running }
        Task {
            let model = FetchedModel(name: name, store: store, catalog: catalog)
            let outcome = await attempt(key) { try await model.look(at: revision, in: upstream, history: history) }
            state.withLock { $0.looks[key] = nil }
            look.outcome.update { $0 = outcome }
            // Other commits may have brought all its files, or a gateway has died after the last one.
            guard case .success(let version) = outcome,
                !history.contains(where: { $0.isFetched && !$0.isDeleted && $0.fetchedCommit == version.fetchedCommit }
                ),
                case .success(let known) = await attempt(key, { try await read(version, of: model) })
            else { return }
            await complete(known, of: model)
        }
        return look
    }

    private func read(_ version: ModelVersion, of model: FetchedModel) async throws -> Known {
        let key = ModelReference(name: model.name, version: version.root)
        if let known = state.withLock({ $0.listings[key] }) { return known }
        let listing: Listing
        do {
            listing = try await model.read(version)
        } catch  where Refusal(error).isLoss {
            // Keeps (1) and (2).
            guard let upstream, try await !model.history().wasPushed else { throw error }
            listing = try await FetchedModel(name: model.name, store: store, catalog: catalog).read(
                version, mendingFrom: upstream)
        }
        let known = Known(listing)
        state.withLock { state in
            while state.listings.count >= Limits.openVersionsMax
                || state.listings.values.reduce(0, { $0 + $1.listing.files.count }) > Limits.openItemsMax
            {
                state.listings.remove(at: state.listings.startIndex)
            }
            state.listings[key] = known
        }
        return known
    }

    // MARK: Files

    /// If the cluster turns out to have lost bytes of the file, this fetches it again and goes on where it was.
    private func open(
        _ file: HubSnapshot.File, in range: Range<UInt64>, of model: FetchedModel, _ known: Known
    ) -> ByteSource {
        var (rest, source, isLost) = (range, ByteSource?.none, false)
        return ByteSource(next: { [self] in
            while true {
                do {
                    if source == nil { source = try await bytes(of: file, in: rest, of: model, known, isLost: isLost) }
                    let piece = try await source?.next()
                    rest = rest.dropFirst(piece?.readableBytes ?? 0)
                    return piece
                } catch  where Refusal(error).isLoss && !isLost && upstream != nil {
                    (source, isLost) = (nil, true)
                }
            }
        })
    }

    private func bytes(
        of file: HubSnapshot.File, in range: Range<UInt64>, of model: FetchedModel, _ known: Known, isLost: Bool
    ) async throws -> ByteSource {
        @Sendable func kept(_ range: Range<UInt64>) async throws -> ByteSource? {
            guard let place = try await model.place(of: file, in: known.listing.commit) else { return nil }
            let (holder, path) = try await model.open(file, at: place)
            return ByteSource(try holder.bytes(of: path, in: range))
        }
        if !isLost, let source = try await kept(range) { return source }
        let lacking = "The cluster has not fetched '\(file.path)' of \(model.name)"
        guard let upstream else {
            throw Refusal(.serviceUnavailable, "\(lacking). Fetch it with: holdfast model import hf://\(model.name)")
        }
        guard try await !model.history().wasPushed else {
            throw Refusal(.serviceUnavailable, "\(lacking), and fetches nothing for a name that somebody has pushed.")
        }
        let source = UpstreamFile(upstream: upstream, name: model.name, commit: known.listing.commit, file: file)
        return try fetch(source, known, isLost: isLost).read(range) { rest in
            guard let source = try await kept(rest) else {
                throw Refusal(.serviceUnavailable, "'\(file.path)' was deleted while it was fetched. Try again.")
            }
            return source
        }
    }

    private func fetch(_ source: UpstreamFile, _ known: Known, isLost: Bool) throws -> Fetch {
        let (key, fetch) = (ModelReference(name: source.name, version: FetchedModel.stem(of: source.file)), Fetch())
        let running = try state.withLock { state -> Fetch? in
            if let running = state.fetches[key] { return running }
            guard state.fetches.count < Limits.upstreamJobsMax else { throw Self.busy }
            state.fetches[key] = fetch
            return nil
        }
        if let running { return running }
        Task {
            let model = FetchedModel(
                name: source.name, store: store.withTimeout(milliseconds: Limits.pushMilliseconds), catalog: catalog)
            let outcome = await attempt(key) {
                try await takeTurn(for: source.file)
                defer { runningFetches.update { $0 -= 1 } }
                try await fetch.run(source, of: known.listing, isLost: isLost, into: model, spoolingIn: directory)
            }
            if case .success = outcome {
                // Whoever has downloaded all files finds the whole version, unless making that takes long.
                let isDone = Watched(false)
                Task {
                    await complete(known, of: model, isLost: isLost)
                    isDone.update { $0 = true }
                }
                _ = await attempt(key) {
                    try await isDone.wait(until: .now() + TimeAmount(Limits.wholeVersionTime)) { $0 }
                }
            }
            state.withLock { $0.fetches[key] = nil }
            fetch.end(outcome.mapError { Refusal(fetching: $0) })
        }
        return fetch
    }

    /// Waits until another fetch may run, and counts it.
    private func takeTurn(for file: HubSnapshot.File) async throws {
        let most = file.bytes > Limits.smallFetchBytesMax ? Limits.largeFetchesMax : Limits.fetchesMax
        func take(_ running: inout Int) -> Bool {
            guard running < most else { return false }
            running += 1
            return true
        }
        while !runningFetches.update(take) { _ = try await runningFetches.wait { $0 < most } }
    }

    /// Publishes the whole version if every file is there. Its files are served without it, so a failure is only logged.
    ///
    /// - Parameter isLost: publishes it again, because its own list of files may be lost too.
    private func complete(_ known: Known, of model: FetchedModel, isLost: Bool = false) async {
        let (listing, search) = (known.listing, known.search.withLock { $0 })
        guard search.pausedUntil <= .now || isLost, !listing.files.isEmpty else { return }
        let outcome = await attempt(ModelReference(name: model.name, version: listing.commit)) {
            // The file that was missing the last time usually still is, so each file costs few questions.
            let (places, missing) = try await model.places(in: listing, from: search.missing)
            if let missing { return known.search.withLock { $0.missing = missing } }
            if try await model.whole(listing.commit) == nil || isLost {
                _ = try await model.publishWhole(listing, from: places)
            }
        }
        if case .failure = outcome { known.search.withLock { $0.pausedUntil = .now + Limits.wholeVersionPause } }
    }

    /// Logs a failure, because no request may be left to hear of it.
    private func attempt<Value>(_ what: ModelReference, _ work: () async throws -> Value) async -> Result<
        Value, any Error
    > {
        do {
            return .success(try await work())
        } catch {
            let refusal = Refusal(fetching: error)
            logger.log(
                level: refusal.status == .notFound ? .debug : .warning, "Fetching from the upstream has failed.",
                metadata: [
                    "model": "\(what.description)", "reason": "\(refusal.message)",
                ])
            return .failure(error)
        }
    }

    private static var busy: Refusal {
        Refusal(
            .serviceUnavailable,
            "The gateway is waiting for \(Limits.upstreamJobsMax) answers of its upstream. Try again.",
            headers: ["Retry-After": "1"])
    }
}

extension [ModelVersion] {
    /// Whether somebody has pushed one of these versions.
    var wasPushed: Bool { contains { $0.fetchedCommit == nil } }
}

extension Refusal {
    /// The refusal for an error of the upstream, or of the gateway's own store. Only the upstream's word makes a 404.
    init(fetching error: any Error) {
        guard let error = error as? HoldfastError else { self.init(error); return }
        self.init(error)
        code = error.details[Upstream.codeDetail]
        switch error.code {
        case .notFound where code == nil, .alreadyExists: status = .serviceUnavailable
        // The caller's token and request are in order.
        case .unauthenticated, .preconditionFailed: status = .forbidden
        case .invalidArgument: status = .badGateway
        default: break
        }
    }
}
