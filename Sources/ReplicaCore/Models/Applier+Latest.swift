// The ref `latest`. Its *line* has the versions to which somebody has moved it, the newest first, without those that a
// rollback has left. A rollback and a deletion take it back along the line, and an undelete takes it forward again.
extension Applier {
    /// One version of the line.
    private struct Stop {
        var version: String
        var isByHub = false
        /// Whether it is what `latest` named at the migration, or lies behind that.
        var isOld = false
    }

    /// The version that `latest` names. Before the migration, the search gives up after `Limits.rangeBytesMax` of
    /// versions, because no other write is applied meanwhile.
    func latest(of name: String, in table: RefTable, _ group: inout ApplyGroup) throws(RowError) -> StoredVersion? {
        guard table.since == nil else {
            guard let version = table.latest.version else { return nil }
            return try model(name, version, &group)
        }
        group.overlay.settle()
        return try ModelReader.highest(of: name, bytesMax: Limits.rangeBytesMax, at: readPoint, rows: group.overlay)
    }

    /// Sets `latest`, or rolls it back.
    mutating func changeLatest(_ change: AliasChange, in table: inout RefTable, _ group: inout ApplyGroup)
        throws(RowError) -> Outcome
    {
        var asked = change
        asked.alias = RefTable.latest
        let (name, old) = (asked.name, table.latest)
        if let refusal = try refusal(unless: asked, at: old.version, &group) { return .refused(refusal) }
        var entry = ModelLogEntry(
            kind: .aliasSet, revision: state.revision, time: group.time, alias: asked.alias, previous: old.version)
        let word: String
        if case .set(let version) = asked.step {
            word = version
        } else {
            // As for an alias, no rollback returns to what a Hub commit has left behind.
            let back = try firstStops(of: name, in: table, &group) { $0 == old.version }.served
            guard let back, old.version != nil else { return .refused(.noEarlierVersion(name, asked.alias)) }
            (entry.kind, word) = (.aliasRolledBack, back.version)
        }
        switch try version(word, for: asked, &group) {
        case .failure(let refusal): return .refused(refusal)
        case .success(let version): entry.version = version
        }
        let isByHub = try isHubMove(asked, to: entry.version ?? word, &group)
        (table.latest.version, table.latest.served) = (entry.version, isByHub ? old.served : entry.version)
        // In release 0.3.0, a read moved `latest`. Setting it to that version pins the model, which the log must show.
        let stored = try model(name, entry.version ?? word, &group)
        let wasByRead = stored?.record.origin == nil && stored?.origin.kind == .upstream
        guard table.latest != old || wasByRead else { return .alias(entry) }
        begin(&group)
        try write(table, of: name, &group)
        try log(
            entry.kind, name, version: entry.version, alias: asked.alias, previous: old.version,
            by: isByHub ? .hubCommit : .command, &group)
        entry.revision = commit(&group)
        return .alias(entry)
    }

    /// Moves `latest` to a version that the revision at hand publishes.
    mutating func moveLatest(
        to version: String, in table: inout RefTable, of name: String, by cause: ModelChange.Cause,
        _ group: inout ApplyGroup
    ) throws(RowError) {
        let old = table.latest
        (table.latest.version, table.latest.served) = (version, cause == .hubCommit ? old.served : version)
        try log(.aliasSet, name, version: version, alias: RefTable.latest, previous: old.version, by: cause, &group)
    }

    /// Takes `latest` back along its line if the revision at hand has deleted or retired its version.
    mutating func withdrawLatest(
        from gone: Set<String>, in table: inout RefTable, of name: String, _ group: inout ApplyGroup
    ) throws(RowError) {
        let old = table.latest
        guard [old.version, old.served].contains(where: { $0.map(gone.contains) == true }) else { return }
        let found = try firstStops(of: name, in: table, &group) { _ in
            false
        } from: {
            $0.isOld || $0.version == old.version
        }
        try settleLatest(at: found, in: &table, of: name, by: .deletion, &group)
    }

    /// Takes `latest` forward again if the revision at hand has undeleted a version that it had left.
    mutating func restoreLatest(
        to returned: Set<String>, in table: inout RefTable, of name: String, _ group: inout ApplyGroup
    ) throws(RowError) {
        let old = table.latest
        // Another of these versions may have been deleted earlier, because it was bad.
        let last = returned.count > 1 ? try lastWithdrawn(of: name, &group) : nil
        let left = last.flatMap { returned.contains($0) ? $0 : nil }
        let found = try firstStops(of: name, in: table, &group) { _ in
            false
        } from: { stop in
            if let left { return stop.version == left }
            return stop.isOld || stop.version == old.version || returned.contains(stop.version)
        }
        // A version that an import has brought back lies on the line too, and must not come forward with these.
        guard [found.latest, found.served].contains(where: { $0.map { returned.contains($0.version) } == true }) else {
            return
        }
        try settleLatest(at: found, in: &table, of: name, by: .undelete, &group)
    }

    /// The version that `latest` has left in its last move, if a deletion has caused that move.
    private func lastWithdrawn(of name: String, _ group: inout ApplyGroup) throws(RowError) -> String? {
        group.overlay.settle()
        var place = ModelLog.Place?.some(.init(revision: .max))
        while let after = place {
            let page = try ModelLog.entries(
                of: name, after: after, .descending, limit: 64, at: readPoint, rows: group.overlay)
            if let move = page.entries.first(where: { $0.alias == RefTable.latest }) {
                let cause = try ModelChange.read(of: name, in: move.revision, rows: group.overlay)?.cause
                return cause == .deletion ? move.previous : nil
            }
            place = page.more ? page.entries.last?.place : nil
        }
        return nil
    }

    private mutating func settleLatest(
        at found: (latest: Stop?, served: Stop?), in table: inout RefTable, of name: String,
        by cause: ModelChange.Cause,
        _ group: inout ApplyGroup
    ) throws(RowError) {
        let (old, new) = (table.latest.version, found.latest?.version)
        (table.latest.version, table.latest.served) = (new, found.served?.version)
        guard new != old else { return }
        let kind: ModelLogEntry.Kind = new == nil ? .aliasDeleted : cause == .undelete ? .aliasSet : .aliasRolledBack
        try log(kind, name, version: new, alias: RefTable.latest, previous: old, by: cause, &group)
    }

    /// The first visible version of the line, and the first that followers may serve.
    ///
    /// - Parameters:
    ///   - isPassed: the versions that do not count. Unless `isStart` is given, the search begins at the first of them.
    ///   - isStart: the version at which the search begins.
    private func firstStops(
        of name: String, in table: RefTable, _ group: inout ApplyGroup, passing isPassed: (String) -> Bool,
        from isStart: ((Stop) -> Bool)? = nil
    ) throws(RowError) -> (latest: Stop?, served: Stop?) {
        var (found, hasBegun): ((latest: Stop?, served: Stop?), Bool) = ((nil, nil), false)
        let revision = nextRevision
        try walkLine(of: name, in: table, isRollback: isStart == nil, &group) { stop, group throws(RowError) in
            hasBegun = hasBegun || (isStart?(stop) ?? (stop.isOld || isPassed(stop.version)))
            guard hasBegun, !isPassed(stop.version),
                let record = try ModelReader.version(name, stop.version, at: revision, rows: group.overlay)?.record,
                !record.isDeleted, !record.isRetired
            else { return false }
            found = (found.latest ?? stop, stop.isByHub ? nil : stop)
            return !stop.isByHub
        }
        return found
    }

    /// Goes along the line, deleted versions included.
    private func walkLine(
        of name: String, in table: RefTable, isRollback: Bool, _ group: inout ApplyGroup,
        until isDone: (Stop, inout ApplyGroup) throws(RowError) -> Bool
    ) throws(RowError) {
        group.overlay.settle()
        let since = table.since ?? 0
        var place = ModelLog.Place?.some(.init(revision: .max))
        // The targets of rollbacks whose moves are still to come. The last one comes first.
        var targets: [String] = []
        while let after = place, after.revision >= since {
            let page = try ModelLog.entries(
                of: name, after: after, .descending, limit: 64, at: readPoint, rows: group.overlay)
            for entry in page.entries where entry.alias == RefTable.latest {
                let cause = try ModelChange.read(of: name, in: entry.revision, rows: group.overlay)?.cause
                guard let version = entry.version, cause != .deletion, cause != .undelete else { continue }
                if entry.kind == .aliasRolledBack {
                    targets.append(version)
                    continue
                }
                // Several rollbacks may have returned to this move.
                while targets.last == version { targets.removeLast() }
                if targets.isEmpty, try isDone(Stop(version: version, isByHub: cause == .hubCommit), &group) { return }
            }
            place = page.more ? page.entries.last?.place : nil
        }
        let (old, last) = (try oldLine(of: name, migratedAt: since, &group), targets.first ?? table.latest.inherited)
        for version in targets.isEmpty ? old.pushes(above: last) : [] {
            if try isDone(Stop(version: version), &group) { return }
        }
        if let last, try isDone(Stop(version: last, isOld: true), &group) { return }
        for version in old.versions(behind: last, onlyIfOnceLatest: isRollback) {
            if try isDone(Stop(version: version, isOld: true), &group) { return }
        }
    }
}
