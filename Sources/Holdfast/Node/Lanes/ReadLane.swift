internal import NIOCore
internal import ReplicaCore
internal import Storage
internal import Synchronization

/// A consistent view of the rows with the point up to which they may be read.
struct ReadView: ~Copyable {
    var rows: RowSnapshot
    var state: AppliedState
    /// Others wait for this thread: a read that looks at many rows has to go elsewhere.
    let isShared: Bool
    /// `NewestValues` needs this stamp to accept a value that was read from this view.
    var stamp: NewestValues.Stamp?

    var point: ReadPoint { ReadPoint(state) }
}

/// A thread on which rows are read. Its callers take turns, so a caller with many reads does not delay the others.
///
/// A node has two such threads. Every read begins on the first one. If a read looks at many rows, such as a count of a million keys, it
/// moves to the second one. So no short read waits for it.
final class ReadLane: Sendable {
    typealias Job = @Sendable (_ view: borrowing ReadView, _ fault: HoldfastError?) -> Void

    private enum Work: Sendable {
        /// There are so many more reads in the queue.
        case reads(Int)
        case release(then: @Sendable () -> Void)
    }

    private let queue: ReadQueue
    private let lane: Lane<Work>

    /// A thread that reads `rows`. `number` distinguishes several threads. Reads that look at many rows must leave a shared thread.
    init(rows: RowStore, state: MemberState, number: Int = 0, isShared: Bool = true) {
        let queue = ReadQueue()
        self.queue = queue
        let reader = LaneReader(rows, state: state, isShared: isShared)
        lane = Lane("hf-read-\(number)") { work in
            for piece in work {
                switch piece {
                case .reads(let count): reader.run(count, of: queue)
                case .release(let then):
                    reader.release()
                    then()
                }
            }
        }
    }

    /// Queues a read from any thread. `owner` is the caller, or nil for this node itself. The view holds everything that was visible when this
    /// was called.
    func submit(of owner: ObjectIdentifier? = nil, _ job: @escaping Job) { submit([(owner, job)]) }

    /// Queues several reads at once.
    func submit(_ reads: [(owner: ObjectIdentifier?, job: Job)]) {
        guard !reads.isEmpty else { return }
        queue.append(reads)
        lane.submit(.reads(reads.count))
    }

    /// Lets go of what the view of the last reads keeps on disk, then calls `then` on the read thread.
    func release(then: @escaping @Sendable () -> Void) { lane.submit(.release(then: then)) }

    /// Refuses what is queued, and ends the thread.
    func stop() {
        queue.end()
        lane.stop()
    }
}

/// The reads that wait for one thread, numbered in the order in which they came.
private final class ReadQueue: Sendable {
    struct Read: Sendable {
        var number: UInt64
        var job: ReadLane.Job
    }

    private struct State {
        var reads = FairQueue<ObjectIdentifier?, Read>()
        var last: UInt64 = 0
        var hasEnded = false
    }

    private let state = Mutex(State())

    /// Whether nobody needs the answers any more.
    var hasEnded: Bool { state.withLock { $0.hasEnded } }

    func end() { state.withLock { $0.hasEnded = true } }

    /// The number of the newest read.
    var last: UInt64 { state.withLock { $0.last } }

    func append(_ reads: [(owner: ObjectIdentifier?, job: ReadLane.Job)]) {
        state.withLock { state in
            for (owner, job) in reads {
                state.last += 1
                state.reads.append(Read(number: state.last, job: job), of: owner)
            }
        }
    }

    func nextTurn() -> (owner: ObjectIdentifier?, item: Read)? { state.withLock { $0.reads.nextTurn() } }

    func next(of owner: ObjectIdentifier?) -> Read? { state.withLock { $0.reads.next(of: owner) } }
}

/// The read thread's own view.
///
/// `@unchecked Sendable`: touched only by the lane's thread, after it was handed over once.
private final class LaneReader: @unchecked Sendable {
    /// A caller's turn ends after the first read that ends later than this. That is enough for a hundred short reads.
    private static let turn = TimeAmount.milliseconds(1)

    private let state: MemberState
    private var view: ReadView
    private var fault: HoldfastError?
    /// The view holds everything that was visible when the read with this number was queued.
    private var seen: UInt64 = 0

    init(_ rows: RowStore, state: MemberState, isShared: Bool) {
        self.state = state
        view = ReadView(rows: rows.reader(), state: AppliedState(), isShared: isShared)
    }

    func release() {
        view.rows.release()
        seen = 0
    }

    /// Runs at least `count` reads, and lets their callers take turns. There may be fewer left, because an earlier turn took more.
    func run(_ count: Int, of queue: ReadQueue) {
        var ran = 0
        while ran < count, let (owner, first) = queue.nextTurn() {
            let end = NIODeadline.now() + Self.turn
            run(first, queue)
            ran += 1
            while .now() < end, let read = queue.next(of: owner) {
                run(read, queue)
                ran += 1
            }
        }
        // Nobody may come by here for days.
        if !view.isShared { release() }
    }

    private func run(_ read: ReadQueue.Read, _ queue: ReadQueue) {
        if queue.hasEnded { return read.job(view, HoldfastError(.unavailable, "The node is stopping.")) }
        if read.number > seen {
            seen = queue.last
            refresh()
        }
        read.job(view, fault)
    }

    private func refresh() {
        view.stamp = state.newest.withLock { $0.stamp }
        view.rows.refresh()
        fault = nil
        do throws(RowError) {
            view.state = try AppliedState(loading: view.rows)
        } catch {
            fault = HoldfastError(error)
        }
    }
}
