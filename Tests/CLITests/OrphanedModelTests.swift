import Testing

@testable import Holdfast
@testable import HoldfastCLI
@testable import ReplicaCore

/// The sites have parted after revision 4.
@Suite struct OrphanedModelTests {
    private func model(_ changes: [SiteOrphan.Change], implied: [String] = [], freed: [String] = []) throws
        -> OrphanedModel
    {
        let entry = FeedEntry(revision: 5, effects: [.delete(.user, .key([1]))])
        var orphan = try SiteOrphan(1, Orphan(epoch: 1, revision: 5, time: 0, entry: entry))
        orphan.changes = changes
        orphan.impliedMoves = implied.map { .init(name: "m", alias: "latest", version: $0) }
        orphan.freedVersions = freed.map { ModelReference(name: "m", version: $0) }
        return try #require(OrphanedModel.all(in: [orphan])["m"])
    }

    private func version(
        _ word: String, at revision: Revision = 1, aliases: [String] = [], tags: [String] = [], isDeleted: Bool = false
    ) -> ModelVersion {
        var version = ModelVersion(
            name: "m", version: word, root: "\(word)-\(revision)", revision: revision, bytes: 1, files: 1, chunks: 1,
            publishedMilliseconds: 0)
        (version.aliases, version.tagNames, version.isDeleted) = (aliases, tags, isDeleted)
        return version
    }

    private func move(_ ref: String, _ version: String?, isTag: Bool = false) -> SiteOrphan.Change {
        .alias(.init(name: "m", alias: ref, version: version, isTag: isTag))
    }

    private func commands(_ model: OrphanedModel, _ present: [ModelVersion], skipped: Set<String> = []) -> [String] {
        model.differences(from: present, log: [], parted: 4, skipped: skipped).flatMap(\.commands)
            .map { String($0.trimmingPrefix("holdfast model ")) }
    }

    @Test func `only the last state of a ref gets a command, with a condition, and only if it differs`() throws {
        let model = try model([
            move("prod", "3"), move("prod", "2"), move("same", "1"), move("new", "2"), move("old", nil),
            move("never", nil), move("v1", "2", isTag: true),
        ])
        #expect(
            commands(model, [version("1", aliases: ["old", "prod", "same"], tags: ["v1"]), version("2")]) == [
                "alias set m new 2 --if-absent", "alias delete m old --if 1", "alias set m prod 2 --if 1",
                "alias delete m v1 --if 1", "alias set m v1 2 --if-absent --tag",
            ])
    }

    @Test(arguments: [("1", "rollback m prod --if 2"), ("0", "alias set m prod 1 --if 2")])
    func `a lost rollback stays a rollback if that leads to the same version`(before: String, command: String) throws {
        let model = try model([.alias(.init(name: "m", alias: "prod", version: "1", isRollback: true))])
        let last = ModelLogEntry(kind: .aliasSet, revision: 3, time: 0, version: "2", alias: "prod", previous: before)
        let found = model.differences(
            from: [version("1"), version("2", aliases: ["prod"])], log: [ModelEvent(last, of: "m")], parted: 4,
            skipped: [])
        #expect(found.flatMap(\.commands) == ["holdfast model " + command])
    }

    @Test func `a command that deploys a Hub commit comes with a warning`() throws {
        var commit = version("2")
        commit.recordedOrigin = VersionOrigin(parent: "1")
        let found = try model([move("dev", "2"), move("prod", "1")]).differences(
            from: [version("1"), commit], log: [], parted: 4, skipped: [])
        #expect(found.map { $0.sentence.contains("deploys") } == [true, false])
    }

    @Test func `no command points a ref at other files or at a deleted version`() throws {
        let model = try model([.published(version("2", at: 5)), move("prod", "2"), move("canary", "1")])
        #expect(commands(model, [version("1", isDeleted: true), version("2", at: 6)], skipped: ["2"]).isEmpty)
    }

    @Test func `no command deletes other files that have the same name`() throws {
        let deletions = ["1", "2", "3", "4"].map { SiteOrphan.Change.deleted(name: "m", version: $0) }
        let model = try model([.published(version("4", at: 5))] + deletions, freed: ["3", "4"])
        let present = [version("1"), version("2", isDeleted: true), version("3", isDeleted: true), version("4", at: 6)]
        #expect(commands(model, present) == ["delete m@1", "delete m@3 --now"])
    }

    @Test func `an undelete and a retirement are left to a person`() throws {
        var retired = version("2")
        retired.retired = true
        let model = try model([.published(version("1")), .published(retired)])
        #expect(commands(model, [version("1", isDeleted: true), version("2")]) == ["undelete m@1", "retire m@2"])
    }

    @Test func `latest of the older release is the highest push that was not deleted`() throws {
        let model = try model([.deleted(name: "m", version: "c")], implied: ["b", "a", "c"])
        #expect(model.refs.map(\.version) == ["b"])
        // A fix to an old line has not moved it.
        #expect(model.differences(from: [version("z"), version("b", at: 6)], log: [], parted: 4, skipped: []).isEmpty)
    }

    @Test func `a ref is decided only if the primary has moved it since the failover`() throws {
        let log = [("early", Revision(4)), ("late", 5)].map { ref, revision in
            ModelEvent(ModelLogEntry(kind: .aliasSet, revision: revision, time: 0, version: "1", alias: ref), of: "m")
        }
        let found = try model([move("early", "2"), move("late", "2")]).differences(
            from: [version("1", aliases: ["early", "late"]), version("2")], log: log, parted: 4, skipped: [])
        #expect(found.map(\.isDecided) == [false, true])
    }
}
