internal import Holdfast
internal import Primitives

/// Plans the replay of one model. It reads and writes nothing.
///
/// Invariants:
/// 1. In a plan without steps, each difference between the sites has a skip. So a replay drops nothing silently.
/// 2. `main` and `latest` each end where the primary had them, or where this site had them.
/// 3. On the way, they name only what `waypoints` allows.
/// 4. No version goes while a version that may have replaced it is missing.
struct ModelMerge {
    typealias Step = DivergedModel.Step

    /// The primary after some steps.
    private struct Trial {
        var state: ModelState
        var steps: [Step] = []
        var left: Set<Step>
        /// The versions that are still to be brought.
        var missing: [String: ModelVersion]
    }

    /// What to do, in this order. Then plan again.
    private(set) var steps: [Step] = []
    private(set) var skips: [(step: Step, skip: ReplaySkip)] = []
    private let model: DivergedModel
    private let wanted: [Step]
    private var conflicts: [Step: ReplaySkip] = [:]
    /// The versions that the primary lacks in other models, by their roots, and one of those that belongs to a move.
    private let missingCopies: [String: ModelVersion]
    private let missingMove: ModelVersion?
    /// This site's live versions, by their roots.
    private let kept: [String: [ModelVersion]]
    /// The steps that would delete the whole versions of each fetched commit.
    private let commitDeletions: [String?: [Step]]

    /// - Parameters:
    ///   - others: as for `ReplayConflicts`.
    ///   - refused: the steps that have failed.
    init(_ model: DivergedModel, beside others: [DivergedModel] = [], refused: [Step: ReplaySkip] = [:]) {
        (self.model, wanted) = (model, model.differences)
        let copies = others.flatMap(\.missingVersions).filter { !$0.isPartial }
        missingCopies = Dictionary(copies.map { ($0.root, $0) }) { $1 }
        missingMove = copies.first { model.family.contains($0.name) }
        kept = Dictionary(grouping: model.own.versions.values.filter { !$0.isDeleted && !$0.isPartial }, by: \.root)
        commitDeletions = Dictionary(grouping: model.own.versions.values.filter(\.isFetched), by: \.fetchedCommit)
            .mapValues { $0.map { Step.delete($0.version) } }
        let rules = ReplayConflicts(of: model, beside: others)
        for step in wanted { conflicts[step] = refused[step] ?? rules.conflict(with: step) }
        // In a model that nobody has pushed, the upstream decides what is `latest`.
        if !model.own.wasPushed, !model.theirs.wasPushed {
            steps = wanted.filter { $0 == .bring($0.word) && conflicts[$0] == nil }
        }
        if steps.isEmpty { plan() }
    }

    private mutating func plan() {
        let (start, end) = (model.theirs.heads, trial { _ in true }.state)
        let mayMove = mayEnd(at: end)
        var result = mayMove ? trial(showing: waypoints(to: end.heads)) : nil
        // Keeps (2).
        if result?.state.heads != end.heads { result = nil }
        let last =
            result
            ?? trial { $0.latest == start.latest && ($0.main == start.main || $0.hasAliasMain && start.hasAliasMain) }
        let reason =
            mayMove
            ? "For a moment, main or latest would name a version that neither site has chosen."
            : "It would move main or latest, but the primary has changed this model, or another change is skipped."
        steps = last.steps
        skips = wanted.filter(last.left.contains).map { step in
            let moves = ReplaySkip(step == .bring(step.word) && !mayMove ? .unsaved : .undecided, reason)
            return (step, conflicts[step] ?? need(of: step, in: last) ?? moves)
        }
    }

    /// Takes each step as soon as it has what it needs, and leads to heads that may be shown.
    private func trial(showing mayShow: (ModelState.Heads) -> Bool) -> Trial {
        let missing = Dictionary(model.missingVersions.map { ($0.version, $0) }) { $1 }
        var trial = Trial(state: model.theirs, left: Set(wanted), missing: missing)
        var count: Int
        repeat {
            count = trial.steps.count
            for step in wanted where trial.left.contains(step) && conflicts[step] == nil {
                let changes = model.changes(for: step, in: trial.state)
                guard need(of: step, in: trial) == nil, trial.state.heads(through: changes).allSatisfy(mayShow) else {
                    continue
                }
                for change in changes {
                    trial.state.apply(change)
                    if case .version(let gone) = change, gone.isDeleted { trial.left.remove(.delete(gone.version)) }
                }
                if case .bring(let word) = step { trial.missing[word] = nil }
                trial.left.remove(step)
                trial.steps.append(step)
            }
        } while trial.steps.count > count
        return trial
    }

    // MARK: `main` and `latest`

    /// Whether the replay may move `main` and `latest` to where they are in this state.
    private func mayEnd(at end: ModelState) -> Bool {
        let (start, own) = (model.theirs.heads, model.own)
        func isOwn(_ head: KeyPath<ModelState.Heads, String?>) -> Bool {
            let word = end.heads[keyPath: head]
            return word == own.heads[keyPath: head] && end.live(word)?.root == own.live(word)?.root
        }
        let choices = model.theirChoices
        let hasChosenMain =
            model.theirAliasChoices.union(model.overruled).contains(Resolver.main)
            || choices.contains { $0.version == Resolver.main }
        let overruled = model.overruled.compactMap { model.theirs.versions[$0] ?? own.versions[$0] }
        let isContested = hasChosenMain || (choices + overruled).contains(where: \.isOnMain)
        if end.heads.latest != start.latest {
            guard isOwn(\.latest), !isContested || end.latest.map(winsByName) == true else { return false }
        }
        if end.heads.main == start.main || end.heads.hasAliasMain && start.hasAliasMain { return true }
        guard isOwn(\.main), !hasChosenMain else { return false }
        guard end.heads.pin != start.pin else { return true }
        // If both sites have pushed the latest version, the primary may have meant it to be `main`.
        let hidesPush = model.theirs.latest.map { !$0.isFetched && model.theirChanges.versions.contains($0.version) }
        return !isContested && (start.pin != nil || hidesPush != true)
    }

    /// Names that people have chosen decide by their order. A Hub client chooses none, and expects its commit to be
    /// `main`.
    private func winsByName(_ version: ModelVersion) -> Bool {
        guard !version.isFetched, [model.theirs.latest, version].compactMap({ $0 }).latest == version else {
            return false
        }
        return model.newLatest.map { !$0.isCommit && !version.isCommit } ?? true
    }

    /// Versions arrive in their order if that shows only what this site has served and kept. Otherwise the last one
    /// comes first, after its ancestors.
    private func waypoints(to end: ModelState.Heads) -> (ModelState.Heads) -> Bool {
        let start = model.theirs.heads
        let arriving = Set<String?>(model.missingVersions.filter { !$0.retired }.map(\.version))
        func line(to head: String?) -> Set<String?> {
            guard let head else { return [] }
            return arriving.intersection(sequence(first: head) { model.parents[$0] }.map { Optional($0) })
        }
        let served = arriving.intersection(model.formerLatest)
        let hasPinned = model.ownChanges.aliases.union(model.ownChanges.versions).contains(Resolver.main)
        let mains = line(to: end.main).union([start.main, end.main]).union(hasPinned ? [] : served)
        let latests = line(to: end.latest).union(line(to: end.main)).union(served)
            .union([start.latest, start.main, end.latest])
        return { mains.contains($0.main) && latests.contains($0.latest) }
    }

    // MARK: What a step needs

    /// What must happen before this step; nil if nothing.
    private func need(of step: Step, in trial: Trial) -> ReplaySkip? {
        switch step {
        case .alias(let alias):
            guard let target = model.own.live(model.own.aliases[alias]) else {
                return missingMove.map { ReplaySkip(.settled, "The primary lacks \($0.reference).") }
            }
            guard trial.state.has(target) else {
                return ReplaySkip(.settled, "The primary lacks this site's \(target.reference).")
            }
            return (trial.state.holder(of: alias) ?? trial.state.versions[alias]).map {
                ReplaySkip(.undecided, "\($0.reference) has that name at the primary.")
            }
        case .bring(let word): return trial.missing[word].flatMap { need(toBring: $0, in: trial) }
        case .retire(let word):
            // A second replay would take the retirement for the primary's, and skip that version.
            return trial.state.versions[word].flatMap { successor(of: $0, in: trial) }.map {
                ReplaySkip(.undecided, "The primary lacks \($0.reference).")
            }
        case .delete(let word): return trial.state.versions[word].flatMap { need(toDelete: $0, in: trial) }
        }
    }

    private func need(toBring version: ModelVersion, in trial: Trial) -> ReplaySkip? {
        if let parent = model.parents[version.version].flatMap({ trial.missing[$0] }) {
            return ReplaySkip(.unsaved, "It follows \(parent.reference), which was skipped.")
        }
        if let alias = version.words.first(where: { trial.state.aliases[$0] != nil }) {
            return ReplaySkip(
                model.theirChanges.aliases.contains(alias) ? .unsaved : .undecided,
                "\(alias) is an alias at the primary.")
        }
        guard let rival = trial.state.rival(of: version) else { return nil }
        let isDue = trial.left.contains(.delete(rival.version))
        if isDue, conflicts[.delete(rival.version)] == nil, need(toDelete: rival, for: version, in: trial) == nil {
            return nil
        }
        return ReplaySkip(isDue ? .undecided : .unsaved, "\(rival.reference) has its name or its tag at the primary.")
    }

    /// - Parameter heir: the version that takes its name in the same step.
    private func need(toDelete version: ModelVersion, for heir: ModelVersion? = nil, in trial: Trial) -> ReplaySkip? {
        let (word, heads) = (version.version, trial.state.heads)
        if let missing = missingMove ?? successor(of: version, besides: heir, in: trial) {
            // A partly fetched commit may be `main` too.
            let isHead = [heads.main, heads.latest].contains(word) || version.fetched != nil
            let isServed = (missing.name == model.name || missingMove != nil) && isHead
            return ReplaySkip(isServed ? .undecided : .settled, "The primary lacks \(missing.reference).")
        }
        if let alias = trial.state.aliases.filter({ $1 == word }).keys.min() {
            return ReplaySkip(.undecided, "The alias \(alias) names it at the primary.")
        }
        if let copies = kept[version.root], heir?.root != version.root, !copies.contains(where: trial.state.has) {
            return ReplaySkip(.undecided, "This site has kept a copy of it, but the primary has not.")
        }
        // An undelete must bring it back retired.
        if trial.left.contains(.retire(word)) { return ReplaySkip(.undecided, "Its retirement is skipped.") }
        guard version.isPartial, commitDeletions[version.fetchedCommit]?.contains(where: trial.left.contains) == true
        else { return nil }
        return ReplaySkip(.settled, "Its commit stays.")
    }

    /// Keeps (4). `push --keep` deletes a version because a newer one is there, and a renaming because a copy is.
    private func successor(of version: ModelVersion, besides heir: ModelVersion? = nil, in trial: Trial)
        -> ModelVersion?
    {
        // Two tags that swap their versions would wait for each other.
        let staysElsewhere = heir != nil && kept[version.root]?.contains(where: trial.state.has) == true
        let tag = version.resolvable.tag
        let found = trial.missing.values.first {
            guard $0.version != heir?.version else { return false }
            return $0.resolvable.tag == tag || model.parents[$0.version] == version.version
                || $0.root == version.root && !staysElsewhere
        }
        return found ?? (staysElsewhere ? nil : missingCopies[version.root])
    }
}

extension DivergedModel {
    /// This site's live versions that the primary lacks.
    fileprivate var missingVersions: [ModelVersion] { ownVersions.filter { !$0.isDeleted && !theirs.has($0) } }
}

extension ModelState {
    /// The heads after each of these changes.
    fileprivate func heads(through changes: [Change]) -> [Heads] {
        // A change of a copy would copy all versions.
        guard changes.count > 1 else { return changes.map(heads(after:)) }
        var state = self
        return changes.map {
            state.apply($0)
            return state.heads
        }
    }
}
