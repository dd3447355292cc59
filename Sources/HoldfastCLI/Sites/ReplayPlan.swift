internal import Primitives
internal import Holdfast

/// What a replay has to repeat: the last state of everything that only this site had changed before its changes were
/// undone.
///
/// The site lists its orphans rewind by rewind. A site that had much to undo did it in several rewinds, and undid the
/// newest revisions first. So this plan reads the orphans from the newest to the oldest. The first change that it finds
/// for a key or a version is the last one that was made.
struct ReplayPlan {
    /// What is to be done with a key.
    enum KeyStep: Equatable {
        case put([UInt8])
        case delete
    }

    /// What is to be done with a version of a model.
    enum ModelStep: Equatable {
        case publish(ModelVersion)
        case delete
    }

    /// The changes that only this site had after the two sites parted.
    struct Branch {
        /// The last revision that both sites have. If the primary changed something after it, that stays as it is.
        fileprivate(set) var parted: Revision = 0
        /// The last state of each key.
        fileprivate(set) var keys: [Key: KeyStep] = [:]
        /// Ranges of keys that were deleted. A key that was written again afterwards is in `keys`.
        fileprivate(set) var cleared: [KeyScope] = []
        fileprivate(set) var models: [ModelReference: ModelStep] = [:]
        /// Each version as the branch has first shown it, also if it has deleted that version later.
        fileprivate(set) var firsts: [ModelReference: ModelVersion] = [:]
        /// The versions that this branch has retired, also if it has deleted them later.
        fileprivate(set) var retirements: Set<ModelReference> = []
        /// The last change of each alias.
        fileprivate(set) var aliases: [ModelReference: SiteOrphan.AliasMove] = [:]
        /// The versions and aliases that a later branch has changed. The later change wins, even if it needs no write at
        /// the primary.
        fileprivate(set) var overruled: Set<ModelReference> = []
        /// The models to which this branch has given an alias or a version `main` at any time.
        private var pinned: Set<String> = []

        /// Whether this branch changed a key.
        func decides(_ key: Key) -> Bool { keys[key] != nil || cleared.contains { $0.contains(key) } }

        /// The versions to bring. A parent comes before its children, also if it was retired or undeleted after them.
        var published: [ModelVersion] {
            func place(_ model: ModelVersion) -> (Revision, String) {
                ((firsts[model.reference] ?? model).revision, model.version)
            }
            return models.values.compactMap { if case .publish(let model) = $0 { model } else { nil } }
                .sorted { place($0) < place($1) }
        }

        /// By the model, that one of these versions which was `main` or `latest` here in the end.
        func choices(among versions: [ModelVersion]) -> [String: ModelReference] {
            let (all, asked) = (Dictionary(grouping: published, by: \.name), Set(versions.map(\.reference)))
            return all.compactMapValues { own in
                (own.filter { $0.version == main(of: $0.name) } + [own.latest].compactMap { $0 })
                    .map(\.reference).first(where: asked.contains)
            }
        }

        /// The pushed versions that must wait for this branch's last `main`, because they may never have been `main`
        /// themselves. These are all of such a model, except that version and its ancestors.
        var behindMain: Set<ModelReference> {
            var (names, leaders) = (pinned, [String: ModelVersion]())
            for model in firsts.values.sorted(by: { $0.revision < $1.revision }) where [model].latest != nil {
                let leader = [leaders[model.name] ?? model, model].latest ?? model
                leaders[model.name] = leader
                // A higher version has hidden this one, and will not hide it at the primary.
                if leader != model, models[leader.reference] != .publish(leader) { names.insert(model.name) }
            }
            var shown = Set<ModelReference>()
            for (name, own) in Dictionary(grouping: published, by: \.name) where names.contains(name) {
                var next = ModelReference(name: name, version: main(of: name) ?? own.latest?.version)
                while let model = firsts[next], shown.insert(next).inserted {
                    next.version = model.labels[Resolver.parentLabel]
                }
            }
            return Set(firsts.filter { names.contains($0.name) && $1.fetchedCommit == nil }.keys).subtracting(shown)
        }

        /// Whether a version may have been `main` here in the end.
        func mayServe(_ version: ModelVersion) -> Bool { !version.retired || main(of: version.name) == version.version }

        /// The version that this branch has left as `main`, by an alias or by its name; nil if there is none.
        func main(of name: String) -> String? {
            let main = ModelReference(name: name, version: Resolver.main)
            return if case .publish = models[main] { Resolver.main } else { aliases[main]?.version }
        }

        /// The versions of a model that were deleted or retired at the primary since the sites parted. Deleting a Hub tag
        /// withdraws no files that another version still has.
        func withdrawn(among versions: [ModelVersion], _ events: [ModelEvent]) -> [ModelVersion] {
            let deleted = Set(events.filter { $0.revision > parted && $0.kind == .deleted }.map(\.version))
            let live = Set(versions.filter { !$0.isDeleted && !$0.retired }.map(\.root))
            return versions.filter {
                guard !$0.isPartial, $0.resolvable.tag == nil || $0.retired || !live.contains($0.root) else {
                    return false
                }
                return $0.isDeleted ? deleted.contains($0.version) : $0.retired && $0.retiredRevision ?? .max > parted
            }
        }

        /// The primary's latest version, if it was published or undeleted since the sites parted, and not by this branch.
        /// Fetched versions are ignored, because any reader can cause a fetch.
        ///
        /// - Parameter lacking: versions of this branch that the replay cannot have brought yet.
        func newLatest(of name: String, lacking: Set<ModelReference> = [], at store: Store) async throws(HoldfastError)
            -> ModelVersion?
        {
            let others = try await store.storedVersions(of: name).filter {
                if case .publish(let own) = models[$0.reference] {
                    own.root != $0.root || lacking.contains($0.reference)
                } else {
                    true
                }
            }
            guard let latest = others.latest, !latest.isFetched else { return nil }
            if latest.revision > parted { return latest }
            let isBack = try await store.log(of: name).contains {
                $0.revision > parted && $0.kind == .undeleted && $0.version == latest.version
            }
            return isBack ? latest : nil
        }

        /// Takes a revision that is older than all that were taken before.
        fileprivate mutating func take(_ orphan: SiteOrphan) {
            parted = orphan.previous
            for change in orphan.changes.reversed() {
                switch change {
                case .put(let key, let value): if !decides(key) { keys[key] = .put(value) }
                case .delete(.key(let key)): if !decides(key) { keys[key] = .delete }
                case .delete(let scope): cleared.append(scope)
                case .published(let model):
                    take(.publish(model), model.name, model.version)
                    firsts[model.reference] = model
                    if model.retired { retirements.insert(model.reference) }
                    if model.version == Resolver.main { pinned.insert(model.name) }
                case .deleted(let name, let version): take(.delete, name, version)
                case .alias(let move):
                    let reference = ModelReference(name: move.name, version: move.alias)
                    if aliases[reference] == nil { aliases[reference] = move }
                    if move.alias == Resolver.main, move.version != nil { pinned.insert(move.name) }
                // See `AccessReplay`.
                case .token, .role, .rule: break
                }
            }
        }

        private mutating func take(_ step: ModelStep, _ name: String, _ version: String) {
            let reference = ModelReference(name: name, version: version)
            if models[reference] == nil { models[reference] = step }
        }
    }

    /// The branches, in the order in which the sites parted.
    private(set) var branches: [Branch] = []
    /// The orphans of the rewind that is being read, ascending.
    private var orphans: [SiteOrphan] = []

    /// An empty plan. Give it the orphans in the order in which the site lists them.
    init() {}

    /// Takes the next orphan of the list.
    mutating func add(_ orphan: SiteOrphan) {
        if let last = orphans.last, last.rewind != orphan.rewind { finish() }
        orphans.append(orphan)
    }

    /// Ends the plan: there are no more orphans.
    mutating func finish() {
        guard let newest = orphans.last else { return }
        // If a rewind begins where the one before it stopped, both belong to the same return of the site.
        if branches.last?.parted != newest.revision { branches.append(Branch()) }
        for orphan in orphans.reversed() { branches[branches.count - 1].take(orphan) }
        orphans = []
        let last = branches[branches.count - 1]
        for place in branches.indices.dropLast() {
            branches[place].overruled.formUnion(Array(last.models.keys) + last.aliases.keys)
        }
    }
}
