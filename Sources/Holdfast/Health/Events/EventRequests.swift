internal import NIOCore
internal import RaftCore
internal import ReplicaCore

/// Requests about the events.
enum EventRequests {
    /// Lists the events of all members. Before it answers, the node fetches those that it does not have yet.
    static let list = Request("cluster.events", EventQuestion.self, answers: EventList.self, for: .cluster(.status))
    /// The events that you have and I lack, and the beginnings of the conditions that last.
    static let copy = Request("node.events", EventMarks.self, answers: EventList.self, for: .members)

    static var handlers: [Handler] {
        let copies = SharedAnswer<Void>()
        return [
            .task(list) { (asked, call) async throws(HoldfastError) in
                guard asked.limit ?? 0 >= 0 else {
                    throw HoldfastError(.invalidArgument, "The limit of events must not be negative.")
                }
                await copies.next { [parts = call.parts] in
                    guard parts.events.isKept else { return await parts.events.load() }
                    _ = await parts.copyEvents(from: parts.state.now.members.everyone)
                }
                let recent = call.parts.events.all.filter { $0.timeMilliseconds >= asked.sinceMilliseconds ?? 0 }
                let seesNames = call.rights.seesNamesInStatus
                return EventList(events: recent.suffix(asked.limit ?? .max).map { seesNames ? $0 : $0.withoutNames })
            },
            .task(copy) { (asked, call) async throws(HoldfastError) in
                let all = call.parts.events.all
                let lasting = Set(all.beginnings.values.map(\.number))
                return EventList(
                    events: all.filter { $0.number > asked.marks[$0.node] ?? 0 || lasting.contains($0.number) },
                    leader: call.parts.state.now.leadership.leader)
            },
        ]
    }
}

struct EventQuestion: Codable, Sendable {
    var sinceMilliseconds: UInt64?
    var limit: Int?
}

struct EventMarks: Codable, Sendable {
    /// The highest number that the sender has of each member.
    var marks: [UInt64: UInt64]
}

struct EventList: Codable, Sendable {
    var events: [ClusterEvent]
    /// For a member: the leader that the node knows, or 0.
    var leader: UInt64?
}

extension NodeParts {
    /// Takes the new events of these members.
    ///
    /// - Returns: the leader that each answering member knows.
    func copyEvents(from nodes: [NodeID]) async -> [NodeID: NodeID] {
        let (asked, deadline) = (EventMarks(marks: events.marks), NIODeadline.now() + NodeReport.patience)
        return await withTaskGroup(of: (NodeID, EventList?).self) { group in
            for node in nodes where node != identity.node {
                // A member that does not answer is a condition of its own.
                group.addTask { (node, try? await self.peers.ask(node, EventRequests.copy, asked, deadline: deadline)) }
            }
            var leaders: [NodeID: NodeID] = [:]
            for await case (let node, let answer?) in group {
                events.take(answer.events)
                leaders[node] = answer.leader ?? noNode
            }
            return leaders
        }
    }
}

extension ClusterEvent {
    /// The same without the name of any key or model.
    fileprivate var withoutNames: ClusterEvent {
        var plain = self
        plain.condition = condition?.withoutNames
        if kind == Self.conditionBegan, let text = plain.condition?.text { plain.text = text }
        // The error that has ended a node may name anything.
        if kind == "stop" { plain.reasons = [] }
        return plain
    }
}
