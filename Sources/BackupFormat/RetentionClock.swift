package import ReplicaCore

/// The time by which old backups go. It is the time of day, but a jump ahead counts only once it has lasted for a day.
package struct RetentionClock: Sendable {
    private static let jumpMillisecondsMin: UInt64 = 60_000
    private static let lastingMilliseconds: UInt64 = 86_400_000

    /// The last reading that it has believed, in milliseconds.
    private var believed: (time: UInt64, uptime: UInt64)
    private let start: (time: UInt64, uptime: UInt64)

    package init(_ clocks: ClockReading) {
        start = (clocks.timeOfDay / 1_000_000, clocks.uptime / 1_000_000)
        believed = start
    }

    /// Returns the milliseconds since 1970. Call it often: it counts the day of a jump from the last right reading.
    package mutating func advance(to clocks: ClockReading) -> UInt64 {
        let new = Self(clocks).believed
        let passed = new.uptime - min(new.uptime, believed.uptime)
        let expected = believed.time + passed
        if new.time > expected + Self.jumpMillisecondsMin, passed < Self.lastingMilliseconds { return expected }
        believed = new
        return new.time
    }

    /// Returns the time for the retention of these backups. If the clock jumped before the start, a long pause lies between
    /// two backups. So on the node's first day, the longest recent pause does not count.
    package mutating func advance(to clocks: ClockReading, backups times: [UInt64]) -> UInt64 {
        let now = advance(to: clocks)
        guard Self(clocks).start.uptime < start.uptime + Self.lastingMilliseconds else { return now }
        let signs = times.filter { $0 < start.time }.sorted() + [start.time]
        let pauses = zip(signs, signs.dropFirst()).filter { $1 + Self.lastingMilliseconds > now }.map { $1 - $0 }
        return now - min(now, pauses.filter { $0 > Self.jumpMillisecondsMin }.max() ?? 0)
    }
}
