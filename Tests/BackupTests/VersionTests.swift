import ReplicaCore
import Testing

@testable import BackupFormat

@Suite struct LackingVersionTests {
    private let owner = Timeline.own.owner

    private func life(_ published: UInt64, _ freed: UInt64) -> VersionLife {
        VersionLife(name: "team/m", version: "1", published: published, freed: freed)
    }

    private func lacking(_ life: VersionLife, in catalog: Catalog, growing: Lineage? = nil) -> [String] {
        catalog.backups(lacking: [life], growing: growing)[0].map(\.id).sorted()
    }

    @Test(arguments: ["*", "team/*", "team/m", "team/m@1", "*@*"])
    func `a backup lacks a version that it lists and leaves out`(pattern: String) {
        var catalog = Catalog()
        for revision: UInt64 in [4, 5, 8, 9] {
            catalog.add("\(revision)", at: 0, revision: revision, exclude: [pattern])
        }
        catalog.add("other", at: 0, revision: 6, exclude: ["team/m@2", "team"])
        #expect(lacking(life(5, 9), in: catalog) == ["5", "8"])
    }

    @Test func `the archive lacks a version until a sound backup has it`() {
        var catalog = Catalog.archived
        #expect(lacking(life(12, 15), in: catalog) == ["first"])
        #expect(lacking(life(31, 35), in: catalog).isEmpty)
        #expect(lacking(life(31, 35), in: catalog, growing: owner) == ["first"])
        let unsaved = catalog.summary(for: owner, freed: [life(12, 15)]).ranges[0].unsavedVersions
        #expect(unsaved == [MomentRange.UnsavedVersion(version: "team/m@1", fromRevision: 12, throughRevision: 14)])
        catalog.add("second", at: 1_400, revision: 14)
        #expect(lacking(life(12, 15), in: catalog).isEmpty)
        catalog.prove(.all, failed: ["second"])
        #expect(lacking(life(12, 15), in: catalog) == ["first", "second"])
    }

    @Test func `an incomplete backup displaces no complete one, and is not repeated at once`() {
        var (catalog, schedule) = (Catalog(), BackupSchedule())
        (schedule.keepMomentsSeconds, schedule.keepDaily, schedule.keepWeekly, schedule.keepMonthly) = (0, 0, 0, 0)
        catalog.add("whole", at: day)
        catalog.add("older", at: 2 * day, exclude: ["m@1"])
        catalog.add("newer", at: 3 * day, exclude: ["m@1"])
        #expect(Retention(schedule, catalog, current: .own, now: 3 * day).forgotten.map(\.id) == ["older"])
        #expect(schedule.dueBackup(in: catalog, .own, published: 0, hasGap: false, now: 3 * day) == nil)
        #expect(catalog.holdings(of: owner).map(\.id) == ["newer", "whole"])
    }

    @Test func `a moment early in a long piece takes its versions from the next backup`() throws {
        var catalog = Catalog.archived
        for revision: UInt64 in 12...18 { catalog.add("\(revision)", at: 100 * revision, revision: revision) }
        #expect(try RestorePlan(RestorePoint(revision: 11), in: catalog, owner: owner).donors.first?.id == "12")
    }
}
