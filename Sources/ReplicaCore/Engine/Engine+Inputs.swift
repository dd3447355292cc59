package import RaftCore

extension Engine {
    /// Everything that can happen to a member. Cases with a whole state are boxed, so that the others stay small: every input is moved a few times.
    package enum Input: Sendable {
        // Time.
        /// A heartbeat's time has passed. `diskWait` names the wait for the log's disk in progress, 0 for none; `lacksChunks` says whether this node
        /// lacks published chunks, nil while it does not know.
        case tick(diskWait: UInt64, lacksChunks: Bool?)
        /// Everything that had arrived is taken.
        case endOfTurn
        /// The time of an `.alarm` output is over.
        case alarm

        // Members.
        case message(Message)
        /// A member cannot be reached. `isGone`: its process has ended.
        case unreachable(NodeID, isGone: Bool)
        /// The last message to a member could not be queued.
        case undelivered(NodeID)
        /// A member says what it remembers of this one, and which term it is in.
        case recalled(Remembered, by: NodeID, in: Term)
        /// A new connection to a member begins.
        case connected(NodeID)
        /// A member says which committed entry each member has acknowledged last.
        case acknowledged([(node: NodeID, entry: EntryID)], saidBy: NodeID)
        /// A member says how far logs may be compacted.
        case logFloor(LogIndex, from: NodeID)

        // Callers.
        /// An envelope that is stamped with the time; `isWrite`: its answer must be withheld if another site has taken over meanwhile.
        case command(Ticket, envelope: [UInt8], isWrite: Bool)
        /// A linearizable read.
        case read(Ticket, until: UInt64)
        /// Somebody waits until the rows are applied through an index.
        case wait(Ticket, for: LogIndex, until: UInt64)
        case change(Ticket, ConfigurationChange)
        case transfer(Ticket, to: NodeID)

        // The log and the rows.
        /// Every write of the log through this number is durable.
        case written(through: UInt64)
        case logRead(for: NodeID, first: LogIndex, [Entry])
        indirect case applied(Applied)
        /// About once a second: bytes that the log has written ever, and the index from which on it holds no more bytes than it may.
        case care(writtenBytes: UInt64, bytesPoint: LogIndex)
        /// The rows are durable through this index; nil if the flush failed.
        case flushed(through: LogIndex?)

        // State snapshots, at the leader.
        /// The answer to `.makeCheckpoint`; nil if none could be made.
        case checkpoint(Snapshot?)
        /// The newest checkpoint was let go.
        case checkpointGone
        case snapshotRefused(by: NodeID, LogIndex, isBad: Bool)

        // State snapshots, at the follower.
        /// The rows of a state are here, verified.
        indirect case fetched(SnapshotHead)
        case fetchFailed(isBad: Bool)
        /// The rows of a state snapshot are in force, durably.
        indirect case installed(ReplicatedState)

        // Repair.
        /// Somebody needs the staging area for rows of their own, and the log from here on.
        case lend(Ticket)
        case giveBack
        /// Other rows that say the same are in force.
        indirect case rebuilt(ReplicatedState)
        /// A member may have lost what it acknowledged.
        case forgetProgress(of: NodeID)
        case allowVotes
        /// A copy of this node has had its place.
        case displaced
        /// This node's history is not that of the others.
        case part

        // This node.
        /// Campaign at once: a node without others need not wait.
        case campaign
        case quarantine(Bool)
        /// The log or the rows have failed.
        case fail
        /// Take nothing new; the node is about to stop.
        case drain
        case stop
    }

    /// What one write of the rows made visible.
    package struct Applied: Sendable {
        package var state: ReplicatedState
        package var outcomes: [CommandOutcome]
        package var configurations: [ConfigurationOutcome]

        package init(state: ReplicatedState, outcomes: [CommandOutcome], configurations: [ConfigurationOutcome]) {
            self.state = state
            self.outcomes = outcomes
            self.configurations = configurations
        }
    }

    /// What is to be done, in this order.
    package enum Output {
        case send(Message)
        /// The log carries these out in this order, and reports their numbers by `.written`.
        case write(LogOperation)
        case apply([Entry])
        case answer(Ticket, Answer)
        /// The rows here now hold everything that these reads must see.
        case serve([Ticket])
        case readLog(for: NodeID, first: LogIndex, through: LogIndex, bytesMax: Int)
        /// Say `.alarm` after this time.
        case alarm(after: UInt64)
        /// Role, leader or term changed.
        case leadership(Leadership)

        /// Make the rows durable, and say how far they were applied before.
        case flushRows(through: LogIndex)
        /// Tell every member how far logs may be compacted.
        case tellLogFloor(LogIndex)

        /// Make or find a checkpoint that includes an index.
        case makeCheckpoint(for: NodeID, atLeast: LogIndex)
        /// Never offer the checkpoint at this index again.
        case discardCheckpoint(LogIndex)

        /// Bring the state that a leader offers here, or one that is newer.
        case fetch(Message)
        case cancelFetch
        /// The rows that were fetched are of no use.
        case dropFetched
        /// Put the fetched rows in force, behind everything given to apply before.
        case install
        /// The state snapshot is in force, and the log begins behind it, durably.
        case installEnded
        case refuseSnapshot(LogIndex, isBad: Bool, to: NodeID)

        case note(Note)
    }

    /// What a caller hears.
    package enum Answer: Sendable {
        case outcome(Outcome)
        case configuration(ConfigurationOutcome)
        case index(LogIndex)
        case done
        case failed(Failure)
    }

    /// Why nothing was done, or why nobody knows whether it was.
    package enum Failure: Sendable, Equatable {
        /// Consensus refused it.
        case dropped(DropReason)
        case stopping, quarantined, failed
        case tooManyCommands, tooManyReads
        /// Nobody could confirm in time that the read is current.
        case late
        case notVoter(NodeID)
        /// A member did not take the leadership over in time.
        case notTaken(by: NodeID)
        /// Another transfer took the place of the one to this member.
        case overtaken(NodeID)
        /// A state snapshot is being installed.
        case installing
        /// It may have happened.
        case unknown(Cause)

        package enum Cause: Sendable, Equatable { case leaderChanged, stopped, failed, quarantined, otherSite }
    }

    /// What is worth a line in the log of events, or a look at the others.
    package enum Note: Sendable {
        /// A member sent what no sound member sends; it was ignored.
        case impossible(Message, String)
        /// A leader's log contradicts an entry that is committed here.
        case contradiction(EntryID, leader: NodeID)
        /// Somebody put an older copy of this node's disk back.
        case setBack(Remembered?)
        /// Consensus has other members than the rows that took the place of damaged ones.
        case otherMembers(Members, inRows: Members)
        /// This leader lacks published chunks, and hands over to a member that has them.
        case prefers(NodeID)
        case snapshotRefused(by: NodeID, LogIndex, isBad: Bool)
        case installed(AppliedState, after: UInt64)
        case compacted(LogIndex)
        /// Members that no longer hold the log back.
        case absent([NodeID])
    }
}
