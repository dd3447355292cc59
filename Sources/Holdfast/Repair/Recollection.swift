internal import Logging
internal import NIOCore
internal import RaftCore
internal import ReplicaCore
internal import Storage
internal import Transport

/// Remembers what the other members have acknowledged and which terms they were in, and tells them. If somebody puts an
/// older copy of a member's disk back, the member can learn this only from the others (`Raft+Recall.swift`).
///
/// Invariants:
/// 1. The first frame on a new connection tells the member what this node remembers about it.
/// 2. `replica.memory` and the members' addresses are recorded in the directory within a second. If the disk is full,
///    this takes longer.
/// 3. All connected members know what the others acknowledged one or two heartbeats later.
///
/// `@unchecked Sendable`: every variable is touched only on the control loop.
final class Recollection: @unchecked Sendable {
    private let directory: DataDirectory
    private let replica: Replica
    private let peers: Peers
    private let lane: Lane<(memory: MemberMemory, addresses: [NodeID: Endpoint]?)>
    private var written: (memory: MemberMemory, addresses: [NodeID: Endpoint]?)
    /// Members that cannot tell what they remember of this node, because they do not answer.
    private var silent: Set<NodeID> = []

    init(directory: DataDirectory, replica: Replica, peers: Peers, logger: Logger) {
        self.directory = directory
        self.replica = replica
        self.peers = peers
        written = (replica.memory, nil)
        lane = Lane("hf-memory") { queued in
            // The newest value contains everything that the earlier ones said.
            guard let (memory, addresses) = queued.last else { return }
            do throws(DirectoryError) {
                try directory.record(memory)
                if let addresses { try directory.record(others: addresses.mapValues { "\($0)" }) }
            } catch {
                logger.debug(
                    "The node could not record its memory of the members.", metadata: ["error": "\(error.message)"])
            }
        }
    }

    /// A new connection to a member begins. Keeps (1).
    func connected(_ node: NodeID) {
        silent.remove(node)
        replica.take(.connected(node))
        tell(node)
    }

    /// A member does not answer.
    func missed(_ node: NodeID) { silent.insert(node) }

    /// Whether every member that answers has told what it remembers of this node. If this node lacks something, that is recorded on its disk.
    var hasHeardOthers: Bool {
        guard replica.raft.hasHeard(allBut: silent) else { return false }
        // Raft waits only for the voters. A learner also remembers writes, so this waits for all members.
        let answering = Set(replica.raft.confState.members).intersection(peers.linked).subtracting(silent)
        guard answering.allSatisfy(peers.witnesses.hasHeard) else { return false }
        return !replica.raft.withholdsVotes || !directory.repairMarks.isEmpty
    }

    /// Tells all members again, because it has changed whether this node has writes that the others lack.
    func tellAll() {
        for node in peers.linked { tell(node) }
    }

    private func tell(_ node: NodeID) {
        let holdsOrphans = directory.repairMarks.contains { $0.cause == .history }
        peers.send(
            .remembered(replica.memory[node], in: replica.raft.term, holdsOrphans: holdsOrphans), to: node
        )
    }

    /// A member says what it remembers.
    func heard(_ message: MemoryMessage, from node: NodeID) {
        switch message {
        case .remembered(let remembered, let term, let holdsOrphans):
            peers.witnesses.hear(node)
            replica.memory.note(node, holdsOrphans: holdsOrphans)
            replica.take(.recalled(remembered, by: node, in: term))
        case .acknowledged(let acknowledged): replica.take(.acknowledged(acknowledged, saidBy: node))
        }
    }

    /// Tells everybody what the members have acknowledged, which only the leader knows. Called before each heartbeat, and leaves with
    /// it. Keeps (3).
    func tellAcknowledged() {
        let acknowledged = replica.raft.acknowledged
        guard !acknowledged.isEmpty else { return }
        replica.memory.learn(acknowledged)
        for node in peers.linked { peers.send(.acknowledged(acknowledged), to: node) }
    }

    /// Writes down what is new; called about once a second. Keeps (2).
    func check(_ now: MemberState.Values) {
        replica.memory.learn(replica.raft.acknowledged)
        let members = replica.raft.confState.members
        replica.memory.keep { members.contains($0) }
        // While the node applies its log again after a crash, the members are those of long ago.
        let isKnown = now.applied.index >= now.startIndex && now.roster.index > 0
        let addresses = isKnown ? now.endpoints : nil
        guard (replica.memory, addresses) != written else { return }
        written = (replica.memory, addresses)
        lane.submit(written)
    }

    /// Records what still waits, and ends the thread.
    func stop() { lane.stop() }
}

/// What members tell each other about what they remember. `Docs/Reference/WireProtocol.md` describes the format.
enum MemoryMessage: Sendable {
    /// What the sender remembers about the receiver, the sender's term, and whether the sender has writes that the
    /// others lack.
    case remembered(Remembered, in: Term, holdsOrphans: Bool)
    /// The newest committed entry that each member has acknowledged. All entries are of the sender's term, in which the
    /// sender leads.
    case acknowledged([(node: NodeID, entry: EntryID)])

    func encode(into buffer: inout ByteBuffer) {
        switch self {
        case .remembered(let remembered, let term, let holdsOrphans):
            buffer.writeMultipleIntegers(
                1 as UInt8, term, remembered.term, remembered.entry.term, remembered.entry.index,
                holdsOrphans ? 1 : 0 as UInt8, endianness: .little)
        case .acknowledged(let acknowledged):
            buffer.writeMultipleIntegers(
                2 as UInt8, acknowledged.first?.entry.term ?? 0, endianness: .little)
            for (node, entry) in acknowledged {
                buffer.writeMultipleIntegers(node, entry.index, endianness: .little)
            }
        }
    }

    /// Nil if the bytes are not such a message, or one from a later release.
    static func decode(_ buffer: inout ByteBuffer) -> MemoryMessage? {
        switch buffer.readInteger(as: UInt8.self) {
        case 1:
            guard
                let (term, spoken, entryTerm, index, flag) = buffer.readMultipleIntegers(
                    endianness: .little, as: (UInt64, UInt64, UInt64, UInt64, UInt8).self)
            else { return nil }
            return .remembered(
                Remembered(term: spoken, entry: EntryID(term: entryTerm, index: index)), in: term,
                holdsOrphans: flag & 1 != 0)
        case 2:
            guard let term = buffer.readInteger(endianness: .little, as: UInt64.self) else { return nil }
            var acknowledged: [(node: NodeID, entry: EntryID)] = []
            while let (node, index) = buffer.readMultipleIntegers(
                endianness: .little, as: (UInt64, UInt64).self)
            {
                guard index < Message.numbersEnd, acknowledged.count < Limits.membersMax else { return nil }
                acknowledged.append((node, EntryID(term: term, index: index)))
            }
            return .acknowledged(acknowledged)
        default: return nil
        }
    }
}
