internal import Primitives

/// What `latest` and a revision meant up to release 0.3.0, when labels and the order of names decided that.
///
/// The state machine follows these rules for a model that has no refs yet, and the migration makes the refs from them.
/// Readers of that time's backups, bucket records and cache entries use them too, and so does `latest-corrected`.
///
/// Invariants:
/// 1. A fetched commit is `latest` only if the upstream's `main` has named it, and only while nothing pushed is visible.
/// 2. Tags, and branches other than `main`, never move `latest`.
package enum Resolver {
    /// The label of a version that a Hub client has made for a branch or a tag, such as `refs/heads/dev`. A fetched
    /// commit of another branch gets it when it leaves its listings behind.
    package static let refLabel = "holdfast.ref"
    /// The label that names the version which a commit follows. Without it, a commit follows the previous one of `main`.
    package static let parentLabel = "holdfast.parent"
    /// The label with the name of the token that has committed a version through the Hub API.
    package static let authorLabel = "hf-author"
    /// `v1.0` and this and a number sort behind `v1.0`, and before `v1.0-fp16`, `v1.0.1` and `v1.1`.
    package static let versionInfix = "-0.hub."

    /// What counts of one version.
    package struct Version: Sendable {
        package var word: String
        package var fetched: FetchedVersion?
        /// The value of `refLabel`.
        package var ref: String?
        /// Higher for a version that was published later.
        package var order: UInt64
        package var isDeleted: Bool
        package var isRetired: Bool

        package init(
            name: String, word: String, labels: [String: String], order: UInt64, isDeleted: Bool, isRetired: Bool
        ) {
            fetched = FetchedVersion(name: name, version: word, labels: labels)
            (self.word, ref, self.order) = (word, labels[refLabel], order)
            (self.isDeleted, self.isRetired) = (isDeleted, isRetired)
        }

        /// The tag as which a Hub client has made it.
        package var tag: String? {
            ref.flatMap {
                fetched == nil && $0.hasPrefix(HubRevision.tagPrefix)
                    ? String($0.dropFirst(HubRevision.tagPrefix.count)) : nil
            }
        }
    }

    // MARK: Revisions

    /// The index of the version that `latest` names among all versions of one model, deleted listings included.
    ///
    /// A whole commit that came without a listing was put there on purpose, such as from a backup. Unless it has a `ref`,
    /// it ranks below all that `main` has named, by `FetchedVersion.rankOnMain` or else by its date.
    ///
    /// - Parameter precedes: the order of the names of pushed versions.
    package static func latest(among all: [Version], precedes: (String, String) -> Bool) -> Int? {
        let visible = all.indices.filter { !all[$0].isDeleted && !all[$0].isRetired }
        let pushed = visible.filter { all[$0].fetched == nil && all[$0].ref == nil }
        guard pushed.isEmpty else { return pushed.max { precedes(all[$0].word, all[$1].word) } }
        let listings = Dictionary(grouping: all.filter { $0.fetched?.revision != nil }) { $0.fetched?.commit }
        // A commit has several copies if it was deleted, fetched again and undeleted.
        let copies = Dictionary(grouping: all.filter { $0.fetched?.isPartial == false }) { $0.fetched?.commit }
        let retired = Set(
            all.filter { $0.isRetired && !$0.isDeleted && $0.fetched?.isPartial == false }.map(\.fetched?.commit))
        return visible.compactMap { index -> (index: Int, rank: (UInt64, String, UInt64))? in
            let version = all[index]
            guard let fetched = version.fetched, !fetched.isPartial, !retired.contains(fetched.commit) else {
                return nil
            }
            let own = listings[fetched.commit] ?? []
            let earlier = own.filter { $0.order < version.order }
            // A deleted listing counts only for a commit that was undeleted without its listings.
            let isBare = !earlier.isEmpty && earlier.allSatisfy(\.isDeleted) && version.ref == nil
            // Later ones may belong to another copy.
            let end: UInt64 = !isBare ? 0 : copies[fetched.commit]?.count == 1 ? .max : version.order
            let named = own.filter { $0.fetched?.revision == HubRevision.main && (!$0.isDeleted || $0.order < end) }
                .map(\.order)
                .max()
            guard named != nil || fetched.rankOnMain != nil || version.ref == nil && earlier.isEmpty else { return nil }
            return (index, (named ?? 0, fetched.rankOnMain ?? fetched.date, version.order))
        }.max { $0.rank < $1.rank }?.index
    }

    /// What a revision of the Hub means. Versions are given by their indexes.
    package enum Meaning: Sendable, Equatable {
        /// A version, or the listing of a commit.
        case version(Int)
        /// The upstream decides. `kept` has what it named before, newest first, with one version for each commit.
        case upstream(kept: [Int])
    }

    /// The parts around the last `versionInfix` of a version's name, if a whole number follows it.
    package static func numbered(_ word: String) -> (stem: String, number: UInt64)? {
        let digits = String(word.reversed().prefix { $0 != "." }.reversed())
        guard word.hasSuffix(versionInfix + digits), digits.count <= 18, let number = UInt64(digits),
            String(number) == digits
        else { return nil }
        return (String(word.dropLast(versionInfix.count + digits.count)), number)
    }

    /// What a revision means among the versions of one fetched model, which come oldest first.
    package static func meaning(of revision: String, among all: [Version]) -> Meaning {
        let word = HubRevision.word(of: revision)
        let present = all.indices.filter { !all[$0].isDeleted }
        let wholes = present.filter { all[$0].fetched?.isPartial != true }
        let listings = present.filter { all[$0].fetched?.revision != nil }.sorted { all[$0].order > all[$1].order }
        let latest = latest(among: all) { _, _ in true }
        func commit(digitsMin: Int) -> Int? {
            let digits = word.lowercased()
            guard (digitsMin...40).contains(digits.utf8.count), Hex.isDigits(digits) else { return nil }
            let found = (listings + wholes.reversed()).filter { all[$0].fetched?.commit.hasPrefix(digits) == true }
            let ids = Set(found.map { all[$0].fetched?.commit })
            guard ids.count == 1, let first = found.first, !mayPose(all[first], as: digits, among: all) else {
                return nil
            }
            return first
        }
        if let pinned = commit(digitsMin: 40) { return .version(pinned) }
        let spelling = HubRevision.spelling(of: revision)
        for name in [revision, word] where !spelling.hasPrefix(HubRevision.branchPrefix) {
            if let named = wholes.last(where: { all[$0].word == name }) { return .version(named) }
        }
        var commits: Set<String?> = []
        let spellings = spellings(of: spelling, among: listings.compactMap { all[$0].fetched })
        let listed = listings.filter { spellings.contains(all[$0].fetched?.revision ?? "") }
        // The upstream may have a branch or a tag called `latest`, which comes first.
        let meansLatest = spelling == HubRevision.main || spelling == "latest" && listed.isEmpty
        let other = meansLatest ? latest : listed.isEmpty && revision == word ? commit(digitsMin: 5) : nil
        // It stands where its newest listing stands, or else where a deleted one stood.
        let own = all.filter {
            $0.fetched?.revision == spelling && $0.fetched?.commit == other.flatMap { all[$0].fetched?.commit }
        }
        let place: UInt64? = own.filter { !$0.isDeleted }.map(\.order).max() ?? own.map(\.order).max()
        var kept = listed
        if let other { kept.insert(other, at: listed.count { all[$0].order >= place ?? 0 }) }
        return .upstream(kept: kept.filter { commits.insert(all[$0].fetched?.commit).inserted })
    }

    /// Whether these first digits of a fetched commit may be meant as a tag, such as 20240101 or e1000. A stranger can
    /// choose them for a pull request, so they count only if a branch or a tag has named the commit.
    private static func mayPose(_ version: Version, as digits: String, among all: [Version]) -> Bool {
        let digitsMin = digits.allSatisfy(\.isNumber) ? 15 : 7
        guard let commit = version.fetched?.commit, digits.count < digitsMin else { return false }
        let names: [String] = all.filter { $0.fetched?.commit == commit }.compactMap {
            $0.fetched?.revision ?? $0.ref ?? $0.fetched?.rankOnMain.map { _ in HubRevision.main }
        }
        return !names.isEmpty && names.allSatisfy { $0.hasPrefix("refs/pr/") || commit.hasPrefix($0.lowercased()) }
    }

    /// The spellings that mean the same branch or tag as this one, as far as these listings show, which
    /// come newest first.
    private static func spellings(of spelling: String, among listings: [FetchedVersion]) -> [String] {
        let word = HubRevision.word(of: spelling)
        guard word != HubRevision.main else { return [spelling] }
        let (branch, tag) = (HubRevision.branchPrefix + word, HubRevision.tagPrefix + word)
        let tagged = listings.filter { $0.revision == tag }.map(\.commit)
        let short = listings.first { $0.revision == word } ?? listings.first { $0.revision == branch }
        // The short spelling goes with the branch, unless it has last named a commit of the tag.
        let isTag = !tagged.isEmpty && short.map { tagged.contains($0.commit) } != false
        if spelling == tag { return isTag || tagged.isEmpty ? [tag, word] : [tag] }
        guard isTag else { return [branch, word] }
        return spelling == word ? [tag, word] : listings.contains { $0.revision == branch } ? [branch] : [word]
    }

    // MARK: Without the upstream

    /// One commit that a branch has named.
    package struct Holding: Sendable {
        /// The sizes of the files that the cluster has, by their paths.
        package var kept: [String: UInt64]
        /// The paths of the files that are not fetched yet. Empty files do not count.
        package var unfetched: Set<String>
        fileprivate var isWhole: Bool { unfetched.isEmpty }

        package init(kept: [String: UInt64], unfetched: Set<String>) { (self.kept, self.unfetched) = (kept, unfetched) }

        fileprivate func bytes(lackingIn other: Holding) -> UInt64 {
            kept.reduce(0) { $0 + (other.kept[$1.key] == nil ? $1.value : 0) }
        }

        /// Whether a program that loads this commit could fail on the other one. No program needs a model's card.
        fileprivate func losesFiles(to other: Holding) -> Bool {
            kept.contains { path, bytes in
                bytes > 0 && other.kept[path] == nil && (isWhole || other.unfetched.contains(path))
                    && !path.hasSuffix(".md") && path != ".gitattributes"
            }
        }
    }

    /// Two formats of one model differ in size by less than this factor. Its weights and its other files differ by more.
    private static let weightsFactor: UInt64 = 16

    /// The index of the commit to serve when nothing can be fetched, among commits that are sorted newest first.
    ///
    /// A commit replaces an older one once it has the files that the older one had. If each has files that the other
    /// lacks, the bytes decide, because they tell the weights from the rest. A whole commit has all its bytes to lose.
    /// A file that a program may need is given up only if the older commit is too small to have weights.
    package static func servable(among commits: [Holding]) -> Int? {
        guard let oldest = commits.indices.last else { return nil }
        return commits.indices.reversed().reduce(oldest) { chosen, next in
            let (old, new) = (commits[chosen], commits[next])
            let gain = new.bytes(lackingIn: old)
            let total: UInt64 = old.kept.values.reduce(0, +)
            let isBetter = old.isWhole ? gain > total : gain >= old.bytes(lackingIn: new)
            let isSafe = !old.losesFiles(to: new) || gain / weightsFactor > total
            return new.isWhole || isBetter && isSafe ? next : chosen
        }
    }
}
