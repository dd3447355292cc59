internal import Logging
internal import NIOCore
internal import ReplicaCore
internal import Synchronization
internal import Transport

/// Finds the node that can answer a request, and asks again elsewhere while the deadline allows.
///
/// A read is repeated freely. A command is repeated only under its session's number, so that it is applied once however often
/// it arrives; where no answer came in the end, the caller is told `outcomeUnknown`.
///
/// Once closed it holds nothing of its node any more, so that a `Store` that outlives the node keeps no directory locked.
final class Router: Sendable {
    /// Where a request must go.
    enum Route: Sendable {
        /// Any node answers it.
        case any
        /// Only the leader answers it.
        case leader
        /// One node takes all of an upload's bytes, until it fails.
        case uploads
    }

    struct State: Sendable {
        /// The target that answered last.
        var preferred = 0
        /// The target that was last known to lead.
        var leader: Int?
        var leaderGuesses = 0
        /// The addresses of the members that do not lead, as last learned; nil until then.
        var nonLeaders: Set<String>?
        /// The target that takes the bytes of uploads.
        var uploads = 0
        /// Targets: the configured ones, then those that hints led to; none once the router is closed.
        var targets: [any RequestTarget]
        /// Names of the targets that stay whoever the members are: those that the caller gave.
        var given: Set<String>
        /// When the members' addresses are to be asked for again; nil where somebody tells them.
        var nextLearning: NIODeadline?
        /// Reaches nodes that hints name; nil once the router is closed.
        var makeTarget: MakeTarget?
        /// The history that all of these nodes belong to.
        var history: ClientHistory
        /// The highest epoch of a pair of sites that this client has seen, and the targets that know it.
        var word: SiteWord?
        var told: Set<String> = []
        /// The last node that sent this client on to the primary, the addresses that it named, and whether one answered.
        var detour: (asked: String, primary: [String], isAnswered: Bool)?
        /// Whether a node has answered as the primary.
        var hasMetPrimary = false
        /// The nodes of the standby, if the caller has named only that site and was sent on to the primary.
        var namedStandby: [String] = []
        /// The last node that was asked for keys or models without the need to be the primary.
        var staleReader: String?
        var spread = Spread()
        var lines = Lines()
        var reading = Reading()
        /// When each target last showed that it hears of all changes.
        var current: [String: NIODeadline] = [:]
        /// Why requests wait, as long as somebody observes them and has found a reason.
        var outage: Outage?
        /// Until then, requests probably wait because other clients have all bulk connections.
        var crowdedUntil = NIODeadline.distantPast
        /// The addresses at which nobody has listened at the last failure.
        var gone: Set<String> = []
        /// What requests fail with once the router is closed.
        var closure = Router.closed
        /// The router's own session under nil, and those of the tokens for which it acts.
        var sessions: [TokenID?: ClientSession] = [:]
        var sessionOpenings: [TokenID?: [CheckedContinuation<Result<ClientSession, HoldfastError>, Never>]] = [:]
    }

    /// The state that a router shares with those that act for tokens.
    final class SharedState: Sendable {
        private let mutex: Mutex<State>

        init(_ state: State) { mutex = Mutex(state) }

        func withLock<Value: Sendable, Failure>(_ body: (inout State) throws(Failure) -> Value) throws(Failure) -> Value
        {
            try mutex.withLock { state throws(Failure) in try body(&state) }
        }
    }

    /// Makes the target for an address. The target asks only nodes of this history.
    typealias MakeTarget = @Sendable (Endpoint, ClientHistory) -> any RequestTarget

    /// The longest that one attempt waits before another node is asked.
    static let attemptMilliseconds: Int64 = 3_000
    /// The longest that a transfer waits for a bulk connection while other clients have them all.
    private static let roomPatience = TimeAmount.hours(1)
    /// A chunk that one node leaves unanswered for longer gets a second timeout.
    private static let silenceMin = TimeAmount.seconds(6)
    /// A client that lives no longer than this need not learn.
    static let firstLearningPause = TimeAmount.seconds(1)

    let state: SharedState
    /// For whom the requests are; nil for the process itself.
    let credential: Credential?
    /// The member that a follower uses; nil for other callers.
    let seat: Seat?
    let logger: Logger
    /// All requests, and those that only a quorum can answer.
    let requests = Tally()
    let quorumRequests = Tally()

    /// A router over `targets`, asked in this order; `makeTarget` reaches nodes that hints name.
    ///
    /// - Parameter learns: asks the nodes for the members' addresses now and then, so that a client outlives those it was given.
    init(
        _ targets: [any RequestTarget], learns: Bool, logger: Logger, history: ClientHistory = ClientHistory(),
        makeTarget: @escaping MakeTarget
    ) {
        precondition(!targets.isEmpty, "a router needs a target")
        state = SharedState(
            State(
                targets: targets, given: Set(targets.map(\.name)),
                nextLearning: learns ? .now() + Self.firstLearningPause : nil, makeTarget: makeTarget, history: history)
        )
        self.logger = logger
        credential = nil
        seat = nil
    }

    /// A router with the nodes and connections of another, which asks them for somebody else.
    init(_ other: Router, actingAs credential: Credential?, seat: Seat? = nil) {
        state = other.state
        logger = other.logger
        self.credential = credential
        self.seat = seat ?? other.seat
    }

    /// A client's router over these addresses.
    convenience init(_ endpoints: [Endpoint], learns: Bool, logger: Logger, makeTarget: @escaping MakeTarget) {
        let history = ClientHistory()
        self.init(
            endpoints.map { makeTarget($0, history) }, learns: learns, logger: logger, history: history,
            makeTarget: makeTarget)
    }

    /// Closes every connection and lets the targets go; what is asked later fails with `error`.
    func close(because error: HoldfastError = Router.closed) {
        let targets = state.withLock { state in
            defer {
                state.closure = error
                state.targets = []
                state.makeTarget = nil
                state.reading = Reading()
            }
            return state.targets + state.reading.scouts
        }
        for target in targets { (target as? RemoteNode)?.close() }
    }

    /// Whether `close` was called.
    var isClosed: Bool { state.withLock { $0.makeTarget == nil } }

    // MARK: Requests

    /// Sends a request that may be repeated: a read, or a write that repeats harmlessly.
    ///
    /// - Parameters:
    ///   - isWrite: whether a missing answer is `outcomeUnknown` rather than a missed deadline.
    ///   - history: what the request belongs to, if it is a part of something longer; nil for what the client talks to now.
    ///   - needsNewest: whether only the latest primary may answer; nil if the kind of the frame says so.
    ///   - isOfPrimary: whether the request reads keys or models, of which a standby may have older ones.
    ///   - needsQuorum: whether only a quorum can answer it, although it needs neither the leader nor the latest primary.
    func send(
        _ kind: FrameKind, _ body: ByteBuffer, to route: Route, deadline: NIODeadline, isWrite: Bool = false,
        attempt: TimeAmount = .milliseconds(attemptMilliseconds), in history: ClientHistory? = nil,
        needsNewest: Bool? = nil, isOfPrimary: Bool = false, needsQuorum: Bool = false
    ) async throws(HoldfastError) -> ByteBuffer {
        let needsNewest = needsNewest ?? Self.needsNewest(kind, body)
        let needsQuorum = needsQuorum || needsNewest || route == .leader
        let (sentKind, sentBody) = credential?.wrap(kind, body) ?? (kind, body)
        let isRead = route == .any && !isWrite && (isOfPrimary || kind == .range)
        if isRead, !needsNewest { keepReader() }
        return try await ask(
            route, isWrite: isWrite, needsQuorum: needsQuorum, deadline: deadline, in: history ?? self.history,
            isSpread: isRead && needsNewest, waitsForRoom: kind.purpose == .bulk && learns
        ) {
            (target, deadline, isSpread) throws(CallFailure) in
            if needsNewest {
                try await self.tellEpoch(target, deadline: deadline)
            } else if isOfPrimary || kind == .range {
                self.state.withLock { $0.staleReader = target.name }
            }
            let answer = try await target.call(sentKind, sentBody, deadline: min(deadline, .now() + attempt))
            let stays = isRead && needsNewest ? self.readerAnswered(target) || !isSpread : true
            self.answered(target, stays ? route : nil)
            if needsNewest { self.answeredAsPrimary(target) }
            return answer
        }
    }

    /// Starts a watch of `history` at any node. Returns this node, and a function that stops the watch; see `RequestTarget.watch`.
    func watch(
        _ request: WatchRequest, deadline: NIODeadline, in history: ClientHistory,
        take: @escaping @Sendable (Result<WatchFrame, HoldfastError>) -> Void
    ) async throws(HoldfastError) -> (node: any RequestTarget, stop: @Sendable () -> Void) {
        guard credential == nil else {
            return try await watchForToken(request, deadline: deadline, in: history, take: take)
        }
        keepReader()
        return try await ask(.any, isWrite: false, needsQuorum: false, deadline: deadline, in: history) {
            (target, deadline, _) throws(CallFailure) in
            self.state.withLock { $0.staleReader = target.name }
            return (target, try await target.watch(request, deadline: deadline, take: take))
        }
    }

    /// Asks one node after the other until one answers, `Attempts` gives up, or the deadline passes.
    ///
    /// - Parameter isSpread: first tries the node whose turn it is. For that try, `call` gets an earlier deadline.
    /// - Parameter waitsForRoom: the time does not count while the nodes say that they are full. `call` then gets a later deadline.
    private func ask<Answer: Sendable>(
        _ route: Route, isWrite: Bool, needsQuorum: Bool, deadline: NIODeadline, in history: ClientHistory,
        isSpread: Bool = false, waitsForRoom: Bool = false,
        _ call: (any RequestTarget, NIODeadline, _ isSpread: Bool) async throws(CallFailure) -> Answer
    ) async throws(HoldfastError) -> Answer {
        requests.begun.add(1, ordering: .relaxed)
        if needsQuorum { quorumRequests.begun.add(1, ordering: .relaxed) }
        defer {
            if needsQuorum { quorumRequests.ended.add(1, ordering: .relaxed) }
            requests.ended.add(1, ordering: .relaxed)
        }
        if isSpread, let target = await reader(in: history, deadline: deadline) {
            do throws(CallFailure) {
                return try await call(target, .now() + .nanoseconds((deadline - .now()).nanoseconds / 2), true)
            } catch {
                try readerFailed(target, error)
            }
        }
        var attempts = Attempts(isWrite: isWrite)
        let begun = NIODeadline.now()
        let patience = deadline - begun
        var (deadline, hasMovedOn) = (deadline, false)
        while true {
            await seat?.fill(with: self, deadline: deadline)
            let target: any RequestTarget
            do throws(HoldfastError) {
                target = try pick(route, in: history)
            } catch {
                throw attempts.outcome(after: error)
            }
            let asked = NIODeadline.now()
            do throws(CallFailure) {
                return try await call(target, deadline, false)
            } catch {
                if error.isAnswer { history.answered() }
                state.withLock { _ = error.isGone ? $0.gone.update(with: target.name) : $0.gone.remove(target.name) }
                let isFollowed = error.error.code == .fenced && follow(error.error, from: target.name)
                let next = attempts.failed(
                    error, at: target.name, isFollowed: isFollowed, others: others(for: route),
                    nodes: state.withLock { $0.targets.count })
                if case .giveUp(let error) = next { throw error }
                // A follower waits for its turn. If hundreds of them moved on, they would all come to the leader.
                if seat != nil, error.isRefusedHello, error.error.code == .overloaded { throw error.error }
                if waitsForRoom, error.isRefusedHello, error.error.code == .overloaded {
                    deadline = max(deadline, min(.now() + patience, begun + Self.roomPatience))
                    state.withLock { $0.crowdedUntil = .now() + .seconds(10) }
                }
                // A node that dies without a word takes the whole timeout of a chunk. The others get their own.
                if waitsForRoom, !hasMovedOn, !error.isAnswer, .now() > asked + Self.silenceMin,
                    state.withLock({ $0.targets.count > 1 && $0.outage == nil })
                {
                    (deadline, hasMovedOn) = (.now() + patience, true)
                }
                seat?.leave(target.name)
                let isNamed = failed(target, error.error)
                if case .askElsewhere = next { continue }
                if isNamed, .now() < deadline, attempts.followsHint() { continue }
            }
            let isOver = await !pause(attempts.nextPause(), until: deadline)
            if leave(history, after: attempts, isOver: isOver) { continue }
            guard isOver else { continue }
            let reason = state.withLock { $0.outage }?.error(needsQuorum: needsQuorum)
            throw reason.map(attempts.outcome(after:)) ?? attempts.outcome
        }
    }

    /// Waits a moment; false when the deadline would pass or the caller was cancelled.
    func pause(_ pause: TimeAmount, until deadline: NIODeadline) async -> Bool {
        let left = deadline - .now()
        // A long pause leaves time for another attempt.
        let pause = min(pause, max(.nanoseconds(left.nanoseconds / 4 * 3), .milliseconds(10)))
        guard NIODeadline.now() + pause < deadline else { return false }
        do {
            try await Task.sleep(nanoseconds: UInt64(pause.nanoseconds))
            return true
        } catch {
            return false
        }
    }
}
