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

/// What a client knows about packing on its lines.
struct Lines: Sendable {
    var down = LineSpeed()
    var up = LineSpeed()
    private var rawUntil = NIODeadline.distantPast

    /// Whether the nodes are believed to know packed chunks.
    var takePacked: Bool { rawUntil <= .now() }

    /// Returns whether this is how a node of release 0.1.0 answers a packed request. Chunks then go raw for a minute.
    mutating func isOfOlderNode(_ error: HoldfastError) -> Bool {
        // A request for another token has its kind inside.
        guard error.code == .incompatible || error.code == .invalidArgument else { return false }
        rawUntil = .now() + .minutes(1)
        return true
    }
}
