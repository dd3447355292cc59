internal import Logging
internal import NIOCore
internal import ReplicaCore
internal import Synchronization
internal import Transport

// Which cluster, and which of two sites, a client uses.
extension Router {
    /// The history that the client uses now.
    var history: ClientHistory { state.withLock { $0.history } }

    /// Goes on with the history that answers in the place of one that is silent; true if the client talks to another one than `history` now.
    ///
    /// - Parameter isOver: the request has no time left. Before that every node is asked once more.
    func leave(_ history: ClientHistory, after attempts: Attempts, isOver: Bool) -> Bool {
        guard let next = history.successor() else { return false }
        let left = state.withLock { state -> [any RequestTarget]? in
            guard state.history === history else { return [] }
            guard state.nextLearning != nil, isOver || attempts.count >= state.targets.count,
                let makeTarget = state.makeTarget
            else { return nil }
            let left = state.targets
            state.history = next
            // Calls to the old history must get no more answers.
            state.targets = left.map { old in Endpoint(old.name).map { makeTarget($0, next) } ?? old }
            (state.leader, state.sessions, state.word, state.told) = (nil, [:], nil, [])
            state.nextLearning = .now()
            return left
        }
        guard let left else { return false }
        if !left.isEmpty {
            logger.warning(
                "The cluster was recovered or restored. This client goes on with the new one.",
                metadata: ["lineage": "\(next.lineage?.hex ?? "")", "before": "\(history.lineage?.hex ?? "")"])
        }
        for target in left { (target as? RemoteNode)?.close() }
        return true
    }

    // MARK: Sites

    /// Whether only the latest primary may answer this request: a write, or a read that must see all writes.
    static func needsNewest(_ kind: FrameKind, _ body: ByteBuffer) -> Bool {
        switch kind {
        case .command: true
        case .range: body.getInteger(at: body.readerIndex, as: UInt8.self) == ReadConsistency.linearizable.tag
        default: false
        }
    }

    /// Tells a node of the highest epoch that this client has seen, unless the node knows it. A node must know it before it is asked for anything
    /// that only the latest primary may answer.
    ///
    /// - Throws: `unavailable` where the node's site has not heard of that epoch, and the other site does not confirm it: it may be a primary that
    ///   was cut off, and this client takes nothing from it. Other clients are not kept from it: anybody may claim an epoch.
    func tellEpoch(_ target: any RequestTarget, deadline: NIODeadline) async throws(CallFailure) {
        guard let word = state.withLock({ $0.told.contains(target.name) ? nil : $0.word }) else { return }
        do throws(CallFailure) {
            _ = try await target.call(
                LinkRequests.epoch, word, deadline: min(deadline, .now() + .milliseconds(Self.attemptMilliseconds)))
        } catch {
            throw CallFailure(error: error.error, mayHaveHappened: false, isAnswer: error.isAnswer)
        }
        state.withLock { if $0.word == word { $0.told.insert(target.name) } }
    }

    /// Keeps the highest epoch; `name` is who told it.
    func note(_ word: SiteWord, from name: String) {
        state.withLock { state in
            if let known = state.word, known.lineage == word.lineage, known.epoch >= word.epoch { return }
            state.word = word
            state.told = [name]
        }
    }

    /// The site that sent this client on may have become the primary itself meanwhile.
    func answeredAsPrimary(_ target: any RequestTarget) {
        state.withLock { state in
            state.hasMetPrimary = true
            guard let detour = state.detour else { return }
            state.detour = detour.primary.contains(target.name) ? (detour.asked, detour.primary, true) : nil
        }
    }

    /// A router to the standby that the caller has named, if this one has gone on to the primary. The caller closes it.
    func toNamedStandby() -> Router? {
        let (names, history, makeTarget) = state.withLock { ($0.namedStandby, $0.history, $0.makeTarget) }
        let endpoints = names.compactMap { Endpoint($0) }
        guard let makeTarget, !endpoints.isEmpty else { return nil }
        let targets = endpoints.map { makeTarget($0, history) }
        let router = Router(targets, learns: false, logger: logger, history: history, makeTarget: makeTarget)
        return Router(router, actingAs: credential)
    }

    /// What is wrong with the primary to which a standby has sent this client, if it has never answered.
    func outageOfPrimary(_ findings: [String: Outage.Finding]) -> Outage? {
        guard let detour = state.withLock({ $0.detour }), !detour.isAnswered else { return nil }
        let found = findings.filter { detour.primary.contains($0.key) }
        return found.values.contains(.closed) && !found.values.contains(.alive) ? .closedPrimary : Outage(found)
    }

    /// Goes to the site that a fenced one names as the primary; false where none is named, or this is a node's own router.
    func follow(_ error: HoldfastError, from name: String) -> Bool {
        if let epoch = error.details["epoch"].flatMap({ UInt64($0) }),
            let lineage = error.details["lineage"].flatMap({ Lineage(hex: $0) }),
            let site = error.details["site"].flatMap({ SiteID(hex: $0) })
        {
            note(SiteWord(epoch: epoch, lineage: lineage, site: site), from: name)
            history.add(site)
        }
        let names = error.details["primary"]?.split(separator: ",").compactMap { Endpoint(String($0)) } ?? []
        return learns && know(names, asPrimaryOf: name)
    }
}
