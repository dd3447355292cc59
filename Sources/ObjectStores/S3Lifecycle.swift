/// The lifecycle rules of a bucket.
struct S3Lifecycle {
    /// What a repository or a bucket of models keeps for long.
    private static let lastingNames = ["repository", "backups/", "needs/", "objects/", "feed/", "chunks/", "versions/"]

    private let rules: [S3Document]

    init(_ document: S3Document) { rules = document.all("Rule") }

    /// The ID of a rule that deletes current objects at this address. Our objects have no tags.
    func rule(expiring address: S3Address) -> String? {
        let found = rules.first { rule in
            let prefix = rule["Prefix"]?.text ?? ""
            return Self.expires(rule) && rule["Tag"]?["Key"] == nil
                && Self.lastingNames.map(address.key).contains { $0.hasPrefix(prefix) || prefix.hasPrefix($0) }
        }
        return found.map { $0["ID"]?.text ?? "" }
    }

    /// Whether this rule exists, and deletes no current object. Ceph also announces rules for old versions.
    func spares(_ id: String) -> Bool { rules.contains { $0["ID"]?.text == id && !Self.expires($0) } }

    private static func expires(_ rule: S3Document) -> Bool {
        guard rule["Status"]?.text == "Enabled", let expiration = rule["Expiration"] else { return false }
        return expiration["Date"] != nil || expiration["Days"].flatMap { Int($0.text) } ?? 0 > 0
    }
}
