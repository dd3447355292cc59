import TestRows
import TestSupport
import Testing

@testable import ReplicaCore

/// The rules of refs, without a log. Each change returns whether it is allowed.
private struct PlainModel {
    struct Ref {
        var version: String
        var earlier: [String] = []
    }

    var contents: [String: UInt64] = [:]
    var states: [String: ModelRecord.State] = [:]
    var (refs, dropped) = ([String: Ref](), [String: Ref]())
    /// The moves of `latest` that no rollback has undone, the newest first.
    var line: [(version: String, isByHub: Bool)] = []
    var latest: String?
    var served: String?

    func isVisible(_ version: String) -> Bool { states[version] == .published }

    mutating func add(_ version: String, content: UInt64) {
        (contents[version], states[version]) = (content, .published)
    }

    mutating func moveLatest(to version: String, isByHub: Bool = false) -> Bool {
        guard isVisible(version) else { return false }
        if latest != version || served != version { line.insert((version, isByHub), at: 0) }
        (latest, served) = (version, isByHub ? served : version)
        return true
    }

    mutating func rollBackLatest() -> Bool {
        let behind = line.drop { $0.version != latest }
        guard let back = behind.first(where: { $0.version != latest && !$0.isByHub && isVisible($0.version) })?.version
        else { return false }
        line = Array(line.drop { $0.version != back })
        (latest, served) = (back, back)
        return true
    }

    mutating func set(_ name: String, to version: String) -> Bool {
        guard isVisible(version) else { return false }
        guard refs[name]?.version != version else { return true }
        let earlier = refs[name].map { $0.earlier + [$0.version] } ?? []
        (refs[name], dropped[name]) = (Ref(version: version, earlier: earlier.suffix(Limits.rollbacksMax)), nil)
        return true
    }

    mutating func rollBack(_ name: String) -> Bool {
        guard var ref = refs[name], let back = ref.earlier.popLast(), isVisible(back) else { return false }
        refs[name] = Ref(version: back, earlier: ref.earlier)
        return true
    }

    mutating func delete(_ version: String, to state: ModelRecord.State, isForced: Bool) -> Bool {
        let naming = refs.filter { $0.value.version == version }
        guard isForced || naming.isEmpty else { return false }
        for (name, ref) in naming { (refs[name], dropped[name]) = (nil, ref) }
        states[version] = state
        if version == latest || version == served { settle(from: [latest]) }
        return true
    }

    mutating func undelete(_ version: String) -> Bool {
        guard states[version] != .freed else { return false }
        states[version] = .published
        for (name, ref) in dropped where ref.version == version { (refs[name], dropped[name]) = (ref, nil) }
        let before = (latest, served)
        settle(from: [latest, version])
        if latest != version, served != version { (latest, served) = before }
        return true
    }

    private mutating func settle(from starts: [String?]) {
        let rest = line.drop { !starts.contains($0.version) }.filter { isVisible($0.version) }
        (latest, served) = (rest.first?.version, rest.first { !$0.isByHub }?.version)
    }
}

@Suite struct RefTests {
    private static let names: [String?] = [nil, nil, "f3a9c1e", "a7b20d4", "v1.0", "v1.1-rc1", "v2", "70", "5"]

    /// Publishes something at the site and in the model. Returns the outcome, and whether the model allows it.
    private func publish(_ site: inout TestSite, _ model: inout PlainModel, _ random: inout SeededRandom) throws
        -> (Outcome, Bool)
    {
        let name = Self.names[random.below(Self.names.count)]
        let known = name.flatMap { model.contents[$0] }
        let content = random.chance(2, in: 3) ? known ?? random.next() : random.next()
        let placements = [
            Placement(), Placement(), Placement(movesLatest: false), Placement(committingTo: "main", parent: nil),
            Placement(importing: VersionOrigin(), publishedAt: 5),
            Placement(importing: VersionOrigin(), publishedAt: 5),
        ]
        let placement = placements[random.below(placements.count)]
        let outcome = try site.place(name, content: content, placement)
        if let name, let known {
            guard known == content, model.isVisible(name) || placement.origin.isBroughtIn else {
                return (outcome, false)
            }
            model.add(name, content: content)
            return (outcome, true)
        }
        let version = try #require(outcome.model?.version, "\(outcome)")
        #expect(model.contents[version] == nil && version == name ?? version)
        model.add(version, content: content)
        return (outcome, placement.ref == nil || model.moveLatest(to: version, isByHub: placement.isCommit))
    }

    /// The same for any command.
    private func step(_ site: inout TestSite, _ model: inout PlainModel, _ random: inout SeededRandom) throws
        -> (Outcome, Bool)
    {
        let all = model.states.keys.sorted()
        guard !all.isEmpty, random.chance(2, in: 3) else { return try publish(&site, &model, &random) }
        let any = all[random.below(all.count)]
        let version = random.chance(1, in: 3) ? model.latest ?? any : any
        switch random.below(12) {
        case 0: return (try site.changeRef("latest", .set(version)), model.moveLatest(to: version))
        case 1, 2: return (try site.changeRef("latest", .rollBack), model.rollBackLatest())
        case 3, 4: return (try site.changeRef("prod", .set(version)), model.set("prod", to: version))
        case 5: return (try site.changeRef("prod", .rollBack), model.rollBack("prod"))
        case 6:
            return (try site.changeRef("tag", .tag(version)), model.refs["tag"] == nil && model.set("tag", to: version))
        case 7:
            let ref = random.chance(1, in: 2) ? "tag" : "prod"
            return (try site.changeRef(ref, .delete), model.refs.removeValue(forKey: ref) != nil)
        case 8...9 where model.states[version] != .freed:
            let state: ModelRecord.State = random.chance(1, in: 3) ? .freed : .deleted
            let isForced = random.chance(2, in: 3)
            let outcome = try site.run(.deletion(Deletion("m", [version], to: state, isForced: isForced)))
            return (outcome, model.delete(version, to: state, isForced: isForced))
        default: return (try site.run(.deletion(Deletion("m", [any], to: .undeleted))), model.undelete(any))
        }
    }

    @Test(arguments: UInt64(0)..<12)
    func `every name means at both sites what the plain rules say`(seed: UInt64) throws {
        var (pair, model, random) = (try SitePair(), PlainModel(), SeededRandom(seed: seed))
        try pair.beginRefs()
        for number in 0..<90 {
            let (outcome, isAllowed) = try step(&pair.sites[0], &model, &random)
            let place: Comment = "seed \(seed), step \(number): \(outcome)"
            try #require((outcome.refusal == nil) == isAllowed, place)
            try pair.ship(outcome)
            var wanted = model.refs.mapValues(\.version)
            (wanted["latest"], wanted["main"]) = (model.latest, model.latest)
            for version in model.states.keys where model.isVisible(version) { wanted[version] = version }
            for site in pair.sites {
                var found: [String: String] = [:]
                for word in Array(model.states.keys) + ["latest", "main", "prod", "tag"] {
                    found[word] = try site.meaning(of: word)
                }
                try #require(found == wanted, place)
                try #require(try site.refTable.latest.served == model.served, place)
            }
        }
        #expect(pair.sites[0].shared == pair.sites[1].shared)
        if seed == 0 { for site in pair.sites { try site.checkGroupings(seed: seed) } }
    }

    /// A site with refs that has pushed these versions.
    private func site(_ versions: String...) throws -> TestSite {
        var site = try TestSite(1)
        try site.run(.raiseFeatures(to: FeatureVersion.sixth))
        for (number, version) in versions.enumerated() { try site.place(version, content: UInt64(number + 1)) }
        return site
    }

    @Test func `two rollbacks to the same version keep the versions before it`() throws {
        var site = try site("z", "y", "x")
        try site.changeRef("latest", .rollBack)
        try site.place("w", content: 9)
        for version in ["y", "z"] {
            #expect(try site.changeRef("latest", .rollBack).refusal == nil)
            #expect(try site.meaning(of: "latest") == version)
        }
    }

    @Test func `a Hub commit moves only its branch, and followers keep the version before it`() throws {
        var site = try site("a")
        try site.changeRef("dev", .set("a"))
        try site.place("b", content: 8, Placement(committingTo: "dev", parent: "a"))
        #expect(try [site.meaning(of: "dev"), site.meaning(of: "latest")] == ["b", "a"])
        try site.place("c", content: 9, Placement(committingTo: "main", parent: "a"))
        let table = try site.refTable
        #expect([table.latest.version, table.latest.served, table["dev"]?.served] == ["c", "a", "a"])
    }

    @Test(arguments: [FeatureVersion.fifth, FeatureVersion.sixth])
    func `an undelete of all versions takes latest to where the last deletion found it`(pushedAt: UInt32) throws {
        var site = try TestSite(1)
        try site.run(.raiseFeatures(to: pushedAt))
        for number in UInt64(1)...3 {
            try site.place("v\(number)", content: number, pushedAt == FeatureVersion.sixth ? Placement() : nil)
        }
        try site.run(.raiseFeatures(to: FeatureVersion.sixth))
        for versions in [["v3"], ["v1", "v2"]] { try site.run(.deletion(Deletion("m", versions, to: .deleted))) }
        try site.run(.deletion(Deletion("m", ["v3", "v2", "v1"], to: .undeleted)))
        #expect(try [site.meaning(of: "latest"), site.meaning(of: "v3")] == ["v2", "v3"])
        try site.run(.deletion(Deletion("m", ["v3"], to: .undeleted)))
        #expect(try site.meaning(of: "latest") == "v3")
    }

    @Test func `an undelete brings no other version forward`() throws {
        var site = try site("a", "b", "c")
        try site.run(.deletion(Deletion("m", ["a", "c"], to: .deleted)))
        try site.place("c", content: 3, Placement(importing: VersionOrigin(), publishedAt: 5))
        try site.run(.deletion(Deletion("m", ["a"], to: .undeleted)))
        #expect(try ["a", "c", "latest"].map(site.meaning) == ["a", "c", "b"])
    }

    @Test(arguments: [nil, ""] as [String?])
    func `followers skip an imported Hub commit until somebody deploys it`(parent: String?) throws {
        var site = try site()
        try site.place("a", content: 1, Placement(importing: VersionOrigin(parent: parent), publishedAt: 5))
        for ref in ["latest", "dev"] {
            var change = AliasChange(name: "m", alias: ref, .set("a"), if: .absent)
            change.followsImport = true
            #expect(try site.run(.alias(change)).refusal == nil)
            #expect(try site.meaning(of: ref) == "a")
        }
        let (adopted, served) = (try site.refTable, parent == nil ? "a" : nil)
        #expect(adopted.latest.served == served && adopted["dev"]?.served == served)
        for ref in ["latest", "dev"] { try site.changeRef(ref, .set("a")) }
        let deployed = try site.refTable
        #expect(deployed.latest.served == "a" && deployed["dev"]?.served == "a")
    }

    @Test func `a version that comes back keeps the chunks of both uploads until the standby has them`() throws {
        var pair = try SitePair()
        try pair.beginRefs()
        let first = try #require(try pair.sites[0].place("a", content: 1).model)
        try pair.sites[0].run(.deletion(Deletion("m", ["a"], to: .freed)))
        let again = Placement(importing: VersionOrigin(), publishedAt: 5)
        let second = try #require(try pair.sites[0].place("a", content: 1, again).model)
        func areLive(at site: TestSite) throws -> [Bool] {
            try [first, second].map { model in
                try Pins.isPinned(
                    first.record.root, at: site.replica.point,
                    besides: Set([first, second].map(\.record.uploadNumber)).subtracting([model.record.uploadNumber]),
                    rows: site.replica.rows)
            }
        }
        #expect(try areLive(at: pair.sites[0]) == [true, true])
        for model in [first, second] { try pair.stage(model, chunks: [model.record.root]) }
        try pair.settle()
        for site in pair.sites {
            #expect(try areLive(at: site) == [false, true])
            #expect(try [site.meaning(of: "a"), site.meaning(of: "latest")] == ["a", nil])
        }
    }
}
