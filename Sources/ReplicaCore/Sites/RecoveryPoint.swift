/// Two clocks of a node, read at the same moment, in nanoseconds.
package struct ClockReading: Sendable, Hashable {
    /// Time since the machine started, including the time while it was suspended.
    package var uptime: UInt64
    /// Time since 1970, according to the machine's time of day.
    package var timeOfDay: UInt64

    package init(uptime: UInt64, timeOfDay: UInt64) {
        self.uptime = uptime
        self.timeOfDay = timeOfDay
    }

    /// Nanoseconds since an earlier reading; nil if the two clocks disagree about them. Then one clock stood still
    /// while the machine or the process was paused, or somebody set the time of day. The node cannot tell which.
    func passed(since earlier: ClockReading) -> UInt64? {
        let passed = uptime > earlier.uptime ? uptime - earlier.uptime : 0
        let passedByDay = timeOfDay > earlier.timeOfDay ? timeOfDay - earlier.timeOfDay : 0
        let (least, most) = (min(passed, passedByDay), max(passed, passedByDay))
        return most - least <= Limits.clocksApartMax ? most : nil
    }
}

/// How much would be lost if the primary disappeared now, as a time. The leader of the standby measures this with its
/// own clocks. It stays true after the primary is gone.
///
/// The primary answers a poll with a confirmed revision. Everything that it had acknowledged before the poll was
/// sent is at or below this revision. Once the revision is durable here, only writes that were acknowledged after
/// the poll was sent can be lost.
///
/// Invariants:
/// 1. What it says is never less than the truth: a send time counts only when its revision is durable on a quorum here.
/// 2. A leader that has not yet heard an answer of its own knows nothing, however it came into office.
/// 3. If one of the clocks missed a pause, the recovery point is unknown until the primary answers a poll that was sent
///    after the pause.
/// 4. Revisions that an answer shipped say nothing about what later answers name: if the primary's disks were set back in between, the same
///    number is another revision.
/// 5. Memory is bounded: of several answers that wait for the same revision, only the one to the latest poll is kept.
///    At most `Limits.recoverySamplesMax` answers wait.
package struct RecoveryPoint: Sendable, Hashable {
    /// A poll that was answered.
    private struct Sample: Sendable, Hashable {
        var sent: ClockReading
        var revision: UInt64
    }

    /// Ascending by both.
    private var waiting: [Sample] = []
    /// When the latest poll was sent whose writes are all durable here.
    private var covered: ClockReading?

    package init() {}

    /// Takes an answer. `sent` is the time when the poll was sent. `revision` is the primary's, confirmed after the
    /// poll had arrived there.
    package mutating func answered(sent: ClockReading, revision: UInt64, durable: UInt64) {
        waiting.removeAll { $0.revision >= revision && $0.sent.uptime <= sent.uptime }
        if !waiting.contains(where: { $0.sent.uptime >= sent.uptime && $0.revision <= revision }) {
            let place = waiting.firstIndex { $0.revision > revision } ?? waiting.count
            waiting.insert(Sample(sent: sent, revision: revision), at: place)
            // Forgetting the latest one only makes the figure larger.
            if waiting.count > Limits.recoverySamplesMax { waiting.removeLast() }
        }
        advanced(durable: durable, polled: sent)
    }

    /// Everything through `durable` is applied here, and so on a quorum. `polled` is when the poll was sent that brought it. Keeps (4).
    package mutating func advanced(durable: UInt64, polled: ClockReading) {
        while let first = waiting.first, first.revision <= durable, first.sent.uptime <= polled.uptime {
            if covered.map({ first.sent.uptime > $0.uptime }) ?? true { covered = first.sent }
            waiting.removeFirst()
        }
    }

    /// Forgets everything: another leader, another primary, a feed that was rewound.
    package mutating func reset() { self = RecoveryPoint() }

    /// How far back writes may be lost, in nanoseconds before `now`; nil if that is unknown. Keeps (3).
    package func nanoseconds(now: ClockReading) -> UInt64? { covered.flatMap { now.passed(since: $0) } }
}
