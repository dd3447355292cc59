internal import Primitives
internal import Logging
internal import NIOCore
internal import ReplicaCore
internal import Storage
internal import Synchronization
internal import Transport

/// A local store that several processes use. One of them, the host, has the directory open. The others are guests and
/// ask the host through the socket in the directory.
///
/// ```
///            the lock is free                      the socket answers
///   host ◀──────────────────────── neither ────────────────────────────▶ guest
///        ───── a server waits ───▶         ◀──── the host has gone ─────
/// ```
/// To the router a new host is like a new leader: it repeats writes under their session's number, and watches go on at
/// their revision.
///
/// Invariants:
/// 1. One task at a time changes the role: the one that has set `isChanging`.
/// 2. A host makes way for a server only when none of its own calls is under way.
/// 3. All hosts have the same store. A store that somebody has put in its place gets no request.
final class SharedDirectory: RequestTarget {
    /// Opens the directory in this process. `isFirst` is false if another host had it before.
    typealias Open = @Sendable (_ isFirst: Bool) async throws(HoldfastError) -> HoldfastNode

    private enum Role {
        case host(HoldfastNode, LocalTarget)
        case guest(RemoteNode)

        var target: any RequestTarget {
            switch self {
            case .host(_, let target): target
            case .guest(let target): target
            }
        }
    }

    private struct State {
        var role: Role?
        var isChanging = false
        var isStopped = false
        var wasHost = false
        var calls = 0
        /// How the first host named itself.
        var identity: PeerIdentity?
    }

    /// How often a host looks whether a server waits for the directory.
    private static let lookMilliseconds: UInt64 = 100
    /// The pauses between two attempts to get a role.
    private static let pauses = Duration.milliseconds(10) ... .milliseconds(400)

    /// Hears when this process is the host and cannot go on.
    let fault = Member.Fault(inbox: nil)
    private let layout: DataLayout
    private let loops: ClientLoops
    private let logger: Logger
    private let open: Open
    private let state = Mutex(State())

    init(_ directory: String, loops: ClientLoops, logger: Logger, open: @escaping Open) {
        layout = DataLayout(directory)
        self.loops = loops
        self.logger = logger
        self.open = open
    }

    var name: String { layout.root }

    /// The ID of the directory's node.
    var id: UInt64? { state.withLock { $0.identity?.nodeID } }

    /// The member, while this process is the host.
    var member: Member? {
        state.withLock { state in
            guard case .host(let node, _) = state.role else { return nil }
            return node.member
        }
    }

    /// Becomes the host or a guest.
    func start(deadline: NIODeadline) async throws(HoldfastError) {
        _ = try await enter(deadline: deadline)
        state.withLock { $0.calls -= 1 }
    }

    /// Lets go of the directory. A host frees space first; one of its guests then takes over.
    func stop() async {
        state.withLock { $0.isStopped = true }
        while state.withLock({ $0.isChanging }) { await Self.pause() }
        switch state.withLock({ $0.role.take() }) {
        case .host(let node, _):
            await node.member?.tidyUp()
            await node.stop()
        case .guest(let remote): remote.close()
        case nil: break
        }
    }

    // MARK: Requests

    func call(_ kind: FrameKind, _ body: ByteBuffer, deadline: NIODeadline) async throws(CallFailure) -> ByteBuffer {
        try await ask(deadline: deadline) { target throws(CallFailure) in
            try await Relay.call(kind, body, at: target, deadline: deadline)
        }
    }

    func watch(
        _ request: WatchRequest, deadline: NIODeadline,
        take: @escaping @Sendable (Result<WatchFrame, HoldfastError>) -> Void
    ) async throws(CallFailure) -> @Sendable () -> Void {
        try await ask(deadline: deadline) { target throws(CallFailure) in
            try await target.watch(request, deadline: deadline, take: take)
        }
    }

    private func ask<Answer: Sendable>(
        deadline: NIODeadline, _ call: (any RequestTarget) async throws(CallFailure) -> Answer
    ) async throws(CallFailure) -> Answer {
        while true {
            let target: any RequestTarget
            do throws(HoldfastError) {
                target = try await enter(deadline: deadline)
            } catch {
                throw CallFailure(error: error, mayHaveHappened: false, isAnswer: true)
            }
            defer { state.withLock { $0.calls -= 1 } }
            do throws(CallFailure) {
                return try await call(target)
            } catch {
                // Only the router may repeat what the host may have carried out.
                guard !error.isAnswer, !error.mayHaveHappened, error.error.code == .unavailable, .now() < deadline,
                    let remote = target as? RemoteNode
                else { throw error }
                state.withLock { if $0.role?.target === remote { $0.role = nil } }
                remote.close()
                await Self.pause()
            }
        }
    }

    // MARK: Roles

    /// Waits until this process has a role, and counts one more call.
    private func enter(deadline: NIODeadline) async throws(HoldfastError) -> any RequestTarget {
        var holder = "Another process"
        var pause = RetryPause(Self.pauses)
        while true {
            let (target, changes) = try state.withLock {
                (state) throws(HoldfastError) -> ((any RequestTarget)?, Bool) in
                guard !state.isStopped else { throw Router.closed }
                if let role = state.role {
                    state.calls += 1
                    return (role.target, false)
                }
                defer { state.isChanging = true }
                return (nil, !state.isChanging)
            }
            if let target { return target }
            if changes {
                defer { state.withLock { $0.isChanging = false } }
                do throws(HoldfastError) {
                    if try await !becomeGuest(deadline: deadline) { try await becomeHost() }
                    continue
                } catch {
                    // The holder of the lock is starting or stopping.
                    guard let process = error.details[HoldfastError.lockHolder] else { throw error }
                    if !process.isEmpty { holder = "Process \(process)" }
                }
            }
            guard .now() < deadline, !Task.isCancelled else {
                throw HoldfastError(
                    .unavailable,
                    "\(holder) has \(name) open and does not answer. Wait for that process, or stop it. If it is a new "
                        + "node, its log says what it waits for.")
            }
            // The pauses grow, or many waiting processes would take the processor from the one that opens the store.
            await pause.wait()
        }
    }

    /// Connects to the host; false if none answers.
    private func becomeGuest(deadline: NIODeadline) async throws(HoldfastError) -> Bool {
        let remote = RemoteNode(
            Endpoint(socket: layout.socket), loops: loops, settings: TransportSettings(logger: logger),
            check: { [weak self] in self?.refusal(of: $0).map { .refused(.otherIncarnation, $0) } },
            // The system tells the host who this user is, so the hello needs no token.
            greeting: { purpose, _ in
                .success(
                    Hello(purpose: purpose, identity: PeerIdentity(role: .client, featureVersion: FeatureVersion.known))
                )
            })
        do throws(CallFailure) {
            try await remote.connect(deadline: deadline)
        } catch {
            if error.error.code == .incompatible { throw error.error }
            return false
        }
        state.withLock { $0.role = .guest(remote) }
        return true
    }

    private func becomeHost() async throws(HoldfastError) {
        if DataDirectory.isClaimedByServer(layout), DataDirectory.lacksIdentity(layout) {
            throw HoldfastError(.unavailable, "A server is making the store.", details: [HoldfastError.lockHolder: ""])
        }
        let (isFirst, wasHost) = state.withLock { ($0.identity == nil, $0.wasHost) }
        // If root took over from a server that restarts, it would leave files that the server cannot read.
        guard isFirst || wasHost || !DataDirectory.belongsToAnotherUser(layout) else {
            throw HoldfastError(
                .unavailable, "\(name) belongs to another user, whose process has stopped. Start that process again.")
        }
        let node = try await open(isFirst)
        guard let (identity, inbox, end) = node.member.map({ ($0.identity, $0.inbox, $0.fault) }) else {
            preconditionFailure("a host has a member")
        }
        if let refusal = refusal(of: identity) {
            await node.stop()
            throw HoldfastError(.incompatible, refusal)
        }
        state.withLock {
            $0.role = .host(node, LocalTarget(name: name, inbox: inbox))
            $0.wasHost = true
        }
        Task { [fault] in if let failure = await end.wait() { fault.report(failure) } }
        Task { await makeWayForServer(node) }
    }

    /// Why a host gets no request; nil if it has the same store as the first one. Keeps (3).
    private func refusal(of host: PeerIdentity) -> String? {
        state.withLock { state in
            if state.identity == nil { state.identity = host }
            if state.identity?.incarnation == host.incarnation { return nil }
            return "Another store has replaced the one at \(name). Start this program again."
        }
    }

    /// Closes the directory when a server waits for it. Keeps (2).
    private func makeWayForServer(_ node: HoldfastNode) async {
        while !state.withLock({ $0.isStopped }) {
            await Self.pause(milliseconds: Self.lookMilliseconds)
            guard DataDirectory.isClaimedByServer(layout) else { continue }
            let changes = state.withLock { state in
                guard !state.isChanging, !state.isStopped else { return false }
                (state.role, state.isChanging) = (nil, true)
                return true
            }
            guard changes else { continue }
            logger.notice("A server takes over the directory. This process goes on as its client.")
            while state.withLock({ $0.calls > 0 }) { await Self.pause() }
            await node.stop()
            return state.withLock { $0.isChanging = false }
        }
    }

    private static func pause(milliseconds: UInt64 = .random(in: 3...15)) async {
        // Detached, so that a cancelled caller waits as well.
        await Task.detached { try? await Task.sleep(nanoseconds: milliseconds * 1_000_000) }.value
    }
}
