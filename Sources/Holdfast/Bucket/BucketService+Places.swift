internal import NIOCore
internal import ObjectStores
internal import ReplicaCore

// Whether the cluster may use a place and a key. Nothing here writes.
extension BucketService {
    struct Place {
        var highest: BucketClaim?
        /// The highest era of its claims and records.
        var era: UInt64
        /// Whether it is another cluster's bucket, which this one may only attach for reading.
        var isForeign = false
        var findings: [String]
    }

    /// Throws unless the place is empty, or is a bucket that the key opens and that has the cluster's chunks.
    func examine(_ bucket: ChunkBucket, at location: BackupLocation, for old: BucketRecord?, _ wish: BucketWish)
        async throws(HoldfastError) -> Place
    {
        let (url, opened) = (location.url, LeadersBucket(bucket: bucket, node: node))
        let findings = try await compareWithBackups(bucket, at: url, isKnown: old?.url == url)
        let (highest, hasObjects) = try await tryKey(of: bucket, at: location, for: old, wish)
        let eras = try await node.answering { () throws(Refusal) in
            try await opened.records().values.joined().map(\.era)
        }
        if wish.needsRecords == true, eras.isEmpty {
            throw HoldfastError(
                .notFound,
                "\(url) has no records of versions. Check the address. A bucket that only release 0.2.0 has used has "
                    + "none, and needs a backup.")
        }
        var place = Place(highest: highest, era: max(highest?.era ?? 0, eras.max() ?? 0), findings: findings)
        guard let old else {
            // A claim with nothing else is that of an attempt that has failed.
            let isHeld = try await !bucket.vault.list("holds/").isEmpty
            place.isForeign = hasObjects || highest.map { $0.progress > 0 || isHeld } == true
            return place
        }
        if old.url == url, highest == nil, old.objects > 0, wish.takesOver {
            place.findings.append(
                "WARNING: \(url) shows no owner, and may be empty. If the bucket has moved, type: holdfast bucket set "
                    + "URL --key FILE --force")
        }
        guard old.url != url else { return place }
        place.isForeign = !old.isOwn || highest.map { ($0.era, $0.random) == (old.era, old.claim) } != true
        guard highest != nil || hasObjects else { throw Self.hasAnother(old) }
        guard !(old.isOwn && place.isForeign) || wish.isForced == true else {
            let refusal = Self.hasAnother(old)
            throw HoldfastError(
                refusal.code, "If the bucket has moved to \(url), add --force. Otherwise: \(refusal.message)")
        }
        if !place.isForeign, let name = try await bucket.foreignClaim() {
            throw HoldfastError(
                .alreadyExists,
                "\(url) also has the claim \(name) of a cluster with another key. Choose another prefix.")
        }
        let lost = try await node.answering { () throws(Refusal) in try await keeper.lostVersions(old) }
        if old.doubted > 0 || !lost.isEmpty {
            let text = "The cluster lacks some objects, which may be only at \(old.url)."
            guard wish.needsRecords != true else {
                throw HoldfastError(
                    .preconditionFailed,
                    "\(text) Import into another cluster, or change the bucket first with 'holdfast bucket set'.")
            }
            place.findings.append("WARNING: \(text) Keep that place until 'bucket check' finds nothing wrong.")
        }
        var count = try await node.answering { () throws(Refusal) in try await keeper.lacking(in: opened, old) }
        if count == 0, old.isOwn, let others = await objectsLeftBehind(by: opened, old, &place) {
            count = others
        } else {
            place.findings.append(
                "WARNING: Only the versions that this cluster keeps were compared. The old place may have others.")
        }
        guard count == 0 || wish.isForced == true else {
            throw HoldfastError(
                .preconditionFailed,
                "\(url) lacks \(count) of the cluster's objects, or has them damaged. So the bucket stays where it is. "
                    + "Copy them, and try again. If they are lost, run 'holdfast bucket set' with --force.")
        }
        if count > 0 {
            place.findings.append("WARNING: \(url) lacks \(Wording.count(count, "object")) of the old place.")
        }
        return place
    }

    /// Whether the place of a record can be used.
    func answers(_ record: BucketRecord) async -> Bool {
        await node.canRead("the bucket's old place", within: .seconds(3)) { [link] () throws(HoldfastError) in
            try await link.requireClaims(of: record)
        }
    }

    /// Counts the chunks and records that the old place has and the new one lacks. Returns nil if a listing fails.
    /// This covers freed versions and those of a former owner, which have no rows.
    private func objectsLeftBehind(by new: LeadersBucket, _ record: BucketRecord, _ place: inout Place) async -> Int? {
        do {
            guard await answers(record) else { return nil }
            let old = try await open(record)
            let versions = try await node.read {
                try ModelReader.list(at: ReadPoint(AppliedState(loading: $0)), rows: $0)
            }
            let known = Set(versions.map { new.keyedHash($0.recordKeyBytes) })
            let records = try await old.records().compactMapValues(\.last)
            let copies = try await new.records().compactMapValues(\.last)
            var count = 0
            for (key, newest) in records {
                // The leader updates only its own records. An outdated one may say "deleted" of an undeleted version.
                let isOwn = !place.isForeign && known.contains(key) && newest.era == record.era
                if let copy = copies[key], copy >= newest || isOwn { continue }
                count += 1
            }
            if !place.isForeign, copies.keys.contains(where: { records[$0] == nil }) {
                place.findings.append(
                    "WARNING: The new place has versions that the old one lacks. They may have been erased since the "
                        + "copy began. See: holdfast bucket purge --dry-run")
            }
            for part in settings.parts(for: record.objects) {
                let copied = try await new.list(part).map { [new.tag(inName: $0.name), $0.readableBytes ?? 0] }
                let all = try await old.list(part).map { [old.tag(inName: $0.name), $0.readableBytes ?? 0] }
                count += Set(all).subtracting(copied).count
            }
            return count
        } catch {
            node.log(.notice, "The leader cannot list the bucket's old place.", ["reason": "\(error)"])
            return nil
        }
    }

    /// Returns the highest claim, and whether a key that is new to the cluster has opened an object.
    private func tryKey(of bucket: ChunkBucket, at location: BackupLocation, for old: BucketRecord?, _ wish: BucketWish)
        async throws(HoldfastError) -> (highest: BucketClaim?, hasObjects: Bool)
    {
        var (highest, fitsClaims) = (BucketClaim?.none, true)
        do throws(HoldfastError) {
            highest = try await bucket.claims().max()
        } catch {
            guard error.code == .unauthenticated else { throw error }
            fitsClaims = false
        }
        let known = try await backups.secrets.all()[old?.secrets.hex ?? ""]?.key
        if known == location.key, old?.url == location.url, fitsClaims { return (highest, false) }
        // Objects count for more than claims, which somebody may have written with a wrong key.
        let fits = try await bucket.fitsKey()
        let isUntried = highest == nil && old?.objects ?? 0 > 0 && wish.isForced != true
        if fits ?? (fitsClaims && !isUntried) { return (highest, fits == true) }
        if let old, old.url != location.url, fits == nil || known == location.key { throw Self.hasAnother(old) }
        if fits == nil, fitsClaims {
            throw HoldfastError(
                .preconditionFailed,
                "\(location.url) shows no object to try this key on. Check its server. If all are lost, run "
                    + "'holdfast bucket set' with --force.")
        }
        if old == nil, wish.needsRecords != true {
            throw HoldfastError(
                .alreadyExists,
                "\(location.url) holds the chunks of a cluster already, under another key. Choose an empty prefix. To "
                    + "read that bucket, name its key: --key FILE")
        }
        throw HoldfastError(
            .invalidArgument,
            "This key does not open \(location.url). Name the key that 'bucket set' has printed: --key FILE")
    }

    /// Throws for the prefix of a repository, and warns of another one in the same bucket.
    private func compareWithBackups(_ bucket: ChunkBucket, at url: String, isKnown: Bool) async throws(HoldfastError)
        -> [String]
    {
        let place = try await node.answering { () throws(Refusal) in try ChunkBucket.address(url) }
        // A repository in a directory has no such address.
        let near = backups.settings.values.compactMap { try? ChunkBucket.address($0.url) }.filter(place.sharesBucket)
        // Release 0.2.0 allowed both in one prefix.
        if !isKnown, try await bucket.holdsBackups || near.contains(where: place.overlaps),
            try await bucket.vault.list("owners/").isEmpty
        {
            throw HoldfastError(
                .alreadyExists, "\(url) holds the backups of a cluster already. Choose an empty prefix.")
        }
        let nested = backups.settings.values.map(\.url).sorted().flatMap {
            StoreAddress.warnings(models: url, backups: $0)
        }
        return near.isEmpty
            ? nested : nested + ["WARNING: The cluster's backups are in the same bucket, and would be lost with it."]
    }

    private static func hasAnother(_ old: BucketRecord) -> HoldfastError {
        HoldfastError(
            .alreadyExists, "The cluster has the bucket \(old.url) already. Leave it first: holdfast bucket leave")
    }
}
