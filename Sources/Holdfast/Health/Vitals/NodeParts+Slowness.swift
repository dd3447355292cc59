internal import ChunkReplication
internal import CoreMetrics
internal import NIOCore
internal import RaftCore
internal import ReplicaCore
internal import Storage

// What follows when a member is slow: conditions, and a new leader.
extension NodeParts {
    /// The members that are suspected or slow.
    var suspected: Set<UInt64> { vitals.suspected }

    /// What runs out here. The leader adds who is slow, so that nobody says it twice.
    var measuredConditions: [Condition] {
        let now = state.now
        let own = vitals.history.conditions(
            at: endpoint, isStandby: now.site.role == .standby, isDiskFull: space.report.isFull)
        guard now.leadership.role == .leader else { return own }
        // A member without a connection is silent, which says more.
        let running = now.members.everyone.filter { $0 == identity.node || now.reached[$0] != nil }
        return own
            + vitals.comparison.conditions(of: running, leader: identity.node, isPaused: automation.isPaused) {
                now.endpoint(of: $0) ?? endpoint
            }
    }

    /// Gives the leadership away while this node leads, is the only slow one, and another member finds it slow too.
    func handOverWhileSlow() async {
        var pause = vitals.sample
        while vitals.isSampling, await services.sleeps(Duration(pause)) {
            pause = vitals.sample
            guard services.ledTerm != nil, !automation.isPaused, vitals.comparison.slow == [identity.node],
                let witness = vitals.witnesses.first, let successor = await quickSuccessor(),
                let finding = vitals.comparison.finding(about: identity.node)
            else { continue }
            // A hand-over that fails, or that an election undoes, is not repeated at once.
            pause = SlowDetector.Window.quiet.length * vitals.sample
            let text = "Node \(identity.node) is slow, so it hands the leadership to node \(successor)."
            let reasons = [finding.sentence, "Node \(witness) finds it slow too.", "No other node is slow."]
            // This must not wait for the disk, which may be what is slow.
            events.note(kind: "hand-over", text, reasons: reasons, isAutomatic: true)
            do throws(HoldfastError) {
                try await replica.ask { .transfer($0, to: successor) }
                replica.figures.handOvers.increment()
                services.log(.notice, "Node \(successor) leads now, because this node is slow.", [:])
            } catch {
                services.log(
                    .notice, "Node \(successor) did not take over from this slow node.", ["reason": error.message])
            }
        }
    }

    /// The most advanced voter that is not suspected. One that lacks models or room would hand back.
    private func quickSuccessor() async -> UInt64? {
        var able: [ClusterStatus.Node] = []
        for voter in state.now.members.voters where voter != identity.node && !suspected.contains(voter) {
            let node = await NodeReport(of: voter, at: "", through: peers, deadline: .now() + .seconds(5)).node
            if node.role == .follower, node.complete, !node.full, !node.voteWithheld { able.append(node) }
        }
        return able.max { $0.applied < $1.applied }?.id
    }
}
