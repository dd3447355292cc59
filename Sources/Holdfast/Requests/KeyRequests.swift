internal import ReplicaCore

/// Requests about keys.
enum KeyRequests {
    /// The changes of one key that are kept.
    static let history = Request(
        "key.history", KeyHistoryQuery.self, answers: KeyHistoryAnswer.self, for: .somewhere(.get),
        on: { .keys(.get, .key($0.key.bytes[...])) }, isOfPrimary: true)

    static var handlers: [Handler] {
        [
            // `Command.access` says who may send which command.
            Handler(.command, "command", for: .clients, at: .command),
            Handler(.range, "key.range", for: .clients, at: .range),
            Handler(.watch, "key.watch", for: .clients, at: .watch),
            Handler(.stopWatch, "key.stopWatch", for: .clients, at: .stopWatch),
            .read(history) { (asked, view) throws(HoldfastError) in
                let found = try RequestService.query { () throws(QueryError) in
                    try History.versions(
                        of: asked.key.bytes[...], through: asked.revision ?? 0,
                        limit: Int(min(max(asked.limit, 1), KeyHistoryQuery.limitMax)),
                        bytesMax: view.isShared ? RequestLimits.sharedAnswerBytesMax : Limits.rangeBytesMax,
                        at: view.point, rows: view.rows)
                }
                return view.isShared && found.more ? nil : KeyHistoryAnswer(found)
            },
        ]
    }
}

struct KeyHistoryQuery: Codable, Sendable {
    static let limitMax: UInt64 = 1_000

    var key: Base64
    /// The last revision to look at; nil for the newest.
    var revision: UInt64?
    /// Changes at most.
    var limit: UInt64
}

struct KeyHistoryAnswer: Codable, Sendable {
    struct Change: Codable, Sendable {
        var revision: UInt64
        /// Nil for a deletion, which has no version and no revision of creation either.
        var value: Base64?
        var createRevision: UInt64
        var version: UInt64
        /// Milliseconds since 1970.
        var time: UInt64
    }

    /// Newest first.
    var changes: [Change]
    var wholeFrom: UInt64
    var more: Bool

    init(_ history: ReplicaCore.KeyHistory) {
        changes = history.changes.map { change in
            Change(
                revision: change.revision, value: change.kind == .put ? Base64(change.kv.value) : nil,
                createRevision: change.kv.createRevision, version: change.kv.version, time: change.kv.time)
        }
        wholeFrom = history.wholeFrom
        more = history.more
    }
}
