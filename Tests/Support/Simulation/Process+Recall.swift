internal import RaftCore
internal import ReplicaCore
internal import Storage

// What nodes remember about each other. A node first tells this to every node that has started, as on a connection in
// the product. Only then do its other messages count.
extension Process {
    /// Asks all nodes from which this one still waits to hear.
    func askForMemories() {
        guard raft.isRecalling else { return }
        for other in raft.confState.members where other != id && !told.contains(other) {
            world.send(.recall(life: life), id, other)
        }
    }

    /// Whether the messages of a node count. If it has not yet said what it remembers, this node asks for that first.
    func hears(_ message: Message) -> Bool {
        // The message of a transfer names its target instead of its sender.
        if message.kind == .transferLeadership || told.contains(message.from) { return true }
        world.send(.recall(life: life), id, message.from)
        return false
    }

    /// Another node has started. This node gives it the same answer as often as it asks in this life.
    func tell(_ member: NodeID, whatItDidBefore life: UInt32) {
        if words[member]?.life != life {
            take(.connected(member))
            words[member] = (life, engine.memory[member], raft.term)
            turn()
        }
        if let word = words[member] { world.send(.remembered(word.remembered, in: word.term, life: life), id, member) }
    }

    func recall(_ remembered: Remembered, by member: NodeID, in term: Term, of life: UInt32) {
        guard life == self.life, told.insert(member).inserted else { return }
        tell(.recalled(remembered, by: member, in: term))
    }

    /// Records what this node remembers. A leader also tells all others what only a leader knows.
    func careForMemory() {
        let acknowledged = raft.acknowledged
        engine.memory.learn(acknowledged)
        if !acknowledged.isEmpty { tellOthers(.acknowledged(acknowledged)) }
        node.memory = engine.memory
    }
}

// An earlier state of a node's disk is put back.
extension World {
    /// Keeps the present state of a node's disk, and plans to put it back later.
    func planSetBack(_ node: SimulatedNode, _ own: inout Dice) -> Bool {
        guard node.isSound, newestMembers.contains(node.id) else { return false }
        // Guarantee 35 leaves this copy out: it needs no votes, so it leads before anybody can tell it what it lacks.
        guard !newestMembers.isQuorum([node.id]) else { return false }
        let disk = node.disk.copy()
        if node.isRunning { disk.crash(&own) }
        node.copy = DiskCopy(
            disk: disk, rows: node.durableRows, durable: node.durable,
            inFlight: node.process?.inFlight ?? node.inFlight,
            memory: node.memory)
        schedule(.setBack(node.id), after: own.between(1_000_000, 12_000_000))
        return true
    }

    /// Puts the copy back. The node stays off until no earlier message of it can arrive any more. Its rows may be newer
    /// than its log, as in a copy of a running node.
    func setBack(_ node: SimulatedNode) {
        guard !isCalm, let copy = node.copy, node.isSound, node.isRunning, canLose(node) else { return }
        node.copy = nil
        let isTorn = faultDice.chance(perMille: 300)
        crash(node, restartAfter: nil)
        note { "the disk of node \(node.id) is set back\(isTorn ? ", but for its rows" : "")" }
        node.life += 1
        node.isSetBack = true
        node.lostLog = node.durable
        node.starts = 0
        node.disk = copy.disk
        node.durable = copy.durable
        node.inFlight = copy.inFlight
        node.memory = copy.memory
        if !isTorn { node.durableRows = copy.rows }
        schedule(.start(node.id, node.life), after: faultDice.between(6_000_000, 9_000_000))
    }

    /// A node has waited long enough for what the others remember of it. If it could reach no node that knows of its
    /// loss, nobody can notice the loss, and no promise holds. Then the node starts again until it reaches one, or is
    /// replaced in the end.
    func mayVote(_ process: Process) -> Bool {
        let node = process.node
        guard let lost = node.lostLog, !process.raft.withholdsVotes else { return true }
        let hasItsVotes =
            process.raft.term > lost.term
            || (process.raft.term == lost.term && (process.raft.vote != noNode || lost.vote == noNode))
        let others = nodes.filter { $0.id != node.id && $0.isRunning && $0.isSound && newestMembers.contains($0.id) }
        if hasItsVotes, others.allSatisfy({ process.told.contains($0.id) }), !lacksCommitted(node, lost) {
            note { "node \(node.id) lacks nothing that counts" }
            node.lostLog = nil
            return true
        }
        node.starts += 1
        note { "node \(node.id) could not learn what it lost, and starts again" }
        crash(node, restartAfter: node.starts < 20 ? 500_000 : nil)
        if node.starts == 20 { lose(node) }
        return false
    }

    /// Whether the disk has lost a committed entry that it had.
    private func lacksCommitted(_ node: SimulatedNode, _ lost: DurableLog) -> Bool {
        var index = min(lost.last, checks.committed.last)
        while index > lost.base, lost.term(at: index) != checks.committed.terms[Int(index)] { index -= 1 }
        return node.durable.base < index && node.durable.term(at: index) != checks.committed.terms[Int(index)]
    }
}

/// A state of a disk at some moment. Its chunks are not included.
struct DiskCopy {
    var disk: SimulatedDisk
    var rows: SimulatedRows
    var durable: DurableLog
    var inFlight: (first: LogIndex, isVote: Bool)
    var memory: MemberMemory
}
