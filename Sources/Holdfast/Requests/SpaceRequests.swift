internal import NIOCore
internal import ReplicaCore

/// Requests about what takes space, and what may go.
enum SpaceRequests {
    /// How many bytes some versions take beyond what they share with others.
    static let cost = Request(
        "model.cost", CostQuestion.self, answers: CostAnswer.self, for: .somewhere(.pull),
        on: { .all($0.groups.map { .model(.pull, $0.name) }) }, isOfPrimary: true)
    /// The quotas that concern the caller.
    static let quotas = Request(
        "access.quotas", Nothing.self, answers: QuotaAnswer.self, for: .either([.cluster(.quota), .somewhere(.push)]),
        isOfPrimary: true)
    /// The leader is about to remove what is old. What time is it, and what do your watches need?
    static let needs = Request("node.needs", Nothing.self, answers: NodeNeeds.self, for: .members)

    static var handlers: [Handler] {
        [
            .task(cost) { (asked, call) async throws(HoldfastError) in
                guard asked.groups.count <= CostQuestion.groupsMax,
                    asked.groups.allSatisfy({ $0.versions.count <= CostQuestion.versionsMax })
                else {
                    throw HoldfastError(
                        .invalidArgument, "The request names too many versions. Ask for fewer at a time.")
                }
                if call.consistency == .linearizable { try await call.parts.replica.barrier(deadline: call.deadline) }
                let deadline =
                    NIODeadline.now()
                    + min(CostQuestion.timeMax, .nanoseconds((call.deadline - .now()).nanoseconds / 2))
                var answer = CostAnswer(bytes: [], hasSecondSite: call.parts.state.now.site.peer != nil)
                answer.hasBucket = call.parts.state.now.replicated.bucket != nil
                for group in asked.groups {
                    let bytes = try await call.parts.chunks.keeper.ownBytes(
                        of: group.name, group.versions, isNow: asked.isNow, for: call.gate.rights, deadline: deadline)
                    guard let bytes else { break }
                    answer.bytes.append(bytes)
                }
                return answer
            },
            .read(quotas) { (_, view, call) throws(HoldfastError) in
                if view.isShared { return nil }
                return try RequestService.rows { () throws(RowError) in
                    try QuotaAnswer(
                        call.parts.state.access.quotas, open: call.parts.state.now.replicated.uploads.all,
                        for: call.rights, view)
                }
            },
            .task(needs) { (_, call) async throws(HoldfastError) in
                var needs = await NodeNeeds(call.service.watches)
                needs.keptTimes = call.parts.backups.configuration.keptTimes
                return needs
            },
        ]
    }
}

struct QuotaAnswer: Codable, Sendable {
    var quotas: [Quota] = []

    init(
        _ records: [QuotaRecord], open: [UploadInfo], for rights: Rights, _ view: borrowing ReadView
    ) throws(RowError) {
        let (seesAll, own) = (rights.allows(.cluster(.quota)), rights.patterns(of: .push))
        for record in records {
            guard let bytes = record.bytes,
                seesAll || own.contains(where: { $0.covers(record.models) || record.models.covers($0) })
            else { continue }
            let seesUse = seesAll || rights.allows(.models(.pull, record.models))
            let use = seesUse ? try record.use(with: open, at: view.point, rows: view.rows) : nil
            quotas.append(
                Quota(models: "\(record.models)", bytes: bytes, usedBytes: use?.versions, reservedBytes: use?.uploads))
        }
    }
}

struct CostQuestion: Codable, Sendable {
    /// Versions of one model that are counted together.
    struct Group: Codable, Sendable {
        var name: String
        var versions: [String]
    }

    /// With the longest names, each of these makes a request of less than 20 kB.
    static let groupsMax = 100
    static let versionsMax = 256
    /// How long a node counts for one request.
    static let timeMax = TimeAmount.seconds(5)

    var groups: [Group]
    /// Whether other deleted versions count as sharing.
    var isNow: Bool
}

struct CostAnswer: Codable, Sendable {
    /// For the first groups; for all, unless the time ran out.
    var bytes: [UInt64]
    var hasSecondSite: Bool
    var hasBucket: Bool?
}

struct NodeNeeds: Codable, Sendable {
    /// The node's time of day.
    var timeMilliseconds: UInt64
    /// The oldest revision that one of its watches needs; nil without watches.
    var watchedRevision: UInt64?
    /// The times that its settings name.
    var keptTimes: KeptTimes?

    init(_ watches: WatchHub) async {
        watchedRevision = await watches.oldestNeeded()
        timeMilliseconds = WallClock.milliseconds
    }
}
