internal import NIOCore

/// How fast a client's chunks have lately moved in one direction, and so whether packing them pays.
struct LineSpeed: Sendable {
    /// Below this many bytes a second, a megabyte takes 17 ms. Packing and unpacking it take less than a tenth of that,
    /// so they cost little even if it is not the line that is slow.
    private static let slowBytesPerSecond = 60e6

    private var underWay = 0
    private var busySince = NIODeadline.distantPast
    /// The latest work. Older chunks count less.
    private var work = (seconds: 0.0, bytes: 0.0)

    /// A line counts as slow until it has shown that it is fast.
    var isSlow: Bool { work.bytes <= work.seconds * Self.slowBytesPerSecond }

    mutating func began(now: NIODeadline) {
        if underWay == 0 { busySince = now }
        underWay += 1
    }

    /// - Parameter rawBytes: the length of the chunk; nil if its time says nothing about the line.
    mutating func ended(rawBytes: Int?, now: NIODeadline) {
        if let rawBytes {
            work = (work.seconds * 0.9 + (now - busySince).inSeconds, work.bytes * 0.9 + Double(rawBytes))
        }
        (underWay, busySince) = (underWay - 1, now)
    }
}

/// The speeds of a client's two directions.
struct Lines: Sendable {
    var down = LineSpeed()
    var up = LineSpeed()
}
