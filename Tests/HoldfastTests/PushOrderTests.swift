import ReplicaCore
import Testing

@testable import Holdfast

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

    @Test func keepCountsOnlyPushesAndSparesWhatRefsNeed() {
        let push = VersionOrigin()
        var all = versions(
            ["plain", "aliased", "tagged", "earlier", "pinned", "kept"].map { ($0, 1, push) }
                + [("dev", 1, VersionOrigin(.branch)), ("commit", 1, VersionOrigin(.upstream)), ("new", 1, push)])
        (all[1].aliases, all[2].tagNames, all[3].isRollbackTarget, all[4].hasLatest) = (["prod"], ["v1"], true, true)
        #expect(all.pushes(before: all[8], beyond: 2).map(\.version) == ["plain"])
    }
}
