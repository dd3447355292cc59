internal import Holdfast
internal import Primitives

/// Repeats one branch's changes to versions and aliases: it reads the primary, plans, writes, and reads again.
/// The report comes from the last plans, which have no step left.
struct ModelReplay {
    /// A plan is used for this many times as long as it took to make. So it is nearly always fresh, and planning takes
    /// a fixed share of the time.
    private static let planLifetime = 4

    private let branch: ReplayPlan.Branch
    private let store: Store
    private let global: GlobalOptions
    /// Gets the versions that are skipped.
    private let rescueDirectory: String?
    private var models: [String: DivergedModel] = [:]
    private var refused: [String: [DivergedModel.Step: ReplaySkip]] = [:]
    private var skips: [String: [(step: DivergedModel.Step, skip: ReplaySkip)]] = [:]
    /// What the plan of the last writes has relied on, and the models that somebody has changed during such writes.
    private var premise: (heads: ModelState.Heads, surprises: [String: Int])?
    private var raced: Set<String> = []
    /// For a root of this site and one of the primary: whether they have the same files.
    private var twins: [[String]: Bool] = [:]
    /// For the root of such a twin at the primary: whether all its bytes are there.
    private var isWhole: [String: Bool] = [:]

    init(branch: ReplayPlan.Branch, store: Store, global: GlobalOptions, rescueDirectory: String?) {
        (self.branch, self.store, self.global, self.rescueDirectory) = (branch, store, global, rescueDirectory)
    }

    mutating func run() async throws -> ReplayDocument {
        let names = branch.histories.keys.sorted()
        for name in names { try await read(name) }
        let before = models.mapValues(\.theirs.heads)
        let related = try await relate()
        // The deletions of a moved model wait for its copies.
        var hasTried: Bool
        repeat {
            hasTried = false
            for name in names {
                while try await advance(name, beside: related[name] ?? []) { hasTried = true }
            }
        } while hasTried
        var document = ReplayDocument()
        for model in names.compactMap({ models[$0] }) {
            try await report(model, from: before[model.name], &document)
        }
        try await reportMoves(&document)
        return document
    }

    /// The reads are linearizable, so the primary answers them.
    private mutating func read(_ name: String) async throws {
        let (versions, events) = (try await primaryVersions(of: name), try await store.log(of: name))
        guard models[name]?.see(versions, events) == nil else { return }
        models[name] = DivergedModel(
            name, parted: branch.parted, history: branch.histories[name, default: []].reversed(),
            overruled: branch.overruled[name] ?? [], laterWithdrawn: branch.laterWithdrawn,
            versions: versions, events: events)
    }

    /// The primary's versions. One with the same files as ours is given our root, so that the plan sees them as equal.
    /// A damaged one keeps its own root, because our chunks cannot repair it.
    private mutating func primaryVersions(of name: String) async throws -> [ModelVersion] {
        var versions = try await store.everyVersion(of: name)
        let places = Dictionary(zip(versions.map(\.version), versions.indices)) { $1 }
        for case .published(let own) in branch.histories[name, default: []] {
            guard let place = places[own.version], versions[place].mayBeTwin(of: own) else { continue }
            let there = versions[place]
            if twins[[own.root, there.root]] == nil, !there.isFreed {
                twins[[own.root, there.root]] = try await global.withStore { [store] here in
                    await store.isTwin(there, of: own, in: here)
                }
            }
            guard twins[[own.root, there.root]] == true else { continue }
            if isWhole[there.root] == nil, !there.isDeleted { isWhole[there.root] = try await store.isWhole(there) }
            if isWhole[there.root] != false { versions[place].root = own.root }
        }
        return versions
    }

    /// Finds the families, and for each model the others on which its plan depends.
    private mutating func relate() async throws(HoldfastError) -> [String: Set<String>] {
        var related: [String: Set<String>] = [:]
        let changed = models.values.flatMap(\.ownVersions)
        let made = Dictionary(grouping: changed.filter { !$0.isDeleted || isMadeHere($0) }, by: \.root)
        for source in changed where source.isDeleted && !source.isPartial {
            for copy in made[source.root] ?? [] {
                related[source.name, default: []].insert(copy.name)
                guard source.isMoved(to: copy) else { continue }
                let family = Set([source.name, copy.name].flatMap { (models[$0]?.family ?? []).union([$0]) })
                for name in family { models[name]?.family = family }
            }
        }
        // The primary may have fetched the same commit under another name.
        let fetched = Dictionary(grouping: changed.filter { $0.fetched != nil }, by: \.fetchedCommit)
        for version in fetched.isEmpty ? [] : try await store.withListings(of: nil, .linearizable)
        where version.isDeleted || version.retired {
            for own in fetched[version.fetchedCommit] ?? [] { related[own.name, default: []].insert(version.name) }
        }
        return related.merging(models.mapValues(\.family)) { $0.union($1) }
    }

    private func isMadeHere(_ version: ModelVersion) -> Bool {
        models[version.name]?.made.contains(version.version) == true
    }

    /// Makes a plan, and follows it while it is fresh. Returns false if it had no step.
    private mutating func advance(_ name: String, beside related: Set<String>) async throws -> Bool {
        let begun = ContinuousClock.now
        let home = try await store.home(of: name)
        let others = related.union(home.pushed + [home.fetched ?? name]).subtracting([name]).sorted()
        for each in others + [name] { try await read(each) }
        guard var model = models[name] else { return false }
        defer { models[name] = model }
        let plan = ModelMerge(model, beside: others.compactMap { models[$0] }, refused: refused[name] ?? [:])
        skips[name] = plan.skips
        let surprises = Dictionary(uniqueKeysWithValues: (others + [name]).map { ($0, models[$0]?.surprises ?? 0) })
        if let premise, surprises.contains(where: { premise.surprises[$0, default: 0] != $1 }),
            !model.keepsChoice(since: premise.heads)
        {
            raced.insert(name)
        }
        premise = plan.steps.isEmpty ? nil : (model.theirs.heads, surprises)
        let end = ContinuousClock.now + begun.duration(to: .now) * Self.planLifetime
        for step in plan.steps {
            let skip = try await ReplayWriter(model: model, store: store, global: global).perform(step)
            if let skip { refused[name, default: [:]][step] = skip } else { model.finish(step) }
            // Nothing depends on the deletion of a single file, which is the only settled refusal.
            guard skip?.verdict ?? .settled == .settled, .now < end else { break }
        }
        return !plan.steps.isEmpty
    }

    // MARK: The report

    private func report(_ model: DivergedModel, from before: ModelState.Heads?, _ document: inout ReplayDocument)
        async throws
    {
        let (name, skipped, after) = (model.name, skips[model.name] ?? [], model.theirs.heads)
        let moved = model.done.filter { $0 == .alias($0.word) }
        document.models += model.ownChanges.versions.count
        document.modelsPushed += Set(model.done.subtracting(moved).map(\.word)).count
        document.aliases += model.ownChanges.aliases.count
        document.aliasesMoved += moved.count
        let handled = model.done.map(\.word) + skipped.map(\.step.word)
        for word in model.ownChanges.versions.union(model.ownChanges.aliases).subtracting(handled).sorted() {
            let isGone = model.own.live(word) == nil && model.own.aliases[word] == nil
            StandardError.line(
                "Skipped \(name)@\(word)\(isGone ? ", which was deleted here." : ". The primary has it already.")")
        }
        let damaged = ReplaySkip(.unsaved, "It lacks some bytes at the primary. A push of its files repairs that.")
        for (step, skip) in skipped {
            let isDamaged = model.theirs.live(step.word).map { isWhole[$0.root] == false } == true
            try await report(isDamaged && step == .bring(step.word) ? damaged : skip, of: step, in: model, &document)
        }
        for branch in model.staleBranches {
            document.modelsUndecided.append("\(name)@\(branch)")
            StandardError.line(
                "Both sites have fetched commits of \(name), so \(branch) may be at an old one. "
                    + "Import that branch again with all its files.")
        }
        if raced.contains(name) {
            document.modelsUndecided.append(name)
            StandardError.line(
                "Somebody has changed \(name) while the replay wrote to it, so main or latest may be wrong. "
                    + "See its changes with: holdfast model log \(name)")
        }
        if !model.done.isEmpty, after.latest != before?.latest {
            StandardError.line(
                "The latest version of \(name) was \(before?.latest ?? "none"), and is now \(after.latest ?? "none").")
        }
        if !model.done.isEmpty, after.pin ?? before?.pin != nil, after.main != before?.main {
            StandardError.line(
                "The branch main of \(name) was at \(before?.main ?? "no version"), and is now at "
                    + "\(after.main ?? "no version").")
        }
        if let main = model.own.heads.main, main != after.main, model.done.contains(.bring(main)) {
            StandardError.line("\(name)@\(main) was main here. It has arrived, but is not main at the primary.")
        }
        guard model.own.wasPushed, !model.theirs.wasPushed, try await !store.home(of: name).wasPushed else { return }
        StandardError.line(
            "WARNING: The primary does not know that \(name) was pushed, so a gateway may ask its upstream for that "
                + "name. To prevent that, push any file under that name, and delete it.")
    }

    private func report(
        _ skip: ReplaySkip, of step: DivergedModel.Step, in model: DivergedModel, _ document: inout ReplayDocument
    ) async throws {
        let label = "\(model.name)@\(step.word)"
        if skip.verdict == .undecided { document.modelsUndecided.append(label) }
        switch step {
        case .alias: return StandardError.line("Skipped the alias \(label). \(skip.reason)")
        case .retire: return StandardError.line("Skipped the retirement of \(label). \(skip.reason)")
        case .delete: return StandardError.line("Skipped the deletion of \(label). \(skip.reason)")
        case .bring: break
        }
        guard skip.verdict != .lacking, let version = model.own.versions[step.word] else {
            document.modelsLacking.append(label)
            return StandardError.line("Skipped \(label). \(skip.reason)")
        }
        document.modelsSkipped.append(label)
        var advice = "Before you drop the orphans, save its files with --save-skipped DIR."
        if let rescueDirectory {
            // Two branches may have used one name.
            let place = "\(rescueDirectory)/\(label)-\(version.root.prefix(12))"
            do {
                _ = try await global.withStore { here in try await here.pull(version, into: place) }
                advice = "Its files are in \(place)"
            } catch let error as HoldfastError where error.code == .notFound {
                document.modelsLacking.append(label)
                advice = error.message
            }
        } else if skip.verdict == .unsaved {
            document.modelsLacking.append(label)
        }
        StandardError.line("Skipped \(label). \(skip.reason) \(advice)")
    }

    /// The replay does not follow a model that the primary has moved. Its copy lacks this site's changes.
    private func reportMoves(_ document: inout ReplayDocument) async throws(HoldfastError) {
        let gone = models.values.filter { branch.histories[$0.name] != nil }.flatMap { model in
            model.withdrawn.compactMap { model.theirs.versions[$0] }.filter(\.isDeleted)
        }
        guard !gone.isEmpty else { return }
        let sources = Dictionary(grouping: gone, by: \.root)
        var moves: [String: String] = [:]
        for copy in try await store.withListings(of: nil, .linearizable) where copy.revision > branch.parted {
            guard let source = sources[copy.root]?.first(where: { $0.isMoved(to: copy) }) else { continue }
            // Both sites may have made this move, with the same result.
            if let new = models[copy.name], new.own.versions[copy.version]?.root == copy.root,
                skips[copy.name]?.isEmpty != false, new.own.aliases == new.theirs.aliases
            {
                continue
            }
            moves[copy.name] = source.name
        }
        for (new, old) in moves.sorted(by: <) {
            document.modelsUndecided.append(new)
            StandardError.line(
                "The primary has moved \(old) to \(new), which may lack changes of this site. Repeat them "
                    + "yourself. See them with: holdfast site orphans list")
        }
    }
}
