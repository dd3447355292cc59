internal import Primitives
internal import Holdfast

/// Checks the result of a replay without relying on its rules: `main` and `latest` of each model must have the files
/// that they had at one of the two sites, and must not have gone back to files that the primary has withdrawn.
struct ReplayCheck {
    /// What the two words mean.
    private struct Heads {
        var main, latest: ModelVersion?

        init(_ versions: [ModelVersion], alias: String?) {
            latest = versions.latest
            main = versions.first { !$0.isDeleted && $0.version == alias ?? Resolver.main } ?? latest
        }

        init(_ versions: [ModelVersion]) {
            self.init(versions, alias: versions.first { $0.aliases.contains(Resolver.main) }?.version)
        }
    }

    private let branch: ReplayPlan.Branch
    /// By the model: the heads of the two sites, the versions that either had, and the roots that the primary has
    /// withdrawn.
    private var before: [String: (theirs: Heads, own: Heads, versions: Set<String>, withdrawn: Set<String>)] = [:]

    /// Looks at the primary before the replay.
    init(_ branch: ReplayPlan.Branch, at store: Store) async throws(HoldfastError) {
        self.branch = branch
        let published = Dictionary(grouping: branch.published, by: \.name)
        for name in Set(branch.models.keys.map(\.name) + branch.aliases.keys.map(\.name)) {
            let (theirs, events) = (try await store.everyVersion(of: name), try await store.log(of: name))
            let own = shared(theirs, events) + published[name, default: []]
            var alias = events.first { $0.alias == Resolver.main && $0.revision <= branch.parted }?.version
            if let move = branch.aliases[ModelReference(name: name, version: Resolver.main)] { alias = move.version }
            let withdrawn = branch.withdrawn(among: theirs, events)
            before[name] = (
                Heads(theirs), Heads(own, alias: alias), Set((theirs + own).map(\.version)), Set(withdrawn.map(\.root))
            )
        }
    }

    /// Checks the primary after the replay. Reports a wrong `main` or `latest`, and a missing retirement, as undecided.
    func finish(at store: Store) async throws(HoldfastError) -> ReplayDocument {
        var document = ReplayDocument()
        for (name, (theirs, own, versions, withdrawn)) in before.sorted(by: { $0.key < $1.key }) {
            for version in try await store.storedVersions(of: name) where lacksRetirement(version) {
                document.modelsUndecided.append("\(version.reference)")
                StandardError.line("This site has retired \(version.reference), but it is not retired at the primary.")
            }
            let after = Heads(try await store.everyVersion(of: name))
            if after.main != after.latest || theirs.main != theirs.latest, after.main?.root != theirs.main?.root {
                StandardError.line(
                    "The branch main of \(name) was at \(theirs.main?.version ?? "no version"), and is now at "
                        + "\(after.main?.version ?? "no version").")
            }
            for (word, head) in [(Resolver.main, \Heads.main), ("latest", \Heads.latest)] {
                let now = after[keyPath: head]
                let isWithdrawn = now.map { withdrawn.contains($0.root) } == true
                if now?.root == theirs[keyPath: head]?.root { continue }
                if now?.root == own[keyPath: head]?.root, !isWithdrawn { continue }
                // Somebody has pushed or fetched it meanwhile.
                if let now, !versions.contains(now.version) { continue }
                document.modelsUndecided.append(now.map { "\($0.reference)" } ?? name)
                StandardError.line(
                    "\(name)@\(word) now means \(now?.version ?? "no version"), "
                        + (isWithdrawn ? "whose files the primary has withdrawn. " : "which it meant at neither site. ")
                        + "See its changes with: holdfast model log \(name)")
                break
            }
        }
        return document
    }

    /// Whether this site has retired and then deleted the version, and the primary lacks the retirement.
    private func lacksRetirement(_ version: ModelVersion) -> Bool {
        !version.retired && branch.retirements.contains(version.reference)
            && branch.models[version.reference] == .delete && branch.firsts[version.reference]?.root == version.root
    }

    /// The versions that this site has left alone, as they were when the sites parted.
    ///
    /// - Parameter events: the primary's, newest first.
    private func shared(_ versions: [ModelVersion], _ events: [ModelEvent]) -> [ModelVersion] {
        let later = events.filter { $0.revision > branch.parted && $0.alias == nil }
        let firstChanges = Dictionary(later.map { ($0.version, $0.kind) }) { $1 }
        return versions.filter { $0.revision <= branch.parted && branch.models[$0.reference] == nil }.map { version in
            var old = version
            if let kind = firstChanges[version.version] { old.isDeleted = kind == .undeleted }
            if version.retiredRevision ?? 0 > branch.parted { old.retired = false }
            return old
        }
    }
}
