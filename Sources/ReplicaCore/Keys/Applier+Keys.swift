// Keys: the revision being made, puts, deletes, transactions.
extension Applier {
    /// The revision that the command at hand makes if it changes anything.
    var nextRevision: UInt64 { leapsTo ?? state.revision + 1 }

    /// Begins the effects of `nextRevision`. Its time is that of the command at hand, unless another one is given.
    func begin(_ group: inout ApplyGroup, time: UInt64? = nil) {
        group.effects.begin(revision: nextRevision, time: time ?? group.time)
    }

    /// Ends the effects: with any, a revision is made, chained and fed. The latest revision either way.
    ///
    /// - Parameter shipped: at a standby, the provenance that the primary has recorded.
    mutating func commit(_ group: inout ApplyGroup, shipped: Bytes? = nil) -> UInt64 {
        guard !group.effects.isEmpty else { return state.revision }
        if let shipped {
            group.effects.provenance.bytes.append(contentsOf: shipped)
        } else {
            takeProvenance(&group).encode(into: &group.effects.provenance)
        }
        let before = state.revision
        state.revision = nextRevision
        leapsTo = nil
        // A leap ends the watches that wait for a revision in it.
        if state.revision != before + 1 { group.output.keys = nil }
        let (hash, entryBytes) = group.effects.encodeRow(after: state.feedHash, group.digest, into: &group.rowHead)
        state.feedHash = hash
        group.overlay.put(RowKey.feed(state.revision), group.rowHead)
        if siteProgress.isCounting {
            siteProgress.count(
                entryBytes + Digest.byteCount, revision: state.revision, after: before, time: group.time)
            isProgressTouched = true
            raiseFeedFloor(&group)
        }
        group.output.chain.append(ApplyOutput.ChainLink(revision: state.revision, hash: state.feedHash))
        return state.revision
    }

    /// Begins a new history if one is due. Its first revision leaps over every number that a lost history may have
    /// used. The leap waits while rows of a seed are staged above the present revision, because it would make them
    /// visible.
    mutating func leapIfDue(_ group: inout ApplyGroup) throws(RowError) {
        guard let due = leapDue, seed == nil, let lineage else { return }
        leapDue = nil
        group.overlay.delete(RowKey.leapDue)
        try leap(due, in: lineage, &group)
    }

    /// Makes the first revision of a new history.
    mutating func leap(_ due: Leaps.Due, in lineage: Lineage, _ group: inout ApplyGroup) throws(RowError) {
        let after = state.revision
        leapsTo = Leaps.first(after: position, site: lineage, epoch: site.epoch, due, group.digest)
        begin(&group)
        group.effects.actions = [AuditAction("history.leap", "after revision \(after)")]
        try put(Leaps.key(after: after), [], lease: 0, in: .system, &group)
        _ = commit(&group)
    }

    /// The row of a key that holds now: one look-up, or one seek below the overlay (3).
    mutating func current(_ versions: [UInt8], _ group: borrowing ApplyGroup) throws(RowError) -> KeyState {
        if let known = knownKeys[versions] { return known }
        var found = KeyState.absent(since: 0)
        let end = RowKey.end(ofVersions: versions)
        try group.overlay.base.forEach(from: versions, below: end) { row, value throws(RowError) in
            guard row.count == versions.count + RowKey.revisionBytes, let record = VersionRecord(value) else {
                throw .corrupted("a version row")
            }
            found = KeyState(
                modRevision: RowKey.revision(of: row), createRevision: record.createRevision, version: record.version,
                lease: record.lease)
            return false
        }
        return found
    }

    /// Writes a put at `nextRevision`.
    mutating func put(
        _ key: Bytes,
        _ value: Bytes,
        lease: UInt64,
        in space: Keyspace,
        _ group: inout ApplyGroup
    ) throws(RowError) {
        let versions = RowKey.versions(of: key, in: space)
        let old = try current(versions, group)
        let revision = nextRevision
        let new = KeyState(
            modRevision: revision, createRevision: old.isLive ? old.createRevision : revision, version: old.version + 1,
            lease: lease)
        group.rowKey.removeAll(keepingCapacity: true)
        group.rowKey.append(contentsOf: versions)
        RowKey.append(revision: revision, to: &group.rowKey)
        VersionRecord.encodePut(
            time: group.effects.time, createRevision: new.createRevision, version: new.version, lease: lease,
            into: &group.rowHead)
        group.overlay.put(group.rowKey, group.rowHead, value)
        know(versions, new, &group)
        group.output.changed(
            KeyValue(
                key: key, value: value, createRevision: new.createRevision, modRevision: revision, version: new.version,
                lease: lease, time: group.effects.time), in: space)
        if case .system = space { try access.take(key: key, value: value, revision: revision) }
        group.effects.put(space, key: key, value: value, lease: lease)
    }

    /// Writes a deletion at `nextRevision`; false if the key does not exist.
    private mutating func remove(_ key: Bytes, _ group: inout ApplyGroup) throws(RowError) -> Bool {
        let versions = RowKey.versions(of: key, in: .user)
        guard try current(versions, group).isLive else { return false }
        writeTombstone(key, versions, &group)
        return true
    }

    private mutating func writeTombstone(_ key: Bytes, _ versions: [UInt8], _ group: inout ApplyGroup) {
        group.rowKey.removeAll(keepingCapacity: true)
        group.rowKey.append(contentsOf: versions)
        RowKey.append(revision: nextRevision, to: &group.rowKey)
        group.overlay.put(group.rowKey, VersionRecord.tombstone(time: group.effects.time))
        know(versions, .absent(since: nextRevision), &group)
        group.output.changed(
            KeyValue(key: key, value: [], createRevision: 0, modRevision: nextRevision, version: 0), in: .user)
    }

    /// Deletes the keys meant at `nextRevision`, as one effect; how many there were.
    mutating func remove(_ keys: KeySelector, _ group: inout ApplyGroup) throws(RowError) -> UInt64 {
        if case .key(let key) = keys {
            guard try remove(key, &group) else { return 0 }
            group.effects.delete(.user, keys)
            return 1
        }
        var rows = RowAllowance(.max, at: readPoint)
        let found = try read(RangeQuery(keys, keysOnly: true), bytesMax: .max, &rows, &group).kvs
        return remove(found, of: keys, &group)
    }

    /// Deletes keys that a range was found to hold, as one effect; how many of them still were there.
    private mutating func remove(_ found: [KeyValue], of keys: KeySelector, _ group: inout ApplyGroup) -> UInt64 {
        var count: UInt64 = 0
        for kv in found {
            let versions = RowKey.versions(of: kv.key, in: .user)
            // An earlier deletion of the same command may have removed it.
            if let known = knownKeys[versions], !known.isLive { continue }
            writeTombstone(kv.key, versions, &group)
            count += 1
        }
        if count > 0 { group.effects.delete(.user, keys) }
        return count
    }

    /// Answers a query as of now, with the changes of the command at hand.
    func read(
        _ query: RangeQuery, bytesMax: Int, _ allowance: inout RowAllowance, _ group: inout ApplyGroup
    ) throws(RowError) -> RangeResult {
        group.overlay.settle()
        var point = readPoint
        point.revision = nextRevision
        return try History.read(query, at: point, bytesMax: bytesMax, &allowance, rows: group.overlay)
    }

    /// The keys that a range delete removes. Refused if the command would remove too many
    /// keys or look at too many rows.
    private func found(
        in range: KeySelector, _ rows: inout RowAllowance, _ deletions: inout DeletionAllowance,
        _ group: inout ApplyGroup
    ) throws(RowError) -> Result<[KeyValue], Refusal> {
        let query = RangeQuery(range, limit: deletions.keysLeft + 1, keysOnly: true)
        let result = try read(query, bytesMax: deletions.bytesLeft, &rows, &group)
        if rows.isExceeded { return .failure(.tooManyRows) }
        return deletions.count(result) ? .success(result.kvs) : .failure(.tooManyDeletions)
    }

    mutating func delete(_ keys: KeySelector, _ group: inout ApplyGroup) throws(RowError) -> Outcome {
        var (rows, deletions) = (allowance, DeletionAllowance())
        let count: UInt64
        if case .key = keys {
            begin(&group)
            count = try remove(keys, &group)
        } else {
            switch try found(in: keys, &rows, &deletions, &group) {
            case .success(let found):
                begin(&group)
                count = remove(found, of: keys, &group)
            case .failure(let refusal): return .refused(refusal)
            }
        }
        return .deleted(revision: commit(&group), count: count)
    }

    mutating func perform(_ transaction: Transaction, _ group: inout ApplyGroup) throws(RowError) -> Outcome {
        var allowance = allowance
        var succeeded = true
        for compare in transaction.compares where succeeded {
            if let refusal = try refusal(of: compare, &group) { return .refused(refusal) }
            succeeded = try holds(compare, &allowance, &group)
            if allowance.isExceeded { return .refused(.tooManyRows) }
        }
        let operations = succeeded ? transaction.then : transaction.otherwise
        let ranges: [[KeyValue]]
        switch try check(operations, &allowance, &group) {
        case .success(let found): ranges = found
        case .failure(let refusal): return .refused(refusal)
        }
        begin(&group)
        group.start = operations.contains(where: \.isRead) ? CommandStart(&group) : nil
        defer { group.start = nil }
        switch try carryOut(operations, deleting: ranges, &allowance, &group) {
        case .success(let results):
            let revision = commit(&group)
            return .transaction(
                TransactionResult(
                    revision: revision, succeeded: succeeded, results: results.map { $0.answered(at: revision) }))
        case .failure(let refusal):
            undo(&group)
            return .refused(refusal)
        }
    }

    /// Checks the operations of a transaction before any of them writes. Returns the keys that each range delete
    /// removes, in the order of the deletes.
    private mutating func check(
        _ operations: [Operation], _ allowance: inout RowAllowance, _ group: inout ApplyGroup
    ) throws(RowError) -> Result<[[KeyValue]], Refusal> {
        var deletions = DeletionAllowance()
        var ranges: [[KeyValue]] = []
        for operation in operations {
            switch operation {
            case .put, .delete(.key): break
            case .delete(let keys):
                switch try found(in: keys, &allowance, &deletions, &group) {
                case .success(let found): ranges.append(found)
                case .failure(let refusal): return .failure(refusal)
                }
            case .range(let query):
                if let refusal = Leaps.refusal(ofUnmade: query.revision, at: readPoint)
                    ?? History.refusal(of: query, at: readPoint)
                {
                    return .failure(refusal)
                }
                group.overlay.settle()
                if let refusal = try Leaps.refusal(of: query.revision, at: readPoint, rows: group.overlay) {
                    return .failure(refusal)
                }
            }
        }
        return .success(ranges)
    }

    /// Carries out operations that were checked. A read may still ask for too much; then the caller undoes all of them.
    private mutating func carryOut(
        _ operations: [Operation], deleting ranges: [[KeyValue]], _ allowance: inout RowAllowance,
        _ group: inout ApplyGroup
    ) throws(RowError) -> Result<[OperationResult], Refusal> {
        var answers = AnswerAllowance()
        var results: [OperationResult] = []
        var nextRange = 0
        for operation in operations {
            switch operation {
            case .put(let key, let value, let lease):
                try put(key, value, lease: lease, in: .user, &group)
                results.append(.put)
            case .delete(.key(let key)): results.append(.deleted(count: try remove(.key(key), &group)))
            case .delete(let keys):
                results.append(.deleted(count: remove(ranges[nextRange], of: keys, &group)))
                nextRange += 1
            case .range(let query):
                let result = try read(answers.bound(query), bytesMax: answers.bytesLeft, &allowance, &group)
                if allowance.isExceeded { return .failure(.tooManyRows) }
                if let refusal = answers.count(result) { return .failure(refusal) }
                results.append(.range(result))
            }
        }
        return .success(results)
    }

    mutating func holds(
        _ compare: Compare, _ allowance: inout RowAllowance, _ group: inout ApplyGroup
    ) throws(RowError) -> Bool {
        if case .value(let wanted) = compare.operand {
            let found = try read(RangeQuery(.key(compare.key)), bytesMax: .max, &allowance, &group)
            guard let kv = found.kvs.first else { return false }
            switch compare.relation {
            case .equal: return kv.value == wanted
            case .notEqual: return kv.value != wanted
            case .less: return kv.value.lexicographicallyPrecedes(wanted)
            case .greater: return wanted.lexicographicallyPrecedes(kv.value)
            }
        }
        let now = try current(RowKey.versions(of: compare.key, in: .user), group)
        switch compare.operand {
        case .value: return false
        case .version(let wanted): return compare.relation.holds(now.version, wanted)
        case .createRevision(let wanted): return compare.relation.holds(now.createRevision, wanted)
        case .modRevision(let wanted): return compare.relation.holds(now.isLive ? now.modRevision : 0, wanted)
        case .lease(let wanted): return compare.relation.holds(now.lease, wanted)
        case .lastChange(let wanted): return compare.relation.holds(lastChange(now) ?? 0, wanted)
        }
    }

    /// When a key was last changed; nil if it was deleted below the feed floor, or never existed. Each node removes old
    /// deletions below the floor in its own time. So a deletion that is still on this node must not count.
    private func lastChange(_ key: KeyState) -> UInt64? {
        key.isLive || key.modRevision >= max(state.feedFloor, 1) ? key.modRevision : nil
    }

    /// Why nobody can decide this compare, if so.
    private mutating func refusal(of compare: Compare, _ group: inout ApplyGroup) throws(RowError) -> Refusal? {
        if let bound = compare.bound, let refusal = Leaps.refusal(ofUnmade: bound, at: readPoint) { return refusal }
        guard case .lastChange(let wanted) = compare.operand, wanted < state.feedFloor,
            try lastChange(current(RowKey.versions(of: compare.key, in: .user), group)) == nil
        else { return nil }
        return .compacted(wanted, earliest: state.feedFloor)
    }
}

extension OperationResult {
    /// The same, with the revision of the transaction that a read belongs to.
    fileprivate func answered(at revision: UInt64) -> OperationResult {
        guard case .range(var range) = self else { return self }
        range.revision = revision
        return .range(range)
    }
}

extension Compare {
    /// The revision that a key must come before or after; nil where it must be that one, or another.
    fileprivate var bound: UInt64? {
        switch (relation, operand) {
        case (.less, .createRevision(let bound)), (.less, .modRevision(let bound)), (.less, .lastChange(let bound)),
            (.greater, .createRevision(let bound)), (.greater, .modRevision(let bound)),
            (.greater, .lastChange(let bound)):
            bound
        default: nil
        }
    }
}

extension Compare.Relation {
    fileprivate func holds(_ left: UInt64, _ right: UInt64) -> Bool {
        switch self {
        case .equal: left == right
        case .notEqual: left != right
        case .less: left < right
        case .greater: left > right
        }
    }
}
