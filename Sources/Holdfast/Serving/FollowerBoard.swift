internal import NIOCore
internal import ReplicaCore

/// The last report of each follower of one node. They are in memory only.
///
/// Invariants:
/// 1. A report replaces only one that came with the same token.
/// 2. There are at most `reportsMax`. If there is no room, the token with the most reports gives one up.
struct FollowerBoard: Sendable {
    struct Entry: Sendable {
        var report: FollowerReport
        var sender: Sender
        var heard: NIODeadline
        /// What held the follower back when it reported.
        var hubMove: HubMove?
    }

    /// All of them fit one frame: 3,072 × 2.7 kB is less than 8 MiB.
    static let reportsMax = 3_072
    /// How long a silent follower is remembered.
    static let memory = TimeAmount.hours(1)

    let started = NIODeadline.now()
    private var entries: [TokenID?: [String: Entry]] = [:]
    private var count = 0
    private var nextSweep = NIODeadline.now()

    /// Keeps (1) and (2).
    mutating func take(
        _ report: FollowerReport, from sender: Sender, heldBy hubMove: HubMove? = nil, at now: NIODeadline
    ) throws(HoldfastError) {
        sweep(at: now)
        let (token, key) = (sender.token, report.key)
        if entries[token]?[key] == nil {
            if count >= Self.reportsMax { try makeRoom(for: token, at: now) }
            count += 1
        }
        entries[token, default: [:]][key] = Entry(report: report, sender: sender, heard: now, hubMove: hubMove)
    }

    /// The reports about one model, or about all.
    mutating func entries(of model: String?, at now: NIODeadline) -> [Entry] {
        sweep(at: now)
        return entries.values.flatMap(\.values).filter {
            model == nil || $0.report.model == model || $0.report.home == model
        }
    }

    private mutating func sweep(at now: NIODeadline) {
        guard now >= nextSweep else { return }
        nextSweep = now + FollowerReport.pause
        entries = entries.mapValues { $0.filter { now - $0.value.heard < Self.memory } }.filter { !$0.value.isEmpty }
        count = entries.values.reduce(0) { $0 + $1.count }
    }

    private mutating func makeRoom(for token: TokenID?, at now: NIODeadline) throws(HoldfastError) {
        let own = entries[token]?.count ?? 0
        let larger = entries.filter { $0.value.count > own + 1 }.max { $0.value.count < $1.value.count }
        let giver = if let larger { larger.key } else { token }
        let reports = entries[giver] ?? [:]
        let gone = reports.first { $0.value.report.isLeaving || now - $0.value.heard >= FollowerReport.silence }
        guard let key = (gone ?? larger?.value.first)?.key else {
            throw HoldfastError(
                .resourceExhausted, "This node knows \(Self.reportsMax) followers, and has no room for another one.")
        }
        entries[giver]?[key] = nil
        count -= 1
    }
}

extension FollowerReport {
    /// Tells the followers of one token apart. One directory may hold several models.
    var key: String { "\(model)@\(alias) \(id)" }
}
