internal import Logging
internal import NIOCore
internal import ReplicaCore

/// Keys and models: the same verbs whether the node is a member, a client or local.
///
/// Reads see every write that was acknowledged before they began, unless `.stale` is asked for. Writes are applied once, however
/// often they had to be sent. Every call may be made from any task and at the same time as others.
///
/// A client's store stays with the cluster that it began with. If this cluster is silent and another one answers at its
/// addresses, it was recovered or restored. Then the calls under way throw `incompatible`, and the next calls use the
/// new cluster.
public struct Store: Sendable {
    private(set) var router: Router
    var chunkSource: any ChunkSource
    private(set) var timeout: TimeAmount
    /// Whether `pull` writes past the page cache. A process that embeds the library would read the files at once.
    package var pullsPastCache = false

    init(router: Router, chunkSource: any ChunkSource, timeoutMilliseconds: Int) {
        self.router = router
        self.chunkSource = chunkSource
        timeout = .milliseconds(Int64(timeoutMilliseconds))
    }

    /// The same store with another deadline for each of its calls; at least 1 ms.
    public func withTimeout(milliseconds: Int) -> Store {
        changing(router: router, timeout: .milliseconds(Int64(max(milliseconds, 1))))
    }

    /// The same store with another router and timeout, also for its chunks.
    func changing(router: Router, timeout: TimeAmount) -> Store {
        var store = self
        (store.router, store.timeout) = (router, timeout)
        if let chunks = chunkSource as? RoutedChunks {
            store.chunkSource = RoutedChunks(router: router, timeout: timeout, directory: chunks.directory)
        }
        return store
    }

    /// The source for verifying a version. It bypasses the nodes' caches of packed chunks.
    var storedChunks: any ChunkSource {
        guard var chunks = chunkSource as? RoutedChunks else { return chunkSource }
        chunks.readsFiles = true
        return chunks
    }

    /// When a call that begins now gives up.
    var deadline: NIODeadline { .now() + timeout }

    // MARK: Keys

    /// Reads a key; nil if it does not exist.
    ///
    /// - Parameter revision: reads the key as it was after this revision; throws `compacted` where that is no longer kept.
    public func get(
        _ key: Key, at revision: Revision? = nil, consistency: ReadConsistency = .linearizable
    ) async throws(HoldfastError) -> KeyValue? {
        let list = try await list(.key(key), limit: 1, at: revision, consistency: consistency)
        return list.keys.first
    }

    /// Writes a key and returns it as it is now (`createRevision` and `version` are 0 where only the write's own revision is known).
    ///
    /// - Parameter ifRevision: only if the key's revision is this one, 0 for "only if it does not exist"; else throws
    ///   `preconditionFailed`. Throws `outcomeUnknown` where no answer came in time.
    @discardableResult
    public func put(
        _ key: Key, _ value: [UInt8], ifRevision: Revision? = nil
    ) async throws(HoldfastError) -> KeyValue {
        guard let ifRevision else {
            let outcome = try await router.command(
                .put(key: key.bytes[...], value: value[...], lease: 0), deadline: deadline)
            guard case .done(let revision) = outcome else { throw HoldfastError.unexpected(outcome) }
            return KeyValue(key: key, value: value, revision: revision, createRevision: 0, version: 0)
        }
        let result = try await transaction(
            Transaction(compare: [.init(key, .equal, .revision(ifRevision))], then: [.put(key, value)]))
        guard result.succeeded else { throw Self.changed(key, ifRevision) }
        return KeyValue(key: key, value: value, revision: result.revision, createRevision: 0, version: 0)
    }

    /// Removes a key and returns the revision of the removal; nil if there was no such key.
    ///
    /// - Parameter ifRevision: only if the key's revision is this one; else throws `preconditionFailed`.
    @discardableResult
    public func delete(_ key: Key, ifRevision: Revision? = nil) async throws(HoldfastError) -> Revision? {
        guard let ifRevision else {
            let outcome = try await router.command(.delete(.key(key.bytes[...])), deadline: deadline)
            guard case .deleted(let revision, let count) = outcome else { throw HoldfastError.unexpected(outcome) }
            return count == 0 ? nil : revision
        }
        let result = try await transaction(
            Transaction(compare: [.init(key, .equal, .revision(ifRevision))], then: [.delete(.key(key))]))
        guard result.succeeded else { throw Self.changed(key, ifRevision) }
        guard case .deleted(let count)? = result.answers.first, count > 0 else { return nil }
        return result.revision
    }

    /// Reads the keys in scope, in order of their bytes.
    ///
    /// - Parameters:
    ///   - limit: keys at most; 0 for as many as fit an answer (4 MiB). `more` tells whether keys were left out.
    ///   - revision: as of this revision; throws `compacted` where that is no longer kept.
    ///   - consistency: how fresh the answer must be.
    public func list(
        _ scope: KeyScope, limit: Int = 0, order: KeyOrder = .ascending, at revision: Revision? = nil,
        consistency: ReadConsistency = .linearizable
    ) async throws(HoldfastError) -> KeyList {
        let query = RangeQuery(
            scope.selector, revision: revision ?? 0, limit: UInt64(max(limit, 0)),
            order: order == .ascending ? .ascending : .descending)
        let body = ByteBuffer.written {
            consistency.encode(into: &$0) { query.encode(into: &$0) }
        }
        let answer = try await router.send(.range, body, to: .any, deadline: deadline)
        return KeyList(try Self.decode(answer) { reader throws(DecodeError) in try RangeResult.decode(from: &reader) })
    }

    /// Reads the changes of one key that are kept, newest first. `KeyHistory.wholeFrom` says how far back nothing is missing.
    ///
    /// - Parameters:
    ///   - limit: changes at most, from 1 to 1,000.
    ///   - revision: looks at changes up to this revision; nil for all. Throws `compacted` if that is no longer kept.
    public func history(
        of key: Key, limit: Int = 100, through revision: Revision? = nil,
        consistency: ReadConsistency = .linearizable
    ) async throws(HoldfastError) -> KeyHistory {
        let query = KeyHistoryQuery(
            key: Base64(key.bytes), revision: revision, limit: UInt64(max(limit, 1)))
        return KeyHistory(
            of: key, try await router.call(KeyRequests.history, query, consistency, deadline: deadline))
    }

    /// Compares, then one of two lists of operations, at one revision.
    ///
    /// Throws `outcomeUnknown` with the detail `revision` where it was applied, its answer was lost, and what it read was too large to be kept.
    /// Throws `invalidArgument` for a deletion whose prefix or first key is empty.
    public func transaction(_ transaction: Transaction) async throws(HoldfastError) -> TransactionResult {
        for case .delete(let keys) in transaction.then + transaction.otherwise
        where keys != .key("") && keys.contains("") {
            throw HoldfastError(
                .invalidArgument,
                "A deletion needs a prefix or a first key that is not empty, so that an unset variable cannot delete all "
                    + "keys. To begin at the very first key, name a range from the byte 0.")
        }
        let deadline = self.deadline
        while true {
            let outcome = try await router.command(.transaction(transaction.command), deadline: deadline)
            guard case .transaction(let kept) = outcome else { throw HoldfastError.unexpected(outcome) }
            if let result = try transaction.result(kept) { return result }
            guard .now() < deadline else {
                throw HoldfastError(.deadlineExceeded, "The transaction got no complete answer in time. Try again.")
            }
        }
    }

    /// The changes of the keys in scope, in order, without a gap: from `revision` on (inclusive), or from now.
    ///
    /// Without a revision, the sequence begins with the next change after everything that the node has applied. If the
    /// node is a moment behind, this includes a change that was acknowledged just before. If a node is lost, the
    /// sequence continues at another one. It ends by throwing `compacted` if `revision` is no longer kept, or belongs
    /// to a lost history.
    public func watch(_ scope: KeyScope, from revision: Revision? = nil) -> ChangeSequence {
        ChangeSequence(
            router: router, request: WatchRequest(keys: scope.selector, space: .user, from: revision ?? 0),
            timeout: timeout)
    }

    /// Gives up history below `revision`; reads and watches of lower revisions then throw `compacted`.
    ///
    /// - Throws: `preconditionFailed` with `losses` if the archive of a backup still needs some of that history.
    public func compact(through revision: Revision, allowingLoss: Bool = false) async throws(HoldfastError) {
        if !allowingLoss {
            try HoldfastError.refuse(
                losing: try await job(BackupRequests.unarchived, LastRevision(revision: revision)).get())
        }
        _ = try await router.command(.compact(revision: revision), deadline: deadline)
    }

    // MARK: Cluster

    /// What the node asked knows of its cluster.
    public func status() async throws(HoldfastError) -> ClusterStatus {
        try await router.call(ClusterRequests.status, Nothing(), deadline: deadline)
    }

    /// Hands leadership to a voter; returns once it leads.
    public func transferLeadership(to node: UInt64) async throws(HoldfastError) {
        _ = try await router.call(ClusterRequests.transferLeadership, NodeNumber(node), deadline: deadline)
    }

    /// The metrics of the node asked, in the Prometheus text format.
    public func metrics() async throws(HoldfastError) -> String {
        try await router.call(NodeRequests.metrics, Nothing(), deadline: deadline).text
    }

    // MARK: Within

    static func decode<Value>(
        _ payload: ByteBuffer, _ take: (inout ByteReader) throws(DecodeError) -> Value
    ) throws(HoldfastError) -> Value {
        var payload = payload
        var reader = payload.byteReader()
        do throws(DecodeError) {
            return try take(&reader)
        } catch {
            throw HoldfastError(
                .incompatible, "The node's answer cannot be read (\(error)). Use the same release as the node.")
        }
    }

    private static func changed(_ key: Key, _ expected: Revision) -> HoldfastError {
        let what = expected == 0 ? "exists already" : "was changed meanwhile: it is not at revision \(expected)"
        return HoldfastError(.preconditionFailed, "Key '\(key)' \(what). Read it again.")
    }
}
