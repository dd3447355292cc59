internal import Primitives

// What a publish does to the refs. The numbers refer to the invariants of `RefTable`.
extension Applier {
    /// Refuses a publish whose `ifLatest` does not hold.
    func refusal(unlessLatestOf wanted: Publication, in table: RefTable, _ group: inout ApplyGroup) throws(RowError)
        -> Refusal?
    {
        guard let expected = wanted.ifLatest else { return nil }
        guard let alias = wanted.placement?.alias(in: table) else {
            let latest = try latest(of: wanted.name, in: table, &group)?.version
            return latest ?? "" == expected ? nil : .latestHasChanged(wanted.name)
        }
        let now = table[alias]?.version
        return now ?? "" == expected ? nil : .hasMoved(wanted.name, alias, to: now)
    }

    /// Why a version that the model lacks cannot be published, if so.
    ///
    /// - Parameter placement: nil before the model's migration.
    mutating func refusal(
        ofNew version: String, _ wanted: Publication, _ placement: Placement?, firstAt time: UInt64?,
        in table: RefTable,
        _ group: inout ApplyGroup
    ) throws(RowError) -> Refusal? {
        let name = wanted.name
        let new = Resolver.Version(
            name: name, word: version, labels: wanted.notes.labels, order: 0, isDeleted: false, isRetired: false)
        guard let placement else {
            if let refusal = try clash(of: new, in: name, isReturning: time != nil, &group) { return refusal }
            if let refusal = try refusal(ofCommit: wanted, &group) { return refusal }
            return wanted.needsListing ? try refusal(ofUnlisted: new, in: name, &group) : nil
        }
        // A gateway of release 0.3.0 publishes a commit once its readers have fetched all files.
        guard !wanted.needsListing else {
            return Refusal(.preconditionFailed, "Only 'holdfast model import' of release 0.4.0 can make this version.")
        }
        if let refusal = try refusal(ofMirror: version, of: name, placement.origin, &group) { return refusal }
        if [.upstream, .cache].contains(placement.origin.kind) {
            guard placement.origin.kind == .upstream || version.hasPrefix(MirrorRecord.listingPrefix) else {
                return nil
            }
            return try refusal(ofFetching: name, isReturning: placement.origin.isBroughtIn, &group)
        }
        if placement.isCommit, wanted.ifLatest == "", table.latest.version == nil,
            let refusal = try refusal(ofHiding: name, &group)
        {
            return refusal
        }
        guard let alias = placement.alias(in: table) else { return nil }
        let asked = AliasChange(name: name, alias: alias, .set(version))
        guard alias != version else { return .isAlias(name, version) }
        if let refusal = refusal(of: asked.access, group) { return refusal }
        if let refusal = try refusal(ofTouchingNext: asked, &group) { return refusal }
        if let refusal = try refusal(of: asked, in: table, &group) { return refusal }
        return access.policies.breach(name, as: alias, wanted.marks, wanted.signed)?.refusal(name, nil)
    }

    /// Gives a new record its origin and its time. A deleted version that comes back keeps what was said of it.
    func describe(
        _ record: inout ModelRecord, by placement: Placement, replacing deleted: StoredVersion?,
        _ group: borrowing ApplyGroup
    ) {
        var origin = deleted?.origin ?? placement.origin
        if let deleted {
            (record.notes, record.time, origin.isBroughtIn) = (deleted.record.notes, deleted.record.time, true)
            record.marks.isRetired = deleted.record.isRetired
        } else if let time = placement.time {
            record.time = time
        } else {
            (origin.author, origin.movedLatest) = (author(group.sender.who), placement.movesLatest)
        }
        record.origin = origin
    }

    /// Moves the refs that a publish asks for, in its revision. Keeps (4).
    mutating func place(
        _ version: String, of name: String, _ placement: Placement, in table: inout RefTable, _ group: inout ApplyGroup
    ) throws(RowError) {
        if let alias = placement.alias(in: table) {
            let old = table[alias]
            var ref = old ?? RefTable.Ref(name: alias, version: version, isByHub: placement.isCommit)
            if old != nil { ref.move(to: version, isByHub: placement.isCommit) }
            table[alias] = ref
            if let rollout = try rollout(name, alias, &group) { try supersede(rollout, in: &table, &group) }
            try log(.aliasSet, name, version: version, alias: alias, previous: old?.version, &group)
        }
        if placement.movesLatest {
            try moveLatest(to: version, in: &table, of: name, by: placement.isCommit ? .hubCommit : .push, &group)
        }
        if placement.ref != nil || table.since == nextRevision { try write(table, of: name, &group) }
    }
}

extension Placement {
    fileprivate var movesLatest: Bool { ref == RefTable.latest || ref == RefTable.main }

    /// The alias that it moves.
    fileprivate func alias(in table: RefTable) -> String? {
        movesLatest && table[ref ?? ""] == nil ? nil : ref
    }

    /// Nil for an entry of the cache.
    var cause: ModelChange.Cause? {
        if origin.kind == .cache { return nil }
        return isCommit ? .hubCommit : origin.isBroughtIn || origin.kind == .upstream ? .import : .push
    }
}
