internal import NIOCore
internal import ReplicaCore
internal import Transport

/// The watches of a node: each is a reader of the feed with a place of its own, woken when one of its keys may have changed.
///
/// Nothing is buffered per watch beyond the page that is under way, so a slow reader costs no memory: it reads its next page
/// when its connection takes bytes again. On the control loop.
///
/// Invariants:
/// 1. A watch has at most one page under way.
/// 2. Pages of a watch follow each other without gap or overlap: each begins at the `next` of the one before.
/// 3. If there are `watchesMax` watches already, a new watch may end another one: one of the connection that has most
///    of them, if the new watch's connection then still has less than half as many.
/// 4. A page goes out only if its receiver may read the watched keys at that moment.
/// 5. A watch that neither reads nor is blocked is in `sleeping`. No revision from its `next` through `revision` concerns it.
///
/// `@unchecked Sendable`: every variable is touched only on the control loop.
final class WatchHub: @unchecked Sendable {
    /// Where the pages of a watch go.
    enum Sink: Sendable {
        case connection(ServerConnection, id: UInt64)
        /// Returns whether more pages are wanted now; `resume` asks for them later.
        case local(@Sendable (Result<WatchFrame, HoldfastError>) -> Void)

        var connection: ServerConnection? {
            if case .connection(let connection, _) = self { return connection }
            return nil
        }
    }

    private final class Watch {
        let number: UInt64
        let sink: Sink
        let request: WatchRequest
        let access: Access
        var next: UInt64
        var isReading = false
        var isBlocked = false
        /// Where the client would go on at another node: `next` of the last frame. 0 while it is "from now on".
        var told: UInt64
        /// Whether the next page is sent even without an event.
        var owesFrame = true

        init(number: UInt64, sink: Sink, request: WatchRequest) {
            self.number = number
            self.sink = sink
            self.request = request
            access = .reading(request.keys, in: request.space)
            next = request.from
            told = request.from
        }
    }

    /// Watches of one node.
    static let watchesMax = 16_384
    private static let pageEventsMax = 1_000
    private static let pageBytesMax = 256 << 10

    private let loop: any EventLoop
    private let readLane: ReadLane
    private let scanLane: ReadLane
    private let replies: ReplyQueue
    private let figures: NodeFigures
    private var watches: [UInt64: Watch] = [:]
    private var sleeping = SleepingWatches()
    /// Connections that have watches.
    private var owners: [ObjectIdentifier: ServerConnection] = [:]
    private var lastNumber: UInt64 = 0
    /// Revisions through this one are visible.
    private(set) var revision: UInt64 = 0
    private var isStopped = false
    /// Why no watch is served for now; nil as a rule.
    private var refusal: HoldfastError?

    /// - Parameter scanLane: reads what would hold up others on `readLane`.
    init(
        loop: any EventLoop, readLane: ReadLane, scanLane: ReadLane, replies: ReplyQueue, figures: NodeFigures,
        revision: UInt64
    ) {
        self.loop = loop
        self.readLane = readLane
        self.scanLane = scanLane
        self.replies = replies
        self.figures = figures
        self.revision = revision
    }

    /// Whether nobody watches at this node.
    var isEmpty: Bool { watches.isEmpty }

    /// Starts a watch; throws `overloaded` where there are too many. Answers the number by which to stop it.
    ///
    /// - Parameter isHeld: it reads nothing before `release`.
    func begin(_ request: WatchRequest, sink: Sink, isHeld: Bool) throws(HoldfastError) -> UInt64 {
        guard !isStopped else { throw HoldfastError(.unavailable, "The node is stopping.") }
        if let refusal = request.keys.refusal { throw HoldfastError(refusal) }
        if let refusal { throw refusal }
        if watches.count >= Self.watchesMax { try makeRoom(for: sink) }
        lastNumber += 1
        let watch = Watch(number: lastNumber, sink: sink, request: request)
        watches[lastNumber] = watch
        if let owner = sink.connection {
            owner.watches.insert(lastNumber)
            owners[ObjectIdentifier(owner)] = owner
        }
        figures.watches.increment()
        if isHeld { watch.isReading = true } else { read(watch) }
        return lastNumber
    }

    /// Lets a held watch read, or ends it.
    func release(_ number: UInt64, refusal: HoldfastError?) {
        guard let watch = watches[number] else { return }
        watch.isReading = false
        guard let refusal else { return read(watch) }
        remove(number)
        end(watch, refusal)
        replies.flush()
    }

    /// Keeps (3).
    private func makeRoom(for sink: Sink) throws(HoldfastError) {
        let most = owners.values.max { $0.watches.count < $1.watches.count }
        guard let most, 2 * ((sink.connection?.watches.count ?? 0) + 1) < most.watches.count,
            let last = most.watches.first.flatMap({ watches[$0] })
        else {
            throw HoldfastError(
                .overloaded,
                "This node serves its limit of \(Self.watchesMax) watches. Ask another node.")
        }
        remove(last.number)
        end(
            last,
            HoldfastError(
                .overloaded,
                "The node ended this watch, because this client has most of its \(Self.watchesMax) watches. "
                    + "Watch a prefix instead of many keys."))
        replies.flush()
    }

    /// Forgets a watch.
    private func remove(_ number: UInt64) {
        guard let watch = watches.removeValue(forKey: number) else { return }
        sleeping.remove(number, of: watch.request.keys, in: watch.request.space)
        guard let owner = watch.sink.connection else { return }
        owner.watches.remove(number)
        if owner.watches.isEmpty { owners[ObjectIdentifier(owner)] = nil }
    }

    /// Revisions through `revision` are visible in the rows. `changes` is nil if any key may have changed.
    func applied(_ revision: UInt64, changes: [KeyChange]?) {
        guard revision > self.revision else { return }
        for number in sleeping.wake(for: changes) {
            guard let watch = watches[number] else { continue }
            skipQuietRevisions(of: watch)
            read(watch)
        }
        self.revision = revision
    }

    /// Skips the revisions that were made while this watch slept. Uses (5).
    private func skipQuietRevisions(of watch: Watch) { watch.next = max(watch.next, revision + 1) }

    /// The oldest revision that a watch needs, here or after it has moved to another node; nil if there is none. Watches
    /// of quiet keys are told how far they have come, so that they need less next time. Any task may call this.
    func oldestNeeded() async -> UInt64? {
        await loop.run { [self] in
            for watch in watches.values {
                let isAsleep = !watch.isReading && !watch.isBlocked
                if isAsleep { skipQuietRevisions(of: watch) }
                guard watch.told < watch.next else { continue }
                watch.owesFrame = true
                guard isAsleep else { continue }
                sleeping.remove(watch.number, of: watch.request.keys, in: watch.request.space)
                read(watch)
            }
            return watches.values.map(\.told).filter { $0 > 0 }.min()
        }
    }

    /// History above `revision` is undone, or was left out up to there: what watches have delivered may not have happened, or is not all.
    func rewound(to revision: UInt64) {
        self.revision = revision
        endAll(
            HoldfastError(.fenced, "The history of this site was set to revision \(revision). Watch at the primary."))
    }

    /// This site is fenced: nothing new comes here, and its newest revisions may be lost. Clients go on at the primary.
    func fenced(_ error: HoldfastError) { endAll(error) }

    /// Ends the watches whose tokens no longer allow them, also those of quiet keys.
    func endForbidden() {
        for watch in watches.values {
            guard let refusal = watch.sink.connection?.refusal(of: watch.access) else { continue }
            remove(watch.number)
            end(watch, refusal)
        }
        replies.flush()
    }

    /// Stops the watch that a request of this connection began.
    func stop(_ connection: ServerConnection, id: UInt64) {
        for number in connection.watches {
            if case .connection(_, id) = watches[number]?.sink { remove(number) }
        }
    }

    /// Stops a watch by its number.
    func stop(_ number: UInt64) { remove(number) }

    /// The connection takes bytes again: its watches read on.
    func writabilityChanged(_ connection: ServerConnection) {
        guard connection.isWritable else { return }
        for number in connection.watches {
            guard let watch = watches[number], watch.isBlocked else { continue }
            watch.isBlocked = false
            read(watch)
        }
    }

    /// The connection has ended, and its watches with it.
    func closed(_ connection: ServerConnection) {
        for number in connection.watches { remove(number) }
    }

    /// Ends every watch with `error`, and refuses new ones.
    func stopAll(_ error: HoldfastError) {
        isStopped = true
        endAll(error)
    }

    /// Ends every watch with `error` and refuses new ones with it until `resume`: the rows are not to be relied on.
    func suspend(_ error: HoldfastError) {
        refusal = error
        endAll(error)
    }

    /// Serves watches again.
    func resume() { refusal = nil }

    private func endAll(_ error: HoldfastError) {
        for watch in watches.values {
            remove(watch.number)
            end(watch, error)
        }
        replies.flush()
    }

    /// Reads the next page. Keeps (1).
    private func read(_ watch: Watch) {
        watch.isReading = true
        figures.watchReads.increment()
        read(
            watch.request, from: watch.next, watch.number, watch.sink.connection.map { ObjectIdentifier($0) }, readLane)
    }

    private func read(
        _ request: WatchRequest, from next: UInt64, _ number: UInt64, _ owner: ObjectIdentifier?, _ lane: ReadLane
    ) {
        lane.submit(of: owner) { [weak self, loop] view, fault in
            let page: Result<WatchFrame, HoldfastError>
            do throws(HoldfastError) {
                if let fault { throw fault }
                guard let read = try Self.page(of: request, from: next, view) else {
                    guard let self else { return }
                    return self.read(request, from: next, number, owner, self.scanLane)
                }
                page = .success(read)
            } catch {
                page = .failure(error)
            }
            guard let self else { return }
            loop.execute { self.deliver(page, to: number) }
        }
    }

    /// Nil if the page has to be read elsewhere, because others wait for this thread.
    private static func page(
        of request: WatchRequest, from next: UInt64, _ view: borrowing ReadView
    ) throws(HoldfastError) -> WatchFrame? {
        let first = next == 0 ? view.state.revision + 1 : next
        if let lost = try RequestService.rows({ () throws(RowError) in
            try Leaps.refusal(ofWatchFrom: first, at: view.point, rows: view.rows)
        }) {
            throw HoldfastError(lost)
        }
        guard first <= view.state.revision else { return WatchFrame(next: first, events: []) }
        let page = try RequestService.query { () throws(QueryError) -> FeedReader.Page? in
            do throws(QueryError) {
                return try FeedReader.events(
                    from: first, keys: request.keys, space: request.space, eventsMax: pageEventsMax,
                    bytesMax: pageBytesMax, rowsMax: view.isShared ? RequestLimits.sharedRowsMax : .max,
                    at: view.point, rows: view.rows)
            } catch {
                guard view.isShared, error == .refused(.tooManyRows) else { throw error }
                return nil
            }
        }
        return page.map { WatchFrame(next: $0.next, events: $0.events) }
    }

    /// Keeps (2).
    private func deliver(_ page: Result<WatchFrame, HoldfastError>, to number: UInt64) {
        guard let watch = watches[number] else { return }
        watch.isReading = false
        // Keeps (4).
        switch watch.sink.connection?.refusal(of: watch.access).map({ .failure($0) }) ?? page {
        case .failure(let error):
            remove(number)
            end(watch, error)
        case .success(let page):
            // The first frame says where the watch stands, even without an event.
            if watch.owesFrame || !page.events.isEmpty {
                guard send(page, to: watch) else { break }
                watch.told = page.next
            }
            watch.next = page.next
            watch.owesFrame = false
            guard !watch.isBlocked, watches[number] != nil else { break }
            if page.next <= revision {
                read(watch)
            } else {
                sleeping.insert(number, of: watch.request.keys, in: watch.request.space)
            }
        }
        replies.flush()
    }

    /// Sends a page; false if it did not go out: then the watch has ended, or reads the page again when there is room.
    private func send(_ frame: WatchFrame, to watch: Watch) -> Bool {
        switch watch.sink {
        case .local(let take):
            take(.success(frame))
            return true
        case .connection(let connection, let id):
            guard connection.isWritable else {
                // Other watches of this connection have filled it. The page is read again when the connection accepts
                // bytes.
                watch.isBlocked = true
                return false
            }
            var writer = ByteWriter()
            frame.encode(into: &writer)
            let isSent = connection.send(.event, id: id, flags: .more) { $0.writeBytes(writer.bytes) }
            watch.isBlocked = !connection.isWritable
            if isSent { return true }
            if writer.bytes.count > TransportLimits.framePayloadBytesMax {
                // Pages end between revisions: this one revision is too long for a frame, now and later.
                remove(watch.number)
                end(watch, Self.tooLong(frame))
            } else {
                // The queue is full, so the socket takes nothing, and its next word is that it does again.
                watch.isBlocked = true
            }
            return false
        }
    }

    private static func tooLong(_ frame: WatchFrame) -> HoldfastError {
        let revision = frame.events.last?.kv.modRevision ?? frame.next
        return HoldfastError(
            .compacted,
            "Revision \(revision) changed more keys than one message holds. List the keys, and watch from revision "
                + "\(revision + 1)", details: ["earliest": String(revision + 1)])
    }

    private func end(_ watch: Watch, _ error: HoldfastError) {
        switch watch.sink {
        case .connection(let connection, let id):
            connection.send(.failure, id: id) { ErrorCodec.encode(error, into: &$0) }
        case .local(let take):
            take(.failure(error))
        }
    }
}
