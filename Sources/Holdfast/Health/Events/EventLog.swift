internal import Logging
internal import NIOCore
internal import Storage
internal import Synchronization

/// The newest events of all members, as far as this node knows them. They are in a file of the node and not in the
/// replicated log, because they matter most when there is no quorum.
///
/// Invariants:
/// 1. Only `record` waits for the disk. So a full or hanging disk holds back no alert and no copy.
/// 2. A node takes the events of each member in the order of their numbers. So one number says which it has.
///    The exception is the beginning of a lasting condition: its author may have crashed before it saved that event.
/// 3. The texts name no key and no model, except in a condition: everybody who may see the status reads them.
final class EventLog: Sendable {
    private struct State {
        /// Ascending by number.
        var events: [ClusterEvent] = []
        var marks: [UInt64: UInt64] = [:]
        var isSaved = true
        var alerts = AlertQueue()
    }

    /// An event has about 300 bytes, so the file has about 300 KB. It is written whole, at most once a second.
    private static let eventsMax = 1_000
    /// `PrivateFile` reads no more.
    private static let fileBytesMax = 1 << 20
    private static let textScalarsMax = 1_000

    /// False for a local store, which records nothing.
    let isKept: Bool
    private let path: String
    private let identity: NodeIdentity
    private let alert: (@Sendable (ClusterEvent, String) async throws -> Void)?
    private let logger: Logger
    private let state = Mutex(State())
    /// Held while the file is written, on a thread that may block.
    private let writing = Mutex(())
    private let startMilliseconds = WallClock.milliseconds

    init(directory: DataDirectory, configuration: NodeConfiguration, logger: Logger) {
        isKept = if case .member = configuration.kind { true } else { false }
        path = directory.layout.root + "/events/list"
        identity = directory.identity
        alert = configuration.onConditionChange
        self.logger = logger
    }

    /// Oldest first.
    var all: [ClusterEvent] { state.withLock { $0.events } }
    /// The highest number that this node has of each member (2).
    var marks: [UInt64: UInt64] { state.withLock { $0.marks } }

    // MARK: Adding

    /// Adds an event, and returns when it is durable. Call it before acting, and do not act if it throws.
    func record(kind: String, _ text: String, reasons: [String] = [], isAutomatic: Bool) async throws(HoldfastError) {
        // A caller that tries again and again on a broken disk adds only one event.
        try await save()
        note(kind: kind, text, reasons: reasons, isAutomatic: isAutomatic)
        try await save()
    }

    /// Adds an event from any thread, without waiting. It is saved within a second.
    func note(
        kind: String, _ text: String, reasons: [String] = [], isAutomatic: Bool = false,
        about condition: Condition? = nil, alertNumber: UInt64? = nil
    ) {
        guard isKept else { return }
        func cut(_ text: String) -> String { String(text.unicodeScalars.prefix(Self.textScalarsMax)) }
        let now = WallClock.milliseconds
        var event = ClusterEvent(
            timeMilliseconds: now, node: identity.node, number: 0, kind: kind, isAutomatic: isAutomatic,
            text: cut(text), reasons: reasons.map(cut), condition: condition, alertNumber: alertNumber)
        if let condition {
            event.condition?.text = cut(condition.text)
            event.isAlerted = alert != nil
        }
        state.withLock { state in
            // The time keeps the numbers growing if the file is lost.
            event.number = max(now, (state.marks.values.max() ?? 0) + 1)
            add([event], to: &state) { $0.condition != nil }
        }
    }

    /// Adds those events of another member, or of the file, that are not here yet.
    func take(_ events: [ClusterEvent]) {
        state.withLock { add(events, to: &$0) { $0.isAlerted == false && $0.timeMilliseconds >= startMilliseconds } }
    }

    private func add(_ events: [ClusterEvent], to state: inout State, alerting isDue: (ClusterEvent) -> Bool) {
        guard !events.isEmpty else { return }
        // A damaged number must not make the next one overflow.
        for event in events.sorted(by: { $0.number < $1.number }) where event.number < 1 << 62 {
            let mark = state.marks[event.node] ?? 0
            guard event.number > mark || state.events.misses(beginning: event) else { continue }
            state.marks[event.node] = max(mark, event.number)
            state.events.append(event)
            state.isSaved = false
            guard alert != nil, isDue(event) else { continue }
            if let old = state.alerts.add(event) {
                logger.warning("Too many alerts wait, so this node dropped one.", metadata: ["alert": "\(old.text)"])
            }
        }
        state.events.sort { ($0.number, $0.node) < ($1.number, $1.node) }
        state.events = state.events.newest(Self.eventsMax)
    }

    // MARK: The file

    /// Reads the file. A node can work without its events, so it only logs what it cannot read.
    func load() async {
        do {
            let lines = try await LaneThread.run("hf-events") { [path] in try PrivateFile.read(path) ?? [] }
                .split(separator: UInt8(ascii: "\n"))
            let events = lines.compactMap { try? JSONForm.decode(ClusterEvent.self, from: ByteBuffer(bytes: $0)) }
            take(events)
            if events.count < lines.count { logger.warning("Some events in \(path) are damaged, and are left out.") }
        } catch {
            logger.warning("This node cannot read its events.", metadata: ["reason": "\(error)"])
        }
    }

    /// Saves what is new once a second, until the task is cancelled. Then it records the stop, with `failure` as the reason.
    func keepSaving(isDiskFull: @Sendable () -> Bool, failure: @Sendable () -> HoldfastError?) async {
        var (isRunning, hasFailed) = (true, false)
        while isRunning {
            isRunning = (try? await Task.sleep(for: .seconds(1))) != nil
            if !isRunning {
                note(kind: "stop", "Node \(identity.node) stopped.", reasons: failure().map { [$0.message] } ?? [])
            }
            // The last room on a disk belongs to deletions.
            guard !isDiskFull() else { continue }
            do throws(HoldfastError) {
                try await save()
                hasFailed = false
            } catch {
                if !exchange(&hasFailed, with: true) { logger.warning("\(error.message)") }
            }
        }
    }

    private func save() async throws(HoldfastError) {
        // While another thread writes, `isSaved` is true already, and the events are not yet durable.
        let isDone = writing.withLockIfAvailable { _ in state.withLock { $0.isSaved } }
        guard isKept, isDone != true else { return }
        do {
            try await LaneThread.run("hf-events") { [self] in try writing.withLock { _ in try write() } }
        } catch {
            throw HoldfastError(.unavailable, "Node \(identity.node) cannot save its events: \(error). Check its disk.")
        }
    }

    private func write() throws {
        let events: [ClusterEvent]? = state.withLock { exchange(&$0.isSaved, with: true) ? nil : $0.events }
        guard let events else { return }
        do {
            var lines = try events.map { Array(buffer: try JSONForm.encode($0)) + [UInt8(ascii: "\n")] }[...]
            var bytes = lines.reduce(0) { $0 + $1.count }
            while bytes > Self.fileBytesMax { bytes -= lines.removeFirst().count }
            try PrivateFile.replace(path) { Array(lines.joined()) }
        } catch {
            state.withLock { $0.isSaved = false }
            throw error
        }
    }

    // MARK: Alerts

    /// Takes up the alerts that have failed here before a restart. The node that watches takes up those of all members.
    func resumeAlerts(isWatching: Bool) {
        guard alert != nil else { return }
        state.withLock { state in
            let events = state.events
            state.alerts.follow(events, failedAt: isWatching ? nil : identity.node)
        }
    }

    /// Hands the changes of conditions to `onConditionChange` until it has taken each, or the task is cancelled.
    func keepAlerting() async {
        guard let alert else { return }
        while (try? await Task.sleep(for: .seconds(1))) != nil {
            while !Task.isCancelled, let event = state.withLock({ $0.alerts.next(at: .now()) }) {
                let subject = "alert about \(event.condition?.id ?? "")"
                do {
                    try await alert(event, identity.cluster)
                    // First the event, or `resumeAlerts` could bring the alert back.
                    if state.withLock({ $0.alerts.hasFailed(event) }) {
                        let text = "Node \(identity.node) sent the \(subject) that had failed."
                        note(kind: AlertQueue.delivered, text, alertNumber: event.number)
                    }
                    state.withLock { $0.alerts.remove(event) }
                } catch {
                    guard state.withLock({ $0.alerts.noteFailure(of: event, at: .now()) }) else { continue }
                    let text = "Node \(identity.node) could not send an \(subject), and keeps trying."
                    let reason = (error as? HoldfastError)?.message ?? "\(error)"
                    logger.warning("\(text)", metadata: ["reason": "\(reason)"])
                    note(kind: AlertQueue.failed, text, reasons: [reason], alertNumber: event.number)
                }
            }
        }
    }
}

/// What tells one condition from another.
struct ConditionKey: Hashable {
    var id: String
    var node: UInt64?
}

extension ClusterEvent {
    /// Nil unless a condition began or ended.
    var conditionKey: ConditionKey? { condition.map { ConditionKey(id: $0.id, node: $0.node) } }
}

extension [ClusterEvent] {
    /// So many of the newest events, and the beginnings of older conditions that last. Without those, a condition
    /// would begin a second time, or never end.
    func newest(_ number: Int) -> [ClusterEvent] {
        guard count > number else { return self }
        let open = Set(beginnings.values)
        return Array(dropLast(number).filter(open.contains).suffix(number)) + suffix(number)
    }

    /// Whether this event begins a condition, and all events of that condition here are older.
    fileprivate func misses(beginning event: ClusterEvent) -> Bool {
        guard event.kind == ClusterEvent.conditionBegan, let new = event.condition else { return false }
        return !contains { $0.condition?.id == new.id && $0.condition?.node == new.node && $0.number >= event.number }
    }

    /// The events of the conditions that have begun and not ended.
    var beginnings: [ConditionKey: ClusterEvent] {
        reduce(into: [:]) { begun, event in
            guard let key = event.conditionKey else { return }
            begun[key] = event.kind == ClusterEvent.conditionBegan ? event : nil
        }
    }
}
