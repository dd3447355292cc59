internal import Primitives
internal import NIOCore

/// What became of the attempts at one request so far: whether and when to try again, and what to say where none succeeds.
///
/// Invariant: a write that may have happened is never reported as failed, but as `outcomeUnknown`. Only a node that knows what became of every
/// attempt can say more.
struct Attempts {
    /// What to do after an attempt that failed.
    enum NextStep {
        /// Ask another node at once.
        case askElsewhere
        /// Ask again: the node that the answer names, or after a pause.
        case askAgain
        case giveUp(HoldfastError)
    }

    private let isWrite: Bool
    private var mayHaveHappened = false
    /// Nodes that had no room, and hints that were followed since the last pause.
    private var full = 0
    private var hints = 0
    private var last: (error: HoldfastError, isAnswer: Bool)?
    /// Names of those that could not be reached since one answered.
    private var silent: Set<String> = []
    /// The nodes that lack the permission for one of their files.
    private var denied: Set<String> = []
    /// The nodes that have not let this client in, and the time of the first refusal.
    private var refusals: (nodes: Set<String>, since: NIODeadline)?
    /// When a node first said that its bucket cannot be read.
    private var bucketFailed: NIODeadline?
    private var pauses = 0
    private var long = RetryPause(.milliseconds(80) ... .milliseconds(500))
    /// How many attempts there were.
    private(set) var count = 0

    /// A change of the leader is over in this many pauses, as a rule; then they grow.
    static let shortPauses = 32
    /// A follower or a standby knows a new token a moment later than the leader. A wrong token must fail within 2 s.
    static let tokenPatience = TimeAmount.milliseconds(700)
    /// Long enough to ask the other nodes, and to ride out a hiccup of the bucket.
    private static let bucketPatience = TimeAmount.seconds(2)
    /// While leadership changes, nodes may name each other in turn.
    private static let hintsMax = 2
    private static let short: ClosedRange<Int64> = 10...40

    /// - Parameter isWrite: whether a missing answer is `outcomeUnknown` rather than a missed deadline.
    init(isWrite: Bool = false) { self.isWrite = isWrite }

    /// An attempt failed.
    ///
    /// - Parameters:
    ///   - isFollowed: the answer named the site that is asked next.
    ///   - others: how many nodes may have room where this one has none.
    ///   - nodes: how many nodes the client knows.
    mutating func failed(
        _ failure: CallFailure, at name: String, isFollowed: Bool = false, others: Int = 0, nodes: Int = 1,
        now: NIODeadline = .now()
    ) -> NextStep {
        note(failure, at: name)
        mayHaveHappened = mayHaveHappened || failure.mayHaveHappened
        let code = failure.error.code
        if code == .unauthenticated, failure.isRefusedHello {
            let since = refusals?.since ?? now
            refusals = ((refusals?.nodes ?? []).union([name]), since)
            last = (failure.error, true)
            if now - since < Self.tokenPatience || count < nodes { return .askAgain }
        } else if failure.isAnswer, !leadsToRefusal(failure.error) {
            // This node takes the token, so the client waits as long as for any election.
            refusals = nil
        }
        // A node that may not use its own file will not be allowed to a moment later.
        if failure.error.details["denied"] != nil {
            denied.insert(name)
            if denied.count >= nodes { return .giveUp(outcome(after: failure.error)) }
        }
        if failure.error.details[ChunkFault.bucket] != nil {
            let since = bucketFailed ?? now
            bucketFailed = since
            if now - since >= Self.bucketPatience, count >= nodes { return .giveUp(outcome(after: failure.error)) }
        }
        if isFollowed || Self.isWorthRepeating(code) { return .askAgain }
        if code == .resourceExhausted, full < others {
            full += 1
            return .askElsewhere
        }
        return .giveUp(Self.tellsOfAll(code) ? failure.error : outcome(after: failure.error))
    }

    /// Whether an answer sends the client on to a node that has not let it in.
    private func leadsToRefusal(_ error: HoldfastError) -> Bool {
        let named = (error.details["primary"] ?? error.details["endpoint"] ?? "").split(separator: ",")
        return named.contains { refusals?.nodes.contains(String($0)) == true }
    }

    /// Whether the node that an answer names is asked without a pause.
    mutating func followsHint() -> Bool {
        guard hints < Self.hintsMax else { return false }
        hints += 1
        return true
    }

    /// What a node said tells more than that another one is silent, and either more than that time ran out.
    private mutating func note(_ failure: CallFailure, at name: String) {
        count += 1
        let isNews = failure.error.code != .deadlineExceeded || last == nil
        if failure.isAnswer {
            silent.remove(name)
        } else if failure.error.code == .unavailable || failure.error.code == .deadlineExceeded {
            silent.insert(name)
        }
        guard isNews, failure.isAnswer || last?.isAnswer != true else { return }
        last = (failure.error, failure.isAnswer)
    }

    /// How long to wait before the next attempt, with jitter.
    mutating func nextPause() -> TimeAmount {
        pauses += 1
        hints = 0
        return pauses <= Self.shortPauses ? .milliseconds(.random(in: Self.short)) : TimeAmount(long.next())
    }

    /// What the caller is told whose deadline has passed.
    var outcome: HoldfastError {
        var error = summary
        if isWrite, mayHaveHappened { return outcome(after: error) }
        switch error.code {
        case .notLeader, .outcomeUnknown: error = error.unavailable(error.message)
        case .deadlineExceeded where isWrite: error = error.unavailable(error.message)
        default: break
        }
        return error
    }

    /// What the caller is told when an error that says nothing of the attempts before it ends the request.
    func outcome(after error: HoldfastError) -> HoldfastError {
        guard isWrite, mayHaveHappened else { return error }
        return HoldfastError(
            .outcomeUnknown,
            HoldfastError.unansweredWrite + error.message,
            details: error.details)
    }

    /// The whole of it.
    var summary: HoldfastError {
        guard var error = last?.error else {
            return HoldfastError(.deadlineExceeded, "No node answered in time.")
        }
        if last?.isAnswer == true, !silent.isEmpty {
            error.message = "No node answers at \(silent.sorted().joined(separator: ", ")). \(error.message)"
        }
        return error
    }

    /// Whether the same request may go well later, or at another node.
    static func isWorthRepeating(_ code: HoldfastError.Code) -> Bool {
        switch code {
        case .notLeader, .unavailable, .overloaded, .outcomeUnknown, .deadlineExceeded: true
        default: false
        }
    }

    /// Whether a refusal with this code tells what became of every attempt before it: those that the state machine gives do, since
    /// they come under the command's number. These come before it, or from whoever does not know the number.
    private static func tellsOfAll(_ code: HoldfastError.Code) -> Bool {
        switch code {
        case .sessionExpired, .incompatible, .permissionDenied, .unauthenticated, .corrupted, .resourceExhausted,
            .fenced:
            false
        default: true
        }
    }
}

extension HoldfastError {
    fileprivate func unavailable(_ message: String) -> HoldfastError {
        HoldfastError(.unavailable, message, details: details)
    }
}
