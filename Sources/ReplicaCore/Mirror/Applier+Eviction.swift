internal import Primitives

// How entries leave the cache. They skip the trash, and count as nobody's deletion.
extension Applier {
    /// Entries of a quota's models that have at least so many bytes together; nil if pins and versions leave fewer.
    ///
    /// The least recently used files come first. Listings come last, because a commit's files are useless without it.
    func evictable(_ bytes: UInt64, in quota: QuotaRecord, except going: [Eviction], _ group: inout ApplyGroup)
        throws(RowError) -> [Eviction]?
    {
        guard hasRefs else { return nil }
        group.overlay.settle()
        let taken = Set(going.map(\.entry))
        var pins: [String: (StoredVersion) -> Bool] = [:]
        var candidates: [(entry: StoredVersion, rank: (Int, UInt64, UInt64))] = []
        let keys = KeySelector.prefix(ModelName.allKeys + quota.models.stem)
        for entry in try ModelReader.models(keys, at: readPoint, rows: group.overlay)
        where quota.covers(entry.name) && !entry.record.isDeleted && entry.origin.kind == .cache {
            if pins[entry.name] == nil {
                pins[entry.name] = try MirrorReader.record(of: entry.name, at: readPoint, rows: group.overlay).keeps
            }
            guard pins[entry.name]?(entry) == false, !taken.contains(entry) else { continue }
            let (isFile, used) = (
                entry.version.hasPrefix(MirrorRecord.filePrefix),
                try MirrorReader.lastUse(of: entry, rows: group.overlay)
            )
            candidates.append((entry, (isFile ? 0 : 1, used, entry.publishedRevision)))
        }
        var (chosen, sum) = ([Eviction](), UInt64(0))
        for (entry, _) in candidates.sorted(by: { $0.rank < $1.rank }) where sum < bytes {
            let counted = try entry.record.countedBytes(rows: group.overlay)
            chosen.append((entry, counted))
            sum = sum.plus(counted)
        }
        return sum >= bytes ? chosen : nil
    }

    /// An entry that is to go, with what a quota counts for it.
    typealias Eviction = (entry: StoredVersion, bytes: UInt64)

    /// Frees entries that are not deleted, in revisions of their own. Call it before the command begins another one.
    mutating func free(_ entries: [StoredVersion], as verb: String, _ group: inout ApplyGroup) throws(RowError) {
        for start in stride(from: 0, to: entries.count, by: Limits.deletionVersionsMax) {
            begin(&group)
            for var entry in entries[start...].prefix(Limits.deletionVersionsMax) {
                (entry.record.state, entry.modRevision, entry.modTime) = (.freed, nextRevision, group.time)
                let key = ModelName.key(entry.name, entry.version)
                try put(key, entry.record.encoded()[...], lease: 0, in: .system, &group)
                group.overlay.delete(RowKey.lastUse(entry.name, entry.version))
                group.effects.actions.append(AuditAction(verb, entry.name, entry.record.notes.message))
                try countInQuotas(entry, &group)
                tell(of: entry, &group)
            }
            _ = commit(&group)
            raiseFeedFloor(&group)
        }
    }
}
