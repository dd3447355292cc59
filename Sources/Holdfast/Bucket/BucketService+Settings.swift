internal import ChunkReplication
internal import NIOCore
internal import ObjectStores
internal import ReplicaCore
internal import Synchronization

// Setting, taking over and leaving the bucket, on the leader.
extension BucketService {
    /// Gives the cluster a bucket, or gives the one that it has a new address, a key or new credentials.
    func set(_ wish: BucketWish) async throws(HoldfastError) -> BucketSetup {
        try await changing.take(1)
        defer { changing.give(1) }
        try await node.replica.barrier(deadline: .now() + .seconds(10))
        guard node.state.featureVersion >= FeatureVersion.fourth else {
            throw HoldfastError(ReplicaCore.Refusal.needsUpgrade("A bucket"))
        }
        let old = wish.takesOver ? try record() : node.state.bucket
        let location = try await complete(wish, for: old)
        let isKeyUnknown = wish.isKeyNew && location.key == wish.location.key
        let (claim, findings) = try await location.withVaults { (vault, other, address) throws(HoldfastError) in
            let bucket = ChunkBucket(vault)
            let highest = try await requireFit(bucket, at: location.url, for: old)
            // A copy only reads, so it must not try the store out.
            guard old?.isOwn != false || wish.takesOver else { return (BucketClaim?.none, [String]()) }
            if let old, old.isOwn, let highest, highest > old.ownClaim,
                (highest.era, highest.random) != (old.era, old.claim)
            {
                throw HoldfastError(
                    .preconditionFailed, "Another cluster has taken \(location.url) over. Try again in a minute.")
            }
            let probe = try await vault.probe(beside: other, at: address, holdsChunks: true)
            guard probe.deletes else {
                throw HoldfastError(
                    .permissionDenied,
                    "\(address) allows no deletions, so it would only grow. Allow them, and try again.")
            }
            if let old, old.isOwn {
                if highest == nil { try await bucket.put(old.ownClaim) }
                return (nil, probe.findings)
            }
            let claim = BucketClaim(era: max(highest?.era ?? 0, old?.era ?? 0) + 1, random: random())
            try await mayLeaveKey(isKeyUnknown) { () throws(HoldfastError) in try await bucket.put(claim) }
            return (claim, probe.findings)
        }
        let secrets = Identifier(random() | 1, random())
        // The secrets are durable before the record names them.
        backups.pruneAt.withLock { $0 = .now() + .seconds(30) }
        try await mayLeaveKey(isKeyUnknown) { () throws(HoldfastError) in
            try await backups.secrets.change { $0[secrets.hex] = location }
            if claim != nil { _ = try await isCopied(adopting: true) }
            try await propose(.set(url: location.url, secrets: secrets, claim: claim), of: old)
        }
        return BucketSetup(
            url: location.url, hasSentKey: isKeyUnknown, findings: findings + (await findingsOfMembers()))
    }

    /// The location of a wish, with the key and the credentials that the cluster has already.
    private func complete(_ wish: BucketWish, for old: BucketRecord?) async throws(HoldfastError) -> BackupLocation {
        var location = wish.location
        location.url = try await node.answering { () throws(ReplicaCore.Refusal) in
            try ChunkBucket.address(location.url).description
        }
        guard let old else {
            guard location.key == nil else { return location }
            throw HoldfastError(.invalidArgument, "A bucket is always encrypted, so it needs a key.")
        }
        try await fetchSecrets(of: old)
        let known = try await backups.secrets.all()[old.secrets.hex]
        if wish.isKeyNew || location.key == nil { location.key = known?.key }
        if wish.takesOver, location.credentials == nil { location.credentials = known?.credentials }
        guard location.key == nil else { return location }
        throw HoldfastError(
            .preconditionFailed,
            "This cluster has the bucket \(old.url), but not its key. Name the file with the key: --key FILE. To stop "
                + "using that bucket instead, type: holdfast bucket leave")
    }

    /// Throws unless the place is empty, or is the cluster's bucket. Returns its highest claim.
    private func requireFit(_ bucket: ChunkBucket, at url: String, for old: BucketRecord?) async throws(HoldfastError)
        -> BucketClaim?
    {
        let taken = HoldfastError(
            .alreadyExists, "\(url) holds the chunks or the backups of a cluster already. Choose an empty prefix.")
        let other = HoldfastError(
            .alreadyExists,
            "The cluster has the bucket \(old?.url ?? "") already. Leave it first: holdfast bucket leave")
        let highest: BucketClaim?
        do throws(HoldfastError) {
            highest = try await bucket.claims().max()
        } catch {
            guard error.code == .unauthenticated else { throw error }
            guard let old else { throw taken }
            guard old.url == url else { throw other }
            throw HoldfastError(
                .invalidArgument,
                "This key does not open \(url). Name the key that 'bucket set' has printed: --key FILE")
        }
        guard let old else {
            // A claim without progress is that of an attempt that has failed.
            guard highest?.progress ?? 0 == 0, try await !bucket.isInUse else { throw taken }
            return highest
        }
        // The bucket may have moved with all its objects.
        guard old.url == url || highest.map({ ($0.era, $0.random) == (old.era, old.claim) || !old.isOwn }) == true
        else {
            throw other
        }
        // Without a claim, nothing would show that the key is wrong.
        if highest == nil, old.objects > 0, try await backups.secrets.all()[old.secrets.hex] == nil {
            try await requireKey(of: bucket, for: old)
        }
        return highest
    }

    private func requireKey(of bucket: ChunkBucket, for record: BucketRecord) async throws(HoldfastError) {
        let row = try await node.chunks.keeper.readers.run { [node] () throws(HoldfastError) in
            try node.chunks.keeper.rows { try record.page(from: .zero, limit: 1, in: $0).first }
        }
        if let row { _ = try await bucket.read(row.object) }
    }

    /// Marks the errors after which the bucket may have a claim with the caller's new key.
    private func mayLeaveKey(_ isKeyNew: Bool, _ body: () async throws(HoldfastError) -> Void)
        async throws(HoldfastError)
    {
        do throws(HoldfastError) {
            try await body()
        } catch {
            throw HoldfastError(error.code, error.message, details: isKeyNew ? [Store.mayHaveKeyDetail: "true"] : [:])
        }
    }

    /// Has every member fetch the secrets and look at the bucket.
    private func findingsOfMembers() async -> [String] {
        let asked = LogPlace(index: node.state.applied.index)
        var findings: [String] = []
        for member in node.state.members.everyone where member != node.commands.node {
            do throws(HoldfastError) {
                _ = try await peers.ask(member, BucketRequests.visit, asked, deadline: .now() + .seconds(5))
            } catch {
                findings.append("WARNING: Node \(member) cannot use it now. \(error.message)")
            }
        }
        return findings
    }

    /// Answers `bucket.visit`.
    func visit(_ asked: LogPlace, deadline: NIODeadline) async throws(HoldfastError) {
        try await node.commands.waitApplied(asked.index, deadline: deadline)
        let record = try record()
        try await fetchSecrets(of: record)
        _ = try await link.open(record).claims()
        if record.isOwn {
            _ = try await node.answering { () throws(ReplicaCore.Refusal) in try await isCopy(of: record) }
        }
    }

    /// Begins to bring everything back, if it fits on every member's disk.
    func leave() async throws(HoldfastError) {
        try await changing.take(1)
        defer { changing.give(1) }
        guard let status = try await status(), let record = node.state.bucket, !record.isLeaving else {
            return _ = try record()
        }
        let reports = await reports()
        for member in node.state.members.everyone {
            guard let report = reports[member], let used = report.node.cacheBytes else {
                throw HoldfastError(
                    .preconditionFailed,
                    "Node \(member) does not say how much room it has. Start it or replace it, and try again.")
            }
            let all = (report.packs ? record.storedBytes : record.rawBytes) + status.waitingBytes
            guard record.objects > 0, all > used + report.roomBytes else { continue }
            throw HoldfastError(
                .resourceExhausted,
                "The models do not fit, so the bucket stays. Node \(member) needs \((all - used) / 1_000_000 + 1) MB more, and "
                    + "its disk has room for \(report.roomBytes / 1_000_000) MB. Enlarge the disk, or delete versions.",
                details: ["node": "\(member)", "roomBytes": "\(report.roomBytes)"])
        }
        try await propose(.leave, of: record)
    }

    /// Lists the bucket now, and reads all of it if that is asked for.
    func check(readsAll: Bool) async throws(HoldfastError) -> BucketCheck {
        try await node.replica.barrier(deadline: .now() + .seconds(10))
        let record = try record()
        guard record.takesChunks else {
            throw HoldfastError(
                .preconditionFailed,
                "The cluster only reads its bucket now, so it does not check it. See: holdfast bucket status")
        }
        let findings = try await node.answering { () throws(ReplicaCore.Refusal) in
            var findings = try await keeper.list(record)
            if readsAll { findings.bad += try await keeper.readAll(record, isPaced: false) }
            return findings
        }
        return BucketCheck(
            objects: findings.objects, deletedObjects: findings.deleted, badObjects: findings.bad)
    }

    private func record() throws(HoldfastError) -> BucketRecord {
        if let record = node.state.bucket { return record }
        throw HoldfastError(.notFound, "The cluster has no bucket. Give it one with: holdfast bucket set URL")
    }

    private func propose(_ command: BucketCommand, of record: BucketRecord?) async throws(HoldfastError) {
        let outcome = try await node.commands.propose(
            .bucket(record?.number ?? 0, command), deadline: .now() + .seconds(10))
        if case .refused(let refusal) = outcome { throw HoldfastError(refusal) }
    }
}
