import ReplicaCore
import Testing

@testable import Holdfast
@testable import HoldfastCLI

@Suite struct ReplayPlanTests {
    /// The plan for several rewinds, in the order in which they were made. The revisions of each rewind ascend from a
    /// first one.
    private func plan(_ rewinds: [(first: Revision, revisions: [[SiteOrphan.Change]])]) throws
        -> ReplayPlan
    {
        var plan = ReplayPlan()
        for (number, rewind) in rewinds.enumerated() {
            for (place, changes) in rewind.revisions.enumerated() {
                let revision = UInt64(place) + rewind.first
                let entry = FeedEntry(revision: revision, effects: [.delete(.user, .key([1]))])
                var orphan = try SiteOrphan(
                    UInt64(number), Orphan(epoch: 1, revision: revision, time: 0, entry: entry))
                orphan.changes = changes
                plan.add(orphan)
            }
        }
        plan.finish()
        return plan
    }

    private func model(_ name: String, _ version: String, root: String = "r") -> ModelVersion {
        ModelVersion(
            name: name, version: version, root: root, revision: 1, bytes: 1, files: 1, chunks: 1,
            publishedMilliseconds: 0)
    }

    @Test func `of several orphans of one key the last one counts, a deletion as well`() throws {
        let plan = try plan([
            (
                5,
                [
                    [.put("a", [1]), .put("b", [2])], [.delete(.key("a")), .put("c", [1])],
                    [.put("a", [3]), .delete(.key("c"))],
                ]
            )
        ])
        let branch = try #require(plan.branches.first)
        #expect(plan.branches.count == 1 && branch.parted == 4)
        #expect(branch.keys == ["a": .put([3]), "b": .put([2]), "c": .delete])
    }

    @Test
    func `a site that had much to undo did it from the newest revision down, in several rewinds`()
        throws
    {
        let plan = try plan([
            (9, [[.put("a", [3])], [.put("b", [4])]]),
            (7, [[.put("a", [1])], [.put("a", [2]), .put("c", [1])]]),
        ])
        let branch = try #require(plan.branches.first)
        #expect(plan.branches.count == 1 && branch.parted == 6)
        #expect(branch.keys == ["a": .put([3]), "b": .put([4]), "c": .put([1])])
    }

    @Test func `what was lost in two failovers parted at two revisions`() throws {
        let plan = try plan([(5, [[.put("a", [1])]]), (100, [[.put("a", [2])]])])
        #expect(plan.branches.map(\.parted) == [4, 99])
        #expect(plan.branches.map(\.keys) == [["a": .put([1])], ["a": .put([2])]])
    }

    @Test
    func `a range that was deleted takes what was written before, and not what was written later`()
        throws
    {
        let plan = try plan([
            (5, [[.put("d/a", [1]), .put("e", [1])], [.delete(.prefix("d/"))], [.put("d/b", [2])]])
        ])
        let branch = try #require(plan.branches.first)
        #expect(branch.keys == ["d/b": .put([2]), "e": .put([1])])
        #expect(branch.cleared == [.prefix("d/")])
        #expect(branch.decides("d/a") && branch.decides("d/x") && !branch.decides("f"))
    }

    @Test func `versions arrive oldest first, also from several rewinds, and deleted ones do not`() throws {
        let plan = try plan([
            (7, [[.published(model("m", "a"))], [.deleted(name: "m", version: "b")], [.published(model("n", "b"))]]),
            (5, [[.published(model("m", "c"))], [.published(model("m", "b"))]]),
        ])
        #expect(plan.branches.first?.models.mapValues { $0.versions.map(\.version) } == ["m": ["c", "a"], "n": ["b"]])
    }
}
