internal import NIOCore
internal import ReplicaCore

/// Requests about what a cluster does without a person.
enum AutomationRequests {
    static let status = Request("automation.status", Nothing.self, answers: Automation.self, for: .cluster(.status))
    static let pause = change("automation.pause", PauseReason.self)
    static let resume = change("automation.resume", Nothing.self)
    /// Does this member answer you now?
    static let reaches = Request("node.reaches", NodeNumber.self, answers: Reach.self, for: .members)

    static var handlers: [Handler] {
        [
            .task(status) { (_, call) async throws(HoldfastError) in
                let mayBeOld = call.consistency == .stale
                do throws(HoldfastError) {
                    try await call.parts.replica.barrier(
                        deadline: min(call.deadline, mayBeOld ? .now() + .milliseconds(500) : .distantFuture))
                } catch {
                    guard mayBeOld else { throw error }
                    call.parts.services.log(.debug, "The state of automation may be old.", ["reason": error.message])
                }
                return answer(call)
            },
            .task(pause) { (asked, call) async throws(HoldfastError) in try await set(asked.reason, call) },
            .task(resume) { (_, call) async throws(HoldfastError) in try await set(nil, call) },
            .task(reaches) { (asked, call) async throws(HoldfastError) in
                Reach(isReached: await call.parts.health(of: asked.node) != nil)
            },
        ]
    }

    private static func change<Input>(_ name: String, _ input: Input.Type) -> Request<Input, Automation> {
        Request(name, input, answers: Automation.self, for: .cluster(.members), at: .leader, isWrite: true)
    }

    private static func set(_ reason: String?, _ call: Call) async throws(HoldfastError) -> Automation {
        try await call.parts.replica.barrier(deadline: call.deadline)
        let before = call.parts.automation
        let outcome = try await call.parts.services.commands.propose(
            .automation(pausedFor: reason), deadline: call.deadline)
        if case .refused(let refusal) = outcome { throw HoldfastError(refusal) }
        if case let now = call.parts.automation, now != before {
            call.parts.events.note(
                kind: reason == nil ? "resume" : "pause",
                now.by.map { "Automation was paused by \($0)." } ?? "Automation was resumed.",
                reasons: [now.reason].compactMap(\.self))
        }
        return answer(call)
    }

    private static func answer(_ call: Call) -> Automation {
        Automation(call.parts.services.state, showsNames: call.rights.allows(.cluster(.access)))
    }
}

struct PauseReason: Codable, Sendable {
    var reason: String
}

struct Reach: Codable, Sendable {
    var isReached: Bool
}
