package import NIOCore
internal import Synchronization

/// Lets as many chunks be under way as `WindowSize` says. The others wait in their order.
package final class TransferWindow: Sendable {
    private let size: Mutex<WindowSize>
    private let budget: ByteBudget

    /// - Parameter chunks: the least and the most bytes, in chunks of the largest size.
    package init(chunks: ClosedRange<Int>) {
        let first = WindowSize(chunks: chunks)
        size = Mutex(first)
        budget = ByteBudget(bytes: first.bytes)
    }

    /// How many bytes the window has above its least size.
    package var growth: Int { size.withLock { $0.bytes - $0.chunks.lowerBound * ModelLimits.chunkBytesMax } }

    /// Whether more than one large chunk is under way.
    var isBusy: Bool { budget.takenBytes > ModelLimits.chunkBytesMax }

    /// Waits for room, and returns what to `give` back. A chunk of unknown size counts as the largest.
    package func take(_ count: Int?) async throws(HoldfastError) -> Int {
        let cost = updated().cost(of: count ?? .max)
        try await budget.take(cost)
        return cost
    }

    package func give(_ cost: Int) { budget.give(cost) }

    /// A chunk has crossed the link, and has arrived at its place.
    package func moved(_ count: Int, since begun: NIODeadline) {
        size.withLock { $0.moved(count, in: .now() - begun, now: .now()) }
        _ = updated()
    }

    /// How many of the first chunks with these lengths fit now, and at least as many as of the largest size.
    package func width(for lengths: [Int]) -> Int {
        let size = updated()
        var room = size.bytes
        let fitting = lengths.prefix { length in
            room -= size.cost(of: length)
            return room >= 0
        }
        return max(fitting.count, size.bytes / ModelLimits.chunkBytesMax)
    }

    private func updated() -> WindowSize {
        let now = size.withLock { size in
            size.update(now: .now())
            return size
        }
        budget.resize(to: now.bytes)
        return now
    }

    /// Calls `body` for each item that `next` gives, as soon as there is room. The first error cancels everything else.
    /// When this returns or throws, nothing of it is still running.
    package func run<Item: Sendable>(
        next: () async throws -> Item?, bytes: (Item) async -> Int?,
        _ body: @escaping @Sendable (Item) async throws -> Void
    ) async throws(HoldfastError) {
        let failure = Mutex<(any Error)?>(nil)
        do {
            try await withThrowingDiscardingTaskGroup { group in
                while !group.isCancelled, let item = try await next() {
                    let cost = try await take(bytes(item))
                    guard failure.withLock({ $0 == nil }) else { return give(cost) }
                    group.addTask { @Sendable in
                        defer { self.give(cost) }
                        do { try await body(item) } catch {
                            // Before the room is free, so that no further item begins.
                            failure.withLock { $0 = $0 ?? error }
                            throw error
                        }
                    }
                }
            }
            // The loop also ends early for a cancelled caller.
            try Task.checkCancellation()
        } catch {
            throw HoldfastError(wrapping: failure.withLock { $0 } ?? error)
        }
    }
}
