internal import Holdfast

/// What a replay has to repeat: the last state of everything that only this site had changed before its changes were
/// undone.
///
/// The site lists its orphans rewind by rewind. A site that had much to undo did it in several rewinds, and undid the
/// newest revisions first. So this plan reads the orphans from the newest to the oldest. The first change that it finds
/// for a key is the last one that was made.
struct ReplayPlan {
    /// What is to be done with a key.
    enum KeyStep: Equatable {
        case put([UInt8])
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
        /// The changes to the versions and aliases of each model, newest first.
        fileprivate(set) var histories: [String: [SiteOrphan.Change]] = [:]
        /// For each model, the versions and aliases that this branch has changed, and those that a later one has.
        fileprivate var words: [String: Set<String>] = [:]
        fileprivate(set) var overruled: [String: Set<String>] = [:]
        /// The versions that later branches have published and withdrawn.
        fileprivate(set) var laterWithdrawn: [ModelVersion] = []

        /// Whether this branch changed a key.
        func decides(_ key: Key) -> Bool { keys[key] != nil || cleared.contains { $0.contains(key) } }

        /// Takes a revision that is older than all that were taken before.
        fileprivate mutating func take(_ orphan: SiteOrphan) {
            parted = orphan.previous
            for change in orphan.changes.reversed() {
                switch change {
                case .put(let key, let value): if !decides(key) { keys[key] = .put(value) }
                case .delete(.key(let key)): if !decides(key) { keys[key] = .delete }
                case .delete(let scope): cleared.append(scope)
                case .published(let model): take(change, of: model.version, in: model.name)
                case .deleted(let name, let version): take(change, of: version, in: name)
                case .alias(let move): take(change, of: move.alias, in: move.name)
                // See `AccessReplay`.
                case .token, .role, .rule: break
                }
            }
        }

        private mutating func take(_ change: SiteOrphan.Change, of word: String, in name: String) {
            histories[name, default: []].append(change)
            words[name, default: []].insert(word)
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
            branches[place].overruled.merge(last.words) { $0.union($1) }
            branches[place].laterWithdrawn += last.histories.values.flatMap(Self.withdrawn)
        }
    }

    /// The versions that a history has published, and then deleted or retired.
    private static func withdrawn(in history: [SiteOrphan.Change]) -> [ModelVersion] {
        var versions: [String: ModelVersion] = [:]
        for change in history.reversed() {
            if case .published(let version) = change, !version.isSingleFile { versions[version.version] = version }
            if case .deleted(_, let word) = change { versions[word]?.isDeleted = true }
        }
        let visible = Set(versions.values.filter { !$0.isDeleted && !$0.retired }.map(\.root))
        return versions.values.filter { $0.withdrawsFiles(beside: visible) }
    }
}
