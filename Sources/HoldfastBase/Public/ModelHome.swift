package import Primitives
internal import ReplicaCore

/// The models that a name means, as `Store.home(of:)` finds them. The Hub ignores the letter case of names, and it
/// redirects the old names of a model.
public struct ModelHome: Codable, Sendable, Hashable {
    /// True if somebody has ever pushed a version under this name, ignoring letter case.
    public var wasPushed = false
    /// Those pushed models that the name may mean and the caller may pull. An exact name stands alone.
    public var pushed: [String] = []
    /// The model that keeps what was fetched under this name.
    public var fetched: String?
    /// The model that a reader of this name gets; nil if there is none, or more than one.
    public var name: String?
    /// Where a reader looks that has found nothing under exactly this name. A deleted model does not give way to its twin.
    /// If this is not `name`, only its fetched versions count.
    public var fallback: String?
    /// Whether the caller may pull neither this name nor a model that it means. The other fields then say nothing.
    public var isHidden = false
    /// Clients of 0.3.0 need this field during a rolling upgrade.
    private var keepsBranchesApart = true
    /// The revision of the answer.
    public var revision: Revision = 0
    /// The revision to which the cluster has jumped at its last forced promotion, recovery or restore. A name that
    /// Holdfast numbers by itself must not get a lower number, because a lost version may have had that.
    package var leap: Revision?
    /// True if the cluster may have lost versions, but has yet to make that jump. Its next command makes it.
    package var isLeapDue: Bool?
    /// Whether somebody has ever pushed a model of the name's organisation. Nil unless the caller has asked for that.
    package var organisationWasPushed: Bool?

    /// - Parameters:
    ///   - mayShare: whether this name may mean this other model.
    ///   - wasPushed: is asked about the model that a pointer names.
    package init<Failure>(
        of asked: String, among spellings: [ModelSpelling], mayPull: (String) -> Bool, mayShare: (String) -> Bool,
        wasPushed: (String) throws(Failure) -> Bool
    ) throws(Failure) {
        func isUsable(_ name: String) -> Bool { mayPull(name) && mayShare(name) }
        let found = ModelSpelling.home(of: asked, among: spellings, mayShare: isUsable)
        (pushed, fetched) = (found.pushed.filter(isUsable), found.fetched.flatMap { isUsable($0) ? $0 : nil })
        isHidden = !mayPull(asked) && pushed.isEmpty && fetched == nil
        self.wasPushed = !found.pushed.isEmpty && !isHidden
        if self.wasPushed {
            name = pushed.count == 1 ? pushed.first : nil
        } else if let fetched, try !wasPushed(fetched) {
            name = fetched
        }
        let isOwn = !isHidden && spellings.contains { $0.name == asked && $0.wasPushed }
        fallback = isOwn ? asked : self.wasPushed ? name : fetched
    }
}

extension ModelVersion {
    /// What the `Resolver` needs.
    package var resolvable: Resolver.Version {
        Resolver.Version(
            name: name, word: version, labels: labels, order: revision, isDeleted: isDeleted, isRetired: retired)
    }
}

extension [ModelVersion] {
    /// What `latest` names among the versions of one model. For a fetched model they must include the listings.
    package var latest: ModelVersion? {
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
        for (_, versions) in models.sorted(by: { $0.key < $1.key }) {
            // Release 0.2.0 took the newest commit for `latest`, whoever had made it.
            guard let former = versions.filter({ !$0.isPartial }).latest, former.isFetched, former != versions.latest,
                case let listings = versions.filter({ $0.fetchedCommit == former.fetchedCommit }).compactMap(\.fetched),
                listings.allSatisfy({ $0.revision != HubRevision.main && $0.upstreamName == nil }),
                let source = listings.compactMap(\.revision).first
            else { continue }
            let text =
                "An earlier release served \(former.reference) as the latest version, but it was fetched as '\(source)', "
                + "not as main. \(versions.latest.map { "The latest is \($0.version)" } ?? "The model has no latest version"). "
                + "Check who has loaded that commit. Then delete it, or fetch a newer main."
            found.append((true, text, "holdfast model delete \(former.reference)"))
        }
        return found
    }
}
