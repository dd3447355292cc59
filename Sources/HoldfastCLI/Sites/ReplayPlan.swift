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
        /// The revisions that have changed models, newest first.
        private var modelChanges: [SiteOrphan] = []

        /// The last state of each model.
        var models: [String: OrphanedModel] { OrphanedModel.all(in: modelChanges.reversed()) }

        /// Whether this branch changed a key.
        func decides(_ key: Key) -> Bool { keys[key] != nil || cleared.contains { $0.contains(key) } }

        /// Takes a revision that is older than all that were taken before.
        fileprivate mutating func take(_ orphan: SiteOrphan) {
            parted = orphan.previous
            var changesModel = false
            for change in orphan.changes.reversed() {
                switch change {
                case .put(let key, let value): if !decides(key) { keys[key] = .put(value) }
                case .delete(.key(let key)): if !decides(key) { keys[key] = .delete }
                case .delete(let scope): cleared.append(scope)
                case .published, .deleted, .alias: changesModel = true
                // See `AccessReplay`.
                case .token, .role, .rule: break
                }
            }
            if changesModel { modelChanges.append(orphan) }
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
    }
}
