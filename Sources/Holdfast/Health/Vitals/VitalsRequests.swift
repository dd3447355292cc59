internal import NIOCore
internal import ReplicaCore
internal import Storage

/// Requests about what the nodes measure.
enum VitalsRequests {
    /// The present vitals of every member that answers.
    static let present = Request("cluster.vitals", Nothing.self, answers: VitalsList.self, for: .cluster(.status))
    /// Their vitals of the last hour.
    static let lastHour = Request(
        "cluster.vitalsOfLastHour", Nothing.self, answers: VitalsList.self, for: .cluster(.status))
    /// The vitals of one member.
    static let own = Request("node.vitals", VitalsQuestion.self, answers: VitalsList.self, for: .members)
    /// Your latencies. The caller also times the answer.
    static let probe = Request("node.probe", Nothing.self, answers: ProbeAnswer.self, for: .members)

    static var handlers: [Handler] {
        [
            .shared(present) { parts in
                var list = await parts.vitalsOfAll(VitalsQuestion(isOfLastHour: false))
                // A node that has just started has no opinion of itself yet.
                let comparison = parts.vitals.comparison
                for (place, each) in list.vitals.enumerated() {
                    list.vitals[place].isSuspected = each.isSuspected || comparison.suspected.contains(each.node)
                    list.vitals[place].isSlow = each.isSlow || comparison.slow.contains(each.node)
                }
                return list
            },
            .shared(lastHour) { await $0.vitalsOfAll(VitalsQuestion(isOfLastHour: true)) },
            .task(own) { (asked, call) async throws(HoldfastError) in
                VitalsList(vitals: await call.parts.ownVitals(asked))
            },
            .task(probe) { (_, call) async throws(HoldfastError) in await call.parts.vitals.answer() },
        ]
    }
}

struct VitalsQuestion: Codable, Sendable {
    var isOfLastHour: Bool
}

struct VitalsList: Codable, Sendable {
    var vitals: [NodeVitals]
}

struct ProbeAnswer: Codable, Sendable {
    var latencies: Latencies
    /// The members that the node finds slow.
    var slow: [UInt64]
    /// How long work waits for the node's control loop.
    var queueSeconds: Double
}

extension NodeParts {
    fileprivate func ownVitals(_ asked: VitalsQuestion) async -> [NodeVitals] {
        asked.isOfLastHour ? vitals.history.points.map { $0.vitals } : [await vitals.present()]
    }

    fileprivate func vitalsOfAll(_ asked: VitalsQuestion) async -> VitalsList {
        let deadline = NIODeadline.now() + NodeReport.patience
        return await withTaskGroup(of: [NodeVitals].self) { group in
            for node in state.now.members.everyone {
                group.addTask {
                    if node == self.identity.node { return await self.ownVitals(asked) }
                    // A member that does not answer is left out, and a member can report only about itself.
                    let answer = try? await self.peers.ask(node, VitalsRequests.own, asked, deadline: deadline)
                    return answer?.vitals.filter { $0.node == node } ?? []
                }
            }
            var all: [NodeVitals] = []
            for await some in group { all += some }
            return VitalsList(vitals: all.sorted { ($0.node, $0.timeMilliseconds) < ($1.node, $1.timeMilliseconds) })
        }
    }
}
