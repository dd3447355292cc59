import NIOCore
import Testing

@testable import Holdfast

@Suite struct AlertQueueTests {
    private let start = NIODeadline.uptimeNanoseconds(1)
    private let began = event(1, ClusterEvent.conditionBegan, about: "site-silent")
    private let ended = event(3, ClusterEvent.conditionEnded, about: "site-silent")
    private let other = event(4, ClusterEvent.conditionBegan, about: "disk-full")

    private static func event(_ number: UInt64, _ kind: String, about id: String? = nil, alert: UInt64? = nil)
        -> ClusterEvent
    {
        ClusterEvent(
            timeMilliseconds: number, node: 1, number: number, kind: kind, isAutomatic: false, text: "", reasons: [],
            condition: id.map { Condition(id: $0, severity: .critical, text: "") }, alertNumber: alert)
    }

    private func drained(_ queue: AlertQueue, at now: NIODeadline) -> [ClusterEvent] {
        var (queue, sent) = (queue, [ClusterEvent]())
        while let event = queue.next(at: now) {
            sent.append(event)
            queue.remove(event)
        }
        return sent
    }

    @Test func `a failed alert is tried again and again, and holds back only its own condition`() {
        var queue = AlertQueue()
        let dropped = [began, ended, other].compactMap { queue.add($0) }
        let news = (0..<100).count { _ in queue.noteFailure(of: began, at: start) }
        #expect(dropped.isEmpty && news == 1)
        #expect(drained(queue, at: start) == [other])
        #expect(drained(queue, at: start + .seconds(30)) == [other, began, ended])
    }

    @Test func `a failed alert outlasts its node, until some member has delivered it`() {
        let events = [began, Self.event(2, AlertQueue.failed, alert: began.number), ended, other]
        var (restarted, watcher, bystander) = (AlertQueue(), AlertQueue(), AlertQueue())
        for _ in 1...2 {
            restarted.follow(events, failedAt: 1)
            watcher.follow(events, failedAt: nil)
            bystander.follow(events, failedAt: 2)
        }
        #expect(
            [restarted, watcher, bystander].map { drained($0, at: start) } == [[began, ended], [began, ended], []])
        #expect(watcher.hasFailed(began) && !watcher.hasFailed(ended))
        restarted.follow(events + [Self.event(5, AlertQueue.delivered, alert: began.number)], failedAt: 1)
        #expect(drained(restarted, at: start) == [ended])
    }

    @Test func `a full queue drops its oldest alert`() {
        var queue = AlertQueue()
        let dropped = (1...257).compactMap { queue.add(Self.event($0, ClusterEvent.conditionBegan, about: "\($0)")) }
        #expect(dropped.map(\.number) == [1])
    }
}
