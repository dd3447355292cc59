internal import ModelFiles
internal import ReplicaCore

extension FollowerPlan {
    /// What the cluster is told.
    struct Status: Equatable {
        /// The version in force.
        var current: ServedVersion?
        /// It is accepted, and its command is not still to come.
        var isSettled = false
        /// The model that the followed name means, if that is spelt otherwise.
        var home: String?
        var preparedRoot: String?
        var error: String?
        /// The version on its way into force, which `--keep` should spare.
        var fetching: String?
        /// Since when it has waited for a version.
        var behindSince: Time?
        var rollout: UInt64?
        var verdict: Fleet.Verdict?
        /// The start time of the last successful check. It is nil outside a rollout.
        var checkedAt: Time?
        /// A rollout leaves the follower out while this is nil.
        var identity: FollowerPosition.Identity?
        /// The node looks this up itself, with the report that a change brings about.
        var hubMove: HubMove?
    }

    var status: Status {
        var status = Status(current: isMisplaced || isRemoved ? nil : disk.current, behindSince: behindSince)
        (status.identity, status.hubMove) = (identity, goal?.hubMove)
        status.home = goal?.named.flatMap { $0.name == settings.model ? nil : $0.name }
        var arriving: ModelVersion?
        if case .switchTo(let version, _, _) = job?.job { arriving = version }
        status.isSettled =
            status.current != nil && served != nil && arriving == nil
            && (!owesCommand || setbacks[Setbacks.owed] != nil)
        status.preparedRoot = goal?.next.flatMap { whole[$0.root] == nil ? nil : $0.root }
        status.error = (problem ?? setbacks.error(among: setbackKeys) ?? health.failure)?.message
        if let wanted, isBarred(wanted), status.error == nil {
            status.error = position.refusal?.reason ?? Self.lackOfCommand
        }
        let fetched = (arriving ?? fetch?.fetch.version).flatMap { $0.identity == goal?.next?.identity ? nil : $0 }
        status.fetching = (overtaken?.version ?? fetched)?.version
        guard let rollout = goal?.rollout, !settings.endsWhenReady else { return status }
        status.rollout = rollout.id
        if let refusal = position.refusal, refusal.rollout == rollout.id {
            (status.verdict, status.error) = (.failed, refusal.reason)
        } else if isStandIn {
            status.verdict = .preparing
            status.error = "Python follows in its place, without its commands. Start 'holdfast model follow' again."
        } else if admission == nil {
            status.verdict = status.preparedRoot == nil ? .preparing : .prepared
        } else if status.isSettled, !owesCommand, served?.identity == wanted?.identity, let time = health.passedAt {
            (status.verdict, status.checkedAt) = (.healthy, time)
        } else {
            status.verdict = .loading
        }
        return status
    }
}
