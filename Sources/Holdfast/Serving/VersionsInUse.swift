internal import NIOCore

/// The versions of one model that followers need, and that pruning therefore spares.
struct VersionsInUse {
    /// A follower holds the version that it fetches for so long after its publication: six hours.
    private static let holdMilliseconds: UInt64 = 6 * 3_600_000

    private let served, fetched: Set<String>
    /// The other site does not answer, so its followers may serve any version.
    let isPartial: Bool

    /// If a node has just failed or started, this waits until its followers have reported again.
    init(of name: String, in store: Store) async throws(HoldfastError) {
        var census = try await store.census(of: name)
        let end = NIODeadline.now() + FollowerReport.returnTime
        while census.awaitsReports, .now() < end {
            guard await Router.sleeps(.milliseconds(500)) else {
                throw HoldfastError(.unavailable, "The wait for the followers' reports was cancelled.")
            }
            census = try await store.census(of: name)
        }
        // A silent follower may only be cut off. One that is pinned has a version in place of an alias.
        let present = census.sightings.map(\.report).filter { !$0.isLeaving }
        served = Set(present.compactMap(\.servedVersion) + present.map(\.alias))
        fetched = Set(census.sightings.filter { !$0.isSilent }.compactMap(\.report.fetching))
        isPartial = census.gaps.contains { $0.node == nil }
    }

    /// Whether this version stays when `newest` has been published.
    func spares(_ version: ModelVersion, beside newest: ModelVersion) -> Bool {
        let isRecent = version.publishedMilliseconds + Self.holdMilliseconds > newest.publishedMilliseconds
        return served.contains(version.version) || (isRecent && fetched.contains(version.version))
    }
}
