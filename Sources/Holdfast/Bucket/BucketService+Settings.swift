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
            let standing = try await standing(of: old, at: location.url, highest: highest)
            // A copy only reads, so it must not try the store out.
            guard standing != .copy || wish.takesOver else { return (BucketClaim?.none, [String]()) }
            let probe = try await vault.probe(beside: other, at: address, holdsChunks: true)
            guard probe.deletes else {
                throw HoldfastError(
                    .permissionDenied,
                    "\(address) allows no deletions, so it would only grow. Allow them, and try again.")
            }
            if standing == .owner { return (nil, probe.findings) }
            let claim = BucketClaim(era: max(highest?.era ?? 0, old?.era ?? 0) + 1, random: random())
            try await mayLeaveKey(isKeyUnknown) { () throws(HoldfastError) in try await bucket.put(claim) }
            return (claim, probe.findings)
        }
        let secrets = Identifier(random() | 1, random())
        var warnings: [String] = []
        try await mayLeaveKey(isKeyUnknown) { () throws(HoldfastError) in
            // The members have the secrets before the record names them.
            keepNewSecrets()
            try await backups.secrets.change { $0[secrets.hex] = location }
            warnings = await findingsOfMembers(secrets)
            if claim != nil { _ = try await isCopied(adopting: true) }
            try await propose(.set(url: location.url, secrets: secrets, claim: claim), of: old)
        }
        if old != nil, case let count = try await adopt(), count > 0 {
            warnings.append("The cluster has found \(count) objects that the former owner stored for its versions.")
        }
        return BucketSetup(url: location.url, hasSentKey: isKeyUnknown, findings: findings + warnings)
    }

    private func adopt() async throws(HoldfastError) -> Int {
        try await node.replica.barrier(deadline: .now() + .seconds(10))
        let record = try record()
        return try await node.answering { () throws(ReplicaCore.Refusal) in try await keeper.adopt(record) }
    }

    private enum Standing {
        case owner
        /// Somebody else may be the owner.
        case copy
        /// The place has no claim of this cluster yet, or has lost it, or is an older copy of the bucket.
        case needsClaim
    }

    private func standing(of old: BucketRecord?, at url: String, highest: BucketClaim?) async throws(HoldfastError)
        -> Standing
    {
        guard old != nil else { return .needsClaim }
        // Read after the claims, because the keeper may have renewed them.
        let now = try record()
        guard now.isOwn, try await settleOrigin() != true else { return .copy }
        guard let highest, highest.era >= now.era else { return .needsClaim }
        guard highest <= now.ownClaim, highest.random == now.claim else { return .copy }
        return url == now.url || highest == now.ownClaim ? .owner : .needsClaim
    }

    /// Keeps secrets that no record names yet from being pruned.
    private func keepNewSecrets() { backups.pruneAt.withLock { $0 = .now() + .seconds(60) } }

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
    private func findingsOfMembers(_ secrets: Identifier) async -> [String] {
        let findings = Mutex<[UInt64: String]>([:])
        let others = node.state.members.everyone.filter { $0 != node.commands.node }
        await forEach(others, window: others.count) { [self] member in
            do throws(HoldfastError) {
                _ = try await peers.ask(
                    member, BucketRequests.visit, SecretsName(id: secrets), deadline: .now() + .seconds(5))
            } catch {
                findings.withLock { $0[member] = "WARNING: Node \(member) cannot use it now. \(error.message)" }
            }
        }
        return findings.withLock { $0.sorted { $0.key < $1.key }.map(\.value) }
    }

    /// Answers `bucket.visit`.
    func visit(_ asked: SecretsName) async throws(HoldfastError) {
        keepNewSecrets()
        guard let location = try await backups.secrets.fetch(asked.id) else {
            throw HoldfastError(.unavailable, "It could not fetch the key from the leader, and will try again.")
        }
        _ = try await location.withVaults { (vault, _, _) throws(HoldfastError) in try await ChunkBucket(vault).claims()
        }
    }

    /// Begins to bring everything back, if it fits on every member's disk.
    func leave() async throws(HoldfastError) {
        try await changing.take(1)
        defer { changing.give(1) }
        // Only chunks with rows come back.
        _ = try await adopt()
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
        throw HoldfastError(.notFound, "The cluster has no bucket, so every node holds everything.")
    }

    private func propose(_ command: BucketCommand, of record: BucketRecord?) async throws(HoldfastError) {
        let outcome = try await node.commands.propose(
            .bucket(record?.number ?? 0, command), deadline: .now() + .seconds(10))
        if case .refused(let refusal) = outcome { throw HoldfastError(refusal) }
    }
}
