import Primitives
import TestSupport
import Testing

@testable import Holdfast
@testable import HoldfastCLI
@testable import ReplicaCore

/// One model at one site, with the rules of a node. It shares no code with the planner.
private struct Site {
    var versions: [ModelVersion] = []
    var events: [ModelEvent] = []
    var history: [SiteOrphan.Change] = []
    var revision: Revision = 0
    var story: [String] = []

    var live: [ModelVersion] { versions.filter { !$0.isDeleted } }
    var main: ModelVersion? { find("main") ?? versions.latest }
    var heads: [String?] { [main?.root, versions.latest?.root] }
    var picture: Set<String> { Set(live.map { "\($0.version) \($0.root) \($0.retired) \($0.aliases.sorted())" }) }

    func find(_ word: String) -> ModelVersion? {
        live.first { $0.version == word || $0.aliases.contains(word) || $0.resolvable.tag == word }
    }

    /// Returns false if a node would refuse the change.
    mutating func apply(_ change: ModelState.Change) -> Bool {
        revision += 1
        switch change {
        case .alias(let alias, let target): return move(alias, to: target)
        case .version(let version): return put(version)
        }
    }

    private mutating func log(
        _ kind: ModelLogEntry.Kind, _ version: String?, alias: String? = nil, previous: String? = nil
    ) {
        let entry = ModelLogEntry(
            kind: kind, revision: revision, time: 0, version: version, alias: alias, previous: previous)
        events.insert(ModelEvent(entry, of: "m"), at: 0)
    }

    private mutating func move(_ alias: String, to target: String?) -> Bool {
        let previous = live.first { $0.aliases.contains(alias) }?.version
        guard previous != target, previous != nil || find(alias) == nil,
            !versions.contains(where: { $0.version == alias }),
            target == nil || live.contains(where: { $0.version == target })
        else { return false }
        for place in versions.indices {
            versions[place].aliases.removeAll { $0 == alias }
            if versions[place].version == target { versions[place].aliases.append(alias) }
        }
        log(target == nil ? .aliasDeleted : .aliasSet, target, alias: alias, previous: previous)
        history.append(.alias(.init(name: "m", alias: alias, version: target)))
        story.append("\(alias) -> \(target ?? "nothing")")
        return true
    }

    private mutating func put(_ wanted: ModelVersion) -> Bool {
        let old = versions.first { $0.version == wanted.version }
        var new = old ?? wanted
        guard new.root == wanted.root else { return false }
        switch (old?.isDeleted, wanted.isDeleted) {
        case (false?, true):
            guard new.aliases.isEmpty else { return false }
            log(.deleted, new.version)
        case (false?, false):
            guard wanted.retired, !new.retired else { return false }
            new.retired = true
        case (_, false):
            guard find(new.version) == nil, new.resolvable.tag.flatMap(find) == nil else { return false }
            (new.aliases, new.revision) = ([], old?.revision ?? revision)
            log(old == nil ? .published : .undeleted, new.version)
        case (_, true): return false
        }
        (new.isDeleted, new.freedAfterMilliseconds) = (wanted.isDeleted, wanted.isDeleted ? 1 : nil)
        new.retiredRevision = new.retired ? revision : nil
        versions = versions.filter { $0.version != new.version } + [new]
        history.append(new.isDeleted ? .deleted(name: "m", version: new.version) : .published(new))
        let verb = new.isDeleted ? "delete" : old == nil ? "push" : old?.isDeleted == true ? "undelete" : "retire"
        story.append("\(verb) \(new.version)" + (old == nil ? " \(new.root) \(new.labels.values.sorted())" : ""))
        return true
    }

    mutating func act(_ count: Int, _ dice: inout SeededRandom) {
        func make(_ word: String, root: String? = nil, labels: [String: String] = [:]) -> ModelState.Change {
            var version = ModelVersion(
                name: "m", version: word, root: root ?? "r\(revision)", revision: 0, bytes: 1, files: 1, chunks: 1,
                publishedMilliseconds: 0)
            version.labels = labels
            return .version(version)
        }
        for _ in 0..<count {
            let word = dice.next() % 20 == 0 ? "main" : "v\(dice.next() % 8)"
            let short = ["a", "a", "b", word][Int(dice.next() % 4)]
            var change = make(word)
            if let any = versions.randomElement(using: &dice) {
                switch dice.next() % 14 {
                case 0: change = make(word, root: any.root)
                case 1, 2, 3: change = .version(any.with(isDeleted: !any.isDeleted))
                case 4: change = .version(any.with(retired: true))
                case 5: change = .alias("main", any.version)
                case 6: change = .alias(short, any.version)
                case 7: change = .alias(dice.next() % 2 == 0 ? "main" : short, nil)
                case 8 where short != "main":
                    let labels = [Resolver.refLabel: Resolver.tagPrefix + short, Resolver.parentLabel: any.version]
                    change = make("\(short)-0.hub.\(revision)", root: any.root, labels: labels)
                case 9:
                    guard let parent = versions.latest?.version else { continue }
                    let labels = [Resolver.authorLabel: "ci", Resolver.parentLabel: parent]
                    change = make("\(parent)-0.hub.\(revision)", labels: labels)
                default: break
                }
            }
            _ = apply(change)
        }
    }
}

/// Two sites that have parted.
private struct Failover {
    var shared = Site()
    var lost = Site()
    var primary = Site()

    init(seed: UInt64, primarySteps: Int) {
        var dice = SeededRandom(seed: seed)
        shared.act(Int(dice.next() % 7), &dice)
        lost = Site(versions: shared.versions, events: shared.events, revision: shared.revision)
        primary = lost
        primary.revision += 100
        lost.act(1 + Int(dice.next() % 9), &dice)
        primary.act(primarySteps, &dice)
    }

    var story: Comment { "both: \(shared.story), lost: \(lost.story), primary: \(primary.story)" }

    /// Replays at this site, and calls `watch` after each write. Returns the last plan.
    @discardableResult
    func replay(
        at site: inout Site, stepsPerPlan: Int = .max, stepsMax: Int = .max, watch: (inout Site) -> Void = { _ in }
    ) -> ModelMerge {
        var model = DivergedModel(
            "m", parted: shared.revision, history: lost.history, versions: site.versions, events: site.events)
        var left = stepsMax
        while true {
            let plan = ModelMerge(model)
            if plan.steps.isEmpty || left == 0 { return plan }
            for step in plan.steps.prefix(min(stepsPerPlan, left)) {
                for change in model.changes(for: step, in: model.theirs) {
                    let isAccepted = site.apply(change)
                    #expect(isAccepted, story)
                    watch(&site)
                }
                model.finish(step)
                left -= 1
            }
            model.see(site.versions, site.events)
        }
    }
}

extension ModelMerge {
    fileprivate var fails: Bool { skips.contains { $0.skip.verdict != .settled } }
}

@Suite struct ModelMergeTests {
    private let seeds = UInt64(0)..<1_500

    @Test func `an idle primary gets the lost site's state, or the replay is undecided`() throws {
        var undecided = 0
        for seed in seeds {
            let failover = Failover(seed: seed, primarySteps: 0)
            var site = failover.primary
            if failover.replay(at: &site).skips.contains(where: { $0.skip.verdict == .undecided }) {
                undecided += 1
            } else {
                try #require(site.picture == failover.lost.picture, failover.story)
            }
        }
        #expect(undecided * 100 < seeds.count)
    }

    @Test func `a replay after an interrupted one finishes the work, or fails`() throws {
        for seed in seeds {
            let failover = Failover(seed: seed, primarySteps: 0)
            var site = failover.primary
            failover.replay(at: &site, stepsMax: 1 + Int(seed % 4))
            let plan = failover.replay(at: &site)
            try #require(plan.fails || site.picture == failover.lost.picture, failover.story)
        }
    }

    @Test func `main and latest end at one site's choice, and the primary's changes stay`() throws {
        for seed in seeds {
            let failover = Failover(seed: seed, primarySteps: 1 + Int(seed % 4))
            let (lost, primary) = (failover.lost, failover.primary)
            var (site, shown) = (primary, Set<String?>())
            failover.replay(at: &site) { shown.formUnion($0.heads) }
            for place in site.heads.indices {
                try #require([primary.heads[place], lost.heads[place]].contains(site.heads[place]), failover.story)
            }
            let kept: [String?] = lost.live.filter { !$0.retired }.map(\.root)
            try #require(shown.isSubset(of: kept + lost.heads + primary.heads), failover.story)
            for event in primary.events where event.revision > failover.shared.revision {
                func state(_ site: Site) -> String? {
                    site.live.first { event.alias.map($0.aliases.contains) ?? ($0.version == event.version) }?.version
                }
                try #require(state(site) == state(primary), failover.story)
            }
            let gone = Set(failover.shared.live.map(\.root)).subtracting(primary.live.map(\.root))
            try #require(gone.isDisjoint(with: site.live.map(\.root)), failover.story)
            let needed = Set(primary.live.map(\.root)).intersection(lost.live.map(\.root))
            try #require(needed.isSubset(of: site.live.map(\.root)), failover.story)
        }
    }

    @Test func `neither a new plan after each step nor a second replay changes the result`() throws {
        for seed in seeds {
            let failover = Failover(seed: seed, primarySteps: Int(seed % 4))
            var (once, often) = (failover.primary, failover.primary)
            failover.replay(at: &once)
            failover.replay(at: &often, stepsPerPlan: 1)
            try #require(once.picture == often.picture, failover.story)
            failover.replay(at: &often)
            try #require(once.picture == often.picture, failover.story)
        }
    }

    @Test func `a rollback during a replay keeps the version that it goes back to`() {
        func version(_ word: String) -> ModelVersion {
            ModelVersion(
                name: "m", version: word, root: word, revision: 0, bytes: 1, files: 1, chunks: 1,
                publishedMilliseconds: 0)
        }
        var (failover, site) = (Failover(seed: 0, primarySteps: 0), Site())
        for word in ["1", "2", "3"] { _ = site.apply(.version(version(word))) }
        site.history = []
        (failover.shared, failover.lost) = (site, site)
        for word in ["1", "2"] { _ = failover.lost.apply(.version(version(word).with(isDeleted: true))) }
        let plan = failover.replay(at: &site, stepsPerPlan: 1) {
            _ = $0.apply(.version(version("3").with(retired: true)))
        }
        #expect(site.live.map(\.version) == ["2", "3"] && site.main?.version == "2" && plan.fails)
    }
}
