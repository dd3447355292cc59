internal import NIOCore
internal import Synchronization
internal import Transport

/// More bulk connections to one node, while a transfer is fast. One connection runs on one thread, and carries only one
/// socket buffer in a round trip: 58 MB/s at 50 ms.
///
/// Invariants:
/// 1. No request waits for an extra connection to open, so a node may refuse them all.
/// 2. A connection is closed as idle only if `pick` has not given it out for `idleTime`, and no request is under way.
final class ExtraConnections: Sendable {
    private struct State {
        var open: [(channel: RequestChannel, lastUse: NIODeadline)] = []
        var dialling = 0
        var rate = RecentRate()
        var nextDial = NIODeadline.distantPast
        var isClosed = false
    }

    /// On a slower link, connections would only delay each other's chunks.
    private static let bytesPerSecondMin = 10e6
    /// The further rate that is worth another connection. They open early, because each needs some round trips to get fast.
    private static let bytesPerSecondEach = 3e6
    /// A long link needs eight connections in all, even with few threads.
    private static let connectionsMax = 8...16
    /// A process opens one connection to a node for so many files that it may open.
    private static let filesEach = 64
    private static let idleTime = TimeAmount.seconds(2)
    private static let pauseAfterFailure = TimeAmount.seconds(5)

    private let countMax: Int
    private let state = Mutex(State())

    init(threads: Int) {
        let most = min(Self.connectionsMax.upperBound, TransferThreads.filesMax / Self.filesEach)
        countMax = min(max(threads, Self.connectionsMax.lowerBound), most) - 1
    }

    /// The connection with the fewest requests, and how many more to dial. The caller reports each dial to `add`.
    func pick(besides first: RequestChannel) -> (channel: RequestChannel, dials: Int) {
        state.withLock { state in
            let now = NIODeadline.now()
            state.open.removeAll { $0.channel.isClosed }
            var chosen = first
            let loads = state.open.enumerated().map { ($1.channel.outstandingCount, $1.lastUse, $0) }
            if let (load, _, place) = loads.min(by: { $0 < $1 }), load < first.outstandingCount {
                state.open[place].lastUse = now
                chosen = state.open[place].channel
            }
            guard chosen.outstandingCount > 0, state.nextDial <= now, !state.isClosed else { return (chosen, 0) }
            let wanted = min(
                Int((state.rate.add(0, now: now) - Self.bytesPerSecondMin) / Self.bytesPerSecondEach), countMax)
            let dials = max(wanted - state.open.count - state.dialling, 0)
            state.dialling += dials
            return (chosen, dials)
        }
    }

    /// Whether the rate is high enough for a window to grow.
    var isFast: Bool { state.withLock { $0.rate.add(0, now: .now()) > Self.bytesPerSecondMin } }

    /// Counts the bytes of a request and of its answer.
    func moved(_ bytes: Int) { state.withLock { _ = $0.rate.add(bytes, now: .now()) } }

    /// A dial has ended; nil if it has failed.
    func add(_ channel: RequestChannel?) {
        let isClosed = state.withLock { state in
            state.dialling -= 1
            if channel == nil { state.nextDial = .now() + Self.pauseAfterFailure }
            if let channel, !state.isClosed { state.open.append((channel, .now())) }
            return state.isClosed
        }
        guard let channel else { return }
        if isClosed { channel.close() } else { closeWhenIdle(channel) }
    }

    /// Closes all, and takes no more.
    func close() {
        let open = state.withLock { state in
            state.isClosed = true
            return exchange(&state.open, with: [])
        }
        for each in open where !each.channel.isClosed { each.channel.close() }
    }

    /// Keeps (2).
    private func closeWhenIdle(_ channel: RequestChannel) {
        channel.connection.eventLoop.scheduleTask(in: Self.idleTime) { [self] in
            let stays = state.withLock { state in
                state.open.removeAll {
                    $0.channel === channel && channel.outstandingCount == 0 && $0.lastUse + Self.idleTime <= .now()
                }
                return state.open.contains { $0.channel === channel }
            }
            if stays { closeWhenIdle(channel) } else { channel.close() }
        }
    }
}
