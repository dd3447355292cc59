internal import HoldfastBase
internal import NIOCore

/// Whether a peer's chunks arrive sooner as deltas. It keeps a balance of the time that deltas have saved on the link,
/// less the time to make them. This is a pure value.
struct DeltaChoice: Sendable {
    /// Bytes a second at which one core makes the deltas of a fine-tune.
    private static let makingRate = 350e6
    /// No link counts as faster, because TLS takes the processor's time too. So a delta below a seventh always pays.
    private static let linkRateMax = 300e6
    /// Where deltas do not pay, one chunk in so many tries again.
    private static let trialShare = 32.0
    private static let chunkSeconds = Double(ChunkLimits.chunkBytesMax) / makingRate

    /// The best recent rate of a whole chunk.
    private var linkRate = 100e6
    private var seconds = chunkSeconds

    var wantsDelta: Bool { seconds >= 0 }

    mutating func fetchedWhole(_ bytes: Int, in time: TimeAmount) {
        if seconds < 0 { seconds += Double(bytes) / Self.makingRate / Self.trialShare }
        guard bytes >= ChunkLimits.chunkBytesMax / 4 else { return }
        linkRate = min(max(linkRate * 0.98, Double(bytes) * 1e9 / Double(max(time.nanoseconds, 1))), Self.linkRateMax)
    }

    mutating func fetchedDelta(of bytes: Int, wireBytes: Int) {
        let gain = Double(bytes - wireBytes) / linkRate - Double(bytes) / Self.makingRate
        seconds = min(max(seconds + gain, -Self.chunkSeconds), 8 * Self.chunkSeconds)
    }

    /// This node could not apply a delta.
    mutating func wasted() { fetchedDelta(of: ChunkLimits.chunkBytesMax, wireBytes: ChunkLimits.chunkBytesMax) }
}
