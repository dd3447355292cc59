internal import Primitives

// Up to feature version 5, `latest` was the highest version, and labels made some versions tags, commits of branches or
// fetched files. This file reads such a model, and migrates it.
//
// A model is migrated in the revision of its first change, by storing format 2 of its `RefTable`. So the migration
// reaches the standby and the archive with that change, and a rewind or a restore takes both back together.
extension Applier {
    /// As `ReplicatedState.hasRefs`.
    var hasRefs: Bool { featureVersion >= FeatureVersion.sixth && !awaitsOtherSite }

    /// Puts off the migration until the other site, if there is one, can follow it.
    mutating func awaitOtherSite(_ group: inout ApplyGroup) {
        guard site.peer != nil else { return }
        awaitsOtherSite = true
        group.overlay.put(RowKey.awaitsOtherSite, [1])
    }

    mutating func beginRefs(_ group: inout ApplyGroup) {
        guard awaitsOtherSite else { return }
        awaitsOtherSite = false
        group.overlay.delete(RowKey.awaitsOtherSite)
    }

    /// Begins the refs because the primary sends a migrated table, or refuses it as a member of release 0.3.0 does.
    mutating func acceptRefs(_ group: inout ApplyGroup) -> Refusal? {
        guard featureVersion >= FeatureVersion.sixth else {
            return Refusal(.unavailable, "The primary uses feature version 6. Upgrade all nodes of this site.")
        }
        beginRefs(&group)
        return nil
    }

    /// The table in which every name means what it means now.
    func migrated(_ old: RefTable, of name: String, _ group: inout ApplyGroup) throws(RowError) -> RefTable {
        var table = old
        let latest = try ModelReader.highest(of: name, bytesMax: .max, at: readPoint, rows: group.overlay)?.version
        table.since = nextRevision
        table.latest = RefTable.Latest(version: latest, served: latest, inherited: latest)
        let all = try ModelReader.versions(of: name, at: readPoint, rows: group.overlay)
        let visible = all.filter { !$0.record.isDeleted }
        let words = Set(visible.map(\.version))
        // As in release 0.3.0, a version's own name comes first, and then the last version with that tag.
        table.add(
            visible.reversed().compactMap { version in
                guard let tag = version.oldTag, tag == version.version || !words.contains(tag) else { return nil }
                return RefTable.Ref(name: tag, version: version.version, isTag: true)
            })
        let trash = all.filter { $0.record.state == .deleted }.sorted { $0.modRevision < $1.modRevision }
        let tags: [RefTable.Ref] = trash.compactMap { version in
            version.oldTag.map { .init(name: $0, version: version.version, isTag: true) }
        }
        table.dropped =
            tags.suffix(Limits.tagsMax) + (try aliases(droppedWith: trash, &group)).suffix(Limits.aliasesMax)
        return table
    }

    /// The aliases that were deleted with these versions, and that nobody has used since.
    ///
    /// - Parameter trash: the one that was deleted first comes first.
    private func aliases(
        droppedWith trash: [StoredVersion], _ group: inout ApplyGroup
    ) throws(RowError) -> [RefTable.Ref] {
        guard let first = trash.first else { return [] }
        let deletions = Dictionary(trash.map { ($0.version, $0.modRevision) }) { $1 }
        var (dropped, place) = ([RefTable.Ref](), ModelLog.Place?.some(.init(revision: first.modRevision)))
        while let after = place {
            let page = try ModelLog.entries(
                of: first.name, after: after, .ascending, limit: 1_024, at: readPoint, rows: group.overlay)
            for entry in page.entries {
                guard let alias = entry.alias else { continue }
                dropped.removeAll { $0.name == alias }
                if entry.kind == .aliasDeleted, let version = entry.previous, deletions[version] == entry.revision {
                    dropped.append(RefTable.Ref(name: alias, version: version))
                }
            }
            place = page.more ? page.entries.last?.place : nil
        }
        return dropped
    }

    /// The line of `latest` from before the migration, as of the revision that is being made.
    func oldLine(of name: String, migratedAt since: UInt64, _ group: inout ApplyGroup) throws(RowError) -> OldLine {
        group.overlay.settle()
        let query = RangeQuery(.prefix(ModelName.keys(of: name)), space: .system)
        var (allowance, line) = (RowAllowance(.max, at: readPoint), OldLine())
        // The first revision of the row counts, also for a version that has come back since.
        for kv in try read(query, bytesMax: .max, &allowance, &group).kvs where kv.createRevision < since {
            var version = try ModelReader.model(kv)
            guard version.name == name else { continue }
            version.publishedRevision = kv.createRevision
            line.all.append(version.resolvable)
        }
        return line
    }
}

/// The versions of a model from before its migration, in the order in which release 0.3.0 made them `latest`.
struct OldLine {
    fileprivate var all: [Resolver.Version] = []

    private var pushes: [Resolver.Version] { all.filter { $0.fetched == nil && $0.ref == nil } }

    /// The pushes that outrank a version, the highest first. They were deleted while that one was `latest`.
    func pushes(above word: String?) -> [String] {
        let isPush = pushes.contains { $0.word == word }
        return pushes.map(\.word).filter { !isPush || ModelName.precedes(word ?? "", $0) }.sorted {
            ModelName.precedes($1, $0)
        }
    }

    /// The visible versions to which `latest` goes back from this one, the highest first.
    ///
    /// - Parameter onlyIfOnceLatest: leaves out a push that came after a higher one.
    func versions(behind word: String?, onlyIfOnceLatest: Bool) -> some Sequence<String> {
        var (rest, skipped, highest) = (all, Set<String>(), String?.none)
        for push in pushes.sorted(by: { $0.order < $1.order }) where onlyIfOnceLatest {
            if highest.map({ ModelName.precedes(push.word, $0) }) == true {
                skipped.insert(push.word)
            } else {
                highest = push.word
            }
        }
        let from = all.first { $0.word == word }
        rest.removeAll { other in
            guard let from else { return skipped.contains(other.word) }
            guard other.fetched == nil else { return other.word == from.word }
            return from.fetched != nil || !ModelName.precedes(other.word, from.word) || skipped.contains(other.word)
        }
        return sequence(state: rest) { rest in
            Resolver.latest(among: rest, precedes: ModelName.precedes).map { rest.remove(at: $0).word }
        }
    }
}

extension ModelReader {
    /// What `Resolver.latest` names; nil if there is no such version, or if `bytesMax` of versions do not show which.
    static func highest<Rows: RowReader & ~Copyable>(
        of name: String, bytesMax: Int, at point: ReadPoint, rows: borrowing Rows
    ) throws(RowError) -> StoredVersion? {
        let features = try featureVersion(rows: rows)
        let order = VersionOrder(featureVersion: features)
        // Whole numbers rank above all others, and so do their keys: usually the first one found is the answer.
        for limit: UInt64 in [1, 64, 0] {
            let query = RangeQuery(.prefix(ModelName.keys(of: name)), space: .system, limit: limit, order: .descending)
            let page = try History.read(query, at: point, bytesMax: bytesMax, rows: rows)
            let own = try page.kvs.map(model).filter { $0.name == name }
            // Commands resolve `latest`, so a member ignores what the others may not know.
            let known = own.map { version in
                var known = version.resolvable
                if features < FeatureVersion.fourth { (known.fetched, known.isRetired) = (nil, false) }
                if features < FeatureVersion.fifth {
                    (known.ref, known.isDeleted) = (nil, known.isDeleted || known.isRetired)
                    known.fetched?.rankOnMain = nil
                }
                if features < FeatureVersion.fifth, known.fetched?.isPartial == true {
                    (known.fetched, known.isDeleted) = (nil, true)
                }
                return known
            }
            let highest = Resolver.latest(among: known, precedes: order.precedes).map { own[$0] }
            if !page.more || highest.flatMap({ ModelName.wholeNumber($0.version) }) != nil { return highest }
        }
        return nil
    }
}

extension VersionOrigin {
    /// What the labels of a version in format 1 say.
    package init(name: String, version: String, labels: [String: String], isRetired: Bool) {
        if let fetched = FetchedVersion(name: name, version: version, labels: labels) {
            self.init(fetched.isPartial ? .cache : .upstream, commit: fetched.commit)
            return
        }
        self.init(
            labels[Resolver.refLabel] == nil ? .push : .branch, author: labels[Resolver.authorLabel] ?? "",
            parent: labels[Resolver.parentLabel].map { Names.isWord($0) ? $0 : "" })
        movedLatest = kind == .push && !isRetired
    }
}

extension Placement {
    /// What a publish without a placement means. It comes from a client of release 0.3.0, or was proposed just before the
    /// migration began.
    ///
    /// - Parameter time: set for a version that comes back from a bucket.
    init(ofOld wanted: Publication, as version: String, firstAt time: UInt64?, after latest: StoredVersion?) {
        let origin = VersionOrigin(
            name: wanted.name, version: version, labels: wanted.notes.labels, isRetired: wanted.marks.isRetired)
        if time != nil {
            self.init(importing: origin, publishedAt: time)
        } else {
            self.init(adding: origin)
            // Such a client cannot ask to leave `latest` alone. It relies on the order of names for a fix to an old line.
            let isLower = latest.map { $0.origin.kind == .push && ModelName.precedes(version, $0.version) } == true
            if origin.movedLatest, !isLower || origin.parent != nil { ref = RefTable.latest }
        }
    }
}

extension StoredVersion {
    /// Nil for a version that was pushed.
    package var fetched: FetchedVersion? { FetchedVersion(name: name, version: version, labels: record.notes.labels) }

    /// What the `Resolver` needs to find `latest`.
    var resolvable: Resolver.Version {
        Resolver.Version(
            name: name, word: version, labels: record.notes.labels, order: publishedRevision,
            isDeleted: record.isDeleted, isRetired: record.isRetired)
    }

    /// The tag as which a Hub client has published it, up to feature version 5.
    package var oldTag: String? { record.origin == nil ? resolvable.tag.flatMap { Names.isWord($0) ? $0 : nil } : nil }
}

extension Refusal {
    /// The refusal of what needs `ReplicatedState.hasRefs`. A new cluster gets there within a moment, so callers try again.
    package static let refsWait = Refusal(
        .unavailable,
        "This needs feature version 6 at both sites, so nothing was changed. Upgrade all nodes first: holdfast cluster status"
    )
}
