internal import RaftCore
internal import ReplicaCore

// A node's cache, and the operator of a bucket. Which row counts, and all that the leader does, is the product's own.
extension Process {
    /// Whether this node may vouch for a chunk; `revision` is as in `BucketRecord.counts`.
    func isSafe(_ chunk: ChunkID, since revision: UInt64?) -> Bool {
        node.chunks.holds(chunk) || hasCountingRow(chunk, since: revision)
    }

    private func hasCountingRow(_ chunk: ChunkID, since revision: UInt64?) -> Bool {
        read(nil) { rows throws(RowError) in try applier.bucket?.countingRow(of: chunk, since: revision, in: rows) }
            != nil
    }

    /// Whether this node could give the bytes of a chunk without its peers.
    func canRead(_ chunk: ChunkID) -> Bool { node.chunks.holds(chunk) || world.bucket?.has(chunk, by: rows) == true }

    /// The chunks that have a row and a name, and no file here.
    func evictedChunks() -> [ChunkID] {
        read([]) { rows throws(RowError) in try applier.bucket?.page(from: .zero, limit: .max, in: rows) ?? [] }
            .map(\.object.chunk).filter { isNamed($0) && !node.chunks.holds($0) }
    }

    func careForBucket() {
        guard let bucket = world.bucket else {
            // A site without a bucket must rise too, or it cannot follow the refs of the other one.
            let mustRise = world.sites?.worlds.contains { $0.bucket != nil } == true
            if mustRise, raft.role == .leader, applier.featureVersion < FeatureVersion.known {
                submit(.raiseFeatures(to: FeatureVersion.known))
            }
            return
        }
        if raft.role == .leader { operate(bucket) }
        guard let record = applier.bucket else { return }
        if bucket.hasClones, bucket.clone?.runs != true, !world.isCalm, record.takesChunks, record.objects > 0,
            bucket.dice.chance(perMille: 150)
        {
            bucket.clone = read(nil) { _ throws(RowError) in
                try ClonedCluster(of: self, url: record.url, bucket: bucket)
            }
            bucket.clone?.begin()
            bucket.tally.clones += 1
            world.note { "a clone of node \(self.id) starts" }
        }
        // A reader brings an evicted chunk back.
        for chunk in evictedChunks() where record.isLeaving || bucket.dice.chance(perMille: 50) { fetch(chunk) }
        guard record.takesChunks, appliedIndex >= startIndex, !world.isCalm else { return }
        for chunk in node.chunks.all where bucket.dice.chance(perMille: 600) {
            guard !fetching.contains(chunk), hasCountingRow(chunk, since: nil) else { continue }
            node.chunks.remove(chunk)
            bucket.tally.evictions += 1
            world.checkUnlinked(chunk, self)
        }
        if bucket.dice.chance(perMille: 200) { tell(.hurry(node.chunks.all), record) }
    }

    private func tell(_ command: BucketCommand, _ record: BucketRecord?) {
        submit(.bucket(record?.number ?? 0, command))
    }

    private func submit(_ command: Command) {
        world.leaderProcess(knownTo: self)?.propose(Envelope(time: 0, command: command).encoded(), .nobody)
    }

    private func operate(_ bucket: SimulatedBucket) {
        guard appliedIndex >= bucket.newest.index, appliedIndex == raft.lastIndex || world.isCalm else { return }
        guard applier.featureVersion == FeatureVersion.known else {
            return submit(.raiseFeatures(to: FeatureVersion.known))
        }
        if applier.lineage != nil, bucket.dice.chance(perMille: 60) { bucket.backup = rows }
        deleteWhatIsLost()
        let record = applier.bucket
        if let record, record.takesChunks {
            if bucket.isLeft, !world.isCalm, bucket.dice.chance(perMille: 30) {
                bucket.tally.leavings += 1
                tell(.leave, record)
            }
        } else if record?.isLeaving != true,
            world.isCalm || bucket.dice.chance(perMille: bucket.clone?.runs == true ? 50 : 300)
        {
            let url = record?.url ?? "place-\(bucket.places.count)"
            let era = max(bucket.places[url]?.claims.values.max()?.era ?? 0, record?.era ?? 0) + 1
            let claim = BucketClaim(era: era, random: bucket.dice.next())
            bucket.places[url, default: .init()].claims[SimulatedBucket.name(of: claim)] = claim
            bucket.mayChange = true
            if record != nil { bucket.tally.takeOvers += 1 }
            tell(.set(url: url, secrets: .zero, claim: claim), record)
        }
    }

    /// A recovery or a restore may have lost chunks for good. The operator then gives their versions and uploads up.
    private func deleteWhatIsLost() {
        guard !world.recoveredThrough.isEmpty else { return }
        let objects = applier.bucket.flatMap { world.bucket?.places[$0.url]?.objects.values.map(\.self) } ?? []
        func isLost(_ upload: UploadID, _ number: UInt64) -> Bool {
            list(upload, number, from: 0, limit: .max).contains { chunk in
                !applier.members.everyone.contains { !world.node($0).isGone && world.holds(chunk.id, at: $0) }
                    && !objects.contains { $0.chunk == chunk.id }
            }
        }
        for model in models()
        where model.record.state != .freed && isLost(model.record.upload, model.record.uploadNumber) {
            submit(.deletion(Deletion(model.name, [model.version], to: .freed)))
        }
        guard world.isCalm, world.customers.allSatisfy(\.isIdle) else { return }
        for upload in applier.replicated.uploads.all { submit(.uploadAbort(upload.id)) }
    }
}
