internal import Holdfast
internal import Primitives

/// One model as this site has left it and as the primary has it, and what each has changed since they parted.
struct DivergedModel {
    /// One difference that a replay should remove. Each case has the name of a version or an alias.
    enum Step: Hashable {
        /// Pushes or undeletes a version.
        case bring(String)
        case retire(String)
        case delete(String)
        /// Sets or deletes an alias.
        case alias(String)

        var word: String {
            switch self {
            case .bring(let word), .retire(let word), .delete(let word), .alias(let word): word
            }
        }
    }

    /// Names of versions and of aliases.
    struct Items {
        var versions: Set<String> = []
        var aliases: Set<String> = []

        mutating func insert(_ change: ModelState.Change) {
            switch change {
            case .version(let version): versions.insert(version.version)
            case .alias(let alias, _): aliases.insert(alias)
            }
        }
    }

    let name: String
    /// The last revision that both sites have.
    let parted: Revision
    /// The old and new names of this model, if this site has moved it. Otherwise it is empty.
    var family: Set<String> = []
    private(set) var own: ModelState
    private(set) var theirs = ModelState([], aliases: [:])
    private(set) var ownChanges = Items()
    /// The work of an earlier replay looks like the primary's, and counts. That of this run does not.
    private(set) var theirChanges = Items()
    /// The versions that the primary has deleted or retired.
    private(set) var withdrawn: Set<String> = []
    /// The names that the orphans of a later failover have changed. They win, even if they needed no write.
    let overruled: Set<String>
    /// The versions that those orphans have published and withdrawn, in any model. The primary may never hear of them.
    let laterWithdrawn: [ModelVersion]
    /// The versions that this site has published.
    private(set) var made: Set<String> = []
    /// The versions that have been `latest` here.
    private(set) var formerLatest: Set<String?> = []
    /// The version that each of this site's commits and tags was made from.
    private(set) var parents: [String: String] = [:]
    /// What this run has done, and what it has written to for that.
    private(set) var done: Set<Step> = []
    private var written = Items()
    /// Counts the reads that found a concurrent change to `main` or to a version.
    private(set) var surprises = 0

    /// - Parameters:
    ///   - history: this site's changes, oldest first.
    ///   - versions: all that the primary ever had.
    ///   - events: the primary's log, newest first. It must be read after the versions.
    init(
        _ name: String, parted: Revision, history: [SiteOrphan.Change], overruled: Set<String> = [],
        laterWithdrawn: [ModelVersion] = [], versions: [ModelVersion], events: [ModelEvent]
    ) {
        (self.name, self.parted, self.overruled, self.laterWithdrawn) = (name, parted, overruled, laterWithdrawn)
        own = Self.state(at: parted, versions, events)
        for change in history { take(change) }
        see(versions, events)
        if theirChoices.isEmpty { surprises = 0 }
    }

    private static func state(at revision: Revision, _ versions: [ModelVersion], _ events: [ModelEvent]) -> ModelState {
        var (aliases, wasDeleted) = (versions.aliases, [String: Bool]())
        for event in events where event.revision > revision {
            if let alias = event.alias {
                aliases[alias] = event.previous
            } else if let word = event.version {
                wasDeleted[word] = event.kind == .undeleted
            }
        }
        let shared = versions.filter { $0.revision <= revision }.map {
            $0.with(isDeleted: wasDeleted[$0.version], retired: $0.retired && $0.retiredRevision ?? 0 <= revision)
        }
        return ModelState(shared, aliases: aliases)
    }

    private mutating func take(_ orphaned: SiteOrphan.Change) {
        let change: ModelState.Change
        switch orphaned {
        case .published(let version):
            let known = own.versions[version.version]
            // Commits of release 0.2.0 have no label for their parent.
            let word = version.labels[Resolver.parentLabel] ?? (version.isCommit && known == nil ? own.heads.main : nil)
            if let parent = word.flatMap({ own.versions[$0] }), parent.revision < known?.revision ?? .max {
                parents[version.version] = parent.version
            }
            if known == nil { made.insert(version.version) }
            change = .version(version)
        case .deleted(_, let word):
            guard let version = own.versions[word] else { return }
            change = .version(version.with(isDeleted: true))
        case .alias(let move): change = .alias(move.alias, move.version)
        case .put, .delete, .token, .role, .rule: return
        }
        own.apply(change)
        ownChanges.insert(change)
        formerLatest.insert(own.heads.latest)
    }

    /// Takes a new look at the primary.
    mutating func see(_ versions: [ModelVersion], _ events: [ModelEvent]) {
        for event in events where event.revision > parted {
            if let alias = event.alias {
                if !written.aliases.contains(alias) { theirChanges.aliases.insert(alias) }
            } else if let word = event.version, !written.versions.contains(word) {
                theirChanges.versions.insert(word)
            }
        }
        let now = ModelState(versions, aliases: versions.aliases)
        let isSurprise = versions.contains { version in
            guard let expected = theirs.versions[version.version] else { return version.isOnMain && !version.isFetched }
            return (expected.isDeleted, expected.retired) != (version.isDeleted, version.retired)
        }
        if isSurprise || now.heads.pin != theirs.heads.pin { surprises += 1 }
        theirChanges.aliases.formUnion(written.aliases.filter { now.aliases[$0] != theirs.aliases[$0] })
        for version in versions {
            let word = version.version
            if written.versions.contains(word), let expected = theirs.versions[word] {
                guard (expected.isDeleted, expected.retired) != (version.isDeleted, version.retired) else { continue }
                theirChanges.versions.insert(word)
            }
            // The log has no retirements. A primary of release 0.2.0 does not say when they were.
            // A version that has arrived retired was never served.
            let isRetired = version.retired && version.retiredRevision ?? .max > max(parted, version.revision)
            if version.isDeleted ? theirChanges.versions.contains(word) : isRetired {
                withdrawn.insert(word)
            } else {
                withdrawn.remove(word)
            }
        }
        theirs = now
    }

    /// The versions that this site has changed, in the order of their publication.
    var ownVersions: [ModelVersion] {
        ownChanges.versions.compactMap { own.versions[$0] }.sorted { $0.revision < $1.revision }
    }

    /// What the primary lacks of this site's last state, in the order that usually works.
    var differences: [Step] {
        var (new, going, files) = ([Step](), [Step](), [Step]())
        for version in ownVersions {
            let word = version.version
            guard version.isDeleted || theirs.has(version) else {
                new.append(.bring(word))
                continue
            }
            guard let there = theirs.versions[word] else { continue }
            if version.retired, !there.retired, there.root == version.root, !there.isFreed {
                going.append(.retire(word))
            }
            guard version.isDeleted, !there.isDeleted else { continue }
            if there.isSingleFile { files.append(.delete(word)) } else { going.append(.delete(word)) }
        }
        // The number of aliases is limited, so their deletions come first.
        let aliases = ownChanges.aliases.filter { own.aliases[$0] != theirs.aliases[$0] }
            .sorted { (own.aliases[$0] ?? "", $0) < (own.aliases[$1] ?? "", $1) }
        return (new + aliases.map(Step.alias) + going + files).filter { !done.contains($0) }
    }

    /// The writes of a step, if the primary is in this state.
    func changes(for step: Step, in state: ModelState) -> [ModelState.Change] {
        let (here, there) = (own.versions[step.word], state.versions[step.word])
        let versions: [ModelVersion?]
        switch step {
        case .alias(let alias): return [.alias(alias, own.aliases[alias])]
        case .retire: versions = [there?.with(retired: true)]
        case .delete: versions = [there?.with(isDeleted: true)]
        case .bring:
            let back = there?.with(isDeleted: false)
            versions = [
                here.flatMap(state.rival)?.with(isDeleted: true), back ?? here,
                here?.retired == true && there?.retired == false ? back?.with(retired: true) : nil,
            ]
        }
        return versions.compactMap { $0.map(ModelState.Change.version) }
    }

    /// Notes that the primary has accepted a step.
    mutating func finish(_ step: Step) {
        for change in changes(for: step, in: theirs) {
            if case .version(let version) = change, version.isDeleted { done.insert(.delete(version.version)) }
            theirs.apply(change)
            written.insert(change)
        }
        done.insert(step)
    }
}

extension ModelVersion {
    var isFreed: Bool { isDeleted && freedAfterMilliseconds == nil }
}

extension [ModelVersion] {
    fileprivate var aliases: [String: String] {
        Dictionary(flatMap { version in version.aliases.map { ($0, version.version) } }) { $1 }
    }
}
