internal import Dispatch
internal import HoldfastBase
internal import NIOCore
internal import Synchronization

/// Limits the large chunks that a node writes at once, because the log's fsync waits behind all of them.
final class DiskQueue: Sendable {
    /// Grows while more writes hardly delay each other. This is a pure value.
    struct Depth {
        /// Writes that end within this time delay nobody much.
        private static let harmless = 0.010
        let most: Int
        private(set) var count = 1
        /// The seconds of the quickest recent write.
        private var best = Double.infinity

        init(most: Int) { self.most = most }

        /// A write has taken so long, calculated for a chunk of the largest size.
        ///
        /// - Parameter others: the writes that are still under way, or wait.
        mutating func wrote(in seconds: Double, others: Int) {
            // Only a lone write can show that the disk has become slower.
            best = min(count == 1 ? best * 1.01 : best, seconds)
            if seconds > max(1.5 * best, Self.harmless) {
                count = max(count - 1, 1)
            } else if others >= count {
                count = min(count + 1, most)
            }
        }
    }

    private let places = DispatchSemaphore(value: 1)
    private let state: Mutex<(depth: Depth, writes: Int)>

    init(most: Int) { state = Mutex((Depth(most: most), 0)) }

    /// Runs a write of so many bytes when it is its turn. Blocks.
    func inTurn<Value, Failure>(_ bytes: Int, _ write: () throws(Failure) -> Value) throws(Failure) -> Value {
        guard bytes >= ChunkLimits.chunkBytesMax / 4 else { return try write() }
        state.withLock { $0.writes += 1 }
        places.wait()
        let begun = NIODeadline.now()
        let result = Result(catching: write)
        let seconds = Double((.now() - begun).nanoseconds) / 1e9 * Double(ChunkLimits.chunkBytesMax) / Double(bytes)
        // A write that fails at once would count as the quickest, and all later ones as delayed.
        let isWritten = if case .success = result { true } else { false }
        let freed = state.withLock { state in
            let before = state.depth.count
            state.writes -= 1
            if isWritten { state.depth.wrote(in: seconds, others: state.writes) }
            return 1 + state.depth.count - before
        }
        for _ in 0..<freed { places.signal() }
        return try result.get()
    }
}
