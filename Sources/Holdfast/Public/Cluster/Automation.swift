internal import ReplicaCore

/// Whether a cluster acts without a person: the document of `holdfast automation status --json`.
public struct Automation: Codable, Sendable, Hashable {
    /// Whether a person has paused it.
    public var isPaused = false
    /// Who paused it. Only a caller who may list the tokens sees a token's name beside its ID.
    public var by: String?
    /// Why, in that person's words.
    public var reason: String?
    /// When the pause began: milliseconds since 1970.
    public var sinceMilliseconds: UInt64?
    /// The nodes that wait to take the place of a lost voter, ascending.
    public var spares: [UInt64] = []

    init(_ state: ReplicatedState, showsNames: Bool = false) {
        spares = state.spares
        guard let pause = state.automation.pause else { return }
        (isPaused, reason, sinceMilliseconds) = (true, pause.reason.isEmpty ? nil : pause.reason, pause.since)
        guard case .token(let id) = pause.by else {
            by = "the owner of a node"
            return
        }
        let name = showsNames ? state.access[id]?.name : nil
        by = "the token \(id)" + (name.map { " (\($0))" } ?? "")
    }
}

/// What a cluster does without a person. Each of two sites has its own pause.
extension Store {
    /// Whether it is paused, and which spares there are. This needs no quorum, but without one it may be outdated.
    public func automation() async throws(HoldfastError) -> Automation {
        try await router.call(AutomationRequests.status, Nothing(), .stale, deadline: deadline)
    }

    /// From the answer on, no spare replaces a voter, no slow leader hands over, and no node suspends a token. Elections,
    /// renewals of certificates, backups and the repair of data go on. The pause lasts until `resumeAutomation`.
    ///
    /// - Parameter reason: at most 200 bytes, which everybody who may see the status can read.
    /// - Throws: `preconditionFailed` until every node runs this release.
    @discardableResult
    public func pauseAutomation(reason: String = "") async throws(HoldfastError) -> Automation {
        try await router.call(AutomationRequests.pause, PauseReason(reason: reason), deadline: deadline)
    }

    /// Ends the pause, if there is one. A voter that has been gone long enough is then replaced at once.
    @discardableResult
    public func resumeAutomation() async throws(HoldfastError) -> Automation {
        try await router.call(AutomationRequests.resume, Nothing(), deadline: deadline)
    }
}
