internal import Primitives
internal import Logging
internal import NIOCore
internal import ReplicaCore

extension Store {
    /// What happened to the versions and aliases of a model, newest first; empty if there never was such a model.
    public func log(
        of name: String, limit: Int = .max, consistency: ReadConsistency = .linearizable
    ) async throws(HoldfastError) -> [ModelEvent] {
        var question = ModelLogQuestion(name: name, after: ModelLog.Place(revision: .max), isNewestFirst: true)
        var events: [ModelEvent] = []
        while question.after != nil, events.count < limit {
            let page = try await router.call(ModelLogRequests.log, question, consistency, deadline: deadline)
            events += page.events.prefix(limit - events.count)
            question.after = page.next
        }
        return events
    }

    /// Reports what happens to the versions and aliases of a model, in order and without a gap.
    ///
    /// The sequence ends when its task is cancelled. It throws if no node answers within the timeout, and if a failover
    /// or a recovery has lost revisions that it has seen. Compaction does not disturb it.
    ///
    /// - Parameter revision: the first revision to report; nil for what happens after the first `next()`.
    public func watch(
        model name: String, from revision: Revision? = nil, consistency: ReadConsistency = .linearizable
    ) -> ModelEventSequence {
        ModelEventSequence(reader: ModelLogReader(self, name, from: revision, consistency))
    }

    /// Gives the version that a reference names now, and then each version that it moves to.
    ///
    /// ```swift
    /// for try await version in store.follow(try ModelReference(parsing: "llama@prod")) {
    ///     serve(try await store.model(version.reference))
    /// }
    /// ```
    /// The sequence waits while the reference names nothing, and leaves out versions that were deleted meanwhile. It ends
    /// when its task is cancelled. It throws if its first read fails or the node is stopped. Later it waits for a
    /// cluster that does not answer. If a failover or a recovery has lost moves, it goes on with the present version.
    /// It needs the model's exact name. It leaves out a move that a Hub client has made, because an upload may have more
    /// commits. To give that version to followers, call `setAlias` with it.
    ///
    /// - Parameters:
    ///   - consistency: of the first read. With `.stale`, a process can start without a quorum, or at a standby.
    ///   - allowIncomplete: also gives versions that are `incomplete`.
    public func follow(
        _ reference: ModelReference, consistency: ReadConsistency = .linearizable, allowIncomplete: Bool = false
    ) -> ModelVersionSequence {
        ModelVersionSequence(
            store: self, reference: reference, consistency: consistency, allowIncomplete: allowIncomplete)
    }
}

/// The events of `Store.watch(model:from:consistency:)`.
public struct ModelEventSequence: AsyncSequence, Sendable {
    let reader: ModelLogReader

    /// Starts a watch of its own.
    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(reader: reader) }

    /// Delivers one event at a time; not to be used by two tasks at once.
    public struct AsyncIterator: AsyncIteratorProtocol {
        var reader: ModelLogReader
        var events: ArraySlice<ModelEvent> = []

        /// The next event; waits for it. Nil when the task was cancelled; throws `HoldfastError`.
        public mutating func next() async throws -> ModelEvent? {
            while events.isEmpty {
                guard let page = try await reader.nextPage() else { return nil }
                events = page.events[...]
            }
            return events.popFirst()
        }
    }
}

/// The versions of `Store.follow(_:consistency:allowIncomplete:)`.
public struct ModelVersionSequence: AsyncSequence, Sendable {
    let store: Store
    let reference: ModelReference
    let consistency: ReadConsistency
    let allowIncomplete: Bool

    private var alias: String { reference.version ?? RefTable.latest }

    private func makeReader(_ consistency: ReadConsistency) -> ModelLogReader {
        ModelLogReader(store, reference.name, resolving: alias, consistency)
    }

    /// Begins with the present version.
    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(followed: self, reader: makeReader(consistency)) }

    /// Delivers one version at a time; not to be used by two tasks at once.
    public struct AsyncIterator: AsyncIteratorProtocol {
        let followed: ModelVersionSequence
        var reader: ModelLogReader
        var versions: ArraySlice<ModelVersion> = []
        var last: ModelVersion?
        /// The root of the last version that was left out as incomplete.
        var passedOver: String?
        var hubMove: HubMove?
        var hasBegun = false

        /// The next version; waits for it. Nil when the task was cancelled; throws `HoldfastError`.
        public mutating func next() async throws -> ModelVersion? {
            var pause = RetryPause()
            while versions.isEmpty {
                do throws(HoldfastError) {
                    guard let page = try await reader.nextPage() else { return nil }
                    take(page)
                } catch {
                    let router = followed.store.router
                    guard hasBegun, !router.isClosed else { throw error }
                    switch error.code {
                    case .unavailable, .overloaded, .deadlineExceeded, .fenced: break
                    case .compacted, .incompatible:
                        // A revision that the caller named may be among the lost ones.
                        reader = followed.makeReader(followed.consistency == .stale ? .stale : .linearizable)
                    default: throw error
                    }
                    router.logger.warning(
                        "Following \(followed.reference) was interrupted. Trying again.",
                        metadata: ["error": "\(error)"])
                    await pause.wait()
                }
            }
            return versions.popFirst()
        }

        private mutating func take(_ page: ModelLogPage) {
            for event in page.events where event.alias == page.ref ?? followed.alias {
                // A deletion or an undelete may take a ref to a Hub commit too. The end of the page tells.
                guard let model = event.model, [nil, .command, .push].contains(event.cause) else { continue }
                if !model.retired || event.alias != RefTable.latest { give(model) }
            }
            if page.next == nil, let present = page.resolved { give(present) }
            if exchange(&hubMove, with: page.hubMove) != page.hubMove, let move = page.hubMove {
                followed.store.router.logger.notice("\(move.message)")
            } else if !hasBegun, last == nil {
                followed.store.router.logger.notice("There is no model \(followed.reference) yet. Waiting for it.")
            }
            hasBegun = true
        }

        private mutating func give(_ model: ModelVersion) {
            guard !model.isDeleted, (model.version, model.root) != (last?.version ?? "", last?.root ?? "") else {
                return
            }
            if let finding = model.incomplete, !followed.allowIncomplete {
                guard exchange(&passedOver, with: model.root) != model.root else { return }
                return followed.store.router.logger.warning(
                    "\(model.reference) is incomplete, so it is left out.", metadata: ["reason": "\(finding)"])
            }
            versions.append(model)
            last = model
        }
    }
}
