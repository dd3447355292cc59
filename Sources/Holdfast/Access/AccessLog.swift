internal import CoreMetrics
internal import Logging
internal import NIOCore
internal import ReplicaCore
internal import Storage
internal import Synchronization

/// This node's log of refusals and of reads of protected models: JSON lines in `DIR/audit`.
///
/// Invariants:
/// 1. Nobody who logs waits for the disk. What fits neither the queue nor the disk is counted, and the count is logged.
/// 2. Each part has its own queue and its own files. So a flood of strangers pushes no read out.
final class AccessLog: Sendable {
    enum Part: String, Codable, Sendable, CaseIterable {
        case reads, refusals, strangers

        var kind: AuditEvent.Kind { self == .reads ? .read : .refusal }
    }

    private struct Queue {
        var events: [AuditEvent] = []
        var lost = 0
    }

    private struct Reader: Hashable {
        var action: String
        var subject: String
        var who: Sender.Who
        var host: Substring
    }

    /// Events of a part that wait for the disk. They are written once a second.
    static let queueMax = 2_048
    /// A file is one page of an answer. A part keeps about 300,000 events.
    private static let fileBytesMax = 1 << 20
    private static let partBytesMax = 64 << 20
    /// Even events that are all escapes fit a file in this number.
    private static let eventsInWrite = 128
    /// A pull reads many chunks. It is logged once in this time.
    private static let repeatMilliseconds: UInt64 = 60_000

    private let directory: String
    private let node: UInt64
    private let keptMilliseconds = Mutex<UInt64?>(nil)
    private let table: @Sendable () -> AccessTable
    private let isDiskFull: @Sendable () -> Bool
    private let onRefusal: @Sendable (Sender) -> Void
    private let lost: Counter
    private let logger: Logger
    private let thread = WorkThreads(count: 1)
    private let queues = Mutex<[Part: Queue]>([:])
    private let readers = Mutex<[Reader: UInt64]>([:])

    /// `stop` must be called.
    init(
        directory: String, node: UInt64, lost: Counter, logger: Logger,
        table: @escaping @Sendable () -> AccessTable, isDiskFull: @escaping @Sendable () -> Bool,
        onRefusal: @escaping @Sendable (Sender) -> Void = { _ in }
    ) {
        self.directory = directory
        self.node = node
        self.lost = lost
        self.logger = logger
        self.table = table
        self.isDiskFull = isDiskFull
        self.onRefusal = onRefusal
    }

    // MARK: Logging, from any thread

    /// A sender has read from a protected model, `NAME@VERSION`.
    func read(_ subject: String, by sender: Sender, action: String = "model.read") {
        let (now, address) = (WallClock.milliseconds, sender.address)
        let reader = Reader(
            action: action, subject: subject, who: sender.who,
            host: address[..<(address.lastIndex(of: ":") ?? address.endIndex)])
        let isNew = readers.withLock { readers in
            if let last = readers[reader], (last..<last + Self.repeatMilliseconds).contains(now) { return false }
            if readers.count >= Self.queueMax { readers.removeAll() }
            readers[reader] = now
            return true
        }
        if isNew { add(AuditAction(action, subject), by: sender, to: .reads) }
    }

    /// A sender that has proved who it is was refused.
    func refused(_ action: String, _ subject: String, by sender: Sender, reason: String = "") {
        onRefusal(sender)
        add(AuditAction(action, subject, reason), by: sender, to: sender.who == .stranger ? .strangers : .refusals)
    }

    /// A connection without a valid credential was refused.
    func refusedConnection(of who: Sender.Who = .stranger, at address: String, _ reason: String) {
        add(AuditAction("connect", "", reason), by: Sender(who, address: address), to: .strangers)
    }

    private func add(_ action: AuditAction, by sender: Sender, to part: Part) {
        let event = event(action, by: sender, in: part)
        let fits = queues.withLock { queues in
            guard queues[part]?.events.count ?? 0 < Self.queueMax else { return false }
            queues[part, default: Queue()].events.append(event)
            return true
        }
        if !fits { lose(1, of: part) }
    }

    private func lose(_ count: Int, of part: Part) {
        queues.withLock { $0[part, default: Queue()].lost += count }
        lost.increment(by: count)
    }

    private func event(_ action: AuditAction, by sender: Sender, in part: Part) -> AuditEvent {
        var event = AuditEvent(part.kind, action, by: table().named(sender), at: WallClock.milliseconds)
        event.node = node
        return event
    }

    private func loss(of count: Int, in part: Part) -> AuditEvent {
        event(
            AuditAction(AuditEvent.lost, count == 1 ? "1 event" : "\(count) events"), by: Sender(.node(node)), in: part)
    }

    // MARK: The files

    /// Sets how long events are kept. Nil, as at the start, removes none for its age.
    func keep(for milliseconds: UInt64?) { keptMilliseconds.withLock { $0 = milliseconds } }

    /// Writes once a second, and removes old files once an hour, until the task is cancelled.
    func run() async {
        var seconds = 0
        while (try? await Task.sleep(for: .seconds(1))) != nil {
            seconds += 1
            await flush(expires: seconds % 3_600 == 0)
        }
    }

    /// Writes what waits, and ends the thread.
    func stop() async {
        await flush()
        await thread.stop()
    }

    private func flush(expires: Bool = false) async {
        guard expires || queues.withLock({ !$0.isEmpty }) else { return }
        for part in Part.allCases {
            do throws(HoldfastError) {
                try await onThread(part) { [self] files in
                    let now = WallClock.milliseconds
                    if expires, let kept = keptMilliseconds.withLock({ $0 }) {
                        try files.remove(before: now - min(now, kept))
                    }
                    try write(part, to: files)
                }
            } catch {
                logger.warning("This node cannot log reads and refusals.", metadata: ["reason": "\(error.message)"])
            }
        }
    }

    private func write(_ part: Part, to files: LineFiles) throws {
        // The last room on a disk belongs to deletions.
        guard !isDiskFull(), var queue = queues.withLock({ $0.removeValue(forKey: part) }) else { return }
        do {
            while !queue.events.isEmpty || queue.lost > 0 {
                let batch = Array(queue.events.prefix(Self.eventsInWrite))
                // A line begins with the line break, so that one which was cut off spoils no other.
                let lines = try (batch.isEmpty ? [loss(of: queue.lost, in: part)] : batch).flatMap {
                    [UInt8(ascii: "\n")] + Array(buffer: try JSONForm.encode($0))
                }
                try files.append(lines, now: WallClock.milliseconds)
                if batch.isEmpty { queue.lost = 0 } else { queue.events.removeFirst(batch.count) }
            }
        } catch {
            queues.withLock { $0[part, default: Queue()].lost += queue.lost }
            lose(queue.events.count, of: part)
            throw error
        }
    }

    /// The events of the newest file below a number, newest first. The first page also has those that could not be
    /// written yet.
    func page(of part: Part, below end: UInt64?, _ filter: AuditFilter) async throws(HoldfastError) -> AuditPage {
        if end == nil { await flush() }
        return try await onThread(part) { [self] files in
            let file = try files.file(below: end ?? .max)
            let lines = file?.bytes.split(separator: UInt8(ascii: "\n")) ?? []
            var events = lines.compactMap { try? JSONForm.decode(AuditEvent.self, from: ByteBuffer(bytes: $0)) }
            if events.count < lines.count {
                var damage = loss(of: lines.count - events.count, in: part)
                damage.timeMilliseconds = events.last?.timeMilliseconds ?? file?.number ?? 0
                events.append(damage)
            }
            if end == nil, let queue = queues.withLock({ $0[part] }) {
                events += queue.events + (queue.lost > 0 ? [loss(of: queue.lost, in: part)] : [])
            }
            let next = file.flatMap { $0.number >= filter.sinceMilliseconds ?? 0 ? $0.number : nil }
            return AuditPage(events: events.reversed().filter(filter.contains), next: next)
        }
    }

    private func onThread<Value: Sendable>(
        _ part: Part, _ body: @escaping @Sendable (LineFiles) throws -> Value
    ) async throws(HoldfastError) -> Value {
        let files = LineFiles(in: "\(directory)/\(part)", fileBytesMax: Self.fileBytesMax, bytesMax: Self.partBytesMax)
        return try await thread.run { [node] () throws(HoldfastError) in
            do {
                return try body(files)
            } catch {
                throw HoldfastError(.unavailable, "Node \(node) \(error). Check its disk.")
            }
        }
    }
}
