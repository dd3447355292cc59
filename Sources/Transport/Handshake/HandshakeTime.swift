internal import Glibc
internal import NIOCore
internal import Synchronization

/// Counts the processor time that strangers take, on all loops, and says when the next handshake may begin. Whoever is
/// let in gets the time back, so honest clients do not slow each other down.
final class HandshakeTime: Sendable {
    private let paidUntil = Mutex(NIODeadline.uptimeNanoseconds(0))

    /// When the next handshake may begin.
    var next: NIODeadline { paidUntil.withLock { $0 } }

    /// Runs `work`, and counts its processor time. Returns that time.
    func measure(_ work: () -> Void) -> TimeAmount {
        let before = Self.threadTime
        work()
        let cost = Self.threadTime - before
        charge(cost, now: .now())
        return cost
    }

    /// Counts processor time; a negative amount gives it back.
    func charge(_ cost: TimeAmount, now: NIODeadline) {
        let span = TransportLimits.handshakeSpan
        paidUntil.withLock { $0 = min(max($0, now - span) + cost * TransportLimits.handshakeShare, now + span) }
    }

    private static var threadTime: TimeAmount {
        var time = timespec()
        clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
        return .seconds(Int64(time.tv_sec)) + .nanoseconds(Int64(time.tv_nsec))
    }
}
