/// Something that a grant can allow. The numbers are stored.
package enum Verb: UInt8, Sendable, Hashable, CaseIterable {
    case get = 0
    case put, del
    case pull = 8
    case push, alias, delete, deleteNow, policy
    case status = 16
    case metrics, audit, snapshot, compact, repair, members, sites, quota, access

    /// What a verb is done to.
    package enum Subject: Sendable, Hashable { case keys, models, cluster }

    package var subject: Subject {
        rawValue < Verb.pull.rawValue ? .keys : rawValue < Verb.status.rawValue ? .models : .cluster
    }

    /// What people call it.
    package var word: String { self == .deleteNow ? "delete-now" : String(describing: self) }

    package init?(word: String) {
        guard let verb = Verb.allCases.first(where: { $0.word == word }) else { return nil }
        self = verb
    }

    /// Whether a token that is limited to some names keeps this verb about the cluster. The others show or change what
    /// lies outside the limit.
    var outlastsLimit: Bool { self == .status || self == .metrics || self == .access }
}
