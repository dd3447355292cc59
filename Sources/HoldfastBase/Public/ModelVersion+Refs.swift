package import ReplicaCore

extension ModelVersion {
    /// The tags that name it.
    public var tags: [String] { tagNames ?? [] }

    /// Whether `latest` names it. Only `Store.models` fills this in.
    public var isLatest: Bool { hasLatest == true }

    /// The name of the token that has published it, or `owner`. Nil if an earlier release has not recorded that.
    public var author: String? { origin.author.isEmpty ? nil : origin.author }

    /// Who has made it, and how.
    package var origin: VersionOrigin {
        recordedOrigin ?? VersionOrigin(name: name, version: version, labels: labels, isRetired: retired)
    }
}
