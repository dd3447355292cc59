internal import Synchronization

/// Counts what one accepted connection holds, and shows whether it makes progress. The connection's loop and the
/// threads that answer its requests write into it. The listener reads it.
package final class ConnectionAccount: Sendable {
    /// The budget that this connection uses: that of all clients, or that of all members.
    package let budget: ClientBudget
    /// Shares out the time of the control loop. Nil if the connection carries consensus, or another loop handles it.
    let turns: LoopTurns?
    /// Called from any thread when the budget is exceeded.
    private let relieve: @Sendable () -> Void

    private let held = Atomic<Int>(0)
    private let unsent = Atomic<Int>(0)
    private let answers = Atomic<Int>(0)
    private let received = Atomic<UInt64>(0)
    private let frames = Atomic<UInt64>(0)
    private let taken = Atomic<UInt64>(0)
    private let isReceiving = Atomic<Bool>(false)
    private let isReadHeld = Atomic<Bool>(false)
    private let isSending = Atomic<Bool>(false)
    private let isInUse = Atomic<Bool>(false)
    private let isGivenUp = Atomic<Bool>(false)
    private let isOver = Atomic<Bool>(false)

    init(_ budget: ClientBudget, turns: LoopTurns? = nil, relieve: @escaping @Sendable () -> Void) {
        self.budget = budget
        self.turns = turns
        self.relieve = relieve
    }

    // MARK: For whoever carries out requests

    /// Whether the connection may start another request of `bytes` while its requests already hold `own` bytes. It may
    /// as long as they hold no more than there is room left. So one connection cannot take all the room.
    package func mayCarryOut(_ bytes: Int, own: Int) -> Bool {
        own + bytes <= budget.requestBytesMax - budget.requestBytes
    }

    /// Counts the bytes of a request under way; a negative number gives them back. They stay counted when the
    /// connection ends.
    package func carryOut(_ bytes: Int) {
        guard bytes != 0 else { return }
        if !budget.carryOut(bytes) { relieve() }
    }

    /// Whether to make further answers for the connection. Not while too many earlier ones wait for the other end. A
    /// connection that has ended takes them all: its requests must not wait forever.
    package var takesAnswers: Bool {
        isOver.load(ordering: .relaxed)
            || answers.load(ordering: .relaxed) + unsent.load(ordering: .relaxed) < TransportLimits.untakenBytesMax
    }

    /// Counts an answer that another thread has made; a negative number says that the connection has it now.
    package func answer(_ bytes: Int) {
        guard abs(bytes) >= TransportLimits.accountedBytesMin else { return }
        answers.add(bytes, ordering: .relaxed)
        if !budget.hold(bytes) { relieve() }
    }

    /// Says whether the connection is in use, for example by a watch. Then it does not count as idle, even if it is
    /// silent.
    package func setInUse(_ isInUse: Bool) { self.isInUse.store(isInUse, ordering: .relaxed) }

    // MARK: For the connection, on its loop

    /// Counts bytes that are given back when the connection ends.
    func hold(_ bytes: Int) {
        guard bytes != 0 else { return }
        held.add(bytes, ordering: .relaxed)
        if !budget.hold(bytes) { relieve() }
    }

    /// Notes what one read brought. `isReceiving` says that it ended in the middle of a frame.
    func received(frames: Int, bytes: Int, isReceiving: Bool) {
        // Only one thread writes here, so no addition is lost.
        received.store(received.load(ordering: .relaxed) &+ UInt64(bytes), ordering: .relaxed)
        self.frames.store(self.frames.load(ordering: .relaxed) &+ UInt64(frames), ordering: .relaxed)
        self.isReceiving.store(isReceiving, ordering: .relaxed)
    }

    /// Says whether this end has stopped reading. Then the other end is not at fault.
    func setReadHeld(_ isHeld: Bool) { isReadHeld.store(isHeld, ordering: .relaxed) }

    /// Notes that the other end has taken `taken` bytes since the beginning. `waiting` more bytes wait for it, and
    /// `memory` of these are in memory.
    func sent(taken: UInt64, waiting: Int, memory: Int) {
        self.taken.store(taken, ordering: .relaxed)
        isSending.store(waiting > 0, ordering: .relaxed)
        unsent.store(memory, ordering: .relaxed)
    }

    /// Whether the listener is closing the connection, because it needs its memory.
    var isOverBudget: Bool { isGivenUp.load(ordering: .relaxed) }

    /// Says that the connection has ended: what waited for the other end is gone.
    func end() { isOver.store(true, ordering: .relaxed) }

    // MARK: For the listener

    /// Makes the connection queue nothing more. This holds at once, while the closing has to pass through other loops.
    func giveUp() { isGivenUp.store(true, ordering: .relaxed) }

    /// Bytes that are given back when the connection ends.
    var heldBytes: Int { held.load(ordering: .relaxed) }

    /// What the listener sees when it looks now.
    var sight: Patience.Sight {
        Patience.Sight(
            received: received.load(ordering: .relaxed), frames: frames.load(ordering: .relaxed),
            taken: taken.load(ordering: .relaxed),
            isReceiving: isReceiving.load(ordering: .relaxed) && !isReadHeld.load(ordering: .relaxed),
            isSending: isSending.load(ordering: .relaxed), isInUse: isInUse.load(ordering: .relaxed))
    }
}
