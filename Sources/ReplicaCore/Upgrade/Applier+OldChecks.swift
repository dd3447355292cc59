internal import Primitives

// Checks for a model without refs, and those that only clients of release 0.3.0 ask for. Such commands arrive during a
// rolling upgrade, and stand in old logs.
extension Applier {
    /// As `refusal(ofFetching:)`, for a version whose labels make it a whole commit or a listing.
    func refusal(ofFetched version: Resolver.Version, in name: String, isReturning: Bool, _ group: inout ApplyGroup)
        throws(RowError) -> Refusal?
    {
        guard featureVersion >= FeatureVersion.fifth, let fetched = version.fetched,
            !fetched.isPartial || fetched.revision != nil
        else { return nil }
        return try refusal(ofFetching: name, isReturning: isReturning, &group)
    }

    /// Refuses a commit of a Hub client that would hide another model, or take the name of a lost version.
    func refusal(ofCommit wanted: Publication, _ group: inout ApplyGroup) throws(RowError) -> Refusal? {
        guard featureVersion >= FeatureVersion.fifth, wanted.notes.labels[Resolver.authorLabel] != nil, !wanted.isCopy,
            let latest = wanted.ifLatest
        else { return nil }
        guard latest.isEmpty else {
            guard let number = wanted.version.flatMap(Resolver.numbered)?.number,
                number < (try Leaps.last(before: .max, at: readPoint, rows: group.overlay))
            else { return nil }
            return Refusal(.alreadyExists, "A version that a failover or a restore has lost may have had this name.")
        }
        return try refusal(ofHiding: wanted.name, &group)
    }

    /// Refuses the whole version of a commit whose listings are all deleted. It would undo that deletion.
    mutating func refusal(ofUnlisted version: Resolver.Version, in name: String, _ group: inout ApplyGroup)
        throws(RowError) -> Refusal?
    {
        let commit = version.fetched?.commit ?? version.word
        let keys = KeySelector.prefix(ModelName.key(name, MirrorRecord.listingPrefix + commit))
        guard try versions(keys, &group).allSatisfy(\.record.isDeleted) else { return nil }
        return Refusal(.preconditionFailed, "Somebody has deleted \(name)@\(commit) during its fetch.")
    }

    mutating func refusal(
        unless condition: Deletion.Condition?, in name: String, _ group: inout ApplyGroup
    ) throws(RowError) -> Refusal? {
        switch condition {
        case nil: return nil
        case .latest(let expected):
            let table = try refs(of: name, &group)
            return try (latest(of: name, in: table, &group)?.version ?? "") == expected ? nil : .latestHasChanged(name)
        case .listingsAsAt(let revision):
            let listings = KeySelector.prefix(ModelName.key(name, MirrorRecord.listingPrefix))
            // This range covers all commit IDs. It starts at "0-", because `key` encodes "0" as a number.
            let commits = KeySelector.range(from: ModelName.key(name, "0-"), below: ModelName.key(name, "g"))
            var changed = try versions(listings, changedAfter: revision, &group)
            changed += try versions(commits, changedAfter: revision, &group).filter {
                $0.name == name && $0.fetched != nil
            }
            // The earlier steps of the same deletion do not count.
            guard changed.contains(where: { !$0.record.isDeleted || $0.publishedRevision > revision }) else {
                return nil
            }
            return Refusal(
                .preconditionFailed,
                "A commit of \(name) was fetched or changed during the deletion. Try again."
            )
        }
    }

    /// The versions under these keys, also the deleted ones.
    private mutating func versions(_ keys: KeySelector, changedAfter revision: UInt64 = 0, _ group: inout ApplyGroup)
        throws(RowError) -> [StoredVersion]
    {
        var (all, found) = (RowAllowance(.max, at: readPoint), [StoredVersion]())
        for kv in try read(RangeQuery(keys, space: .system), bytesMax: .max, &all, &group).kvs
        where kv.modRevision > revision {
            guard let version = StoredVersion(kv) else { throw .corrupted("the row of a model version") }
            found.append(version)
        }
        return found
    }
}
