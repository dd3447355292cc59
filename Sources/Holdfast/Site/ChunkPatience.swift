internal import NIOCore

/// How long a standby waits for a chunk before it asks again.
///
/// On a fast link, a short wait soon gets past a node that has died. On a slow link, the same wait would end before
/// any chunk has arrived, and the link would carry the same chunks again and again. So the wait follows the link.
struct ChunkPatience {
    /// The wait for one node.
    private(set) var attempt = shortest

    private static let shortest = TimeAmount.seconds(3)
    /// Enough for the smallest window at 1.2 Mbit/s.
    private static let longest = TimeAmount.seconds(120)
    /// Fewer bytes arrive soon on any link.
    private static let tellingBytes = 1 << 20

    /// A request has ended after `time`. `bytes` is 0 if it failed.
    mutating func ended(after time: TimeAmount, bytes: Int) {
        let least = bytes < Self.tellingBytes ? attempt : max(.nanoseconds(attempt.nanoseconds / 2), Self.shortest)
        attempt = min(max(time * 4, least), Self.longest)
    }
}
