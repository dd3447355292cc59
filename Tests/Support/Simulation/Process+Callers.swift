internal import RaftCore
internal import ReplicaCore

/// A read of one key, and who waits for it.
struct ReadRequest {
    var ticket: Ticket
    var key: [UInt8]
    /// Any state that includes this revision will do; nil if it must be the newest one.
    var atLeast: UInt64?
}

// Who asks this process for something, and what is answered.
extension Process {
    /// How long a caller waits for a read.
    private static let readPatience: UInt64 = 10_000_000

    /// Takes a command; it is answered when it is applied, or at once where this node does not lead.
    func propose(_ envelope: [UInt8], _ ticket: Ticket) {
        var envelope = envelope
        Envelope.stamp(wallClock, onto: &envelope)
        tell(.command(waiting.add(.command(ticket)), envelope: envelope, isWrite: ticket.customer >= 0))
    }

    /// Milliseconds since 1970 by this node's clock.
    var wallClock: UInt64 { UInt64(max(0, 1_700_000_000_000 + Int64(world.now / 1000) + node.clockOffset)) }

    func read(_ request: ReadRequest) {
        // What a revision far above the newest one is, only the newest state can tell.
        if let revision = request.atLeast, !Leaps.isFar(revision, above: applier.state.revision) {
            return look(request)
        }
        tell(.read(waiting.add(.read(request)), until: (node.uptime(at: world.now) + Self.readPatience) * 1_000))
    }

    func answer(_ caller: Caller, _ answer: Engine.Answer) {
        switch caller {
        case .command(let ticket): self.answer(ticket, answer)
        case .read(let request): self.answer(request.ticket, answer)
        case .task(let node, let life, let reply):
            var result = Result<Engine.Answer, Refusal>.success(answer)
            if case .failed(let failure) = answer { result = .failure(Refusal(failure)) }
            world.schedule(.resume(node, life) { reply(result) }, after: 50)
        }
    }

    private func answer(_ ticket: Ticket, _ answer: Engine.Answer) {
        switch answer {
        case .outcome(let outcome):
            if ticket.customer >= 0, !outcome.isRefusal { world.sites?.acknowledges(outcome, self) }
            world.answer(ticket, .outcome(outcome), from: id)
        case .failed(let failure): world.answer(ticket, Answer(failure, leader: raft.leader), from: id)
        case .configuration, .index, .done: break
        }
    }

    /// The rows hold what a read must see.
    func serve(_ caller: Caller) {
        if engine.condition.isQuarantined { world.fail("node \(id) serves a read while it is quarantined") }
        guard case .read(let read) = caller else { return answer(caller, .done) }
        if !applier.site.acknowledges, let fence = applier.site.refusalOfWrites {
            return world.answer(read.ticket, .outcome(.refused(fence)), from: id)
        }
        look(read)
    }

    /// Answers a read from the rows as they are.
    private func look(_ read: ReadRequest) {
        do throws(QueryError) {
            if let revision = read.atLeast {
                if let lost = try refusal(of: revision) {
                    return world.answer(read.ticket, .outcome(.refused(lost)), from: id)
                }
                guard applier.state.revision >= revision else {
                    return world.answer(read.ticket, .overloaded, from: id)
                }
            }
            let result = try History.range(RangeQuery(.key(read.key[...])), at: applier.readPoint, rows: rows)
            world.answer(
                read.ticket, .value(result.kvs.first.map { Array($0.value) }, revision: result.revision), from: id)
        } catch {
            world.fail("node \(id) cannot read: \(error)")
        }
    }

    /// Why a revision that a client has seen is none of this history, if so.
    private func refusal(of revision: UInt64) throws(QueryError) -> Refusal? {
        if let refusal = Leaps.refusal(ofUnmade: revision, at: applier.readPoint) { return refusal }
        do throws(RowError) {
            return try Leaps.refusal(of: revision, at: applier.readPoint, rows: rows)
        } catch {
            throw .rows(error)
        }
    }
}

extension Answer {
    init(_ failure: Engine.Failure, leader: NodeID) {
        switch failure {
        case .unknown: self = .unknown
        case .dropped(.uncommittedQuota), .dropped(.readQuota), .tooManyCommands, .tooManyReads, .late:
            self = .overloaded
        case .dropped(.transferring(let node)): self = .notLeader(node)
        default: self = .notLeader(leader)
        }
    }
}

extension Refusal {
    fileprivate init(_ failure: Engine.Failure) {
        switch failure {
        case .unknown: self.init(.outcomeUnknown, "\(failure)")
        case .dropped(.noLeader), .dropped(.notLeader), .dropped(.transferring): self = .notLeader
        default: self.init(.unavailable, "\(failure)")
        }
    }
}
