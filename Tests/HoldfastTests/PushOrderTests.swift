import Testing

@testable import Holdfast
@testable import ReplicaCore

@Suite struct PushOrderTests {
    /// The revisions rise in the order of the list.
    private func versions(_ all: [(word: String, time: UInt64, origin: VersionOrigin)]) -> [ModelVersion] {
        all.enumerated().map { place, each in
            var version = ModelVersion(
                name: "m", version: each.word, root: "", revision: Revision(place + 1), bytes: 1, files: 1, chunks: 1,
                publishedMilliseconds: each.time)
            version.recordedOrigin = each.origin
            return version
        }
    }

    @Test func revisionsOrderPushesAndTimesPlaceWhatWasBroughtIn() {
        var back = VersionOrigin()
        back.isBroughtIn = true
        let push = VersionOrigin()
        let all = versions([("z", 20, push), ("9", 40, push), ("a", 35, push), ("x", 25, back), ("y", 10, back)])
        #expect(all.inOrderOfPushes.map(\.version) == ["y", "z", "x", "9", "a"])
        #expect(all.pushes(before: all[2], beyond: 2).map(\.version) == ["y", "z", "x"])
    }

    /// The sizes of the steps, the newest first.
    @Test(arguments: [([1, 1], 1), ([2, 1], 2), ([1, 7, 32, 32, 1], 72), ([1, 32, 1], 33), ([1, 1, 7, 32], 1)])
    func theLastDeletionHasAllItsStepsAndNoEarlierOne(steps: [Int], count: Int) {
        let log = steps.enumerated().flatMap { place, size in
            let entry = ModelLogEntry(kind: .deleted, revision: Revision(99 - place), time: 0, version: "v")
            return Array(repeating: ModelEvent(entry, of: "m"), count: size)
        }
        #expect(log.lastDeletion.count == count)
    }

    @Test func keepCountsOnlyPushesAndSparesWhatRefsNeed() {
        let push = VersionOrigin()
        var all = versions(
            ["plain", "aliased", "tagged", "earlier", "pinned", "kept"].map { ($0, 1, push) }
                + [("dev", 1, VersionOrigin(.branch)), ("commit", 1, VersionOrigin(.upstream)), ("new", 1, push)])
        (all[1].aliases, all[2].tagNames, all[3].isRollbackTarget, all[4].hasLatest) = (["prod"], ["v1"], true, true)
        #expect(all.pushes(before: all[8], beyond: 2).map(\.version) == ["plain"])
    }
}
