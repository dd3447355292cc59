/// Stores chunks in the bucket, deletes what nothing names, and checks the rest, whenever this node leads.
/// `Docs/Design/Bucket.md` gives the reasons.
///
/// Invariants:
/// 1. Every put has a name that was never used.
/// 2. An object is deleted only after the rows that are applied here have shown that it has no row and can get none.
/// 3. Nothing is put or deleted unless the record and the bucket's highest claim say that this cluster owns it.
package struct BucketKeeper<Host: BucketServices>: Sendable {
    let host: Host
    let settings: BucketSettings

    var node: Host.Node { host.node }
    private var milliseconds: UInt64 { node.now / 1_000_000 }

    package init(at host: Host, settings: BucketSettings) { (self.host, self.settings) = (host, settings) }

    /// Runs until it is cancelled.
    package func run() async {
        await withTaskGroup(of: Void.self) { group in
            group.addTask { await keepStoring() }
            group.addTask { await keepForgetting() }
            group.addTask { await keepListing() }
            group.addTask { await keepReading() }
        }
    }

    /// Calls `work` when this node begins to lead, when `reasons` change, and every `interval` milliseconds. After a
    /// failure it calls again soon, and says how many there were in a row.
    func whileLeading(
        _ task: String, every interval: UInt64, reasons: (ReplicatedState, BucketRecord) -> [UInt64] = { _, _ in [] },
        work: (BucketRecord, _ failures: UInt64) async throws(Refusal) -> Void
    ) async {
        var (seen, due, failures) = ([UInt64](), UInt64(0), UInt64(0))
        var pause = settings.tickMilliseconds
        while await node.sleeps(.milliseconds(pause)) {
            let state = node.state
            pause = settings.tickMilliseconds * 10
            guard let term = node.ledTerm, let record = state.bucket else { continue }
            pause = settings.tickMilliseconds
            let now = [term, record.number, record.era, record.isLeaving ? 1 : 0] + reasons(state, record)
            guard now != seen || milliseconds >= due else { continue }
            do throws(Refusal) {
                try await work(record, failures)
                (seen, due, failures) = (now, milliseconds + interval, 0)
            } catch {
                failures += 1
                (seen, pause) = ([], settings.tickMilliseconds * min(failures * failures * 2, 30))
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
        let claims = try await bucket.claims()
        // After the listing, because a newer leader may have written the claim.
        try await node.barrier(patience: .seconds(10))
        let now = try await read(record) { now, _ in now }
        guard node.leads else { throw .notLeader }
        guard now.takesChunks, now.era == record.era, now.url == record.url else { throw .bucketChanged }
        guard let highest = claims.max(), highest.era >= now.era else { throw .claimMissing }
        guard let isCopy = try await host.isCopy(of: now) else {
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
        // What a former leader has not deleted, the next listing finds.
        var doomed: [BucketObject] = []
        var number: UInt64 = 0
        await whileLeading("clear the bucket", every: settings.lookMilliseconds * 2) { state, record in
            [state.applied.freedFloor, record.isLeaving ? milliseconds / (settings.tickMilliseconds * 5) : 0]
        } work: { record, _ throws(Refusal) in
            if let leaving = record.leaving { return try await close(record, leaving) }
            if exchange(&number, with: record.number) != record.number { doomed = [] }
            var cursor = RowKey.chunkLists.from
            try await delete(&doomed, record)
            while let found = try await read(record, { [cursor] in try $0.unneeded(from: cursor, in: $1) }) {
                cursor = found.next
                try await forget(found.rows, record, doomed: &doomed)
            }
        }
    }

    /// Removes these rows unless something names their chunks, and deletes their objects.
    func forget(_ rows: [BucketRow], _ record: BucketRecord, doomed: inout [BucketObject]) async throws(Refusal) {
        for batch in rows.map(\.object).filter({ !host.isHeld($0.chunk) }).batches {
            try await propose(.forget(batch.map(\.chunk)), record)
            // Keeps (2).
            doomed += try await read(record) { now, rows in
                var gone: [BucketObject] = []
                for object in batch where try now.row(of: object.chunk, in: rows) == nil { gone.append(object) }
                return gone
            }
            try await delete(&doomed, record)
        }
    }

    private func delete(_ doomed: inout [BucketObject], _ record: BucketRecord) async throws(Refusal) {
        if !record.isOwn { doomed = [] }
        guard !doomed.isEmpty else { return }
        let bucket = try await host.open(try await read(record) { now, _ in now })
        try await confirm(record, bucket)
        try await bucket.delete(doomed.map { bucket.name(of: $0) })
        doomed = []
    }

    private func close(_ record: BucketRecord, _ leaving: [UInt64]) async throws(Refusal) {
        let members = node.state.members.everyone
        for member in members where await !host.hasEverything(member, leaving: leaving) { return }
        guard try await propose(.close(generation: record.generation, nodes: members), record) else { return }
        node.log(.notice, "Every node has all models on its disk, so the cluster has left its bucket.", [:])
    }
}

extension Refusal {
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
