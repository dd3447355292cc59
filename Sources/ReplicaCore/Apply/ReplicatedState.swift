/// What every member knows because the log says so. It is published whole after each group of entries, so a new
/// fact needs no way of its own.
package struct ReplicatedState: Sendable {
    /// How far the log is applied, and the revisions that this made.
    package var applied = AppliedState()
    /// Where the newest terms began.
    package var terms = TermStarts()
    /// The configuration applied last.
    package var members: Members
    /// Every node ID that was ever used, with addresses.
    package var roster = Roster()
    /// The authority and the members' keys; nil until they first change. A node goes by its `Keyring`, which may be ahead.
    package var trust: Trust?
    /// How far each member is complete, by its own word.
    package var completeness: [Completeness] = []
    /// The cluster's history; nil until the first leader has named it.
    package var lineage: Lineage?
    /// The replicated feature version: what every member knows.
    package var featureVersion = FeatureVersion.first
    /// Whether `latest` and the tags are refs. That needs `FeatureVersion.sixth` at both sites.
    package var hasRefs = false
    /// This cluster's part in a pair of sites.
    package var site = SiteRecord()
    /// Whether this site acts by itself.
    package var automation = AutomationRecord()
    /// How long this site keeps things. See also `KeptTimes.shared(in:)`.
    package var keptTimes = KeptTimes()
    /// The home of this site's chunks; nil if that is the disks alone.
    package var bucket: BucketRecord?
    /// Tokens and roles.
    package var access = AccessTable()
    /// Whether rows of a seed are staged here.
    package var isSeeding = false
    /// Through this revision, a member must be complete to have everything that is kept.
    package var publishedRevision: UInt64 = 0
    /// The uploads that are open at `applied`.
    package var uploads = OpenUploads()

    package init(members: Members) { self.members = members }

    /// Whether a member holds everything published, by its own word.
    package func isComplete(_ node: UInt64) -> Bool {
        completeness.contains { $0.node == node && $0.through >= publishedRevision }
    }
}

/// The open uploads and the parts. The rows mix them with the records of all published ones, so readers take them from here.
package struct OpenUploads: Sendable {
    fileprivate var records: [UploadRecord] = []

    /// Ascending by ID.
    package var all: [UploadInfo] { records.map(\.info) }
}

extension Applier {
    /// What holds once the batch of the last group is written.
    package var replicated: ReplicatedState {
        var replicated = ReplicatedState(members: members)
        replicated.applied = state
        replicated.terms = terms
        replicated.roster = roster
        replicated.trust = trust
        replicated.completeness = completeness
        replicated.lineage = lineage
        replicated.featureVersion = featureVersion
        replicated.hasRefs = hasRefs
        replicated.site = site
        replicated.automation = automation
        replicated.keptTimes = keptTimes
        replicated.bucket = bucket
        replicated.access = access
        replicated.isSeeding = seed != nil
        replicated.publishedRevision = publishedRevision
        replicated.uploads = OpenUploads(records: uploads)
        return replicated
    }
}
