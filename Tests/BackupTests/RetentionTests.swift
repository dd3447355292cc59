import ReplicaCore
import TestSupport
import Testing

@testable import BackupFormat

@Suite struct RetentionTests {
    private func retention(
        _ catalog: Catalog, days: Int = 0, weeks: Int = 0, months: Int = 0, moments: UInt64 = 0, now: UInt64 = 0
    ) -> Retention {
        var schedule = BackupSchedule()
        (schedule.keepDaily, schedule.keepWeekly, schedule.keepMonthly) = (days, weeks, months)
        schedule.keepMomentsSeconds = moments / 1_000
        return Retention(schedule, catalog, current: .own, now: now)
    }

    private func kept(_ catalog: Catalog, _ retention: Retention) -> [String] {
        catalog.backups.filter { !retention.forgotten.contains($0) }.map(\.id)
    }

    @Test func `no policy and no clock removes the newest backup, the newest proven one, or one of another owner`() {
        var catalog = Catalog()
        catalog.add("foreign", at: 1, in: .other)
        catalog.add("foreign too", at: 2, in: .other)
        for (id, time) in [("old", 9 * day), ("drilled", 900 * day), ("listed", 0), ("newest", 10 * day)] {
            catalog.add(id, at: time)
        }
        catalog.prove(.drill, ["old", "drilled"])
        catalog.prove(.existence, ["listed"])
        let (counts, always) = ([0, 1, Int.max], ["foreign", "foreign too", "drilled", "listed", "newest"])
        for (days, weeks) in counts.flatMap({ days in counts.map { (days, $0) } }) {
            for (months, moments) in counts.flatMap({ months in [0, 1_000, 36_600 * day].map { (months, $0) } }) {
                for now in [0, 10 * day, UInt64.max] {
                    let rule = retention(catalog, days: days, weeks: weeks, months: months, moments: moments, now: now)
                    #expect(kept(catalog, rule).filter { $0 != "old" } == always)
                }
            }
        }
        #expect(kept(catalog, retention(catalog)) == always)
    }

    @Test func `after a forced promotion, the last backup with lost writes stays and the old primary removes none`()
        throws
    {
        let promoted = { () -> Timeline in
            var timeline = Timeline.own
            (timeline.site, timeline.epoch) = (Lineage(3, 3), 2)
            return timeline
        }()
        var catalog = Catalog()
        for (id, revision) in [("shared", 4), ("lost", 6), ("last lost", 8)] as [(String, UInt64)] {
            catalog.add(id, at: 1, revision: revision)
        }
        try catalog.requireNewest(.own)
        for id in ["promoted", "newest"] {
            catalog.add(id, at: 2, revision: 2 * Leaps.least, in: promoted)
            catalog.backups[catalog.backups.count - 1].leaps = [.init(after: 5, first: 2 * Leaps.least)]
        }
        var schedule = BackupSchedule()
        schedule.keepMomentsSeconds = 0
        #expect(kept(catalog, Retention(schedule, catalog, current: promoted, now: 3)) == ["last lost", "newest"])
        #expect(throws: (any Error).self) { try catalog.requireNewest(.own) }
        try catalog.requireNewest(promoted)
        try catalog.requireNewest(.other)
    }

    @Test func `recent moments of a primary that is cut off stay, with the backup that leads to them`() {
        var promoted = Timeline.own
        (promoted.site, promoted.epoch) = (Lineage(3, 3), 2)
        var catalog = Catalog()
        catalog.add("old site", at: 1 * hour, revision: 4)
        catalog.add("new site", at: 2 * hour, revision: 2 * Leaps.least, in: promoted)
        catalog.archive(4, 9, at: 9 * hour)
        var schedule = BackupSchedule()
        schedule.keepMomentsSeconds = 2 * hour / 1_000
        let rule = Retention(schedule, catalog, current: promoted, now: 10 * hour)
        #expect(rule.forgotten.isEmpty && rule.obsoletePieces.isEmpty)
        let later = Retention(schedule, catalog, current: promoted, now: 12 * hour)
        #expect(later.forgotten.map(\.id) == ["old site"] && later.obsoletePieces.count == 1)
    }

    @Test func `the newest backup of each day, week and month stays`() throws {
        // Two backups a day, from Monday, 1 January 2024, to Tuesday, 5 March. February has a leap day.
        var catalog = Catalog()
        for half in UInt64(0)..<130 { catalog.add("\(half / 2).\(half % 2)", at: 19_723 * day + half * 12 * hour) }
        #expect(kept(catalog, retention(catalog, days: 3)) == ["62.1", "63.1", "64.1"])
        #expect(kept(catalog, retention(catalog, weeks: 3)) == ["55.1", "62.1", "64.1"])
        #expect(kept(catalog, retention(catalog, months: 9)) == ["30.1", "59.1", "64.1"])
        #expect(kept(catalog, retention(catalog, days: 2, weeks: 2, months: 2)) == ["59.1", "62.1", "63.1", "64.1"])
    }

    @Test func `a clock that jumps ahead removes one daily backup at most`() {
        var catalog = Catalog()
        for number in UInt64(1)...5 { catalog.add("\(number)", at: number * day) }
        #expect(retention(catalog, days: 5, now: 9_999 * day).forgotten.isEmpty)
        catalog.add("ahead", at: 9_999 * day)
        #expect(retention(catalog, days: 5, now: 9_999 * day).forgotten.map(\.id) == ["1"])
    }

    @Test func `no backup takes the place of one that has more models or is sound`() {
        var catalog = Catalog()
        catalog.add("whole", at: day)
        catalog.add("thin", at: 2 * day, exclude: ["big*"])
        catalog.add("sound", at: 3 * day, exclude: ["big*"])
        catalog.add("damaged", at: 4 * day, exclude: ["big*"])
        catalog.prove(.all, failed: ["damaged"])
        #expect(kept(catalog, retention(catalog, days: 1)) == ["whole", "sound", "damaged"])
    }

    @Test func `every backup of the kept moments stays, and the newest one before them`() {
        var catalog = Catalog()
        for number in UInt64(1)...5 { catalog.add("\(number)", at: number * hour) }
        let rule = retention(catalog, moments: 2 * hour, now: 6 * hour)
        #expect(kept(catalog, rule) == ["3", "4", "5"] && rule.bases.map(\.id) == ["3", "4", "5"])
    }

    @Test func `a piece goes only if it is before all kept moments, or a sound piece covers it`() {
        var catalog = Catalog.archived
        catalog.archive(0, 10)
        catalog.archive(0, 5, in: .other)
        catalog.add("foreign", at: 1, revision: 9, in: .other)
        func obsolete(moments: UInt64 = day) -> [String] {
            spans(retention(catalog, moments: moments).obsoletePieces.map(\.name))
        }
        #expect(obsolete() == ["0-10"] && obsolete(moments: 0) == ["0-10", "10-20", "20-30"])
        catalog.archive(10, 30, isSound: false)
        #expect(obsolete() == ["0-10"])
        catalog.archive(5, 30)
        #expect(obsolete() == ["0-10", "10-30", "10-20", "20-30"])
        catalog.backups = []
        #expect(!obsolete().contains("0-10"), "the archive waits for the first backup")
    }

    @Test func `removing old proofs changes no verdict`() {
        for seed in UInt64(0)..<300 {
            var (random, catalog) = (SeededRandom(seed: seed), Catalog())
            for id in ["a", "b"] { catalog.add(id, at: 1) }
            for _ in 0..<8 {
                let (level, ids) = (
                    BackupLevel.allCases[random.below(5)], [["a"], ["b"], ["a", "b"]][random.below(3)]
                )
                if random.below(4) == 0 { catalog.prove(level, failed: ids) } else { catalog.prove(level, ids) }
            }
            let obsolete = retention(catalog, moments: day).obsoleteDocuments
            var cleaned = catalog
            cleaned.proofs.removeAll { obsolete.contains("proofs/" + $0.id) }
            #expect(cleaned.verdicts.mapValues(\.level) == catalog.verdicts.mapValues(\.level), "seed \(seed)")
        }
    }
}

@Suite struct RetentionClockTests {
    private func clocks(uptime: UInt64, time: UInt64) -> ClockReading {
        ClockReading(uptime: uptime * 1_000_000, timeOfDay: time * 1_000_000)
    }

    @Test func `a jump ahead counts only once it has lasted for a day, and a jump back at once`() {
        var clock = RetentionClock(clocks(uptime: 0, time: 100 * day))
        #expect(clock.advance(to: clocks(uptime: 1_000, time: 120 * day)) == 100 * day + 1_000)
        #expect(clock.advance(to: clocks(uptime: 2_000, time: 100 * day + 2_000)) == 100 * day + 2_000)
        #expect(clock.advance(to: clocks(uptime: day, time: 121 * day)) == 101 * day)
        #expect(clock.advance(to: clocks(uptime: day + 2_000, time: 121 * day + 2_000)) == 121 * day + 2_000)
        #expect(clock.advance(to: clocks(uptime: day + 3_000, time: 50 * day)) == 50 * day)
    }

    @Test func `a jump before the start counts only after a day, also if the node starts again`() {
        var clock = RetentionClock(clocks(uptime: 0, time: 120 * day))
        let backups = [10 * day, 100 * day, 120 * day + 500]
        #expect(
            clock.advance(to: clocks(uptime: 1_000, time: 120 * day + 1_000), backups: backups) == 100 * day + 1_000)
        #expect(clock.advance(to: clocks(uptime: day, time: 121 * day), backups: backups) == 121 * day)
        let restart = clocks(uptime: 0, time: 120 * day + 2_000)
        clock = RetentionClock(restart)
        #expect(clock.advance(to: restart, backups: backups) == 100 * day + 1_500)
    }
}
