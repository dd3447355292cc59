internal import CHoldfast
internal import NIOCore
internal import RaftCore
internal import ReplicaCore
internal import Synchronization
internal import Transport

/// Finds out whose token a hello carries, and closes connections whose sender has lost all rights. Any thread may use it.
///
/// A connection remembers only who is at its other end. What that sender may do is looked up for every request.
final class TokenGate: Sendable {
    private struct Admitted {
        weak var connection: Connection?
        let sender: Sender
        /// The last sweep found the sender without rights.
        var isDue = false
        /// The versions of the keys and of the members by which a node's certificates were last judged.
        var judged: (trust: UInt64, roster: UInt64) = (.max, .max)
    }

    /// How long a hello or a refusal waits for the leader's newest tokens.
    private static let patience = TimeAmount.milliseconds(500)

    private let replica: Replica
    private let state: MemberState
    private let log: AccessLog
    private let started = NIODeadline.now()
    private let rounds = SharedAnswer<Bool>()
    private let admitted = Mutex<[Admitted]>([])

    init(replica: Replica, log: AccessLog) {
        self.log = log
        self.replica = replica
        state = replica.state
    }

    // MARK: Tokens

    /// The sender who has shown this token.
    ///
    /// - Throws: `unauthenticated`, or `unavailable` if the token may be newer than what this node knows.
    func sender(of text: String, at address: String) async throws(HoldfastError) -> Sender {
        do throws(HoldfastError) {
            return Sender(.token(try await verify(text)), address: address)
        } catch {
            guard error.code == .unauthenticated else { throw error }
            replica.figures.tokensRefused.increment()
            // An ID without its secret proves nothing, so the log blames no token for it.
            let known = (try? Token(text)).flatMap(record)
            log.refusedConnection(of: known.map { .token($0.id) } ?? .stranger, at: address, error.message)
            throw error
        }
    }

    private func verify(_ text: String) async throws(HoldfastError) -> TokenID {
        guard !text.isEmpty else {
            throw HoldfastError(.unauthenticated, "This cluster answers only clients that have a token. Send one.")
        }
        let token = try Token(text)
        if state.freshness.isConfirmed, let known = record(of: token), known.refusal(at: WallClock.milliseconds) == nil
        {
            return known.id
        }
        // The token may have been made a moment ago, or revoked while this node was off.
        let isCurrent = await catchUp()
        guard let known = record(of: token) else {
            guard isCurrent else {
                throw HoldfastError(
                    .unavailable, "This node does not know the token, and cannot reach a leader. Ask another node.")
            }
            throw HoldfastError(.unknownToken)
        }
        if let refusal = known.refusal(at: WallClock.milliseconds) { throw HoldfastError(refusal) }
        return known.id
    }

    /// An unknown ID takes the same work as a wrong secret.
    private func record(of token: Token) -> TokenRecord? {
        let known = TokenID(token.id).flatMap { state.access[$0] }
        let isSame = chf_same_secret(token.secretHash.bytes, (known?.secretHash ?? .zero).bytes, Digest.byteCount)
        return isSame == 1 ? known : nil
    }

    /// Waits a moment until this node has applied all that was committed before the call; false if it has not. All
    /// callers share one question to the leader.
    @discardableResult
    func catchUp() async -> Bool {
        await rounds.next { [self] in
            // A node that has just started is about to hear its leader.
            let deadline = (state.now.leadership.leader == noNode ? started : .now()) + Self.patience
            guard .now() < deadline, !state.now.isStopped else { return false }
            let asked = ClockReading.now.uptime
            do throws(HoldfastError) {
                try await replica.barrier(deadline: deadline)
            } catch {
                return false
            }
            state.update { $0.freshness.confirm(at: asked) }
            return true
        }
    }

    // MARK: Connections

    /// Remembers a connection for `sweep`.
    func admit(_ connection: Connection, of sender: Sender) {
        admitted.withLock { $0.append(Admitted(connection: connection, sender: sender)) }
    }

    /// Judges the certificates of connected nodes again if keys or members have changed; about once a second. So a node
    /// that a member has invented ends with that member, also if a real node has got its ID since.
    func closeUnproven(by keys: NodeKeys) {
        let now = state.now
        let versions = (keys.trust.version, now.roster.index)
        var due: [(node: UInt64, connection: Connection)] = []
        admitted.withLock { admitted in
            for place in admitted.indices where admitted[place].judged != versions {
                admitted[place].judged = versions
                let entry = admitted[place]
                // A removed member gets its last answers: see `sweep`.
                guard case .node(let node) = entry.sender.who, !now.isRemoved(entry.sender),
                    let connection = entry.connection
                else { continue }
                due.append((node, connection))
            }
        }
        for (node, connection) in due where keys.proof(in: connection.peerChain, now.roster).node != node {
            connection.close(.local("its certificate no longer counts"))
        }
    }

    /// Closes the connections of ended tokens and removed members; about once a second. Their requests are refused
    /// already. They stay for one more sweep, so that they get their last answers.
    func sweep() {
        let (now, table, time) = (state.now, state.access, WallClock.milliseconds)
        var due: [Connection] = []
        admitted.withLock { admitted in
            admitted = admitted.compactMap { entry in
                guard let connection = entry.connection else { return nil }
                let isOut = now.isRemoved(entry.sender) || table.rights(of: entry.sender.who, at: time) == .nothing
                guard isOut, entry.isDue else {
                    return Admitted(connection: connection, sender: entry.sender, isDue: isOut, judged: entry.judged)
                }
                due.append(connection)
                return nil
            }
        }
        for connection in due { connection.close(.local("its token or membership has ended")) }
        if now.freshness.isDue(at: ClockReading.now.uptime) { Task { await catchUp() } }
    }
}
