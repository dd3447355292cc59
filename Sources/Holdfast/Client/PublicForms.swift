internal import ReplicaCore

// The public values and the state machine's: one is what callers write, the other what the log and the wire carry.

extension UInt64 {
    /// Rounds towards zero. Numbers that are too large become the largest possible one. Negative numbers, and what is
    /// no number, become 0.
    init(saturating value: Double) {
        self = value >= 0x1p64 ? .max : value > 0 ? UInt64(value) : 0
    }
}

extension KeyScope {
    var selector: KeySelector {
        switch self {
        case .key(let key): .key(key.bytes[...])
        case .prefix(let prefix): .prefix(prefix.bytes[...])
        case .range(let from, let below): .range(from: from.bytes[...], below: below.bytes[...])
        case .from(let from): .from(from.bytes[...])
        }
    }

    /// The public form of a selector.
    init(_ selector: KeySelector) {
        self =
            switch selector {
            case .key(let key): .key(Key(Array(key)))
            case .prefix(let prefix): .prefix(Key(Array(prefix)))
            case .range(let from, let below): .range(from: Key(Array(from)), below: Key(Array(below)))
            case .from(let from): .from(Key(Array(from)))
            }
    }
}

extension KeyValue {
    init(_ kv: ReplicaCore.KeyValue) {
        self.init(
            key: Key(Array(kv.key)), value: Array(kv.value), revision: kv.modRevision,
            createRevision: kv.createRevision,
            version: kv.version)
    }
}

extension KeyList {
    init(_ result: RangeResult) {
        self.init(keys: result.kvs.map(KeyValue.init), more: result.more, revision: result.revision)
    }
}

extension Change {
    init(_ event: WatchEvent) {
        self.init(
            kind: event.kind == .put ? .put : .delete, keyValue: KeyValue(event.kv), timeMilliseconds: event.kv.time)
    }
}

extension KeyHistory {
    init(of key: Key, _ answer: KeyHistoryAnswer) {
        self.init(
            changes: answer.changes.map { change in
                Change(
                    kind: change.value == nil ? .delete : .put,
                    keyValue: KeyValue(
                        key: key, value: change.value?.bytes ?? [], revision: change.revision,
                        createRevision: change.createRevision, version: change.version), timeMilliseconds: change.time)
            }, wholeFrom: answer.wholeFrom, more: answer.more)
    }
}

extension Transaction {
    var command: ReplicaCore.Transaction {
        ReplicaCore.Transaction(
            compares: compare.map(\.command), then: then.map(\.command), otherwise: otherwise.map(\.command))
    }
}

extension Transaction.Compare {
    fileprivate var command: ReplicaCore.Compare {
        let relation: ReplicaCore.Compare.Relation =
            switch self.relation {
            case .equal: .equal
            case .notEqual: .notEqual
            case .less: .less
            case .greater: .greater
            }
        let operand: ReplicaCore.Compare.Operand =
            switch target {
            case .revision(let revision): .modRevision(revision)
            case .createRevision(let revision): .createRevision(revision)
            case .version(let version): .version(version)
            case .value(let value): .value(value[...])
            case .lastChange(let revision): .lastChange(revision)
            }
        return ReplicaCore.Compare(key: key.bytes[...], relation, operand)
    }
}

extension Transaction.Operation {
    fileprivate var command: ReplicaCore.Operation {
        switch self {
        case .put(let key, let value): .put(key: key.bytes[...], value: value[...], lease: 0)
        case .delete(let scope): .delete(scope.selector)
        case .get(let scope, let limit): .range(RangeQuery(scope.selector, limit: UInt64(max(limit, 0))))
        }
    }
}

extension TransactionResult {
    init(_ result: ReplicaCore.TransactionResult) {
        self.init(
            succeeded: result.succeeded, revision: result.revision,
            answers: result.results.map { answer in
                switch answer {
                case .put: .put
                case .deleted(let count): .deleted(Int(clamping: count))
                case .range(let found): .keys(KeyList(found))
                }
            })
    }
}

extension Transaction {
    /// The result to give to the caller, who must never take what was not kept for what was not there; nil: nothing was changed, so it may be
    /// asked for once more.
    ///
    /// A lost answer comes again from the client's session, which keeps no large results.
    ///
    /// - Throws: `outcomeUnknown` where the transaction changed something and what it read is lost.
    func result(_ result: ReplicaCore.TransactionResult) throws(HoldfastError) -> TransactionResult? {
        guard result.resultsDropped else { return TransactionResult(result) }
        let ran = result.succeeded ? then : otherwise
        let puts = ran.count { if case .put = $0 { true } else { false } }
        if puts == ran.count {
            return TransactionResult(
                succeeded: result.succeeded, revision: result.revision, answers: ran.map { _ in .put })
        }
        let reads = ran.count { if case .get = $0 { true } else { false } }
        if reads == ran.count { return nil }
        throw HoldfastError(
            .outcomeUnknown,
            "The transaction was applied at revision \(result.revision), but its answer was lost. Read the keys at that revision.",
            details: ["revision": "\(result.revision)", "succeeded": "\(result.succeeded)"])
    }
}

extension ModelVersion {
    init(_ version: StoredVersion) {
        self.init(
            name: version.name, version: version.version, root: version.record.root.hex,
            revision: version.publishedRevision, bytes: version.record.bytes,
            files: Int(clamping: version.record.files),
            chunks: Int(clamping: version.record.chunks), publishedMilliseconds: version.record.time)
        isDeleted = version.record.isDeleted
        if version.record.state == .deleted {
            freedAfterMilliseconds =
                min(version.modTime, .max - Limits.deletedMilliseconds) + Limits.deletedMilliseconds
            deletedRevision = version.modRevision
        }
        if version.record.isRetired { retiredRevision = version.modRevision }
        recordedOrigin = version.record.origin
        message = version.record.notes.message
        labels = version.record.notes.labels
        newBytes = version.record.notes.newBytes
        upload = version.record.upload.hex
        marks = Base64(version.record.marks.encoded())
    }
}
