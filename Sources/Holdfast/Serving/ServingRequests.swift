internal import NIOCore
internal import ReplicaCore
internal import Storage
internal import Synchronization

/// Requests about who serves what.
enum ServingRequests {
    /// A follower says what it serves.
    static let report = Request(
        "model.report", FollowerReport.self, answers: Nothing.self, for: .somewhere(.pull),
        on: { .all([.model(.pull, $0.model), .model(.pull, $0.home ?? $0.model)]) })
    /// The reports that one node has. Any node of either site passes the question on to it.
    static let followers = Request(
        "model.followers", FollowersQuestion.self, answers: FollowersAnswer.self,
        for: .either([.somewhere(.pull), .otherSite]),
        on: { asked in .either([asked.model.map { .model(.pull, $0) } ?? .somewhere(.pull), .otherSite]) })

    /// A node that is down delays the answer by this time. A caller waits longer for one attempt.
    private static let patience = TimeAmount.seconds(2)
    /// A report may be under way for so long. If its time is further from the node's, the follower's clock is wrong.
    private static let skewMillisecondsMax: Int64 = 2_000

    static var handlers: [Handler] {
        [
            .task(report) { (sent, call) async throws(HoldfastError) in
                try NameRules.check(sent.model)
                if let home = sent.home { try NameRules.check(home) }
                try NameRules.check(version: sent.alias)
                var report = sent.bounded
                let skew = Int64(clamping: WallClock.milliseconds) - Int64(report.sentMilliseconds)
                if abs(skew) > skewMillisecondsMax {
                    report.sinceMilliseconds = report.sinceMilliseconds.map { UInt64(clamping: Int64($0) + skew) }
                }
                let move = try await hubMove(holding: report, at: call.parts)
                try call.parts.followers.withLock { [report] (board) throws(HoldfastError) in
                    try board.take(report, from: call.sender, heldBy: move, at: .now())
                }
                if !report.isLeaving { call.parts.abuse.follows(report.model, by: call.sender) }
                return Nothing()
            },
            .task(followers) { (asked, call) async throws(HoldfastError) in
                if let model = asked.model { try NameRules.check(model) }
                var answer = await find(
                    asked, at: call.parts, deadline: call.deadline - SiteService.answerTime,
                    isForOtherSite: call.sender.who == .otherSite)
                let rights = call.rights
                if !rights.allows(.otherSite) {
                    answer.heard.removeAll { !rights.allows(.model(.pull, $0.report.model)) }
                }
                return answer
            },
        ]
    }

    private static func hubMove(holding report: FollowerReport, at parts: NodeParts) async throws(HoldfastError)
        -> HubMove?
    {
        let (name, word) = (report.home ?? report.model, report.alias)
        do throws(Refusal) {
            return try await parts.node.read { rows in
                let revision = try AppliedState(loading: rows).revision
                let (ref, table) = try ModelReader.followedRef(word, of: name, at: revision, rows: rows)
                return ref.flatMap { table.hubMove(of: $0, in: name) }
            }
        } catch {
            throw HoldfastError(error)
        }
    }

    /// Another node's failure is an answer: as an error it would make the caller leave this node.
    static func find(
        _ asked: FollowersQuestion, at parts: NodeParts, deadline: NIODeadline = .distantFuture,
        isForOtherSite: Bool = false
    ) async -> FollowersAnswer {
        let (now, deadline) = (parts.state.now, min(deadline, .now() + patience))
        do throws(HoldfastError) {
            if let site = asked.site, site != now.lineage ?? .zero {
                guard let peer = now.site.peer, peer.site == site, !isForOtherSite else {
                    throw HoldfastError(.unavailable, "The sites have just changed.")
                }
                return try await parts.services.connections.router(to: peer).call(followers, asked, deadline: deadline)
            }
            if let node = asked.node, node != parts.identity.node {
                return try await parts.peers.ask(node, followers, asked, deadline: deadline)
            }
        } catch {
            return FollowersAnswer(failure: error.code.rawValue)
        }
        let time = NIODeadline.now()
        let (entries, started) = parts.followers.withLock { ($0.entries(of: asked.model, at: time), $0.started) }
        let heard = entries.map { entry in
            HeardReport(
                report: entry.report, address: entry.sender.address,
                ageMilliseconds: UInt64(clamping: (time - entry.heard).nanoseconds / 1_000_000),
                owner: entry.sender.token.map { String(SHA256.digest(of: Array("\($0)".utf8)).hex.prefix(16)) } ?? "",
                hasEnded: !parts.state.rights(of: entry.sender).allows(.model(.pull, entry.report.model)))
        }
        return FollowersAnswer(
            site: now.lineage ?? .zero, node: parts.identity.node, members: now.members.everyone,
            otherSite: now.site.peer?.site, heard: heard,
            // A node that has begun with an empty log had no followers before. A local store starts with each command.
            hasRestarted: now.startIndex > 0 && time - started < FollowerReport.returnTime
                && NodeIdentity.Member.isEndpoint(parts.endpoint),
            longGone: now.members.everyone.filter {
                $0 != parts.identity.node && now.reached[$0] == nil
                    && time - (now.lostAt[$0] ?? started) >= FollowerReport.returnTime
            })
    }
}

struct FollowersQuestion: Codable, Sendable {
    var model: String?
    /// Nil for the site, or for the node, that gets the question.
    var site: Lineage?
    var node: UInt64?
}

struct FollowersAnswer: Codable, Sendable {
    var site = Lineage.zero
    var node: UInt64 = 0
    var members: [UInt64] = []
    var otherSite: Lineage?
    var heard: [HeardReport] = []
    /// Some of the node's followers may not have reported since its start.
    var hasRestarted = false
    /// The members that have been out of reach for so long that their followers have turned to other nodes.
    var longGone: [UInt64]?
    /// The code of the error, if the node could not be asked.
    var failure: String?
}

/// A report, and what its node knows about it.
struct HeardReport: Codable, Sendable {
    var report: FollowerReport
    var address: String
    var ageMilliseconds: UInt64
    /// The same for all reports with one token.
    var owner: String
    /// This token may no longer pull the model.
    var hasEnded: Bool
}
