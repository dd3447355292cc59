/// Something that stands against promoting a site by force.
@available(*, deprecated, message: "Use SiteStatus.objections(in:).")
public struct SiteObjection: Sendable, Equatable {
    /// What an objection is about.
    public enum Code: String, Sendable, CaseIterable {
        case role, primaryAnswers, diverged, reseedRequired, paused, lossUnknown, missing, node, diskFull, incomplete
        case drill
    }

    /// What it is about.
    public var code: Code
    /// One sentence for people.
    public var text: String

    /// What stands against promoting a site. `cluster` is the status of the same cluster.
    public static func all(_ site: SiteStatus, _ cluster: ClusterStatus) -> [SiteObjection] {
        site.objections(in: cluster).map {
            SiteObjection(code: Code(rawValue: $0.objectionCode) ?? .node, text: $0.text)
        }
    }
}

extension Condition {
    /// The `SiteObjection.Code` of this condition. Those words are fixed, so every other trouble counts as a node's.
    package var objectionCode: String {
        switch id {
        case "not-standby", "site-fenced", "site-replaced": "role"
        case "primary-answers": "primaryAnswers"
        case "sites-diverged", "trails-differ": "diverged"
        case "site-seeding": "reseedRequired"
        case "site-paused": "paused"
        case "loss-unknown": "lossUnknown"
        case "standby-behind", "standby-stuck": "missing"
        case "disk-full", "quorum-disk-full": "diskFull"
        case "incomplete", "site-incomplete": "incomplete"
        case "never-drilled", "site-drill-failed": "drill"
        default: "node"
        }
    }
}
