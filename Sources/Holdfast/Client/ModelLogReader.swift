internal import Primitives
internal import NIOCore
internal import ReplicaCore

/// Reads the history of a model as it grows. A watch only says when there is more to read. The events come from the
/// history itself, which compaction leaves alone, so a reader that was away for long misses nothing.
///
/// Invariant: no page comes from a node that is behind an earlier page, or that has lost its revision.
struct ModelLogReader: Sendable {
    private let store: Store
    private let history: ClientHistory
    private var question: ModelLogQuestion
    private var consistency: ReadConsistency
    /// Everything through this revision was read; nil if there may be more to read at once.
    private var readThrough: Revision?
    private var watch: WatchReader?

    /// - Parameter resolving: each page also says what followers of this word serve.
    init(
        _ store: Store, _ name: String, from revision: Revision? = nil, resolving: String? = nil,
        _ consistency: ReadConsistency
    ) {
        self.store = store
        history = store.router.history
        question = ModelLogQuestion(
            name: name, after: revision.map { ModelLog.Place(revision: $0) }, isNewestFirst: false,
            resolving: resolving, withRollout: resolving == nil ? nil : true
        )
        self.consistency = consistency
    }

    /// The next page, which may have no events; nil when cancelled. After an error, the next call goes on at the same place.
    mutating func nextPage() async throws(HoldfastError) -> ModelLogPage? {
        do throws(HoldfastError) {
            if let revision = readThrough.take() { try await wait(after: revision) }
            if Task.isCancelled { return nil }
            let page = try await store.router.call(
                ModelLogRequests.log, question, consistency, deadline: store.deadline, in: history)
            consistency = .atLeast(page.revision)
            question.after =
                page.next ?? ModelLog.Place(revision: max(page.revision &+ 1, question.after?.revision ?? 0))
            if page.next == nil { readThrough = page.revision }
            return page
        } catch {
            if Task.isCancelled { return nil }
            throw error
        }
    }

    private mutating func wait(after revision: Revision) async throws(HoldfastError) {
        let request = WatchRequest(keys: .prefix(ModelLog.keys(of: question.name)), space: .system, from: revision &+ 1)
        let reader = watch.take() ?? WatchReader(router: store.router, request: request, timeout: store.timeout)
        do throws(HoldfastError) {
            while let changes = try await reader.nextPage() {
                guard let newest = changes.last?.keyValue.revision, newest > revision else { continue }
                (consistency, watch) = (.atLeast(newest), reader)
                return
            }
        } catch {
            // The next read tells whether the revisions were only compacted, or lost.
            guard error.code == .compacted else { throw error }
            var pause = RetryPause()
            await pause.wait()
        }
    }
}
