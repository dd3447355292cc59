import ReplicaCore
import TestSupport
import Testing

@testable import BackupFormat
@testable import Holdfast
@testable import HoldfastBase

@Suite struct CatalogTests {
    @Test func `a backup with a date in the future does not pass for a recent proof`() {
        var catalog = Catalog()
        catalog.add("right", at: 1_000)
        catalog.add("ahead", at: 9_000)
        catalog.prove(.existence, ["right"])
        catalog.prove(.drill, ["ahead"])
        catalog.horizon = 6_000
        let proven = catalog.provenMilliseconds(of: Timeline.own.owner, exclude: nil)
        #expect(proven["existence"] == 1_000 && proven["drill"] == nil)
    }

    @Test func `a failure ends all earlier proofs, and only a check that could see the damage ends a failure`() {
        var catalog = Catalog()
        catalog.prove(.all, ["a", "b"])
        catalog.prove(.metadata, ["a"])
        #expect(catalog.proven("a") == .all)
        catalog.prove(.sample, failed: ["a"])
        catalog.prove(.metadata, ["a"])
        #expect(catalog.proven("a") == nil && catalog.verdicts["a"]?.damage == "broken")
        catalog.prove(.existence, ["a"])
        #expect(catalog.proven("a") == .existence && catalog.verdicts["a"]?.damage == nil)
        catalog.prove(.drill, failed: ["b"])
        catalog.prove(.all, ["b"])
        #expect(catalog.proven("b") == nil)
    }

    @Test func `the chain leads as far as the sound pieces do, and needs each of its pieces`() {
        for seed in UInt64(0)..<200 {
            var (random, catalog) = (SeededRandom(seed: seed), Catalog())
            for _ in 0..<12 {
                let after = UInt64(random.below(20))
                catalog.archive(after, after + 1 + UInt64(random.below(7)), isSound: random.below(6) > 0)
            }
            catalog.archive(0, 99, in: .other)
            var end: UInt64 = 3
            let sound = catalog.pieces.dropLast().filter(\.copy.isSound)
            while sound.contains(where: { ($0.after..<$0.through).contains(end) }) { end += 1 }
            let chain = catalog.chain(in: .own, from: 3)
            let ends = [3] + chain.map(\.through)
            #expect(ends.last == end && zip(chain, ends).allSatisfy { $0.after <= $1 }, "seed \(seed)")
            #expect(zip(chain.dropFirst(), ends).allSatisfy { $0.after > $1 }, "seed \(seed)")
        }
    }

    @Test func `a range whose backups are all incomplete has no moment with all models`() {
        var catalog = Catalog.archived
        catalog.backups[0].exclude = ["lost@1"]
        #expect(catalog.ranges.map(\.modelsUntilMilliseconds) == [0])
        catalog.add("whole", at: 3_000, revision: 30)
        #expect(catalog.ranges.map(\.modelsUntilMilliseconds) == [3_000])
    }

    @Test func `a range ends at a gap, and a mark counts only if the archive has its revision`() {
        var catalog = Catalog.archived
        catalog.mark(30, at: 3_500, published: 25)
        catalog.mark(40, at: 4_000, published: 25)
        catalog.archive(40, 50, at: 5_000)
        catalog.add("second", at: 4_500, revision: 45)
        #expect(catalog.ranges.map { [$0.fromRevision, $0.throughRevision] } == [[10, 30], [45, 50]])
        #expect(catalog.ranges.map(\.keysUntilMilliseconds) == [3_500, 5_000])
        #expect(catalog.ranges.map(\.modelsUntilMilliseconds) == [1_000, 4_500])
        catalog.archive(30, 40, at: 4_000)
        #expect(catalog.ranges.map { [$0.fromRevision, $0.throughRevision] } == [[10, 50]])
    }

    @Test func `an unfinished run is dead after a later backup of its cluster, or after a week`() {
        let catalog = Catalog.archived
        #expect(catalog.isDead(at: 0)(BackupClaim(owner: Timeline.own.owner, time: 999)))
        for claim in [BackupClaim(owner: Timeline.other.owner, time: 1), BackupClaim(time: 1)] {
            #expect([0, 7 * day, 8 * day].map { catalog.isDead(at: $0)(claim) } == [false, false, true])
        }
    }
}

@Suite struct RestorePlanTests {
    private var catalog = Catalog.archived

    private func plan(_ point: RestorePoint = RestorePoint(), owner: Lineage? = nil) throws -> RestorePlan {
        try RestorePlan(point, in: catalog, owner: owner)
    }

    private func refusal(_ point: RestorePoint = RestorePoint()) -> HoldfastError.Code? {
        #expect(throws: HoldfastError.self) { try plan(point) }?.code
    }

    @Test mutating func `a restore takes the newest backup before its moment, and the pieces up to there`() throws {
        catalog.add("second", at: 2_500, revision: 25)
        for (point, base, pieces) in [
            (RestorePoint(), "second", ["20-30"]), (RestorePoint(backup: "first"), "first", []),
            (RestorePoint(backup: "first", isLatest: true), "first", ["10-20", "20-30"]),
            (RestorePoint(milliseconds: 1_500), "first", ["10-20"]), (RestorePoint(revision: 25), "second", []),
            (RestorePoint(revision: 20), "first", ["10-20"]),
            (RestorePoint(revision: 21), "first", ["10-20", "20-30"]),
        ] {
            let plan = try plan(point)
            #expect(plan.base.id == base && spans(plan.pieces) == pieces && plan.shortfall == nil, "\(point)")
        }
        #expect(refusal(RestorePoint(backup: "second", revision: 20)) == .invalidArgument)
    }

    @Test mutating func `a moment that the repository lacks is refused, and a gap is told`() throws {
        for point in [RestorePoint(milliseconds: 999), RestorePoint(milliseconds: 3_001), RestorePoint(revision: 31)] {
            #expect(refusal(point) == .notFound)
        }
        catalog.mark(30, at: 3_500)
        #expect(try plan(RestorePoint(milliseconds: 3_500)).pieces.count == 2)
        catalog.archive(40, 50, at: 5_000)
        #expect(try plan().shortfall?.contains("revision 30") == true)
        #expect(refusal(RestorePoint(revision: 45)) == .notFound)
    }

    @Test mutating func `a time from a clock that was ahead ends no replay`() throws {
        catalog.backups[0].time = 9_000
        #expect(try spans(plan(RestorePoint(milliseconds: 1_500)).pieces) == ["10-20"])
        catalog.archive(30, 40, at: 8_000)
        catalog.archive(40, 50, at: 5_000)
        #expect(try spans(plan(RestorePoint(milliseconds: 4_500)).pieces).last == "40-50")
    }

    @Test(arguments: [false, true])
    mutating func `a backup from a clock that was ahead makes no later moment look saved`(isFollowed: Bool) throws {
        catalog.add("ahead", at: 3_000, revision: 30)
        catalog.backups[1].time = 9_000
        if isFollowed { catalog.add("right", at: 3_000, revision: 30) } else { catalog.horizon = 6_000 }
        #expect(catalog.ranges.map { [$0.keysUntilMilliseconds, $0.modelsUntilMilliseconds] } == [[3_000, 3_000]])
        #expect(refusal(RestorePoint(milliseconds: 4_000)) == .notFound)
    }

    @Test mutating func `a successor whose clock is ahead does not hide the later writes of its predecessor`() throws {
        let succession = catalog.dated(Succession(owners: [Timeline.own.owner], since: 8_000), after: nil)
        catalog.add("successor", at: 9_000, in: .other)
        catalog.backups[1].succeeds = succession
        #expect(try plan().base.id == "successor")
        catalog.mark(30, at: 4_000)
        #expect(refusal() == .invalidArgument)
        #expect(catalog.dated(Succession(owners: [Timeline.own.owner], since: 8_000), after: succession) == succession)
    }

    @Test mutating func `an older backup stands in for a damaged one only if it reaches as far`() throws {
        catalog.add("second", at: 2_500, revision: 25)
        catalog.prove(.all, failed: ["second"])
        #expect(try plan().base.id == "first")
        catalog.pieces.removeFirst()
        #expect(try plan().base.id == "second")
        catalog.unreadable = ["third"]
        #expect(refusal() == .corrupted)
    }

    @Test mutating func `nobody guesses between two clusters that ran side by side`() throws {
        catalog.add("successor", at: 4_000, in: .other)
        #expect(refusal() == .invalidArgument)
        catalog.backups[1].succeeds = Succession(owners: [Timeline.own.owner], since: 3_500)
        #expect(try plan().base.id == "successor")
        catalog.mark(30, at: 4_001)
        #expect(refusal() == .invalidArgument)
        #expect(try plan(owner: Timeline.own.owner).base.id == "first")
    }

    @Test mutating func `later and fuller backups give the versions that the base lacks`() throws {
        catalog.add("second", at: 2_500, revision: 25)
        catalog.add("foreign", at: 2_600, revision: 26, in: .other)
        let owner = Timeline.own.owner
        #expect(try plan(RestorePoint(revision: 15), owner: owner).donors.map(\.id) == ["second"])
        catalog.add("thin", at: 3_000, revision: 30, exclude: ["*"])
        #expect(try plan(owner: owner).donors.map(\.id) == ["second"])
        catalog.add("thinner", at: 3_000, revision: 30, exclude: ["*", "other"])
        #expect(try plan(owner: owner).donors.map(\.id) == ["second", "thin"])
    }
}

@Suite struct ScheduleTests {
    private var (schedule, catalog) = (BackupSchedule(), Catalog())

    private func due(_ now: UInt64, published: UInt64 = 0, hasGap: Bool = false) -> BackupKind? {
        schedule.dueBackup(in: catalog, .own, published: published, hasGap: hasGap, now: now)
    }

    @Test mutating func `a backup runs late rather than never, and not twice`() {
        catalog.add("foreign", at: 9 * day, in: .other)
        catalog.add("thin", at: 9 * day, exclude: ["*"])
        #expect(due(9 * day) == .incremental)
        catalog.add("first", at: 9 * day)
        #expect([9 * day - 1, 10 * day - 1, 10 * day, 99 * day].map { due($0) != nil } == [false, false, true, true])
        catalog.add("late", at: 99 * day)
        #expect(due(99 * day) == nil)
        #expect(due(11 * day) == .incremental, "a time far ahead came from a wrong clock")
    }

    @Test mutating func `a gap, a new version and damage each bring a backup, and a full one comes on its day`() {
        catalog.add("first", at: day, revision: 5, kind: .full)
        #expect(due(day, hasGap: true) == .incremental && due(day + hour, published: 6) == .incremental)
        #expect(due(day + hour, published: 5) == nil)
        catalog.add("second", at: 3 * day)
        schedule.fullEverySeconds = 2 * 86_400
        #expect(due(3 * day) == .full)
        schedule.fullEverySeconds = 0
        catalog.prove(.existence, failed: ["second"])
        #expect(due(3 * day) == .incremental)
        (schedule.everySeconds, schedule.keepMomentsSeconds) = (0, 0)
        #expect(due(99 * day, published: 9, hasGap: true) == nil)
    }

    @Test mutating func `each proof runs once in its time, and those of another cluster do not count`() {
        func due(_ now: UInt64) -> BackupLevel? { schedule.dueProof(in: catalog, of: Timeline.own.owner, now: now) }
        #expect(due(9 * day) == nil)
        catalog.add("first", at: 9 * day)
        catalog.prove(.sample, ["foreign"], at: 9 * day)
        #expect(due(9 * day) == .sample)
        catalog.prove(.sample, ["first"], at: 9 * day)
        #expect(due(9 * day) == .drill)
        catalog.prove(.drill, ["first"], at: 9 * day)
        #expect(due(10 * day - 1) == nil && due(10 * day) == .sample)
    }

    @Test func `each trouble of a repository has its condition, and a sound one has none`() {
        let now = 9 * day
        func conditions(_ change: (inout BackupRepository) -> Void) -> [String] {
            var standing = BackupRepository.Standing()
            (standing.newestMilliseconds, standing.restorableMilliseconds) = (now, now)
            standing.provenMilliseconds = ["existence": now]
            var repository = BackupRepository(
                name: "main", url: "", schedule: schedule, isOwn: true, deletes: true, addedMilliseconds: 0,
                standing: standing)
            change(&repository)
            return repository.conditions(at: now).map(\.id)
        }
        #expect(conditions { _ in } == [])
        #expect(conditions { ($0.standing, $0.addedMilliseconds) = (.init(), now) } == ["backup-missing"])
        #expect(conditions { $0.standing.newestMilliseconds = now - 37 * hour } == ["backup-old"])
        #expect(conditions { $0.standing.provenMilliseconds = ["metadata": now] } == ["backup-unproven"])
        #expect(conditions { $0.standing.failures = ["archive": "full"] } == ["backup-failed"])
        #expect(conditions { $0.standing.damaged = 1 } == ["backup-damaged"])
        #expect(conditions { $0.standing.vanished = "ab" } == ["backup-damaged"])
        #expect(conditions { $0.standing.hasGap = true } == ["archive-gap"])
        #expect(conditions { $0.standing.restorableMilliseconds = now - hour } == ["archive-behind"])
        #expect(conditions { $0.isOwn = false } == ["backup-stopped"])
        #expect(conditions { $0.schedule.isPaused = true } == ["backup-stopped"])
    }
}
