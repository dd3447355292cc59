/// One line of the audit trail: who did what, when and from where.
public struct AuditEvent: Sendable, Hashable, Codable {
    /// What sort of thing happened.
    public enum Kind: String, Sendable, Hashable, Codable, CaseIterable {
        /// Something was changed. Changes are replicated.
        case change
        /// A protected model was read. Only the node that answered knows this.
        case read
        /// A request or a connection was refused. Only the node that refused knows this.
        case refusal
    }

    /// What sort of thing happened.
    public var kind: Kind
    /// Milliseconds since 1970.
    public var timeMilliseconds: UInt64
    /// The revision that the change made; nil if it made none.
    public var revision: Revision?
    /// The node that logged a read or a refusal.
    public var node: UInt64?
    /// The name of a token. Other senders stand in brackets: `(owner)`, `(node 3)`, `(cluster)`, `(other site)` and
    /// `(stranger)`.
    public var by: String
    /// Nil for a sender without a token.
    public var tokenID: String?
    /// Where the request came from; empty if it came from the node's own process.
    public var address: String
    /// Such as `key.put` or `alias.set`. The action `log.lost` says that a node could not log some events of this kind.
    public var action: String
    /// The key, version, alias, token or node. Bytes of a key that are not UTF-8 are written as `\xff`.
    public var subject: String
    /// More words for people; may be empty.
    public var detail: String
    /// The model that the event is about, if any.
    public var model: String?
}

/// Selects events of the audit trail. An event must fit every field that is set.
public struct AuditFilter: Sendable, Hashable, Codable {
    /// Milliseconds since 1970.
    public var sinceMilliseconds: UInt64?
    /// The name or the ID of a token, or another sender such as `owner`.
    public var by: String?
    /// The name of a model, or a prefix that ends with `*`.
    public var model: String?
    /// One sort of event.
    public var kind: AuditEvent.Kind?

    /// Without arguments, it selects everything.
    public init(sinceMilliseconds: UInt64? = nil, by: String? = nil, model: String? = nil, kind: AuditEvent.Kind? = nil)
    {
        self.sinceMilliseconds = sinceMilliseconds
        self.by = by
        self.model = model
        self.kind = kind
    }
}

/// What `Store.verifyAudit` has found.
public struct AuditVerification: Sendable, Hashable, Codable {
    /// The trail has the revisions after `expiredRevision` through `revision`.
    public var expiredRevision: Revision
    /// The newest revision when the check began.
    public var revision: Revision
    /// How many records were recomputed.
    public var checked: UInt64
    /// The addresses of the standby that was compared; empty if there was none.
    public var standby: [String]
    /// The newest revision that the standby has signed, by its own word.
    public var signedRevision: Revision?
    /// When it signed, in milliseconds since 1970.
    public var signedMilliseconds: UInt64?
    /// The first revision that differs.
    public var differingRevision: Revision?
    /// A sentence about that revision.
    public var difference: String?
    /// Why there is a second site that confirms nothing.
    public var obstacle: String?

    /// Whether nothing differs, and the standby agrees if there is one.
    public var isIntact: Bool { difference == nil && obstacle == nil }
}
