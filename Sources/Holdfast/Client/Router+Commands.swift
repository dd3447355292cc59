internal import NIOCore
internal import ReplicaCore
internal import Synchronization

// Commands: each is applied once, however often it is sent.
extension Router {
    /// Proposes a command under this client's session: applied at most once, whatever is lost on the way.
    func command(
        _ command: Command, deadline: NIODeadline, in history: ClientHistory? = nil
    ) async throws(HoldfastError) -> Outcome {
        let history = history ?? self.history
        var isSecondSession = false
        var attempts = Attempts()
        while true {
            let session = try await openSession(deadline: deadline)
            guard let ticket = session.take() else {
                // One command that waits for its answer holds up the window of all that came after it.
                if await pause(attempts.nextPause(), until: deadline) { continue }
                throw HoldfastError(
                    .overloaded, "Too many writes of this client wait for an answer. Send fewer at a time.")
            }
            let envelope = Envelope(
                session: ticket.session, sequence: ticket.sequence, lowestUnanswered: ticket.lowestUnanswered, time: 0,
                command: command)
            do throws(HoldfastError) {
                let answer = try await propose(envelope, deadline: deadline, in: history)
                session.finish(ticket)
                return answer
            } catch {
                session.finish(ticket)
                guard error.code == .sessionExpired else { throw error }
                drop(session)
                guard !isSecondSession else { throw error }
                isSecondSession = true
            }
        }
    }

    /// Proposes a command that repeats harmlessly, without a session: the node's own.
    func proposeUnnumbered(_ command: Command, deadline: NIODeadline) async throws(HoldfastError) -> Outcome {
        try await propose(Self.unnumbered(command), deadline: deadline, in: history)
    }

    /// Proposes a command only at the first target, which is this node itself.
    func proposeHere(_ command: Command, deadline: NIODeadline) async throws(HoldfastError) -> Outcome {
        guard let own = state.withLock({ $0.targets.first }) else { throw Self.closed }
        let envelope = Self.unnumbered(command).encoded()
        let answer: ByteBuffer
        do throws(CallFailure) {
            answer = try await own.call(.command, ByteBuffer(bytes: envelope), deadline: deadline)
        } catch {
            throw error.error
        }
        return try Self.outcome(in: answer)
    }

    private static func unnumbered(_ command: Command) -> Envelope {
        var sender: Sender = command.access == .members ? .cluster : Sender.ofCall ?? .cluster
        // No member pushes by itself: the process that embeds it does.
        if case .publish = command, Sender.ofCall?.isMember == true { sender = Sender(.owner, address: sender.address) }
        return Envelope(time: 0, command: command, sender: sender)
    }

    private func propose(
        _ envelope: Envelope, deadline: NIODeadline, in history: ClientHistory, isWrite: Bool = true
    ) async throws(HoldfastError) -> Outcome {
        try Self.outcome(
            in: try await send(
                .command, ByteBuffer(bytes: envelope.encoded()), to: .leader, deadline: deadline, isWrite: isWrite,
                in: history))
    }

    /// Decodes the answer to a command.
    static func outcome(in answer: ByteBuffer) throws(HoldfastError) -> Outcome {
        var answer = answer
        do throws(DecodeError) {
            return try Outcome(decoding: answer.readBytes(length: answer.readableBytes) ?? [])
        } catch {
            throw HoldfastError(
                .incompatible, "The node's answer cannot be read (\(error)). Use the same release as the node.")
        }
    }

    // MARK: Sessions

    /// The tokens whose sessions are kept. Another one takes the place of any of them, which then opens a new session.
    private static let sessionsMax = 1_024

    /// The session under which commands are sent now.
    var session: ClientSession? { state.withLock { $0.sessions[credential?.id] } }

    private func openSession(deadline: NIODeadline) async throws(HoldfastError) -> ClientSession {
        var attempts = Attempts()
        while true {
            if let session { return session }
            let isOpener = Mutex(false)
            let result = await withCheckedContinuation { (continuation: SessionContinuation) in
                let opens = state.withLock { state -> Bool in
                    if let session = state.sessions[credential?.id] {
                        continuation.resume(returning: .success(session))
                        return false
                    }
                    defer { state.sessionOpenings[credential?.id, default: []].append(continuation) }
                    return state.sessionOpenings[credential?.id] == nil
                }
                isOpener.withLock { $0 = opens }
                if opens { Task { await self.open(deadline: deadline) } }
            }
            // Another caller's patience may have ended before this one's.
            if case .failure(let error) = result, !isOpener.withLock({ $0 }), Attempts.isWorthRepeating(error.code),
                .now() < deadline, !Task.isCancelled, await pause(attempts.nextPause(), until: deadline)
            {
                continue
            }
            return try result.get()
        }
    }

    private typealias SessionContinuation = CheckedContinuation<Result<ClientSession, HoldfastError>, Never>

    private func open(deadline: NIODeadline) async {
        let session = ClientSession()
        var result: Result<ClientSession, HoldfastError>
        do throws(HoldfastError) {
            _ = try await propose(
                Envelope(session: session.id, time: 0, command: .openSession), deadline: deadline, in: history,
                isWrite: false)
            result = .success(session)
        } catch {
            // Nothing of the caller's was sent: opening a session that nobody uses changes nothing.
            let code = error.code == .deadlineExceeded ? .unavailable : error.code
            let message = code == .unavailable ? "Nothing was written. \(error.message)" : error.message
            result = .failure(HoldfastError(code, message, details: error.details))
        }
        let made = result
        let waiting = state.withLock { state -> [SessionContinuation] in
            if case .success(let session) = made {
                if state.sessions.count >= Self.sessionsMax { state.sessions.remove(at: state.sessions.startIndex) }
                state.sessions[credential?.id] = session
            }
            return state.sessionOpenings.removeValue(forKey: credential?.id) ?? []
        }
        for continuation in waiting { continuation.resume(returning: made) }
    }

    private func drop(_ session: ClientSession) {
        state.withLock { state in
            if state.sessions[credential?.id] === session { state.sessions[credential?.id] = nil }
        }
    }
}
