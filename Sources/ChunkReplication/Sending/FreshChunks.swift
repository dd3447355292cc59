internal import Dispatch
internal import HoldfastBase
package import NIOCore
package import ReplicaCore
internal import Synchronization

/// The newest chunks of a fast push, until the other members have fetched them. Their files then need no page cache.
///
/// Nothing depends on them, because each is on the disk before it is here.
///
/// Invariants:
/// 1. Each chunk in `unread` has one of the `places`. So a push waits for the quickest member, and for no other.
/// 2. If no member fetches a chunk in time, pushes do without this memory for a while.
package final class FreshChunks: Sendable {
    private struct Entry {
        var id: ChunkID
        var bytes: ByteBuffer
        var readers: Int
        var number: Int
    }

    private struct State {
        var unread: [Entry] = []
        /// Slower members may still ask for these. The oldest stands first.
        var read: [Entry] = []
        var count = 0
        var rate = RecentRate()
        var pausedUntil = NIODeadline.distantPast
    }

    static let unreadMax = 12
    static let readMax = 6
    private static let bytesPerSecondMin = 40e6
    private static let pause = TimeAmount.seconds(30)

    private let life: DispatchTimeInterval
    private let places = ByteBudget(bytes: unreadMax)
    private let state = Mutex(State())

    init(life: DispatchTimeInterval = .seconds(1)) { self.life = life }

    /// Counts a pushed chunk, and says whether it is worth a place.
    func wants(_ count: Int, now: NIODeadline = .now()) -> Bool {
        state.withLock { $0.rate.add(count, now: now) > Self.bytesPerSecondMin && $0.pausedUntil <= now }
            && count >= ChunkLimits.chunkBytesMax / 2
    }

    /// Waits for a place, and keeps the checked bytes of a chunk for so many members.
    func keep(_ id: ChunkID, _ bytes: ByteBuffer, readers: Int) async throws(HoldfastError) {
        try await places.take(1)
        let number = state.withLock { state in
            state.count += 1
            state.unread.append(Entry(id: id, bytes: bytes, readers: readers, number: state.count))
            return state.count
        }
        DispatchQueue.global().asyncAfter(deadline: .now() + life) { [weak self] in self?.expire(number) }
    }

    /// The bytes for a member; nil if it must get the file.
    package func take(_ id: ChunkID) -> ByteBuffer? {
        state.withLock { state in
            if let index = state.unread.firstIndex(where: { $0.id == id }) {
                state.read = state.read.suffix(Self.readMax - 1) + [state.unread.remove(at: index)]
                places.give(1)
            }
            guard let index = state.read.lastIndex(where: { $0.id == id }) else { return nil }
            state.read[index].readers -= 1
            return state.read[index].readers > 0 ? state.read[index].bytes : state.read.remove(at: index).bytes
        }
    }

    private func expire(_ number: Int) {
        state.withLock { state in
            state.read.removeAll { $0.number == number }
            guard state.unread.contains(where: { $0.number == number }) else { return }
            state.pausedUntil = .now() + Self.pause  // Keeps (2).
            places.give(exchange(&state.unread, with: []).count)
        }
    }
}
