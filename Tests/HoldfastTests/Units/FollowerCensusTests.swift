import Testing

@testable import Holdfast

@Suite struct FollowerCensusTests {
    /// The IDs that count, of followers with one name and directory. The times are seconds.
    private func counted(_ followers: [(id: String, age: UInt64, uptime: UInt32)]) -> [String] {
        let sightings = followers.map { id, age, uptime in
            let report = FollowerReport(
                id: id, name: "gpu", directory: "/m", model: "m", alias: "prod", uptimeSeconds: uptime)
            let heard = HeardReport(
                report: report, address: "", ageMilliseconds: age * 1_000, owner: "", hasEnded: false)
            return FollowerCensus.Sighting(heard: heard, node: 1, isOfOtherSite: false)
        }
        return FollowerCensus.withoutPredecessors(sightings).map(\.report.id).sorted()
    }

    @Test func `a follower counts once after its machine has booted again`() {
        #expect(counted([("before", 60, 900), ("after", 2, 10)]) == ["after"])
        #expect(counted([("first", 200, 900), ("second", 60, 50), ("third", 2, 10)]) == ["third"])
    }

    @Test func `clones that report all count, and so does a silent one that nobody has replaced`() {
        #expect(counted([("a", 9, 900), ("b", 5, 1), ("c", 0, 0)]) == ["a", "b", "c"])
        #expect(counted([("dead", 60, 900), ("alive", 2, 900)]) == ["alive", "dead"])
        #expect(counted([("a", 70, 900), ("b", 60, 900), ("new", 2, 10)]) == ["b", "new"])
    }
}
