internal import Primitives
internal import ReplicaCore

extension ModelVersion {
    fileprivate var fetched: FetchedVersion? { FetchedVersion(name: name, version: version, labels: labels) }

    fileprivate var resolvable: Resolver.Version {
        Resolver.Version(
            name: name, word: version, labels: labels, order: revision, isDeleted: isDeleted, isRetired: retired)
    }
}

extension [ModelVersion] {
    /// What `latest` named in release 0.3.0, among the versions of one model. For a fetched model they must include the listings.
    private var oldLatest: ModelVersion? {
        Resolver.latest(among: map(\.resolvable), precedes: ModelName.precedes).map { self[$0] }
    }

    /// Names that do not mean what an operator may think, among all versions and listings of any models.
    package var doubtfulNames: [(isUrgent: Bool, text: String, command: String)] {
        let models = Dictionary(grouping: self, by: \.name).filter {
            $1.contains { !$0.isDeleted && $0.fetched?.sameAs == nil }
        }
        let twins = Dictionary(grouping: models.keys) { $0.lowercased() }.values.filter { $0.count > 1 }.map {
            $0.sorted()
        }
        var found = twins.sorted { $0[0] < $1[0] }.map { names in
            let text =
                "The names \(names.joined(separator: " and ")) differ only in letter case. Hub and OCI clients may not "
                + "get the one that they type. Keep one, and copy the others to new names."
            return (isUrgent: false, text: text, command: "holdfast model list \(names[0])")
        }
        for (_, all) in models.sorted(by: { $0.key < $1.key }) {
            // The labels of later versions and entries do not say which branch has named them.
            let versions = all.filter { $0.recordedOrigin == nil }
            guard all.allSatisfy({ $0.recordedOrigin == nil || $0.isPartial }) else { continue }
            // Release 0.2.0 took the newest commit for `latest`, whoever had made it.
            guard let former = versions.filter({ !$0.isPartial }).oldLatest, former.isFetched,
                former != versions.oldLatest,
                case let listings = versions.filter({ $0.fetchedCommit == former.fetchedCommit }).compactMap(\.fetched),
                listings.allSatisfy({ $0.revision != HubRevision.main && $0.upstreamName == nil }),
                let source = listings.compactMap(\.revision).first
            else { continue }
            let text =
                "An earlier release served \(former.reference) as the latest version, but it was fetched as '\(source)', "
                + "not as main. \(versions.oldLatest.map { "The latest is \($0.version)" } ?? "The model has no latest version"). "
                + "Check who has loaded that commit. Then delete it, or fetch a newer main."
            found.append((true, text, "holdfast model delete \(former.reference)"))
        }
        return found
    }
}
