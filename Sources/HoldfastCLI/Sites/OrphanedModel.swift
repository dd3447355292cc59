internal import Holdfast

/// What the orphans of one failover have left of one model, and the commands that would give the primary that state.
struct OrphanedModel {
    /// One difference that a replay leaves to a person.
    struct Difference: Equatable {
        /// The name of the ref or the version.
        var word: String
        var sentence: String
        /// Empty if no command can remove it.
        var commands: [String] = []
        /// Whether the primary has changed it since the failover, which is a decision too.
        var isDecided = false
        var isErasure = false
    }

    static let latest = "latest"

    let name: String
    /// The versions that were published, undeleted or retired here, in their last state and the oldest first.
    private var published: [ModelVersion] = []
    /// The versions that ended deleted, and whether their bytes were freed.
    private var deleted: [String: Bool] = [:]
    /// The last move of each alias and tag.
    private var moves: [String: SiteOrphan.AliasMove] = [:]
    private var movesOfLatest: [SiteOrphan.AliasMove] = []
    /// Whether release 0.3.0 has taken the last push. That moved `latest` only if its version was the highest.
    private var goesByRank = false

    /// - Parameter orphans: the oldest first.
    static func all(in orphans: some Sequence<SiteOrphan>) -> [String: OrphanedModel] {
        var models: [String: OrphanedModel] = [:]
        for orphan in orphans {
            for change in orphan.changes + orphan.impliedMoves.map(SiteOrphan.Change.alias) {
                switch change {
                case .published(let version): models[version.name, default: .init(name: version.name)].take(version)
                case .deleted(let name, let word):
                    models[name, default: .init(name: name)].deleted[word] =
                        orphan.freedVersions.contains(ModelReference(name: name, version: word))
                case .alias(let move) where move.alias == latest:
                    models[move.name, default: .init(name: move.name)].movesOfLatest.append(move)
                    models[move.name]?.goesByRank = orphan.impliedMoves.contains { $0.alias == latest }
                case .alias(let move): models[move.name, default: .init(name: move.name)].moves[move.alias] = move
                case .put, .delete, .token, .role, .rule: break
                }
            }
        }
        return models
    }

    private mutating func take(_ version: ModelVersion) {
        deleted[version.version] = nil
        if let place = published.firstIndex(where: { $0.version == version.version }) {
            published[place] = version
        } else {
            published.append(version)
        }
    }

    /// The versions to import, the oldest first.
    var versions: [ModelVersion] { published.filter { deleted[$0.version] == nil } }

    /// The last state of each ref that has moved here, by name.
    var refs: [SiteOrphan.AliasMove] {
        // Release 0.3.0 did not record that a ref went with its version.
        let retired = Set(published.filter(\.retired).map(\.version))
        let live = movesOfLatest.filter { $0.version.map { deleted[$0] == nil && !retired.contains($0) } == true }
        let latest = goesByRank ? live.max { SiteOrphan.ranked($0.version ?? "", below: $1.version ?? "") } : live.last
        let others = moves.values.filter { $0.version.flatMap { deleted[$0] } == nil }
        return (others + [latest].compactMap { $0 }).sorted { $0.alias < $1.alias }
    }

    /// The names of all refs and versions that have changed here.
    var words: Set<String> { Set(published.map(\.version) + deleted.keys + moves.keys + movesOfLatest.map(\.alias)) }

    /// What still differs after the imports, in an order in which the commands work.
    ///
    /// - Parameters:
    ///   - present: the primary's versions, also those that can be undeleted.
    ///   - log: the primary's log of this model, the newest first.
    ///   - parted: the last revision that both sites have.
    ///   - skipped: the versions whose names do not have this site's files at the primary.
    func differences(from present: [ModelVersion], log: [ModelEvent], parted: Revision, skipped: Set<String>)
        -> [Difference]
    {
        let there = Dictionary(present.map { ($0.version, $0) }) { $1 }
        var found: [Difference] = []
        let shared = present.filter {
            $0.revision <= parted && $0.origin.movedLatest && !$0.retired && deleted[$0.version] == nil
                && !$0.isDeleted
        }
        for move in refs {
            if goesByRank, move.alias == Self.latest,
                shared.contains(where: { SiteOrphan.ranked(move.version ?? "", below: $0.version) })
            {
                continue
            }
            let target = move.version.flatMap { skipped.contains($0) ? nil : there[$0] }
            let last = log.first { $0.alias == move.alias }
            if let difference = difference(of: move, to: target, in: present, after: last) { found.append(difference) }
        }
        for own in versions where !skipped.contains(own.version) {
            guard let version = there[own.version], !version.retired || version.isDeleted else { continue }
            if version.isDeleted, !own.retired {
                found.append(difference(of: version, "is deleted at the primary, but was not here.", "undelete"))
            } else if !version.isDeleted, own.retired {
                found.append(difference(of: version, "was retired here.", "retire"))
            }
        }
        for (word, isFreed) in deleted.sorted(by: { $0.key < $1.key }) {
            guard let version = there[word], isFreed || !version.isDeleted else { continue }
            // The primary may have given the name to other files.
            guard version.revision <= parted || published.contains(where: { $0.root == version.root }) else { continue }
            var deletion = difference(of: version, "was deleted here.", "delete")
            if isFreed {
                deletion.sentence = "\(version.reference) was deleted for good here, but is NOT erased at the primary."
                (deletion.commands, deletion.isErasure) = (deletion.commands.map { $0 + " --now" }, true)
            }
            found.append(deletion)
        }
        let news = log.filter { $0.revision > parted && $0.cause != .import }
        var decided = Set(news.compactMap { $0.alias ?? $0.version })
        // Release 0.3.0 recorded no cause, and no move of `latest`.
        if news.contains(where: { $0.kind == .published && $0.cause == nil }) { decided.insert(Self.latest) }
        for place in found.indices where !found[place].isErasure {
            found[place].isDecided = decided.contains(found[place].word)
        }
        return found
    }

    private func difference(of version: ModelVersion, _ predicate: String, _ verb: String) -> Difference {
        Difference(
            word: version.version, sentence: "\(version.reference) \(predicate)",
            commands: ["holdfast model \(verb) \(version.reference)"])
    }

    /// - Parameter last: the last move of that ref at the primary.
    private func difference(
        of move: SiteOrphan.AliasMove, to target: ModelVersion?, in present: [ModelVersion], after last: ModelEvent?
    ) -> Difference? {
        let ref = move.alias
        let now = present.first { ref == Self.latest ? $0.isLatest : ($0.aliases + $0.tags).contains(ref) }
        let here = "\(name)@\(ref) " + (move.version.map { "named \($0) here" } ?? "was deleted here")
        guard move.version == nil || target?.isDeleted == false else {
            return Difference(word: ref, sentence: "\(here), but the primary has no such version with these files.")
        }
        guard now?.version != move.version else { return nil }
        var (commands, condition) = ([String](), now.map { "--if \($0.version)" } ?? "--if-absent")
        // A tag never moves.
        if let now, target == nil || move.isTag || now.tags.contains(ref) {
            commands.append("holdfast model alias delete \(name) \(ref) \(condition)")
            condition = "--if-absent"
        }
        if let target {
            let flag = move.isTag ? " --tag" : target.incomplete == nil ? "" : " --allow-incomplete"
            // After a move, the next rollback would return to the rejected version. No rollback goes to a Hub commit.
            let isUndone = move.isRollback && last?.kind == .aliasSet && last?.previous == target.version
            let rollsBack = isUndone && target.origin.parent == nil && now.map { deleted[$0.version] == nil } == true
            let words = rollsBack ? "rollback \(name) \(ref)" : "alias set \(name) \(ref) \(target.version)"
            commands.append("holdfast model \(words) \(condition)\(flag)")
        }
        let state = now.map { "names \($0.version)" } ?? "does not exist"
        let deploys = !move.isTag && target?.origin.parent != nil
        let warning = deploys ? " That was a Hub commit, and setting the ref also deploys it to followers." : ""
        return Difference(word: ref, sentence: "\(here), and \(state) at the primary.\(warning)", commands: commands)
    }
}
