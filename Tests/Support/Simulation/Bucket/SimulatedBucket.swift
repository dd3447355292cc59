internal import ReplicaCore

/// The S3 server of a world, and what the world knows about its use. It loses, repeats and delays puts and deletions, is
/// down now and then, and sometimes denies an object that it has. It never loses an object that it has taken.
final class SimulatedBucket {
    /// One prefix. A cluster that has left its bucket gets a new one.
    struct Place {
        var objects: [String: BucketObject] = [:]
        var everPut: Set<BucketObject> = []
        var claims: [String: BucketClaim] = [:]
        var documents: [String: [UInt8]] = [:]
        /// When the cluster has renewed its hold.
        var heldAt: [Instant] = []
    }

    var dice: Dice
    var places: [String: Place] = [:]
    var downUntil: Instant = 0
    /// How often a change goes wrong in each of its ways, and how late it may be.
    let faultsPerMille: Int
    let lateness: UInt64
    /// How often a request takes long. With many of these, few purges end before the next fault.
    let slowPerMille: Int
    let settings: BucketSettings
    /// Whether the operator leaves the bucket now and then.
    let isLeft: Bool
    /// False from a recovery or a restore until the operator takes the bucket over.
    var mayChange = true
    /// The highest applied index, with its record and the names of the objects that have rows.
    private(set) var newest: (index: UInt64, record: BucketRecord?, names: [ChunkID: String]) = (0, nil, [:])
    /// Older rows, from which the cluster may be restored.
    var backup: SimulatedRows?
    let hasClones: Bool
    var clone: ClonedCluster?
    var tally = BucketTally()

    init(seed: UInt64) {
        var dice = Dice(seed: mix(0xB0C_4E7, seed))
        faultsPerMille = dice.pick([20, 80, 200])
        lateness = dice.pick([500_000, 4_000_000, 15_000_000])
        slowPerMille = dice.pick([3, 10, 100])
        isLeft = dice.chance(perMille: 200)
        var settings = BucketSettings()
        settings.delayMilliseconds = dice.pick([200, 2_000])
        settings.checkMilliseconds = dice.pick([1_000, 4_000, 12_000])
        settings.readBytesPerSecond = 1 << 20
        (settings.tickMilliseconds, settings.lookMilliseconds) = (150, 1_000)
        (settings.window, settings.batch) = (2, dice.pick([1, 3]))
        settings.graceMilliseconds = dice.pick([4_000, 8_000])
        hasClones = dice.chance(perMille: 500)
        (self.settings, self.dice) = (settings, dice)
    }

    static func name(of object: BucketObject) -> String {
        "\(object.chunk.word3).\(object.generation).\(object.random).\(hash(object.chunk.bytes))"
    }
    static func hash(_ bytes: [UInt8]) -> UInt64 { bytes.withUnsafeBytes { mix(1, bytes: $0) } }
    static func name(of claim: BucketClaim) -> String { "owner.\(claim.era).\(claim.random).\(claim.progress)" }

    func has(_ object: BucketObject, in record: BucketRecord) -> Bool {
        places[record.url]?.objects[Self.name(of: object)] != nil
    }

    func take(_ rows: SimulatedRows, record: BucketRecord?, at index: UInt64) {
        newest.index = index
        guard exchange(&newest.record, with: record) != record else { return }
        let page = (try? record?.page(from: .zero, limit: .max, in: rows)) ?? []
        newest.names = Dictionary(uniqueKeysWithValues: page.map { ($0.object.chunk, Self.name(of: $0.object)) })
    }

    /// Whether the newest rows lead to an object with the chunk.
    func has(_ chunk: ChunkID) -> Bool {
        guard let url = newest.record?.url, let name = newest.names[chunk] else { return false }
        return places[url]?.objects[name] != nil
    }

    /// Whether these rows lead to an object with the chunk.
    func has(_ chunk: ChunkID, by rows: SimulatedRows) -> Bool {
        guard let record = try? BucketRecord.read(from: rows), let row = try? record.row(of: chunk, in: rows) else {
            return false
        }
        return has(row.object, in: record)
    }
}

/// What has happened around a bucket, for whoever asks whether the storms reach what they are about.
package struct BucketTally: Sendable {
    package var puts = 0
    package var deletions = 0
    package var lateChanges = 0
    package var evictions = 0
    package var takeOvers = 0
    package var restores = 0
    package var leavings = 0
    package var clones = 0
    /// Objects that a purge has spared for another cluster.
    package var held = 0
}

extension World {
    /// Nil without a bucket.
    package var bucketTally: BucketTally? { bucket?.tally }

    /// Whether a node has a chunk on its disk, or could read it from the bucket once it has applied everything.
    func holds(_ chunk: ChunkID, at id: UInt64) -> Bool {
        node(id).chunks.holds(chunk) || bucket?.has(chunk) == true
    }

    /// Why the bucket is not at rest: in the end it has every kept version, and after a purge nothing else.
    func objection(ofBucketAt leader: Process) -> String? {
        guard let bucket else { return nil }
        guard let record = leader.applier.bucket, record.takesChunks else { return "the cluster owns no bucket" }
        guard let waiting = try? record.waitingUploads(open: [], in: leader.rows),
            let rows = try? record.page(from: .zero, limit: .max, in: leader.rows)
        else { return "the rows of the bucket cannot be read" }
        if let first = waiting.first { return "the bucket lacks upload \(first.id)" }
        if let unnamed = rows.first(where: { !leader.isNamed($0.object.chunk) }) {
            return "chunk \(unnamed.object.chunk.word3) has a row and no name"
        }
        if record.objects != rows.count || record.doubted != rows.count(where: \.isDoubted) {
            return "the sums are wrong"
        }
        // An inherited object is no reason to give up a second copy.
        let inherited = Set(rows.filter { !record.counts($0, since: nil) }.map(\.object.chunk))
        // Until an orphan is dropped, its record keeps every copy of its chunks.
        guard let orphaned = try? Self.orphanedChunks(in: leader.rows) else { return "the orphans cannot be read" }
        // An unfinished push may name a chunk whose row has gone. Its object may be the only copy, so a purge spares it.
        guard let pushed = try? Self.chunksOfOpenUploads(at: leader) else { return "the open uploads cannot be read" }
        let spared = inherited.union(orphaned).union(Set(pushed).subtracting(rows.map(\.object.chunk)))
        let strays = Set((bucket.places[record.url]?.objects ?? [:]).filter { !spared.contains($1.chunk) }.keys)
            .subtracting(rows.map { SimulatedBucket.name(of: $0.object) })
        return strays.min().map { "object \($0) has no row" }
    }

    private static func chunksOfOpenUploads(at leader: Process) throws -> [ChunkID] {
        try leader.applier.replicated.uploads.all.flatMap {
            try ModelReader.chunks(of: $0.id, number: $0.number, from: 0, limit: .max, rows: leader.rows).map(\.id)
        }
    }

    private static func orphanedChunks(in rows: SimulatedRows) throws -> [ChunkID] {
        let state = try AppliedState(loading: rows)
        let listed = Set(try ModelReader.list(at: ReadPoint(state), rows: rows).map(\.record.upload))
        return try ModelReader.kept(at: state, rows: rows).map(\.record).filter { !listed.contains($0.upload) }
            .flatMap { try ModelReader.chunks(of: $0, rows: rows) }
    }

    /// Gives a survivor the rows of an older backup and the chunks of its versions, as a restore does.
    func restore(_ node: SimulatedNode, from backup: SimulatedRows) throws {
        var rows = backup
        let state = try AppliedState(loading: rows)
        var record = try BucketRecord.read(from: rows)
        node.chunks = ChunkShelf()
        for (version, _) in try ModelReader.kept(at: state, rows: rows) {
            // The backup leaves some versions out, whose chunks are then only in the bucket.
            if bucket?.dice.chance(perMille: 250) == true { continue }
            let list = try ModelReader.chunks(
                of: version.upload, number: version.uploadNumber, from: 0, limit: .max, rows: rows)
            for chunk in list { node.chunks.insert(chunk.id) }
            var batch = WriteBatch()
            try record?.release(list.map(\.id), in: rows, into: &batch)
            try rows.write(batch)
        }
        try replaceDisk(of: node, with: rows)
        bucket?.tally.restores += 1
    }

    /// A new cluster answers only for the versions that need nothing from the former owner's objects.
    func inheritBucket(_ node: SimulatedNode) throws {
        guard let bucket else { return }
        let (rows, state) = (node.durableRows, try AppliedState(loading: node.durableRows))
        let record = try BucketRecord.read(from: rows)
        (bucket.mayChange, bucket.backup) = (false, nil)
        bucket.take(rows, record: record, at: state.index)
        checks.published = PublishedChunks()
        for model in try ModelReader.list(at: ReadPoint(state), rows: rows) where model.record.state != .freed {
            let chunks = try ModelReader.chunks(
                of: model.record.upload, number: model.record.uploadNumber, from: 0, limit: .max, rows: rows
            ).map(\.id)
            checks.published.publish(
                model, chunks: try chunks.filter { try node.chunks.holds($0) && record?.row(of: $0, in: rows) == nil })
        }
    }
}

extension Climate {
    /// Models are pushed, and half of the worlds lose their quorum.
    mutating func prepareForBucket(seed: UInt64) {
        (pushers, hasModels, clients) = (2, true, 1)
        (thinkTime, careGap) = (200_000, min(careGap, 1_000_000))
        if seed.isMultiple(of: 2), !kinds.contains(.recovery) { kinds.append(.recovery) }
        // A recovery every few seconds would leave no time to store anything.
        if kinds.contains(.recovery) { faultGap = max(faultGap, 2_000_000) }
    }
}
