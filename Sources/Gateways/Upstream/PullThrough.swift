internal import Primitives
internal import Holdfast
internal import Logging
internal import NIOCore
internal import NIOHTTP1
internal import Synchronization

/// Serves the commits that were fetched from an upstream hub, and fetches what is missing if it has an upstream.
///
/// Invariants:
/// 1. Nothing is asked of the upstream before the cluster has just said that the name was never pushed.
///    `Upstream.requireForeign` guards its organisation. For a caller that may not pull the name, no token goes upstream.
/// 2. The caller's store reads, and the gateway's store writes. It writes only the cache: no version, and no ref of ours.
/// 3. A client learns of a commit only when the cluster has its listing. So any gateway can answer its next request.
/// 4. The work for the upstream belongs to no request. Requests join it, and may leave.
/// 5. Whoever cannot fetch names only the commit that `FetchedModel.served` gives.
final class PullThrough: Sendable {
    private struct State {
        /// By the model and the file's entry.
        var fetches: [ModelReference: Fetch] = [:]
        /// By the model and the root of the listing's entry.
        var listings: [ModelReference: Listing] = [:]
        /// When the cluster was last told of an outage; nil if there is none.
        var outageReported: ContinuousClock.Instant?
    }

    let store: Store
    let upstream: Upstream?
    let catalog: Catalog
    /// The work of `PullThrough+Branches`.
    let branches = BranchWork()
    let doubts = Doubts()
    let logger: Logger
    private let directory: String
    private let metrics: GatewayMetrics
    private let state = Mutex(State())
    private let runningFetches = Watched(0)
    /// The reports of reads, by the model and the entry.
    private let uses = SharedWork<ModelReference, Void>()

    init(
        store: Store, upstream: Upstream?, directory: String, catalog: Catalog, metrics: GatewayMetrics, logger: Logger
    ) {
        self.store = store.withTimeout(milliseconds: Limits.callMilliseconds)
        (self.upstream, self.directory, self.catalog) = (upstream, directory, catalog)
        (self.metrics, self.logger) = (metrics, logger)
    }

    /// The files of the commit whose listing this entry keeps.
    ///
    /// - Parameters:
    ///   - catalog: that of the request, which may be stale.
    ///   - headBy: when the answer to a download must begin.
    func snapshot(
        of entry: ModelVersion, in history: History, _ catalog: Catalog, for caller: Store, headBy: NIODeadline
    )
        async throws -> HubSnapshot
    {
        let model = FetchedModel(
            name: entry.name, store: caller, catalog: catalog, imports: history.mirror?.imports ?? [])
        let listing: Listing
        do { listing = try await read(entry, in: history, catalog, for: caller) } catch {
            throw Refusal(reading: error)
        }
        noteUse(of: MirrorRecord.listingEntry(of: listing.commit), in: history)
        var snapshot = HubSnapshot(
            commit: listing.commit, milliseconds: listing.milliseconds, files: listing.files,
            open: { [self] in open($0, in: $1, of: model, listing, history, headBy) }, message: Upstream.message)
        snapshot.holder = model
        snapshot.openKept = { try await model.kept($0, of: listing.commit, in: $1) }
        return snapshot
    }

    // MARK: Listings

    /// If the cluster has lost the listing's bytes, the upstream gives them again.
    func read(_ entry: ModelVersion, in history: History, _ catalog: Catalog, for caller: Store) async throws -> Listing
    {
        let key = ModelReference(name: entry.name, version: entry.root)
        if let known = state.withLock({ $0.listings[key] }) { return known }
        let listing: Listing
        do {
            listing = try await FetchedModel(name: entry.name, store: caller, catalog: catalog).read(entry)
        } catch  where Refusal(error).isLoss {
            // Keeps (1) and (2).
            guard let upstream, !history.wasPushed, let commit = entry.fetchedCommit else { throw error }
            let name = try await history.upstreamName(at: upstream, catalog, store)
            listing = try await upstream.listing(of: try await upstream.commit(of: name, at: commit))
            try await FetchedModel(name: entry.name, store: store, catalog: catalog).keep(listing)
        }
        state.withLock { state in
            while state.listings.count >= Limits.openVersionsMax
                || state.listings.values.reduce(0, { $0 + $1.files.count }) > Limits.openItemsMax
            {
                state.listings.remove(at: state.listings.startIndex)
            }
            state.listings[key] = listing
        }
        return listing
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
        _ file: HubSnapshot.File, in range: Range<UInt64>, of model: FetchedModel, _ listing: Listing,
        _ history: History,
        _ headBy: NIODeadline
    ) -> ByteSource {
        let commit = listing.commit
        let fetched: @Sendable (Range<UInt64>) async throws -> ByteSource = {
            guard let kept = try await model.kept(file, of: commit, in: $0) else {
                throw Refusal(.serviceUnavailable, "'\(file.path)' was evicted while it was fetched. Try again.")
            }
            return kept
        }
        var (rest, source, isLost) = (range, ByteSource?.none, false)
        var (isOfOtherCommit, hasRetried) = (false, false)
        return ByteSource(next: { [self] in
            while true {
                do {
                    if source == nil, !isLost, let kept = try await model.kept(file, of: commit, in: rest) {
                        source = kept
                        metrics.hits.add(1, ordering: .relaxed)
                        noteUse(of: file.entry, in: history)
                    }
                    if source == nil {
                        metrics.misses.add(1, ordering: .relaxed)
                        let wanted = try await origin(of: file, in: commit, history, for: model.store)
                        let running = try fetch(wanted, listing, into: model, isLost: isLost)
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

    private func fetch(_ source: UpstreamFile, _ listing: Listing, into read: FetchedModel, isLost: Bool) throws
        -> Fetch
    {
        let model = FetchedModel(
            name: read.name, store: store.withTimeout(milliseconds: Limits.pushMilliseconds), catalog: catalog,
            imports: read.imports)
        let key = ModelReference(name: model.name, version: source.file.entry)
        let fetch = Fetch(source, doubts: doubts) { [self] in
            _ = await attempt(key) {
                try await FetchedModel(name: model.name, store: store, catalog: catalog).recordWrongBytes(
                    of: source.file)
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
            let outcome = await attempt(key) {
                try await runningFetches.take(
                    below: source.file.bytes > Limits.smallFetchBytesMax ? Limits.largeFetchesMax : Limits.fetchesMax)
                defer { runningFetches.update { $0 -= 1 } }
                try await fetch.run(isLost: isLost, into: model, spoolingIn: directory)
            }
            if case .success = outcome {
                metrics.fetchedBytes.add(source.file.bytes, ordering: .relaxed)
                // Whoever has downloaded a commit finds it at every node, unless finding that out takes long.
                let isDone = Watched(false)
                Task {
                    _ = await attempt(key) { try await model.advanceRefs(to: listing) }
                    isDone.update { $0 = true }
                }
                _ = await attempt(key) {
                    try await isDone.wait(until: .now() + TimeAmount(Limits.advanceTime)) { $0 }
                }
            } else {
                branches.noteFailure(of: ModelReference(name: model.name, version: source.commit))
                await fetch.report(outcome)
            }
            state.withLock {
                $0.fetches[key] = nil
                fetch.end(outcome)
            }
        }
        return fetch
    }

    // MARK: Reports

    /// Tells the cluster that an entry is in use, so that a quota evicts others first. No read waits for that.
    private func noteUse(of entry: String, in history: History) {
        guard history.isCurrent, let name = history.mirror?.name else { return }
        // If too many reports are under way, the entry's next read makes this one.
        _ = try? uses.job(ModelReference(name: name, version: entry), keeping: { _ in Limits.useTime }) { [self] in
            await report("a read") { try await store.changeMirror(of: name, [.use(entries: [entry])]) }
        }
    }

    /// Tells the cluster when an outage begins or ends, and again while it lasts.
    private func noteOutage() {
        guard let upstream else { return }
        let reason = upstream.outage
        let isDue = state.withLock { state in
            let last = state.outageReported
            guard reason == nil ? last != nil : last.map({ .now > $0 + Limits.outageTime }) != false else {
                return false
            }
            state.outageReported = reason == nil ? nil : .now
            return true
        }
        guard isDue else { return }
        Task { await report("an outage") { try await store.reportOutage(of: upstream.description, reason: reason) } }
    }

    private func report(_ what: String, _ send: () async throws -> Void) async {
        do { try await send() } catch {
            logger.info(
                "The cluster has not taken the report of \(what).", metadata: ["reason": "\(Refusal(error).message)"])
        }
    }

    /// Logs a failure, because no request may be left to hear of it.
    func attempt<Value>(_ what: ModelReference, _ work: () async throws -> Value) async -> Result<
        Value, any Error
    > {
        defer { noteOutage() }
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
    /// The refusal for an error of the upstream, or of the gateway's own store. Only the upstream's word makes a 404.
    init(fetching error: any Error) {
        guard let error = error as? HoldfastError else { self.init(error); return }
        self.init(error)
        code = error.details[Upstream.codeDetail]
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
