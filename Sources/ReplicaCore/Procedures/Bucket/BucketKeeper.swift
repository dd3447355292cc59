/// Stores chunks in the bucket, deletes what it has marked, and checks the rest, whenever this node leads.
/// `Docs/Design/Bucket.md` gives the reasons.
///
/// Invariants:
/// 1. Every put has a name that was never used.
/// 2. An object is deleted only after the rows that are applied here have shown that it has no row and can get none.
/// 3. Apart from its hold, it puts and deletes nothing unless the record and the highest claim say that it is the owner.
/// 4. That may be wrong. So it deletes no object that another cluster holds, or that the record of a version keeps.
package struct BucketKeeper<Host: BucketServices>: Sendable {
    let host: Host
    private let ownSettings: BucketSettings
    let writers: RecordWriters

    var node: Host.Node { host.node }
    var settings: BucketSettings { ownSettings.following(node.state) }
    var milliseconds: UInt64 { node.now / 1_000_000 }
    /// False only for an old store or backup, until its feature version has risen. The leader's jobs wait for that.
    var hasMarks: Bool { node.state.featureVersion >= FeatureVersion.fifth }

    /// - Parameter writers: the same for all keepers of a node.
    package init(at host: Host, settings: BucketSettings, writers: RecordWriters) {
        (self.host, ownSettings, self.writers) = (host, settings, writers)
    }

    /// Runs until it is cancelled.
    package func run() async {
        await withTaskGroup(of: Void.self) { group in
            group.addTask { await keepStoring() }
            group.addTask { await keepForgetting() }
            group.addTask { await keepListing() }
            group.addTask { await keepReading() }
            group.addTask { await keepFinding() }
            group.addTask { await keepRecording() }
            group.addTask { await keepDeleting() }
            if settings.holds { group.addTask { await keepHolding() } }
        }
    }

    /// Calls `work` when this node begins to lead, when `reasons` change, and every `interval` milliseconds. After a
    /// failure it calls again soon, and says how many there were in a row.
    ///
    /// - Parameter rests: work that takes long is followed by a longer pause.
    func whileLeading(
        _ task: String, every interval: @autoclosure () -> UInt64, rests: Bool = false,
        reasons: (ReplicatedState, BucketRecord) -> [UInt64] = { _, _ in [] },
        work: (BucketRecord, _ failures: UInt64) async throws(Refusal) -> Void
    ) async {
        var (seen, due, failures) = ([UInt64](), UInt64(0), UInt64(0))
        var pause = settings.tickMilliseconds
        while await node.sleeps(.milliseconds(pause)) {
            let state = node.state
            // A status waits for a new leader's first look at the holds.
            pause = settings.tickMilliseconds * (state.bucket == nil ? 10 : 3)
            guard let term = node.ledTerm, let record = state.bucket, hasMarks else { continue }
            pause = settings.tickMilliseconds
            var now = [term, record.number, record.era, record.secrets.high, UInt64(state.featureVersion)]
            now += [record.isLeaving ? 1 : 0, record.isOwn ? 1 : 0, settings.graceMilliseconds]
            now += reasons(state, record)
            guard now != seen || milliseconds >= due else { continue }
            do throws(Refusal) {
                let begun = milliseconds
                try await work(record, failures)
                let time = rests ? milliseconds - begun : 0
                (seen, due, failures) = (
                    now, milliseconds + max(interval(), time < settings.lookMilliseconds * 4 ? 0 : time * 10), 0
                )
                pause = max(pause, min(time * 10, settings.lookMilliseconds / 6))
            } catch {
                failures += 1
                // Each try may leave an object, so the pause grows to a minute within a few hours.
                (seen, pause) = ([], settings.tickMilliseconds * min(failures * failures * 2, max(failures, 30), 600))
                node.log(failures == 2 ? .warning : .debug, "The leader cannot \(task) now.", ["reason": error.message])
            }
        }
    }

    /// Proposes a command. Returns false if it came too late, and so changed nothing.
    @discardableResult
    func propose(_ command: BucketCommand, _ record: BucketRecord) async throws(Refusal) -> Bool {
        let outcome = try await node.propose(.bucket(record.number, command), patience: .seconds(10))
        guard case .refused(let refusal) = outcome else { return true }
        guard refusal == .bucketChanged else { throw refusal }
        return false
    }

    /// Reads the rows of this bucket, with their own record. Throws if the cluster has left it: then every object would
    /// seem to have no row.
    func read<Value: Sendable>(
        _ record: BucketRecord, _ body: @escaping @Sendable (BucketRecord, borrowing any RowReader) throws -> Value
    ) async throws(Refusal) -> Value {
        let value = try await node.read { rows -> Value? in
            guard let now = try BucketRecord.read(from: rows), now.number == record.number else { return nil }
            return try body(now, rows)
        }
        guard let value else { throw .bucketChanged }
        return value
    }

    /// Returns the newest record, with the claims in the bucket, if this cluster still owns it. Keeps (3).
    @discardableResult
    func confirm(
        _ record: BucketRecord, _ bucket: any OpenBucket
    ) async throws(Refusal) -> (record: BucketRecord, claims: [BucketClaim]) {
        // First, so that a copy finds itself out while the bucket is down.
        let isCopy = try await host.isCopy(of: record)
        let claims = isCopy == true ? [record.ownClaim] : try await bucket.claims()
        // After the listing, because a newer leader may have written the claim.
        try await node.barrier(patience: .seconds(10))
        let now = try await read(record) { now, _ in now }
        guard node.leads else { throw .notLeader }
        guard now.takesChunks, now.era == record.era, now.url == record.url else { throw .bucketChanged }
        guard let highest = claims.max(), highest.era >= now.era else { throw .claimMissing }
        guard let isCopy else {
            throw Refusal(.unavailable, "The leader's directory was moved or copied, and too few other nodes answer.")
        }
        guard isCopy || highest > now.ownClaim || highest.random != now.claim else { return (now, claims) }
        try await propose(.disown(claim: now.claim), now)
        let why = isCopy ? "this cluster is a copy of another one" : "another cluster has written to it"
        node.log(.error, "This cluster only reads its bucket from now on, because \(why).", [:])
        throw .bucketChanged
    }

    // MARK: Forgetting

    /// Forgets the chunks of dead uploads. While the cluster leaves the bucket, this ends that instead.
    private func keepForgetting() async {
        // Nothing tells when a reader lets go of a freed chunk, and its grace period begins only after that.
        let interval = min(settings.lookMilliseconds * 2, settings.sweepMilliseconds)
        await whileLeading("clear the bucket", every: interval) { state, record in
            [state.applied.freedFloor, record.isLeaving ? milliseconds / (settings.tickMilliseconds * 5) : 0]
        } work: { record, _ throws(Refusal) in
            if let leaving = record.leaving { return try await close(record, leaving) }
            try await forgetUnnamed(record)
        }
    }

    /// Returns false if it has kept rows for a version whose record cannot be read.
    @discardableResult
    func forgetUnnamed(_ record: BucketRecord, writesRecords: Bool = true) async throws(Refusal) -> Bool {
        guard hasMarks else { return true }
        var (cursor, recorded, unreadable) = (RowKey.chunkLists.from, UInt64?.none, UInt64?.none)
        while let (rows, piece) = try await read(record, { [cursor] in try $0.unneeded(from: cursor, in: $1) }) {
            cursor = piece.key + [0]
            // Even a version that was only partly stored gets a record, so that it can be erased.
            if writesRecords, record.takesChunks, !rows.isEmpty,
                exchange(&recorded, with: piece.number) != piece.number,
                let version = try await version(of: piece.id, number: piece.number, record)
            {
                let fault = try await unlessUnreadable { () throws(Refusal) in
                    try await writeRecord(of: version, record, try await host.open(record))
                }
                if fault != nil { unreadable = piece.number }
            }
            // Its next record will need these rows. `keepRecording` reports the fault.
            if piece.number != unreadable { try await forget(rows, record) }
        }
        return unreadable == nil
    }

    /// Removes these rows unless something names their chunks.
    func forget(_ rows: [BucketRow], _ record: BucketRecord) async throws(Refusal) {
        for batch in rows.map(\.object.chunk).filter({ !host.isHeld($0) }).batches {
            try await propose(.forget(batch), record)
        }
    }

    private func close(_ record: BucketRecord, _ leaving: [UInt64]) async throws(Refusal) {
        let members = node.state.members.everyone
        for member in members where await !host.hasEverything(member, leaving: leaving) { return }
        guard try await propose(.close(generation: record.generation, nodes: members), record) else { return }
        node.log(.notice, "No node needs the bucket any more, so the cluster has left it.", [:])
    }
}

extension Refusal {
    /// False if the work only came too late.
    var isAboutBucket: Bool { code != .notLeader && self != .bucketChanged }

    static let writeLost = Refusal(.unavailable, "The bucket confirmed a write, but did not keep it. Check its server.")
    static let deletionLost = Refusal(
        .unavailable, "The bucket confirmed a deletion, but still lists the object. Check its server, and try again.")

    /// The bucket does not show whose it is. So nothing that it says about objects is believed.
    package static let claimMissing = Refusal(
        .unavailable,
        "The folder owners/ is missing from the bucket. Check its server. If it has lost its objects, run "
            + "'holdfast bucket set' again.")
}

extension Array where Element: Sendable {
    /// Pieces that fit into one command about the bucket.
    var batches: [[Element]] { pieces(of: Limits.bucketBatchMax) }

    func pieces(of size: Int) -> [[Element]] {
        stride(from: 0, to: count, by: size).map { Array(self[$0..<Swift.min($0 + size, count)]) }
    }

    /// Calls `body` for every element, at most `window` at a time, and begins no call after one has failed.
    func gather<Value: Sendable>(
        window: Int, _ body: @escaping @Sendable (Element) async throws(Refusal) -> Value?
    ) async -> (values: [Value], failure: Refusal?) {
        await withTaskGroup(of: Result<Value?, Refusal>.self) { group in
            var (values, failure, rest) = ([Value](), Refusal?.none, self[...])
            func begin() {
                guard failure == nil, let element = rest.popFirst() else { return }
                group.addTask {
                    do throws(Refusal) { return .success(try await body(element)) } catch { return .failure(error) }
                }
            }
            for _ in 0..<window { begin() }
            while let result = await group.next() {
                switch result {
                case .success(let value): if let value { values.append(value) }
                case .failure(let error): failure = failure ?? error
                }
                begin()
            }
            return (values, failure)
        }
    }
}
