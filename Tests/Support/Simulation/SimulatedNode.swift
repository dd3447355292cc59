internal import RaftCore
internal import ReplicaCore
internal import Storage

/// One node of the world: what outlives its process, and the process while it runs.
///
/// Invariants:
/// 1. `disk`, `durableRows` and `chunks.durable` are all that a restart finds.
/// 2. An ID is given to one node only, and a node whose disk was lost never runs again.
final class SimulatedNode {
    let id: NodeID
    let incarnation: Incarnation
    var disk = SimulatedDisk()
    /// The rows as of the last flush, or as a snapshot's install left them.
    var durableRows = SimulatedRows()
    var chunks = ChunkShelf()
    /// What the disk has completed; see `DurableLog`.
    var durable = DurableLog()
    /// The lowest index that a write cut by the last crash may have replaced, and whether it wrote a vote.
    var inFlight: (first: LogIndex, isVote: Bool) = (.max, false)

    var process: Process?
    /// Counts processes; events of an earlier one are dropped.
    var life: UInt32 = 0
    /// Events wait until then: the process is stopped, and knows nothing of it.
    private(set) var pausedUntil: Instant = 0
    /// When the whole machine was suspended last: its monotonic clock stood still, too.
    private var suspension: (from: Instant, until: Instant) = (0, 0)
    /// How long it was suspended before that.
    private var suspendedBefore: UInt64 = 0
    /// Writes end no earlier than this.
    var stalledUntil: Instant = 0
    /// Ticks of this node's clock take so many thousandths of what they should.
    var tickScale: UInt64 = 1000
    /// Milliseconds that the wall clock is off.
    var clockOffset: Int64 = 0
    /// Why the node will not run again.
    var isGone = false
    /// It starts when nothing that was said before can arrive any more, and no earlier.
    var isSetBack = false
    /// A bit was flipped on its disk: a refusal to start is right.
    var mayBeDamaged = false
    /// What the disk had completed before it lost some of it through damage or an older copy; nil once the node has
    /// everything again.
    var lostLog: DurableLog?
    /// The node knows of the loss and withholds its vote. This survives restarts, like the mark in the product.
    var isMarked = false
    /// What the node remembered about the others when it last recorded it.
    var memory = MemberMemory()
    /// An earlier state of the node's disk that will be put back.
    var copy: DiskCopy?
    /// How often the node has started without reaching any node that knows of its loss.
    var starts = 0

    init(id: NodeID) {
        self.id = id
        incarnation = Incarnation(0x1234, id)
    }

    var isRunning: Bool { process != nil }

    /// Stops the process; the clocks of its machine go on.
    func pause(until end: Instant) { pausedUntil = max(pausedUntil, end) }

    /// Stops the machine and its monotonic clock, unless it stands still already.
    func suspend(from now: Instant, until end: Instant) -> Bool {
        guard pausedUntil <= now else { return false }
        suspendedBefore += suspension.until - suspension.from
        suspension = (now, end)
        pausedUntil = end
        return true
    }

    /// Lets the process and its machine go on.
    func resume(at now: Instant) {
        pausedUntil = min(pausedUntil, now)
        suspension.until = max(suspension.from, min(suspension.until, now))
    }

    func isSuspended(at now: Instant) -> Bool { suspension.from <= now && now < suspension.until }

    /// What the monotonic clock of the machine shows.
    func uptime(at now: Instant) -> Instant {
        now - suspendedBefore - (min(now, suspension.until) - suspension.from)
    }

    /// Whether all that it ever acknowledged is on its disk.
    var isSound: Bool { !isGone && !mayBeDamaged && lostLog == nil }
}
