import TestRows
import TestSupport
import Testing

@testable import ReplicaCore

/// A model of release 0.3.0 gets its refs.
@Suite struct RefMigrationTests {
    private static let commits = ["a", "b", "c"].map { String(repeating: $0, count: 40) }
    private static let pushed = ["2", "10", "v1.0", "v1.1", "v1.1-rc1", "f3a9c1e", "old"]
    private static let tags = ["t", "t-0.hub.1", "t-0.hub.2", "u"]
    private static let versions = commits + pushed + tags + ["dev-0.hub.1"]

    private func meanings(at site: TestSite) throws -> [String?] {
        try (Self.versions + ["latest", "main", "prod", "base"]).map(site.meaning)
    }

    private func labels(of version: String, _ random: inout SeededRandom) -> [String: String] {
        if Self.pushed.contains(version) { return [:] }
        if Self.tags.contains(version) { return ["holdfast.ref": "refs/tags/\(version.prefix(1))"] }
        guard Self.commits.contains(version) else { return ["holdfast.ref": "refs/heads/dev"] }
        return ["holdfast.fetched": "m", "hf-commit": version, "hf-date": "201\(random.below(9))-01-01T00:00:00.000Z"]
    }

    /// Two sites of feature version 5 with a random model. Its version `base` is visible, and is not `latest`.
    private func oldPair(seed: UInt64, steps: UInt64 = 30) throws -> SitePair {
        var (pair, random) = (try SitePair(), SeededRandom(seed: seed))
        for place in 0..<2 { try pair.sites[place].run(.raiseFeatures(to: FeatureVersion.fifth)) }
        try pair.ship(try pair.sites[0].place("base", content: 99, nil, labels: ["holdfast.ref": "refs/heads/b"]))
        // Some models have only what was fetched.
        let names = seed % 4 == 3 ? Self.commits + Self.tags : Self.versions
        for content in 0..<steps {
            let version = names[random.below(names.count)]
            let outcome: Outcome
            switch random.below(9) {
            case 0: outcome = try pair.sites[0].changeRef("prod", .set(version))
            case 1: outcome = try pair.sites[0].run(.deletion(Deletion(retiring: [version], of: "m")))
            case 2, 3:
                let states: [ModelRecord.State] = [.deleted, .deleted, .freed, .undeleted]
                let deletion = Deletion("m", [version], to: states[random.below(4)], isForced: true)
                outcome = try pair.sites[0].run(.deletion(deletion))
            default:
                outcome = try pair.sites[0].place(
                    version, content: content + 1, nil, labels: labels(of: version, &random))
            }
            try pair.ship(outcome)
        }
        return pair
    }

    /// What `latest` names while its versions are deleted one by one.
    private func line(at start: TestSite) throws -> [String] {
        var (site, line) = (start, [String]())
        while let latest = try site.meaning(of: "latest") {
            line.append(latest)
            try #require(try site.run(.deletion(Deletion("m", [latest], to: .deleted, isForced: true))).refusal == nil)
        }
        return line
    }

    @Test(arguments: UInt64(0)..<16)
    func `every name keeps its version through the rise, the first change, a promotion and a rewind`(seed: UInt64)
        throws
    {
        var pair = try oldPair(seed: seed)
        let (before, oldLine) = (try meanings(at: pair.sites[0]), try line(at: pair.sites[0]))
        func check(_ moment: String, migrated: [Bool]) throws {
            #expect(try pair.sites.map { try $0.refTable.since != nil } == migrated, "seed \(seed), \(moment)")
            for site in pair.sites { #expect(try meanings(at: site) == before, "seed \(seed), \(moment)") }
        }
        try pair.beginRefs()
        try check("after the rise", migrated: [false, false])
        #expect(try pair.sites[0].changeRef("lost", .tag("base")).refusal == nil)
        try check("after the first change", migrated: [true, false])
        #expect(try line(at: pair.sites[0]) == oldLine, "seed \(seed)")

        try pair.sites[1].run(.force(seen: 1))
        #expect(try pair.sites[1].changeRef("kept", .tag("base")).refusal == nil)
        try check("after the promotion", migrated: [true, true])
        try pair.poll(1)
        let rewind = SiteRewind(from: pair.sites[0].position, revision: try pair.common())
        #expect(try pair.sites[0].run(.rewind(rewind)).refusal == nil)
        try check("after the rewind", migrated: [false, true])
        try pair.settle()
        try check("after the rejoin", migrated: [true, true])
        #expect(try ["lost", "kept"].map(pair.sites[0].meaning) == [nil, "base"])
    }

    /// A site of feature version 5 that has pushed these versions.
    private func oldSite(_ versions: String...) throws -> TestSite {
        var site = try TestSite(1)
        try site.run(.raiseFeatures(to: FeatureVersion.fifth))
        for (number, version) in versions.enumerated() { try site.place(version, content: UInt64(number + 1), nil) }
        return site
    }

    @Test func `a rollback returns only to a version that once was latest`() throws {
        var site = try oldSite("v1.0", "v2.0", "v1.1", "v0.9")
        try site.run(.raiseFeatures(to: FeatureVersion.sixth))
        #expect(try site.changeRef("latest", .rollBack).refusal == nil)
        #expect(try site.meaning(of: "latest") == "v1.0")
        #expect(try site.changeRef("latest", .rollBack).refusal == .noEarlierVersion("m", "latest"))
    }

    @Test func `an undelete restores the refs of a version that was deleted before the rise`() throws {
        var site = try oldSite("1", "2", "3")
        for alias in ["prod", "moved"] { try site.changeRef(alias, .set("3")) }
        try site.run(.deletion(Deletion("m", ["3"], to: .deleted, isForced: true)))
        try site.changeRef("moved", .set("1"))
        try site.run(.raiseFeatures(to: FeatureVersion.sixth))
        #expect(try site.run(.deletion(Deletion("m", ["3"], to: .undeleted))).refusal == nil)
        #expect(try ["latest", "prod", "moved"].map(site.meaning) == ["3", "3", "1"])
    }

    @Test func `a site keeps the old rules until it has learned that the other one has risen`() throws {
        var pair = try oldPair(seed: 0, steps: 0)
        try pair.sites[0].run(.raiseFeatures(to: FeatureVersion.sixth))
        try pair.sites[0].replica.restart()
        #expect(try pair.sites[0].changeRef("t", .tag("base")).refusal == .refsWait)
        for number in [UInt64(2), 1] { try pair.ship(try pair.sites[0].place("v\(number)", content: number, nil)) }
        #expect(try pair.sites.map { try $0.meaning(of: "latest") } == ["v2", "v2"])
        try pair.beginRefs()
        try pair.ship(try pair.sites[0].place("v0", content: 3))
        #expect(try pair.sites.map { try $0.meaning(of: "latest") } == ["v0", "v0"])
        // A client of release 0.3.0 sends no placement, and still goes by the order of names.
        try pair.ship(try pair.sites[0].place("a0", content: 4, nil))
        #expect(try pair.sites[0].meaning(of: "latest") == "v0")
        try pair.ship(try pair.sites[0].place("v3", content: 5, nil))
        #expect(try pair.sites[0].meaning(of: "latest") == "v3")
    }

    @Test func `a new standby waits for its primary, and the primary keeps its refs`() throws {
        var (primary, standby) = (try TestSite(1), try TestSite(3))
        try primary.run(.raiseFeatures(to: FeatureVersion.sixth))
        try standby.run(.raiseFeatures(to: FeatureVersion.sixth))
        var pair = try SitePair(primary: primary)
        let report = try pair.sites[0].report
        let follow = SiteFollow(primary: primary.peer, lineage: report.lineage, epoch: report.epoch, position: .start)
        #expect(try standby.run(.follow(follow)).refusal == nil)
        pair.sites[1] = standby
        #expect(pair.sites.map(\.replica.applier.hasRefs) == [true, false])
        try pair.ship(try pair.sites[0].place("a", content: 1))
        #expect(pair.sites.map(\.replica.applier.hasRefs) == [true, true])
    }

    @Test(arguments: [false, true])
    func `a standby takes refs only once it has risen, and then catches up`(isSeeded: Bool) throws {
        var primary = try TestSite(1)
        try primary.run(.raiseFeatures(to: FeatureVersion.sixth))
        var pair = try SitePair(primary: primary)
        let model = try #require(try pair.sites[0].place("a", content: 1).model)
        try pair.stage(model, chunks: [model.record.root])
        if isSeeded {
            _ = try pair.sites[0].put("k", "v")
            try pair.giveUpFeed()
            #expect(try pair.seedOnce())
            var refusal: Refusal?
            while refusal == nil {
                try #require(pair.seed()?.isFilled == false)
                refusal = try pair.sites[1].run(.seedStep(try #require(try pair.seedSteps().first))).refusal
            }
            #expect(refusal?.code == .unavailable)
        } else {
            #expect(try pair.poll(1).map(\.code) == [.unavailable])
        }
        try pair.sites[1].run(.raiseFeatures(to: FeatureVersion.sixth))
        if isSeeded { while try pair.seedOnce() {} }
        try pair.settle()
        #expect(try pair.sites[1].meaning(of: "latest") == "a")
        #expect(pair.sites[1].replica.applier.hasRefs)
    }

    @Test func `a restore that replays the migration has feature version 6, and waits for no other site`() throws {
        func digest(_ bytes: UnsafeRawBufferPointer) -> Digest {
            var hash = QuickHash()
            hash.update(bytes)
            return hash.finish()
        }
        var pair = try oldPair(seed: 1)
        var restored = pair.sites[0]
        try pair.beginRefs()
        try pair.sites[0].place("a", content: 100)
        let live = pair.sites[0].replica
        let found = try FeedSegment(
            after: restored.position.revision, bytesMax: 1 << 20, at: live.applier.state, rows: live.rows)
        let segment = try #require(found)
        var applier = try Applier(loading: restored.replica.rows)
        try restored.replica.rows.write(try applier.beginRestore(replays: true, rows: restored.replica.rows, digest))
        try restored.replica.rows.write(
            try applier.replay(segment, rows: restored.replica.rows, digest) { _, _ in true })
        var batch = WriteBatch()
        try NewLineage.begin(Lineage(9, 9), member: 1, leaps: true, rows: restored.replica.rows, into: &batch)
        try restored.replica.rows.write(batch)
        try restored.replica.restart()
        #expect(restored.replica.applier.hasRefs)
        #expect(try meanings(at: restored) == meanings(at: pair.sites[0]))
        #expect(try restored.meaning(of: "latest") == "a")
    }
}
