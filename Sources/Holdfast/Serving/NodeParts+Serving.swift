internal import NIOCore
internal import ReplicaCore
internal import Synchronization

extension NodeParts: RolloutServices {
    func fleet(of rollout: Rollout) async -> Fleet {
        do throws(HoldfastError) {
            return try await FollowerCensus(of: rollout.name) { await ServingRequests.find($0, at: self) }
                .fleet(of: rollout)
        } catch {
            return Fleet(members: [], gaps: [error.message: .max])
        }
    }

    func show(failed: [Rollout]) { failedRollouts.withLock { $0 = failed } }
}

extension NodeParts {
    /// A follower lags if no new version has come into force for so long: a quarter of an hour.
    private static let lagMilliseconds: UInt64 = 900_000
    /// A failed rollout is a condition for a day at most.
    private static let alarmMilliseconds: UInt64 = 86_400_000

    /// What is wrong with the followers that report to this node, and with the rollouts.
    var servingConditions: [Condition] {
        let (now, node) = (NIODeadline.now(), identity.node)
        let present = followers.withLock { $0.entries(of: nil, at: now) }
            .filter { !$0.report.isLeaving && now - $0.heard < FollowerReport.silence }
        let heard = present.map(\.report)
        func condition(
            _ kind: ConditionFacts.Kind, _ reports: [FollowerReport], _ state: (FollowerReport) -> String
        ) -> Condition? {
            guard let first = reports.min(by: { $0.key < $1.key }) else { return nil }
            let others = reports.count > 1 ? " So do \(reports.count - 1) more at node \(node)." : ""
            return Condition(
                kind, node: node,
                "The follower \(first.label) of \(first.model)@\(first.alias) \(state(first))\(others)",
                "holdfast model serving")
        }
        var found = [
            condition(.followersFailing, heard.filter { $0.error != nil }) { "reports an error. \($0.error ?? "")" },
            condition(.followersLagging, heard.filter { $0.behindMilliseconds ?? 0 >= Self.lagMilliseconds }) { _ in
                "lags behind its alias by 15 minutes or more."
            },
        ]
        // The newest report about a ref knows best where that ref is.
        let moves = Dictionary(grouping: present) { [$0.report.model, $0.report.alias] }.values
            .compactMap { entries in entries.max { $0.heard < $1.heard }?.hubMove }
        if let first = moves.min(by: { ($0.name, $0.ref) < ($1.name, $1.ref) }) {
            let count = Set(moves.map { [$0.name, $0.ref] }).count
            let others = count > 1 ? " In all, the followers of \(count) refs wait at node \(node)." : ""
            let text = "\(first.text) Deploy it when the upload is complete.\(others)"
            found.append(Condition(.followersHeld, node: node, text, first.command))
        }
        let recent = WallClock.milliseconds - Self.alarmMilliseconds
        let failed = failedRollouts.withLock { $0 }.filter { $0.time > recent }
        if let last = failed.max(by: { $0.revision < $1.revision }) {
            let others = failed.count > 1 ? " In all, \(failed.count) rollouts have failed." : ""
            found.append(
                Condition(
                    .rolloutFailed, node: nil,
                    "The rollout of version \(last.to) to \(last.name)@\(last.alias) has failed, and the alias stays at "
                        + "version \(last.from). \(last.progress.reason)\(others)",
                    "holdfast model rollout status \(last.name) \(last.alias)"))
        }
        return found.compactMap(\.self)
    }
}
