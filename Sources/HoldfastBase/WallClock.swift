internal import Primitives
internal import Glibc
package import ReplicaCore

/// The time of day, for stamps that people read and for idle times; nothing of consensus depends on it.
package enum WallClock {
    /// Milliseconds since 1970.
    package static var milliseconds: UInt64 { nanoseconds(of: CLOCK_REALTIME) / 1_000_000 }

    /// Such a time for a message, in UTC: `2026-01-31 08:15:00Z`.
    package static func text(_ milliseconds: UInt64) -> String { UTCTime(milliseconds: milliseconds).text }

    fileprivate static func nanoseconds(of clock: clockid_t) -> UInt64 {
        var time = timespec()
        clock_gettime(clock, &time)
        return UInt64(time.tv_sec) * 1_000_000_000 + UInt64(time.tv_nsec)
    }
}

extension ClockReading {
    /// The present readings of this machine's clocks. Use them where an answer limits what may be lost. `NIODeadline`
    /// is not enough for that, because it stands still while the machine is suspended.
    package static var now: ClockReading {
        ClockReading(
            uptime: WallClock.nanoseconds(of: CLOCK_BOOTTIME), timeOfDay: WallClock.nanoseconds(of: CLOCK_REALTIME))
    }
}
