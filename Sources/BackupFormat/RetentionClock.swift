package import ReplicaCore

/// The time by which old backups go. It is the time of day, but a jump ahead counts only once it has lasted for a day.
package struct RetentionClock: Sendable {
    private static let jumpMillisecondsMin: UInt64 = 60_000
    private static let lastingMilliseconds: UInt64 = 86_400_000

    /// The last reading that it has believed, in milliseconds.
    private var believed: (time: UInt64, uptime: UInt64)

    package init(_ clocks: ClockReading) { believed = (clocks.timeOfDay / 1_000_000, clocks.uptime / 1_000_000) }

    /// Returns the milliseconds since 1970. Call it often: it counts the day of a jump from the last right reading.
    package mutating func advance(to clocks: ClockReading) -> UInt64 {
        let new = Self(clocks).believed
        let passed = new.uptime - min(new.uptime, believed.uptime)
        let expected = believed.time + passed
        if new.time > expected + Self.jumpMillisecondsMin, passed < Self.lastingMilliseconds { return expected }
        believed = new
        return new.time
    }
}
