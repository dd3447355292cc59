internal import NIOCore
internal import RaftCore
internal import ReplicaCore
internal import Storage
internal import Synchronization

/// Who waits for an answer of the engine.
enum Caller {
    case command(Reply, since: NIODeadline)
    case read(ReadJob)
    /// A task of this node.
    case task(@Sendable (Result<Engine.Answer, HoldfastError>) -> Void)
}

/// A read of rows and where its answer goes.
struct ReadJob: Sendable {
    var reply: Reply
    /// When the caller stops waiting.
    var deadline: NIODeadline
    /// Set if the answer may be among the `NewestValues`.
    var get: PlainGet?
    /// Reads and encodes the answer, on a read thread. Returns nil if this takes too long for a thread that others
    /// share.
    var execute: @Sendable (borrowing ReadView) throws(HoldfastError) -> ByteBuffer?
}

/// A get of the present value of one key.
struct PlainGet: Sendable {
    var key: Bytes
    var sender: Sender
    var isLinearizable: Bool
}

// Requests of callers on their way into the engine. `Replica+Answers` has the way out.
extension Replica {
    /// Gives the engine an input from any thread, and waits for the answer.
    @discardableResult
    func ask(_ input: @escaping @Sendable (Ticket) -> Engine.Input) async throws(HoldfastError) -> Engine.Answer {
        try await completed { complete in loop.execute { self.take(input(self.waiting.add(.task(complete)))) } }
    }

    // MARK: Commands

    /// Takes a command that also reads. It enters the log when few enough of these are under way.
    func propose(_ command: ReadingCommands.Waiting) {
        guard command.weight > 0, raft.role == .leader else {
            return propose(command.envelope, isWrite: command.isWrite, reply: command.reply)
        }
        readingCommands.append(command)
        proposeReading()
    }

    /// Takes a command; `reply` is answered when it is applied, or at once where this node does not lead.
    func propose(_ envelope: [UInt8], isWrite: Bool = false, reply: Reply) {
        taken += 1
        take(.command(waiting.add(.command(reply, since: .now())), envelope: envelope, isWrite: isWrite))
    }

    /// Proposes the waiting commands that may now enter the log.
    func proposeReading() {
        while let next = readingCommands.next() {
            let counted = Reply.local { result in
                self.readingCommands.giveBack(next.weight)
                next.reply.complete(result)
                // This runs while the answers of a turn are sent. The next command is proposed after them.
                self.turn()
            }
            propose(next.envelope, isWrite: next.isWrite, reply: counted)
        }
    }

    // MARK: Reads

    /// Takes a read; a stale one goes to the read thread at once.
    func read(_ job: ReadJob, consistency: ReadConsistency) {
        noteReader()
        switch consistency {
        // Whoever asks for a revision compares it in the job.
        case .stale, .atLeast:
            if let refusalOfWork { return job.reply.fail(refusalOfWork) }
            submit([job])
        case .linearizable:
            take(.read(waiting.add(.read(job)), until: job.deadline.uptimeNanoseconds))
        }
    }

    /// The rows hold what these reads must see.
    func serve(_ tickets: [Ticket]) {
        figures.readRounds.increment()
        var jobs: [ReadJob] = []
        jobs.reserveCapacity(tickets.count)
        for ticket in tickets { if case .read(let job) = waiting.take(ticket) { jobs.append(job) } }
        submit(jobs)
    }

    /// Continues reads that had to wait until their callers took earlier answers. Their read index is already applied.
    func resume(_ jobs: [ReadJob]) {
        let now = NIODeadline.now()
        for job in jobs where job.deadline <= now {
            job.reply.fail(
                HoldfastError(
                    .deadlineExceeded,
                    "The client has not read its earlier answers. Read them first."))
        }
        submit(jobs.filter { $0.deadline > now })
    }

    private func submit(_ jobs: [ReadJob]) {
        var reads: [(owner: ObjectIdentifier?, job: ReadLane.Job)] = []
        var answered = 0
        for job in jobs {
            if answered < RequestLimits.answersFromMemoryMax, answerFromMemory(job) {
                answered += 1
                continue
            }
            let read: ReadLane.Job = { [replies, inbox, state, scanLane] view, fault in
                if Self.run(job, view, fault, state, replies, inbox) { return }
                scanLane.submit(of: job.reply.owner) { view, fault in
                    _ = Self.run(job, view, fault, state, replies, inbox)
                }
            }
            reads.append((job.reply.owner, read))
        }
        if answered > 0 { figures.readsFromMemory.increment(by: answered) }
        readLane.submit(reads)
    }

    /// Answers a get without the rows, if that is possible. The read thread does everything else, also the refusals.
    private func answerFromMemory(_ job: ReadJob) -> Bool {
        guard let get = job.get, job.reply.takesAnswer, let found = state.newest.withLock({ $0.answer(get.key) }),
            // After the look-up: the caller must see nothing that was written after a revocation.
            state.allows(.keys(.get, .key(get.key)), of: get.sender),
            state.refusalOfRead(isLinearizable: get.isLinearizable) == nil
        else { return false }
        replies.post(job.reply, .success(.written { found.encode(into: &$0) }))
        return true
    }

    /// Answers a read. Returns false if this takes too long for the present thread.
    private static func run(
        _ job: ReadJob, _ view: borrowing ReadView, _ fault: HoldfastError?, _ state: MemberState,
        _ replies: ReplyQueue, _ inbox: Inbox
    ) -> Bool {
        guard job.reply.takesAnswer else {
            replies.delay(job)
            return true
        }
        do throws(HoldfastError) {
            if let fault { throw fault }
            guard let answer = try job.execute(view) else { return false }
            // The node may have found meanwhile that these rows are not to be relied on.
            if let refusal = state.refusalOfRead(isLinearizable: false) { throw refusal }
            replies.post(job.reply, .success(answer))
        } catch {
            if error.code == .corrupted { inbox.member?.foundDamage(error) }
            replies.post(job.reply, .failure(error))
        }
        return true
    }

    /// Returns when everything that was committed before the call is applied here (thesis §6.4).
    func barrier(deadline: NIODeadline) async throws(HoldfastError) {
        _ = try await completed { complete in
            let job = ReadJob(reply: .local(complete), deadline: deadline) { _ in ByteBuffer() }
            loop.execute { self.read(job, consistency: .linearizable) }
        }
    }
}
