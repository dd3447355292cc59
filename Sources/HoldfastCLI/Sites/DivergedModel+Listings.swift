internal import Holdfast
internal import Primitives

// The order of a fetched model's listings decides where its branches are. A mix of two sites' listings could put a
// branch anywhere. So if both sites have new listings, those of this site arrive without their branches.
extension DivergedModel {
    /// The listings that the primary has fetched since the sites parted, oldest first. A replay's copies do not count.
    func newListings(among versions: some Sequence<ModelVersion>) -> [ModelVersion] {
        versions.filter {
            $0.fetched?.revision != nil && $0.revision > parted
                && $0.listedMilliseconds != own.versions[$0.version]?.listedMilliseconds
        }.sorted { $0.revision < $1.revision }
    }

    /// This site's last listing of each branch that the replay must not move.
    var contestedBranches: [String: ModelVersion] {
        guard !newListings(among: theirs.versions.values).isEmpty else { return [:] }
        var last: [String: ModelVersion] = [:]
        for version in ownVersions where made.contains(version.version) && !version.isDeleted {
            if let branch = version.fetched?.revision, branch != version.fetchedCommit { last[branch] = version }
        }
        return last
    }

    /// The contested branches, except those that the primary has at this site's commit or a later one. That commit must
    /// be whole and not retired, or else the primary may serve any older one.
    var staleBranches: [String] {
        // A push has ended the fetching.
        guard theirs.latest?.isFetched != false else { return [] }
        let listings = theirs.versions.values.filter { !$0.isDeleted && $0.fetched?.revision != nil }
            .sorted { $0.revision > $1.revision }
        let (fetched, rivals) = (listings.compactMap(\.fetched), newListings(among: listings))
        let wholes = Dictionary(
            grouping: theirs.versions.values.filter { !$0.isDeleted && !$0.isPartial }, by: \.fetchedCommit)
        return contestedBranches.filter { branch, here in
            let spellings = Resolver.spellings(of: branch, among: fetched)
            guard let place = fetched.firstIndex(where: { spellings.contains($0.revision ?? "") }) else { return true }
            let there = listings[place]
            guard wholes[there.fetchedCommit]?.contains(where: \.retired) == false else { return true }
            // A fetch may have come while the replay was copying a listing, which then hides it.
            let rival = rivals.last { spellings.contains($0.fetched?.revision ?? "") }
            if let rival, rival.fetchedCommit != there.fetchedCommit { return true }
            let isLater = there.revision > parted && there.listedMilliseconds > here.listedMilliseconds
            return there.fetchedCommit != here.fetchedCommit && !isLater
        }.keys.sorted()
    }

    /// The labels that change when a fetched version joins these versions of the primary.
    func labels(of version: ModelVersion, joining there: [ModelVersion]) -> [String: String] {
        guard let fetched = version.fetched else { return [:] }
        guard fetched.revision != nil else {
            let isListed = there.contains {
                !$0.isDeleted && $0.fetched?.revision != nil && $0.fetchedCommit == fetched.commit
            }
            // Without its listing, a pull request would pass for a commit of `main`.
            let left: [FetchedVersion.Source] = own.versions.values.compactMap { each in
                each.fetched.map { (each.revision, $0, each.isDeleted) }
            }
            return isListed ? [:] : fetched.labels(leaving: left, joining: [])
        }
        let rivals = newListings(among: there).compactMap(\.fetched)
        var labels = fetched.labels(leaving: [], joining: rivals)
        labels[ModelVersion.listedLabel] = String(version.listedMilliseconds)
        if !rivals.isEmpty { labels[FetchedVersion.revisionLabel] = fetched.commit }
        return labels
    }
}

extension ModelVersion {
    /// When a replayed listing was first published. Without it, a later replay would take it for the primary's fetch.
    fileprivate static let listedLabel = "hf-listed"

    fileprivate var listedMilliseconds: UInt64 {
        labels[Self.listedLabel].flatMap { UInt64($0) } ?? publishedMilliseconds
    }
}
