internal import Holdfast
internal import Logging
internal import NIOCore
internal import NIOHTTP1
internal import Synchronization

/// Serves the commits that were fetched from an upstream hub, and fetches what is missing if it has an upstream.
///
/// Invariants:
/// 1. Nothing is asked of the upstream before the caller's own store has just said that the name was never pushed. A
///    caller that may not pull the name does not get that far. `Upstream.requireForeign` guards its organisation.
/// 2. The caller's store reads, and the gateway's store writes. `sharedHistory` is the one exception.
/// 3. A client learns of a commit only when the cluster has its listing. So any gateway can answer its next request.
/// 4. The work for the upstream belongs to no request. Requests join it, and may leave.
/// 5. Whoever cannot fetch names no commit that lacks what an earlier commit of the branch had.
final class PullThrough: Sendable {
    /// A listing that was read, and how far this gateway has got with its whole version.
    final class Known: Sendable {
        let listing: Listing
        let search = Mutex((missing: 0, pausedUntil: ContinuousClock.now))

        init(_ listing: Listing) { self.listing = listing }
    }

    private struct State {
        /// By the model and `FetchedModel.stem`.
        var fetches: [ModelReference: Fetch] = [:]
        /// By the model and the root of the listing's version.
        var listings: [ModelReference: Known] = [:]
    }

    let store: Store
    let upstream: Upstream?
    let catalog: Catalog
    /// The work of `PullThrough+Branches`.
    let branches = BranchWork()
    let doubts = Doubts()
    private let directory: String
    let logger: Logger
    private let state = Mutex(State())
    private let runningFetches = Watched(0)

    init(store: Store, upstream: Upstream?, directory: String, catalog: Catalog, logger: Logger) {
        self.store = store.withTimeout(milliseconds: Limits.callMilliseconds)
        (self.upstream, self.directory, self.catalog, self.logger) = (upstream, directory, catalog, logger)
    }

    /// The files of the commit whose listing this version keeps.
    ///
    /// - Parameter headBy: when the answer to a download must begin.
    func snapshot(of version: ModelVersion, in history: History, for caller: Store, headBy: NIODeadline) async throws
        -> HubSnapshot
    {
        let model = FetchedModel(name: version.name, store: caller, catalog: catalog)
        let known: Known
        do { known = try await read(version, in: history, for: caller) } catch { throw Refusal(reading: error) }
        let commit = known.listing.commit
        var snapshot = HubSnapshot(
            commit: commit, milliseconds: known.listing.milliseconds, files: known.listing.files,
            open: { [self] in open($0, in: $1, of: model, known, history, headBy) }, message: Upstream.message)
        (snapshot.card, snapshot.holder) = (ModelCard(labels: version.labels), model)
        snapshot.openKept = { try await model.kept($0, of: commit, in: $1) }
        return snapshot
    }

    // MARK: Listings

    func read(_ version: ModelVersion, in history: History, for caller: Store) async throws -> Known {
        let key = ModelReference(name: version.name, version: version.root)
        if let known = state.withLock({ $0.listings[key] }) { return known }
        let listing: Listing
        do {
            listing = try await FetchedModel(name: version.name, store: caller, catalog: catalog).read(version)
        } catch  where Refusal(error).isLoss {
            // Keeps (1) and (2).
            guard let upstream, !history.wasPushed else { throw error }
            listing = try await FetchedModel(name: version.name, store: store, catalog: catalog).read(
                version, mendingFrom: (upstream, try await history.upstreamName(at: upstream, catalog, store)))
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

    /// The running fetches of this file that may have given the client unchecked bytes. They may be of any model.
    /// Call this before `Doubts.check`. A fetch that ends in between is then found by one of the two.
    ///
    /// - Parameter isWhole: the request is for a whole version, whose ordinary ranges must not wait for any fetch.
    func fetches(resumedBy header: String?, of file: HubSnapshot.File, isWhole: Bool) -> [Fetch] {
        // `WebResponse.file` reports a range outside the file, so this function ignores that error.
        guard let header, let range = try? WebResponse.range(header, of: file.bytes), range.lowerBound > 0 else {
            return []
        }
        return state.withLock { $0.fetches.values.filter { $0.source.file.etag == file.etag } }.filter {
            let given = $0.given
            return range.lowerBound <= given.end && (!isWhole || given.hasRest(range, header: header))
        }
    }

    /// If the cluster turns out to have lost bytes of the file, this fetches it again and goes on where it was.
    private func open(
        _ file: HubSnapshot.File, in range: Range<UInt64>, of model: FetchedModel, _ known: Known, _ history: History,
        _ headBy: NIODeadline
    ) -> ByteSource {
        let commit = known.listing.commit
        let fetched: @Sendable (Range<UInt64>) async throws -> ByteSource = {
            guard let kept = try await model.kept(file, of: commit, in: $0) else {
                throw Refusal(.serviceUnavailable, "'\(file.path)' was deleted while it was fetched. Try again.")
            }
            return kept
        }
        var (rest, source, isLost) = (range, ByteSource?.none, false)
        var (isOfOtherCommit, hasRetried) = (false, false)
        return ByteSource(next: { [self] in
            while true {
                do {
                    if source == nil, !isLost { source = try await model.kept(file, of: commit, in: rest) }
                    if source == nil {
                        let wanted = try await origin(of: file, in: commit, history, for: model.store)
                        let running = try fetch(wanted, known, into: model.name, isLost: isLost)
                        isOfOtherCommit = running.source.commit != commit
                        source = running.read(rest, headBy: headBy, kept: fetched)
                    }
                    let piece = try await source?.next()
                    rest = rest.dropFirst(piece?.readableBytes ?? 0)
                    return piece
                } catch  where Refusal(error).isLoss && !isLost && upstream != nil {
                    (source, isLost) = (nil, true)
                } catch  where isOfOtherCommit && !hasRetried && rest == range && !Task.isCancelled {
                    // The upstream may have lost only that commit.
                    (source, hasRetried) = (nil, true)
                }
            }
        })
    }

    /// Where a file can be fetched. Keeps (1).
    private func origin(of file: HubSnapshot.File, in commit: String, _ history: History, for caller: Store)
        async throws
        -> UpstreamFile
    {
        let lacking = "The cluster has not fetched '\(file.path)' of \(history.asked)"
        guard let upstream else {
            throw Refusal(
                .serviceUnavailable, "\(lacking). Fetch it with: holdfast model import hf://\(history.asked)@\(commit)")
        }
        guard !history.wasPushed, try await catalog.home(of: history.asked, as: caller)?.wasPushed == false else {
            throw Refusal(.serviceUnavailable, "\(lacking), and fetches nothing for a name that somebody has pushed.")
        }
        do {
            let name = try await history.upstreamName(at: upstream, catalog, store)
            try upstream.requireAllowed(name)
            return UpstreamFile(upstream: upstream, name: name, commit: commit, file: file)
        } catch let error as HoldfastError where error.code == .notFound {
            throw Refusal(.serviceUnavailable, "\(lacking). \(error.message)")
        }
    }

    private func fetch(_ source: UpstreamFile, _ known: Known, into name: String, isLost: Bool) throws -> Fetch {
        let key = ModelReference(name: name, version: FetchedModel.stem(of: source.file))
        let fetch = Fetch(source, doubts: doubts) { [self] in
            _ = await attempt(key) {
                try await FetchedModel(name: name, store: store, catalog: catalog)
                    .recordWrongBytes(of: source.file, in: known.listing)
            }
        }
        let running = try state.withLock { state -> Fetch? in
            if let running = state.fetches[key] { return running }
            guard state.fetches.count < Limits.upstreamJobsMax else { throw Refusal.busy }
            state.fetches[key] = fetch
            return nil
        }
        if let running { return running }
        Task {
            let model = FetchedModel(
                name: name, store: store.withTimeout(milliseconds: Limits.pushMilliseconds), catalog: catalog)
            let outcome = await attempt(key) {
                try await runningFetches.take(
                    below: source.file.bytes > Limits.smallFetchBytesMax ? Limits.largeFetchesMax : Limits.fetchesMax)
                defer { runningFetches.update { $0 -= 1 } }
                try await fetch.run(of: known.listing, isLost: isLost, into: model, spoolingIn: directory)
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
            } else {
                branches.noteFailure(of: ModelReference(name: name, version: source.commit))
                await fetch.report(outcome)
            }
            state.withLock {
                $0.fetches[key] = nil
                fetch.end(outcome)
            }
        }
        return fetch
    }

    /// Publishes the whole version if every file is there. Its files are served without it, so a failure is only logged.
    ///
    /// - Parameter isLost: publishes it again, because its own list of files may be lost too.
    func complete(_ known: Known, of model: FetchedModel, isLost: Bool = false) async {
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
    func attempt<Value>(_ what: ModelReference, _ work: () async throws -> Value) async -> Result<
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
}

extension Refusal {
    /// True if the upstream is down or lacks the revision. A write may then use the commits that the cluster has.
    var leavesChoiceToCluster: Bool {
        !hasUpstreamAnswered && !headers.contains(name: "Retry-After")
            && [.notFound, .serviceUnavailable].contains(status)
    }

    /// The refusal for an error of the upstream, or of the gateway's own store. Only the upstream's word makes a 404.
    init(fetching error: any Error) {
        guard let error = error as? HoldfastError else { self.init(error); return }
        self.init(error)
        code = error.details[Upstream.codeDetail]
        hasUpstreamAnswered = [Retries.busyDetail, Retries.waitDetail, Upstream.statusDetail].contains {
            error.details[$0] != nil
        }
        if let seconds = error.details[Retries.waitDetail] {
            headers.add(name: "Retry-After", value: seconds)
            // Hub clients wait only for this status, and read the time from this header.
            if error.details[Retries.busyDetail] == "429" {
                status = .tooManyRequests
                headers.add(name: "RateLimit", value: "\"upstream\";r=0;t=\(seconds)")
            }
        }
        switch error.code {
        case .notFound where code == nil, .alreadyExists: status = .serviceUnavailable
        // The caller's token and request are in order.
        case .unauthenticated, .preconditionFailed: status = .forbidden
        case .invalidArgument: status = .badGateway
        default: break
        }
    }
}
