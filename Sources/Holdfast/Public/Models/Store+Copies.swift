/// Where one version is, and when each copy was last verified.
///
/// ```swift
/// for place in try await store.copies(of: version).places { print(place.kind, place.name, place.state) }
/// ```
public struct VersionCopies: Codable, Sendable, Hashable {
    /// A place that is set up to hold models.
    public struct Place: Codable, Sendable, Hashable {
        /// `node`, `bucket`, `site` or `backup`.
        public var kind: String
        /// The ID of the node, or the name of the repository; otherwise empty.
        public var name = ""
        /// `whole`, `evicted` (the node needs the bucket), `lacking`, `unreadable`, or `unknown`.
        public var state: String
        /// When all parts were last seen there: milliseconds since 1970. Nil if nobody has verified this copy.
        public var verifiedMilliseconds: UInt64?
    }

    /// False if no node that answers has the version, or can read it from the bucket.
    public var isAvailable: Bool
    /// Whether a node has seen all of it on its own disk. False while no node has looked yet.
    public var isOnDisk: Bool
    /// The nodes, the bucket, the other site and the repositories. Empty for a token without the verb `status`.
    public var places: [Place]
}

extension Store {
    /// Which copies of a version exist. A node or a site that does not answer within a few seconds is `unknown`.
    public func copies(of version: ModelVersion) async throws(HoldfastError) -> VersionCopies {
        let question = CopiesQuestion(name: version.name, version: version.version, revision: version.revision)
        return try await router.call(
            CopiesRequests.version, question, deadline: deadline, attempt: CopiesRequests.attempt)
    }
}
