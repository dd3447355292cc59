internal import ReplicaCore

/// What a cluster knows about a token. The secret is not a part of that.
public struct TokenInfo: Codable, Sendable, Hashable {
    /// Whether a token works, or why not.
    public enum State: String, Codable, Sendable {
        case active, suspended, revoked, expired
        /// A node or a site has used this token, which works only once.
        case used
    }

    /// The eight characters after the token's prefix.
    public var id: String
    /// What its maker called it.
    public var name: String
    /// `client`, `join` or `enrolment`.
    public var kind: String
    /// Empty unless the token is a client's.
    public var role: String
    /// If this or `keys` has a pattern, the role counts only on these models and those keys.
    public var models: [String]
    /// See `models`.
    public var keys: [String]
    /// Whether it works now.
    public var state: State
    /// When it was made, in milliseconds since 1970.
    public var createdMilliseconds: UInt64
    /// When it stops working; nil for never.
    public var expiresMilliseconds: UInt64?
    /// Whether it works only at this site.
    public var isLocal: Bool

    init(_ record: TokenRecord, at time: UInt64) {
        (id, name, kind, role) = ("\(record.id)", record.name, "\(record.kind)", record.role)
        (models, keys) = (record.models.map(\.description), record.keys.map(\.description))
        (createdMilliseconds, expiresMilliseconds, isLocal) = (record.created, record.expires, record.isLocal)
        state =
            switch record.state {
            case .revoked: .revoked
            case _ where record.usedBy != nil: .used
            case _ where record.hasExpired(at: time): .expired
            case .suspended: .suspended
            case .active: .active
            }
    }
}

/// A name for what its tokens may do.
public struct AccessRole: Codable, Sendable, Hashable {
    /// Allows some verbs. A pattern is a name, or a prefix with `*` at its end.
    public struct Grant: Codable, Sendable, Hashable {
        /// The verbs about models, which count on `models`.
        public static let modelVerbs = words(.models)
        /// The verbs about keys, which count on `keys`.
        public static let keyVerbs = words(.keys)
        /// The verbs about the whole cluster, which need no pattern.
        public static let clusterVerbs = words(.cluster)

        /// What the grant allows.
        public var verbs: [String]
        /// Patterns of models.
        public var models: [String]
        /// Patterns of keys.
        public var keys: [String]

        /// Makes a grant; `Store.setRole` checks it.
        public init(_ verbs: [String], models: [String] = [], keys: [String] = []) {
            self.verbs = verbs
            self.models = models
            self.keys = keys
        }

        private static func words(_ subject: Verb.Subject) -> [String] {
            Verb.allCases.filter { $0.subject == subject }.map(\.word)
        }
    }

    /// The role's name.
    public var name: String
    /// A token may do what any of these allows.
    public var grants: [Grant]
    /// Whether every cluster has this role. Nobody can change such a role.
    public private(set) var isBuiltIn = false

    /// Makes a role, and does not save it.
    public init(name: String, grants: [Grant]) {
        self.name = name
        self.grants = grants
    }

    init(_ record: RoleRecord) {
        (name, isBuiltIn) = (record.name, record.isBuiltIn)
        grants = record.grants.map {
            Grant($0.verbs.map(\.word), models: $0.models.map(\.description), keys: $0.keys.map(\.description))
        }
    }
}

/// Whether a token may do something.
public struct AccessDecision: Codable, Sendable, Hashable {
    /// The answer.
    public var isAllowed: Bool
    /// One sentence that names the rule, or says what is missing.
    public var reason: String
}
