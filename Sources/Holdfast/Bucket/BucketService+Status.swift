internal import ChunkReplication
internal import NIOCore
internal import ReplicaCore
internal import Synchronization

/// What a member says about its cache.
struct BucketReport: Codable, Sendable {
    var node: BucketStatus.Node
    var roomBytes: UInt64
    var packs: Bool
    var isCopy: Bool?
    var broughtBack: [UInt64]?
    /// Only the present leader sets the next three fields. A follower does not know them, even if it has led before.
    var hasOutdatedRecords: Bool?
    var recordedRevision: UInt64?
    var holdTrouble: String?
}

// What the cluster says about its bucket.
extension BucketService {
    /// What this node says of itself.
    var report: BucketReport {
        let (chunks, state) = (node.chunks, state.withLock { $0 })
        var report = BucketReport(
            node: BucketStatus.Node(
                id: node.commands.node, answers: true, cacheBytes: chunks.cache.bytes,
                cacheBytesMax: cacheBytes.map { UInt64($0) }, reads: chunks.figures.cacheReads,
                bucketReads: chunks.figures.bucketReads, trouble: obstacle ?? readTrouble),
            roomBytes: space.roomBytes, packs: chunks.keeper.form() == .packed, isCopy: state.isCopy,
            broughtBack: broughtBack)
        if node.leads {
            report.recordedRevision = keeper.recordedRevision
            report.hasOutdatedRecords =
                keeper.hasOutdatedRecords || areRecordsUnknown && node.state.bucket?.objects != 0
        }
        if case .failure(let error) = renewal { report.holdTrouble = error.message }
        return report
    }

    /// Until a new leader has listed the records, it does not know what the last one has left undone.
    private var areRecordsUnknown: Bool {
        node.leads && node.state.bucket?.takesChunks == true && keeper.recordedRevision == nil
    }

    /// Whether the leader among these members has brought the records of all changed versions up to date.
    private func areRecordsCurrent(by reports: [BucketReport]) async throws(HoldfastError) -> Bool {
        guard Set(reports.compactMap(\.hasOutdatedRecords)) == [false], let record = node.state.bucket else {
            return false
        }
        // Even a cluster without objects may have deleted a version that the bucket still lists.
        let revision = reports.compactMap(\.recordedRevision).min() ?? 0
        return try await node.answering { () throws(ReplicaCore.Refusal) in
            try await !keeper.hasChangedVersions(after: revision, record)
        }
    }

    /// Why this node cannot finish the present leaving.
    private var obstacle: String? {
        state.withLock { $0.obstacle }.flatMap { $0.leaving == node.state.bucket?.leaving ? $0.reason : nil }
    }

    /// A restored cluster that has everything on its disks does not miss the key.
    private var readTrouble: String? { node.state.bucket.flatMap { $0.isOwn || $0.objects > 0 ? link.trouble : nil } }

    /// Nil if the member does not answer.
    func report(of member: UInt64) async -> BucketReport? {
        if member == node.commands.node { return report }
        return try? await peers.ask(member, BucketRequests.node, Nothing(), deadline: .now() + .seconds(1))
    }

    /// The reports of the members that answer.
    func reports() async -> [UInt64: BucketReport] {
        await withTaskGroup(of: (UInt64, BucketReport?).self) { group in
            for member in node.state.members.everyone { group.addTask { (member, await self.report(of: member)) } }
            return await group.reduce(into: [:]) { $0[$1.0] = $1.1 }
        }
    }

    /// Nil without a bucket.
    func status() async throws(HoldfastError) -> BucketStatus? {
        try await node.replica.barrier(deadline: .now() + .seconds(10))
        guard node.state.bucket != nil else { return nil }
        // A short command has not looked yet.
        if node.state.members.everyone.count == 1 {
            if node.chunks.cache.bytes == nil { try await node.chunks.cache.look() }
            let end = NIODeadline.now() + .seconds(2)
            while areRecordsUnknown, state.withLock({ $0.recordingFailure }) == nil, .now() < end,
                await node.sleeps(.milliseconds(10))
            {}
        }
        let reports = await reports()
        let waiting = try await waitingBytes(areRecordsCurrent: areRecordsCurrent(by: Array(reports.values)))
        guard let record = node.state.bucket else { return nil }
        let ledger = try await node.answering { () throws(ReplicaCore.Refusal) in
            try await node.read { try record.ledger(in: $0) }
        }
        var status = BucketStatus(
            url: record.url, isOwn: record.isOwn, isLeaving: record.isLeaving, objects: record.objects,
            bytes: record.rawBytes, storedBytes: record.storedBytes, waitingBytes: waiting,
            delayMilliseconds: settings.delayMilliseconds, badObjects: record.doubted,
            trouble: record.trouble.isEmpty ? nil : record.trouble,
            listedMilliseconds: record.listedAt == 0 ? nil : record.listedAt,
            readRoundSeconds: settings.readPercent == 0
                ? 0 : max(record.storedBytes, record.objects << 18) / settings.readBytesPerSecond,
            nodes: node.state.members.everyone.map { reports[$0]?.node ?? BucketStatus.Node(id: $0, answers: false) })
        (status.markedObjects, status.markedBytes) = record.isOwn ? (ledger.markedObjects, ledger.markedBytes) : (0, 0)
        (status.graceMilliseconds, status.scrubPercent) = (settings.graceMilliseconds, settings.readPercent)
        status.scrubBytesPerMonth = settings.scrubBytesPerMonth(of: record.storedBytes + waiting)
        status.scrubBytesPerMonthAtTerabyte = settings.scrubBytesPerMonth(of: 1_000_000_000_000)
        status.holds = ledger.renewal.others.map {
            BucketStatus.Hold(id: BucketHold.label($0.id), isSilent: $0.isSilent(at: ledger.clock))
        }
        status.holdTrouble = reports.values.compactMap(\.holdTrouble).first
        return status
    }

    /// The bytes of the chunks that the bucket lacks. After a limit, whole versions count without a look.
    private func waitingBytes(areRecordsCurrent: Bool) async throws(HoldfastError) -> UInt64 {
        let (keeper, open) = (node.chunks.keeper, node.state.uploads.all)
        let uploads = try await keeper.readers.run { () throws(HoldfastError) in
            try keeper.bucketRows { try $0.waitingUploads(open: open, in: $1) } ?? []
        }
        var (sum, seen) = (UInt64(0), Set<ChunkID>())
        for upload in uploads {
            guard seen.count < ChunkLimits.rowsPage * 4 else {
                sum += min(upload.bytes, 1 << 44)
                continue
            }
            var next: UInt64? = 0
            while let first = next {
                let page = try await keeper.readers.run { () throws(HoldfastError) in
                    try keeper.rows {
                        try ModelReader.chunks(
                            of: upload.id, number: upload.number, from: first, limit: ChunkLimits.surveyPage, rows: $0)
                    }
                }
                next = page.last.map { $0.ordinal + 1 }
                let new = page.map(\.id).filter { seen.insert($0).inserted }
                sum += try await keeper.readers.run { () throws(HoldfastError) in
                    try keeper.bytesOutsideBucket(of: new, since: upload.revision)
                }
            }
        }
        // A version also waits for its record.
        guard let record = node.state.bucket, record.takesChunks else { return sum }
        var versions = uploads.count { $0.revision != nil }
        versions += try await node.answering { () throws(ReplicaCore.Refusal) -> Int in
            try await node.read { try record.awaitingRecords(in: $0).count }
        }
        if !areRecordsCurrent { versions = max(versions, 1) }
        return max(sum, UInt64(versions) * Self.recordBytesMin)
    }

    private static let recordBytesMin: UInt64 = 500

    /// What the leader's last renewal of its hold has shown.
    var holdConditions: [Condition] {
        guard let record = node.state.bucket else { return [] }
        switch renewal {
        case .success(let ledger) where ledger.renewal.others.contains { !$0.isSilent(at: ledger.clock) }:
            if let hold = ledger.renewal.others.first(where: { !$0.isReadable }) {
                return [
                    Condition(
                        .bucketShared, node: nil, BucketHold.warning(unreadable: hold.id), "holdfast bucket status")
                ]
            }
            let text =
                "Another cluster uses this bucket too, such as a clone or a restored copy. Nothing is deleted there that "
                + "either may need."
            return [Condition(.bucketShared, node: nil, text, "holdfast bucket status")]
        case .failure(let error)
        where record.trouble.isEmpty && readTrouble == nil && (record.isOwn || record.objects > 0):
            let text =
                "The leader cannot renew its hold in the bucket, so another cluster may delete what this one needs. "
            return [Condition(.bucketNotHeld, node: nil, text + error.message, "holdfast bucket status")]
        default: return []
        }
    }

    /// Says that the bucket still lists a deleted version.
    static func warning(unrecorded name: String) -> String {
        "An import would bring \(name) back, because another owner or a clone may have undone its deletion. Undelete it, "
            + "or delete it with --now."
    }

    /// What is wrong with the bucket. Only the leader speaks for the cluster.
    var conditions: [Condition] {
        guard let record = node.state.bucket else { return [] }
        var found: [Condition] = []
        func add(
            _ kind: ConditionFacts.Kind, node: UInt64? = nil, _ text: String,
            _ command: String = "holdfast bucket status"
        ) {
            found.append(Condition(kind, node: node, text, command))
        }
        if let trouble = readTrouble, record.trouble.isEmpty {
            let own = node.commands.node
            add(
                .bucketUnavailable, node: own,
                "Node \(own) cannot read the bucket, so it serves only cached models. \(trouble)")
        } else if record.trouble.isEmpty, link.trouble == nil, !node.looks.evicted.areReadable {
            let own = node.commands.node
            add(
                .bucketUnavailable, node: own, "Node \(own) reaches the bucket, but cannot read some of its objects.",
                "holdfast bucket check --all")
        } else if let obstacle {
            let own = node.commands.node
            add(.bucketUnavailable, node: own, "Node \(own) cannot fetch all models to leave the bucket. \(obstacle)")
        }
        guard node.leads else { return found }
        if !record.trouble.isEmpty {
            add(
                .bucketUnavailable,
                "The leader cannot store chunks in the bucket, so new ones fill the disks. \(record.trouble)")
        }
        if let reason = state.withLock({ $0.sweepFailure }), found.isEmpty {
            add(.bucketGrowing, "The leader cannot delete what is due in the bucket. \(reason)")
        }
        let delay = keeper.isRecordOverdue ? "Some of them may have waited for over a minute." : nil
        if let reason = state.withLock({ $0.recordingFailure }) ?? delay, found.isEmpty {
            add(.bucketUnavailable, "The leader cannot update the bucket's records, which an import needs. \(reason)")
        }
        if let (reason, time) = link.listingFailure, found.isEmpty, !record.isLeaving,
            time >= record.listedAt + settings.checkMilliseconds
        {
            add(
                .bucketUnavailable, "The leader cannot list the bucket, so it cannot find lost objects. \(reason)",
                "holdfast bucket check")
        }
        if let name = keeper.unrecordedDeletions.first, found.isEmpty {
            add(.bucketGrowing, Self.warning(unrecorded: name), "holdfast model undelete \(name)")
        }
        if let rule = state.withLock({ $0.expiringRule }) {
            add(
                .bucketExpiring,
                "The lifecycle rule \(rule) expires the objects in the bucket, so its server will delete models. Remove "
                    + "that rule, and then check the bucket.", "holdfast bucket check")
        }
        if record.doubted > 0 {
            add(
                .bucketDamaged,
                "Objects in the bucket are missing, damaged or archived: \(record.doubted). The leader stores again what "
                    + "a node, the other site or a backup has.")
        } else if let (url, names) = state.withLock({ $0.damagedVersions }), url == record.url, record.isOwn,
            !names.isEmpty
        {
            add(
                .bucketDamaged, "The last full check found damage in the bucket's copy of \(SiteService.list(names)).",
                "holdfast bucket check --all")
        }
        if record.isLeaving {
            add(.bucketLeaving, "The cluster is leaving its bucket. Every node fetches all models.")
        } else if !record.isOwn {
            add(
                .bucketReadOnly,
                "This cluster only reads its bucket, because it is a copy or another one owns it. New models stay on "
                    + "its disks.")
        }
        return found + holdConditions
    }
}
