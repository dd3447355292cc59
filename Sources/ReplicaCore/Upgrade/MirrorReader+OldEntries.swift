internal import Primitives

// Up to release 0.3.0, a mirrored model had no record. The labels and the order of its entries said the same.
extension MirrorReader {
    /// The record in which every revision means the commit that it meant then.
    static func oldRecord<Rows: RowReader & ~Copyable>(of name: String, at point: ReadPoint, rows: borrowing Rows)
        throws(RowError) -> MirrorRecord
    {
        let all = try withoutFiles(name, at: point, rows: rows).filter { $0.fetched != nil }
            .sorted { $0.publishedRevision < $1.publishedRevision }
        var record = MirrorRecord()
        guard !all.isEmpty else { return record }
        let entries = all.filter { !$0.record.isDeleted && $0.origin.kind == .cache }
        // A commit from a backup knows an older name than a listing does.
        let named = all.filter { $0.fetched?.upstreamName != nil }
        record.upstreamName = (named.last { $0.origin.kind == .cache } ?? named.last)?.fetched?.upstreamName
        record.sameAs = entries.compactMap { $0.fetched?.sameAs }.last
        record.addOldRefs(among: all.map(\.resolvable))
        let listings = entries.filter { $0.isListing && $0.fetched?.upstreamName != nil }
        let main = record.ref(for: HubRevision.main)?.commit
        let described = listings.last { $0.origin.commit == main } ?? listings.last
        record.card = MirrorRecord.card(in: described?.record.notes.labels ?? [:])
        // That release promised to keep what it had fetched.
        if entries.contains(where: { $0.isListing && $0.record.origin == nil }) { record.pins[MirrorRecord.whole] = [] }
        let wrong = KeySelector.prefix(ModelName.key(name, MirrorRecord.wrongBytesPrefix))
        for entry in try ModelReader.models(wrong, at: point, rows: rows) where entry.name == name {
            record.takeOldEntry(entry.version, of: name, labels: entry.record.notes.labels, at: 0)
        }
        return record
    }
}

extension MirrorRecord {
    fileprivate static let wrongBytesPrefix = filePrefix + "bad-"

    /// Takes what a gateway of release 0.3.0 says with a new entry.
    mutating func takeOldEntry(_ entry: String, of name: String, labels: [String: String], at now: UInt64) {
        guard let fetched = FetchedVersion(name: name, version: entry, labels: labels) else { return }
        if let other = fetched.sameAs { sameAs = other }
        if let own = fetched.upstreamName { (upstreamName, card) = (own, Self.card(in: labels)) }
        if let revision = fetched.revision, !revision.isEmpty, revision != fetched.commit {
            take(.point(revision: revision, commit: fetched.commit, askedAt: now), at: now)
        }
        let parts = entry.dropFirst(Self.wrongBytesPrefix.count).split(separator: ".")
        if entry.hasPrefix(Self.wrongBytesPrefix), parts.count == 2, let day = UInt64(parts[1]) {
            take(.wrongBytes(key: String(parts[0]), day: day), at: now)
        }
    }

    fileprivate static func card(in labels: [String: String]) -> [String: String] {
        labels.filter { ["hf-task", "hf-library"].contains($0.key) || $0.key.hasPrefix("hf-tags-") }
    }

    fileprivate mutating func addOldRefs(among all: [Resolver.Version]) {
        let whole = Set(all.filter { !$0.isDeleted && $0.fetched?.isPartial == false }.map(\.fetched?.commit))
        let listings = all.filter { !$0.isDeleted && $0.fetched.map { $0.revision ?? $0.commit != $0.commit } == true }
        var groups = Dictionary(grouping: listings) { HubRevision.word(of: $0.fetched?.revision ?? "") }
        // `main` also meant a whole commit that has no listing.
        (groups[""], groups[HubRevision.main]) = (nil, all)
        for (word, group) in groups.sorted(by: { $0.key < $1.key }) {
            var own = MirrorRecord()
            let others = word.hasPrefix("refs/") ? [] : [HubRevision.tagPrefix + word, HubRevision.branchPrefix + word]
            let asked = Set(group.compactMap(\.fetched?.revision))
            let spellings = ([word] + others).filter { HubRevision.spelling(of: $0) == $0 }
            // A spelling that nobody has asked for gets a ref only if the others do not give its commit.
            for spelling in spellings.filter(asked.contains) + spellings.filter({ !asked.contains($0) }) {
                guard case .upstream(let kept) = Resolver.meaning(of: spelling, among: group) else {
                    continue
                }
                let commits = kept.compactMap { group[$0].fetched?.commit }
                let served = Array(commits.prefix((commits.firstIndex { whole.contains($0) } ?? commits.count) + 1))
                guard let commit = commits.first, asked.contains(spelling) || own.ref(for: spelling)?.served != served
                else { continue }
                own.refs.append(Ref(revision: spelling, commit: commit, served: served, movedAt: 0))
            }
            refs += own.refs
        }
    }
}
