/// All that a procedure may use of its node. The program and the simulator each have one.
///
/// A *procedure* is work of several steps, written as ordinary `async` code: ask, wait, propose. It gets everything
/// from its services: it starts no `Task { }`, reads no clock and never calls `Task.sleep`. So the simulator can run
/// the same code in a fixed order.
///
/// Every function that waits ends soon after its task was cancelled. It then throws `unavailable`.
package protocol Services: Sendable {
    associatedtype Hash: HashFunction

    /// What the log says, as far as this node has applied it.
    var state: ReplicatedState { get }
    /// The term that this node leads, as far as it knows; nil if another node leads, or none.
    var ledTerm: UInt64? { get }
    /// The clocks of this node.
    var clocks: ClockReading { get }

    /// Sleeps. Returns false if the task was cancelled, or the node stops.
    func sleeps(_ time: Duration) async -> Bool
    /// Starts a task that goes on beside the caller.
    func start(_ work: @escaping @Sendable () async -> Void) -> Task<Void, Never>

    /// Reads the applied rows, off the caller's thread.
    func read<Value: Sendable>(
        _ body: @escaping @Sendable (borrowing any RowReader) throws -> Value
    ) async throws(Refusal) -> Value
    /// Returns when everything that was acknowledged before the call is applied here.
    func barrier(patience: Duration) async throws(Refusal)
    /// Proposes a command, and answers what it came to. Only the leader can propose what `Command.author` leaves to it.
    func propose(_ command: Command, patience: Duration) async throws(Refusal) -> Outcome

    /// Writes a line into the node's log.
    func log(_ level: LogLevel, _ message: String, _ facts: [String: String])
}

/// How much a line of the log matters.
package enum LogLevel: Sendable { case debug, notice, warning, error }

extension Services {
    /// Whether this node leads, as far as it knows.
    package var leads: Bool { ledTerm != nil }

    /// Nanoseconds of a clock that never goes back.
    var now: UInt64 { clocks.uptime }

    /// Throws `notLeader` unless this node leads, as far as it knows.
    package func requireLeader() throws(Refusal) {
        guard leads else { throw .notLeader }
    }

    /// Sleeps. Throws if the task was cancelled, or the node stops.
    func sleep(_ time: Duration) async throws(Refusal) {
        guard await sleeps(time) else { throw .stopping }
    }
}

extension Refusal {
    package static let notLeader = Refusal(.notLeader, "This node does not lead.")
    package static let stopping = Refusal(.unavailable, "This node is stopping.")
}

extension Duration {
    /// Whole nanoseconds; 0 for a negative duration.
    package var nanoseconds: UInt64 {
        let (seconds, attoseconds) = components
        return seconds < 0 || attoseconds < 0
            ? 0 : UInt64(seconds) * 1_000_000_000 + UInt64(attoseconds) / 1_000_000_000
    }
}
