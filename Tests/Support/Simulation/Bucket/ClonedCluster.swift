internal import ReplicaCore

/// An image of a node's disk that runs beside the cluster, as a cluster of one. It has no way to know that. It frees
/// versions, erases and purges with the product's own `BucketKeeper`.
///
/// It ends with the process whose timers it borrows, and before either cluster's silence passes the end of the guarantee.
/// It is `Sendable` because everything in a world runs on one thread.
final class ClonedCluster: Services, @unchecked Sendable {
    typealias Hash = QuickHash

    private let lender: SimulatedServices
    private unowned let bucket: SimulatedBucket
    private let url: String
    private let born: Instant
    private var rows: SimulatedRows
    private var applier: Applier
    private var hasEnded = false
    private var heldAt: Instant?
    /// The objects that both clusters needed when this one first made itself known.
    private var protected: [String: ChunkID] = [:]
    let files: Set<ChunkID>

    init(of process: Process, url: String, bucket: SimulatedBucket) throws(RowError) {
        (lender, self.bucket, self.url, born) = (process.services, bucket, url, process.world.now)
        (rows, files) = (process.rows, Set(process.node.chunks.all))
        applier = try Applier(loading: process.rows)
    }

    var runs: Bool {
        guard !hasEnded, lender.ended == nil else { return false }
        let (now, times) = (lender.world.now, bucket.places[url]?.heldAt ?? [])
        let grace = bucket.settings.graceMilliseconds * 1_000
        // Until the original has renewed its hold, this cluster takes that hold for its own.
        let isKnown = times.count { $0 > born } >= 2
        let isSilent = now - (times.last ?? 0) >= grace || now - (heldAt ?? born) >= grace
        hasEnded = lender.world.isCalm || isSilent || !isKnown && now - born >= 2_000_000
        return !hasEnded
    }

    func begin() {
        let host = BucketHost(node: self, timers: lender, bucket: bucket)
        host.start()
        lender.run { [self] () throws(Refusal) in
            while await sleeps(.milliseconds(700)) {
                let all = try await read { try ModelReader.list(at: ReadPoint(AppliedState(loading: $0)), rows: $0) }
                for model in all where model.record.state != .freed && bucket.dice.chance(perMille: 400) {
                    _ = try propose(.deletion(Deletion(model.name, [model.version], to: .freed)), patience: .zero)
                }
            }
        }
    }

    func noteHold() {
        guard runs, exchange(&heldAt, with: lender.world.now) == nil, bucket.newest.record?.url == url else { return }
        for (chunk, name) in bucket.newest.names where objectName(of: chunk) == name { protected[name] = chunk }
    }

    func needs(_ name: String) -> Bool {
        guard runs, let chunk = protected[name], objectName(of: chunk) == name else { return false }
        return (try? Pins.isPinned(chunk, at: applier.readPoint, rows: rows)) == true
    }

    private func objectName(of chunk: ChunkID) -> String? {
        (try? applier.bucket?.row(of: chunk, in: rows)).map { SimulatedBucket.name(of: $0.object) }
    }

    // MARK: Services

    var state: ReplicatedState { applier.replicated }
    var ledTerm: UInt64? { runs ? applier.state.term + 1 : nil }
    var clocks: ClockReading { lender.clocks }

    func sleeps(_ time: Duration) async -> Bool { await lender.sleeps(time) && runs }
    func start(_ work: @escaping @Sendable () async -> Void) -> Task<Void, Never> { lender.start(work) }
    func barrier(patience: Duration) throws(Refusal) { try requireLeader() }
    func log(_ level: LogLevel, _ message: String, _ facts: [String: String]) {
        lender.log(level, "its clone: " + message, facts)
    }

    func read<Value: Sendable>(_ body: @escaping @Sendable (borrowing any RowReader) throws -> Value)
        async throws(Refusal) -> Value
    {
        try checked { try body(rows) }
    }

    func propose(_ command: Command, patience: Duration) throws(Refusal) -> Outcome {
        try checked {
            var payload: [UInt8] = []
            EntryPayload.append(Envelope(time: lender.world.now / 1_000, command: command), to: &payload)
            let entry = CommittedEntry(
                index: applier.state.index + 1, term: applier.state.term, content: .normal(payload))
            return try rows.apply([entry], with: &applier).outcomes[0].outcome
        }
    }

    private func checked<Value>(_ body: () throws -> Value) throws(Refusal) -> Value {
        try requireLeader()
        do {
            return try body()
        } catch {
            lender.world.fail("a clone cannot use its rows: \(error)")
            throw .stopping
        }
    }
}
