import Testing

@testable import Holdfast

@Suite struct EventTests {
    @Test func `the beginning of a condition stays for as long as the condition lasts`() {
        let (began, ended) = (ClusterEvent.conditionBegan, ClusterEvent.conditionEnded)
        let story: [(String, UInt64?)] = [(began, 1), (began, 2), (ended, 2), ("leader", nil), ("leader", nil)]
        let events = story.enumerated().map { number, step in
            ClusterEvent(
                timeMilliseconds: 0, node: 1, number: UInt64(number), kind: step.0, isAutomatic: false, text: "",
                reasons: [], condition: step.1.map { Condition(.nodeSilent, node: $0, "") })
        }
        #expect(events.newest(2).map(\.number) == [0, 3, 4])
    }
}
