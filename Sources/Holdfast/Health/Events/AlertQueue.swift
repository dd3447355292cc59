internal import NIOCore

/// The changes of conditions that this node has yet to deliver.
///
/// Invariants:
/// 1. An alert stays until some member has delivered it, or until 256 newer ones wait.
/// 2. The alerts of one condition go out in order. One that fails holds back no other condition.
/// 3. The events say which alerts have failed, and which of those have arrived since. So they outlast their node.
struct AlertQueue {
    /// The kinds of the events of (3).
    static let failed = "alert-failed", delivered = "alert-delivered"

    private struct Entry {
        var event: ClusterEvent
        /// Whether the events say that it has failed.
        var hasFailed = false
        var pauseSeconds: Int64 = 1
        var due = NIODeadline.distantPast
    }

    private static let alertsMax = 256
    private static let pauseSecondsMax: Int64 = 30

    /// Ascending by number.
    private var entries: [Entry] = []

    /// Adds an alert, and returns the one that had to make room (1).
    mutating func add(_ event: ClusterEvent) -> ClusterEvent? {
        insert(Entry(event: event))
        return entries.count > Self.alertsMax ? entries.removeFirst().event : nil
    }

    /// The alert that has waited longest for its next try; nil if none is due (2).
    func next(at now: NIODeadline) -> ClusterEvent? {
        var seen = Set<ConditionKey?>()
        return entries.filter { seen.insert($0.event.conditionKey).inserted && $0.due <= now }
            .min { $0.due < $1.due }?.event
    }

    /// Puts the next try off. Returns true if the events do not tell of this failure yet.
    mutating func noteFailure(of event: ClusterEvent, at now: NIODeadline) -> Bool {
        guard let place = entries.firstIndex(where: { $0.event == event }) else { return false }
        entries[place].due = now + .seconds(entries[place].pauseSeconds)
        entries[place].pauseSeconds = min(2 * entries[place].pauseSeconds, Self.pauseSecondsMax)
        return !exchange(&entries[place].hasFailed, with: true)
    }

    /// Whether the events must be told when this alert arrives.
    func hasFailed(_ event: ClusterEvent) -> Bool { entries.contains { $0.event == event && $0.hasFailed } }

    mutating func remove(_ event: ClusterEvent) { entries.removeAll { $0.event == event } }

    /// Drops what another member has delivered, and takes up what has failed, with the later alerts that waited behind it (3).
    ///
    /// - Parameter node: the node whose failed alerts the queue takes up. If it is nil, the queue takes those of all nodes.
    mutating func follow(_ events: [ClusterEvent], failedAt node: UInt64?) {
        let arrived = Set(events.filter { $0.kind == Self.delivered }.compactMap(\.alertNumber))
        let failed = Set(
            events.filter { $0.kind == Self.failed && $0.node == node ?? $0.node }.compactMap(\.alertNumber))
        entries.removeAll { arrived.contains($0.event.number) }
        let waiting = Set(entries.map(\.event.number))
        var heldBack = Set<ConditionKey>()
        for event in events where !arrived.contains(event.number) && entries.count < Self.alertsMax {
            guard let key = event.conditionKey else { continue }
            let hasFailed = failed.contains(event.number)
            guard hasFailed || heldBack.contains(key), !waiting.contains(event.number) else { continue }
            heldBack.insert(key)
            insert(Entry(event: event, hasFailed: hasFailed))
        }
    }

    private mutating func insert(_ entry: Entry) {
        entries.insert(entry, at: entries.firstIndex { $0.event.number > entry.event.number } ?? entries.count)
    }
}
