internal import Dispatch
internal import Synchronization

// Names of the release before TLS. Tests/Support/ReleasedAPI uses each of them.

extension NodeConfiguration {
    /// Has no effect: every connection uses TLS.
    @available(*, deprecated, message: "Every connection uses TLS. Remove this line.")
    public var allowPlaintext: Bool {
        get { false }
        set {}
    }
}

extension SiteOrphan.Change {
    /// The deletion of one key.
    @available(*, deprecated, message: "Pass a KeyScope.")
    @_disfavoredOverload
    public static func delete(_ key: String) -> SiteOrphan.Change { .delete(KeyScope.key(Key(key))) }
}

extension HoldfastNode {
    /// Formats a directory for the only first member of a cluster. The token enters the bootstrap ID, and no key.
    @available(*, deprecated, message: "Use format(directory:id:cluster:members:secret:).")
    public static func format(
        directory: String, id: UInt64, cluster: String, members: [UInt64: String], token: String
    ) throws(HoldfastError) -> String {
        try format(directory: directory, id: id, cluster: cluster, members: members, secret: nil, label: token)
    }

    /// Blocks the thread while it does what the `async` function of this name does.
    @available(*, deprecated, message: "Call it with await.")
    public static func inspectSnapshot(at path: String) throws(HoldfastError) -> SnapshotSummary {
        try blocking { () async throws(HoldfastError) in try await inspectSnapshot(at: path) }
    }

    /// Blocks the thread while it does what the `async` function of this name does.
    @available(*, deprecated, message: "Call it with await.")
    public static func restoreSnapshot(
        at path: String, directory: String, id: UInt64, endpoint: String, cluster: String? = nil
    ) throws(HoldfastError) -> SnapshotSummary {
        try blocking { () async throws(HoldfastError) in
            try await restoreSnapshot(at: path, directory: directory, id: id, endpoint: endpoint, cluster: cluster)
        }
    }

    /// The caller may block the last thread of Swift's pool, so the work prefers a queue of Dispatch.
    private static func blocking(
        _ work: @escaping @Sendable () async throws(HoldfastError) -> SnapshotSummary
    ) throws(HoldfastError) -> SnapshotSummary {
        let ended = DispatchSemaphore(value: 0)
        let result = Mutex<Result<SnapshotSummary, HoldfastError>?>(nil)
        Task.detached(executorPreference: QueueExecutor()) {
            do throws(HoldfastError) {
                let summary = try await work()
                result.withLock { $0 = .success(summary) }
            } catch {
                result.withLock { $0 = .failure(error) }
            }
            ended.signal()
        }
        ended.wait()
        guard let outcome = result.withLock({ $0 }) else { preconditionFailure("the task ended without a result") }
        return try outcome.get()
    }
}

private final class QueueExecutor: TaskExecutor {
    private let queue = DispatchQueue(label: "hf-blocking")

    func enqueue(_ job: UnownedJob) { queue.async { job.runSynchronously(on: self.asUnownedTaskExecutor()) } }
}
