internal import ChunkReplication
internal import NIOCore
internal import ObjectStores
internal import Primitives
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
        // An import must not end a leaving, as setting the bucket does.
        if wish.needsRecords == true, old != nil { _ = try await currentRecord(for: "An import") }
        let location = try await complete(wish, for: old)
        if wish.needsRecords == true, let old, old.isOwn, old.url != location.url {
            throw HoldfastError(
                .alreadyExists,
                "The cluster stores its models in \(old.url), and an import does not move them. Import into another "
                    + "cluster, or leave that bucket first: holdfast bucket leave")
        }
        let isKeyUnknown = wish.isKeyNew && location.key == wish.location.key
        let secrets = SecretsFile.newID(for: location.key)
        var (command, findings) = try await location.withVaults { (vault, other, address) throws(HoldfastError) in
            let bucket = ChunkBucket(vault)
            var place = try await examine(bucket, at: location, for: old, wish)
            if let old, old.url != location.url {
                place.findings += backups.warnings(leaving: old.url, for: location.url)
                // Without its key, the cluster cannot tell a move from another bucket. A needless hold costs only space.
                if try await backups.secrets.all()[old.secrets.hex]?.key ?? location.key == location.key
                    || !place.isForeign
                {
                    place.findings += try await carryHolds(of: old, to: bucket)
                }
            }
            if place.isForeign, !wish.takesOver {
                return (BucketCommand.attach(url: location.url, secrets: secrets, era: place.era), place.findings)
            }
            let standing = try await standing(of: old, at: location.url, highest: place.highest)
            let unclaimed = BucketCommand.set(url: location.url, secrets: secrets, claim: nil)
            // A copy only reads, so it must not try the store out.
            guard standing != .copy || wish.takesOver else { return (unclaimed, place.findings) }
            let probe = try await vault.probe(beside: other, at: address, holdsChunks: true)
            guard probe.deletes else {
                throw HoldfastError(
                    .permissionDenied,
                    "\(address) allows no deletions, so it would only grow. Allow them, and try again.")
            }
            // A clone that has changed nothing yet is an owner too. Only a new era ends that, and a new era costs space.
            let isContested = standing == .owner && wish.takesOver ? try await isShared(bucket) : false
            if standing == .owner, !isContested {
                return (unclaimed, probe.findings + place.findings)
            }
            let claim = BucketClaim(era: max(place.era, old?.era ?? 0) + 1, random: random())
            try await mayLeaveKey(isKeyUnknown) { () throws(HoldfastError) in
                try await bucket.put(claim)
                if old == nil { try await bucket.withdrawIfContested(claim) }
            }
            return (.set(url: location.url, secrets: secrets, claim: claim), probe.findings + place.findings)
        }
        let former = [old?.url, wish.formerURL].compactMap(\.self).first { $0 != location.url }
        if let former, old?.url == location.url {
            findings += backups.warnings(leaving: former, for: location.url) + [Self.repeatedMove]
        }
        let stored = try await backups.secrets.all()
        findings += location.findings(replacing: old.flatMap { stored[$0.secrets.hex] })
        if old?.isLeaving == true { findings.append("The cluster has stopped leaving the bucket.") }
        var now: BucketStatus?
        try await mayLeaveKey(isKeyUnknown) { () throws(HoldfastError) in
            // The members have the secrets before the record names them.
            keepNewSecrets()
            try await backups.secrets.change { $0[secrets.hex] = location }
            findings += await findingsOfMembers(secrets)
            if let old, old.url != location.url, wish.isForced != true, try record().batches != old.batches {
                throw HoldfastError(
                    .preconditionFailed,
                    "The bucket stays where it is, because new objects were stored there meanwhile. Stop the pushes and "
                        + "deletions, copy the new objects, and try again.")
            }
            if case .set(_, _, .some) = command {
                if old != nil { _ = try await settleOrigin() }
                _ = try await isCopied(adopting: true)
            }
            // The caller may be gone before the answer.
            for finding in findings where former != nil {
                node.log(.notice, "The bucket moves.", ["finding": finding])
            }
            try await propose(command, of: old)
            findings += try await findingsOfFirstLook(hasMoved: former != nil, isForced: wish.isForced == true)
            now = try await status()
        }
        var setup = BucketSetup(url: location.url, hasSentKey: isKeyUnknown, findings: findings, status: now)
        if wish.takesOver, case .set(_, _, nil) = command { setup.wasOwner = true }
        return setup
    }

    /// Whether the bucket may have a hold of another cluster.
    private func isShared(_ bucket: ChunkBucket) async throws(HoldfastError) -> Bool {
        let (opened, record) = (LeadersBucket(bucket: bucket, node: node), try record())
        return try await node.answering { () throws(ReplicaCore.Refusal) in
            try await keeper.hasOtherHolds(in: opened, record)
        }
    }

    private static let repeatedMove =
        "WARNING: The leader changed during the move, so its warnings are only in the former leader's log. The old "
        + "place may have more versions, and other clusters may still use it."

    private static let unreadHolds =
        "WARNING: The old place's holds cannot be read. If other clusters use it, give them the new address before you "
        + "delete a version here."

    /// A reader carries them too, because it may take the new place over.
    private func carryHolds(of old: BucketRecord, to bucket: ChunkBucket) async throws(HoldfastError) -> [String] {
        let (new, isThere) = (LeadersBucket(bucket: bucket, node: node), await answers(old))
        let kept = "If the old address is another place, nothing is deleted there, even if you erase a version."
        let warning =
            "WARNING: Another cluster may still use the old place. Give it the new address within the grace period, "
            + "and before you empty the old place."
        do throws(ReplicaCore.Refusal) {
            let count = try await keeper.carryHolds(to: new, asksOldPlace: isThere, old)
            return [kept] + (count > 0 ? [warning] : []) + (isThere ? [] : [Self.unreadHolds])
        } catch {
            // A reader's credentials may allow no writes.
            guard !old.isOwn, error.code == .permissionDenied else { throw HoldfastError(error) }
            return [kept, warning, "WARNING: Nothing holds its objects at the new place. \(error.message)"]
        }
    }

    /// Waits for the cluster's hold, and looks for the chunks that its versions lack.
    private func findingsOfFirstLook(hasMoved: Bool, isForced: Bool) async throws(HoldfastError) -> [String] {
        try await node.replica.barrier(deadline: .now() + .seconds(10))
        let (record, end) = (try record(), NIODeadline.now() + .seconds(10))
        while renewal == nil, NIODeadline.now() < end, await node.sleeps(.milliseconds(20)) {}
        var findings = holdConditions.map { "WARNING: " + $0.text }
        var bad: UInt64 = 0
        do throws(ReplicaCore.Refusal) {
            // Restored rows may name objects that were stored anew since.
            if hasMoved || record.listedAt == 0 { bad = try await keeper.list(record).bad }
            try await keeper.restoreChunkLists(record)
        } catch {
            findings.append("WARNING: The leader has not compared the bucket with its rows yet. \(error.message)")
        }
        let found = try await node.answering { () throws(ReplicaCore.Refusal) in try await keeper.findLost(record) }
        if found > 0 { findings.append("The cluster has found \(found) objects that its versions lacked.") }
        if hasMoved, bad > found {
            let advice = "Objects are missing there. Keep the old place, copy chunks/ again, and see: holdfast status"
            guard isForced || !record.isOwn else {
                throw HoldfastError(.preconditionFailed, "The bucket has moved. \(advice)")
            }
            findings.append("WARNING: \(advice)")
        } else if bad > found {
            findings.append("WARNING: Objects in the bucket are missing or damaged. See: holdfast status")
        }
        if !record.isOwn {
            findings.append("This cluster only reads the bucket. If its owner is gone, type: holdfast bucket take-over")
        }
        return findings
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
            throw HoldfastError(.invalidArgument, "A bucket is always encrypted, so it needs a key: --key FILE")
        }
        try await fetchSecrets(of: old)
        let known = try await backups.secrets.all()[old.secrets.hex]
        // A key's file may also have comments and line ends. A text that is no key fails when it is used.
        let texts = [location.key, known?.key].compactMap { $0.flatMap { try? AgeKey(parsing: $0).text } }
        let isKnown = texts.count == 2 && texts[0] == texts[1]
        if wish.isKeyNew || location.key == nil || isKnown { location.key = known?.key }
        if wish.takesOver || wish.needsRecords == true && location.url == old.url, location.credentials == nil {
            location.credentials = known?.credentials
        }
        guard location.key == nil else { return location }
        throw HoldfastError(
            .preconditionFailed,
            "This cluster has the bucket \(old.url), but not its key. Name the file with the key: --key FILE. To stop "
                + "using that bucket instead, type: holdfast bucket leave")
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
        // Only chunks with rows count for the room that the nodes need.
        try await node.replica.barrier(deadline: .now() + .seconds(10))
        let known = try record()
        _ = try await node.answering { () throws(ReplicaCore.Refusal) in try await keeper.findLost(known) }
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
                "The models do not fit, so the bucket stays. Node \(member) needs \(ByteSize.text(all - used)) more, and "
                    + "its disk has room for \(ByteSize.roundedDown(report.roomBytes)). Enlarge the disk, or delete versions.",
                details: ["node": "\(member)", "roomBytes": "\(report.roomBytes)"])
        }
        let lost = try await node.answering { () throws(ReplicaCore.Refusal) in try await keeper.lostVersions(record) }
        guard lost.isEmpty else {
            throw HoldfastError(
                .preconditionFailed,
                "The bucket stays, because neither it nor a node has all of \(SiteService.list(lost)) now. Bring the "
                    + "objects back, push the same files again, or delete these versions with --now.")
        }
        try await propose(.leave, of: record)
    }

    func record() throws(HoldfastError) -> BucketRecord {
        if let record = node.state.bucket { return record }
        throw HoldfastError(.notFound, "The cluster has no bucket, so every node holds everything.")
    }

    func propose(_ command: BucketCommand, of record: BucketRecord?) async throws(HoldfastError) {
        let outcome = try await node.commands.propose(
            .bucket(record?.number ?? 0, command), deadline: .now() + .seconds(10))
        if case .refused(let refusal) = outcome { throw HoldfastError(refusal) }
    }
}
