internal import NIOCore
internal import ReplicaCore

/// What a client knows of its nodes' health and speed, and which node it therefore asks for the next chunk.
///
/// Invariants:
/// 1. A node counts as fit only when it has said so itself. A failed request makes it unfit again.
/// 2. A slow node gets one chunk at a time. So it adds what it can, and holds up little.
struct Spread: Sendable {
    struct Node: Sendable {
        /// Its last answer to a look.
        var report: MembershipReport?
        var isFit = false
        /// Whether a look has ended, with or without an answer.
        var isKnown = false
        var nextLook = NIODeadline.distantPast
        fileprivate var underWay = 0
        /// When it was last given a chunk, as a count of all chunks.
        fileprivate var turn = 0
        /// Since when it has been working on its next chunk.
        fileprivate var busySince = NIODeadline.distantPast
        /// Its latest work. Older chunks count less.
        fileprivate var work = (nanoseconds: 0.0, bytes: 0.0)

        /// Its time for a full chunk. Small chunks show only the round trip, so this is nil until it has sent more.
        fileprivate var pace: Double? {
            work.bytes < Spread.chunkBytes / 4 ? nil : work.nanoseconds / work.bytes * Spread.chunkBytes
        }
    }

    /// How long a look counts, and how long a node is left out after a failure.
    static let lookPause = TimeAmount.seconds(2)
    /// Healthy nodes on a busy machine differ by less.
    private static let slowFactor = 3.0
    /// Below this time for a chunk, differences come from the client's own scheduling.
    private static let paceNanosecondsMin = 10_000_000.0
    private static let chunkBytes = Double(ModelLimits.chunkBytesMax)
    /// Enough for all chunks that wait for their hash.
    private static let sendersMax = 64

    var nodes: [String: Node] = [:]
    private var turns = 0
    private var senders: [(chunk: ChunkID, node: String)] = []

    /// Takes the answer to a look, or nil for none. Keeps (1).
    mutating func looked(at name: String, _ report: MembershipReport?, now: NIODeadline) {
        var node = nodes[name] ?? Node()
        node.report = report ?? node.report
        (node.isFit, node.isKnown, node.nextLook) = (report?.isFit ?? false, true, now + Self.lookPause)
        nodes[name] = node
    }

    // MARK: Chunks

    /// The node for the next chunk: the one with the least to do, or else the one that has waited longest. Keeps (2).
    func next(among names: [String], now: NIODeadline) -> String? {
        let free = names.filter { nodes[$0]?.underWay == 0 || !isSlow($0, among: names, now: now) }
        let open = free.isEmpty ? names : free
        return open.compactMap { name in nodes[name].map { ($0.underWay, $0.turn, name) } }.min { $0 < $1 }?.2
    }

    /// A node that has nothing to do, and would send a chunk sooner than the slow node that was asked for it.
    func standIn(for slow: String, among names: [String], now: NIODeadline) -> String? {
        guard isSlow(slow, among: names, now: now) else { return nil }
        return names.first { nodes[$0]?.underWay == 0 && !isSlow($0, among: names, now: now) }
    }

    mutating func began(at name: String, now: NIODeadline) {
        var node = nodes[name] ?? Node()
        turns += 1
        if node.underWay == 0 { node.busySince = now }
        (node.underWay, node.turn) = (node.underWay + 1, turns)
        nodes[name] = node
    }

    /// A node has sent a chunk of this size, or has failed to.
    mutating func ended(at name: String, bytes: Int?, now: NIODeadline) {
        guard var node = nodes[name] else { return }
        if let bytes {
            let time = Double((now - node.busySince).nanoseconds)
            node.work = (node.work.nanoseconds * 0.8 + time, node.work.bytes * 0.8 + Double(bytes))
        }
        (node.underWay, node.busySince) = (node.underWay - 1, now)
        nodes[name] = node
        if bytes == nil { looked(at: name, nil, now: now) }
    }

    /// Remembers whose bytes the caller got.
    mutating func took(_ chunk: ChunkID, from name: String) {
        if senders.count == Self.sendersMax { senders.removeFirst() }
        senders.append((chunk, name))
    }

    /// The node that has lately sent this chunk.
    func sender(of chunk: ChunkID) -> String? { senders.last { $0.chunk == chunk }?.node }

    /// Whether a node has needed much longer than the best one, for its last chunks or for the present one.
    private func isSlow(_ name: String, among names: [String], now: NIODeadline) -> Bool {
        guard let node = nodes[name], let best = names.filter({ $0 != name }).compactMap({ nodes[$0]?.pace }).min()
        else { return false }
        let waited = node.underWay > 0 ? Double((now - node.busySince).nanoseconds) : 0
        return max(node.pace ?? 0, waited) > max(best, Self.paceNanosecondsMin) * Self.slowFactor
    }
}

extension MembershipReport {
    /// Whether the node that says this should get reads.
    var isFit: Bool { isSuspected != true && (readiness.map { $0 == Readiness.ready.rawValue } ?? (leader != 0)) }
}
