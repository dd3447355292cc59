/// What the cluster keeps of a token: the value of the system key `token/ID`, or a row of this site alone.
package struct TokenRecord: Sendable, Hashable {
    package enum Kind: UInt8, Sendable, Hashable {
        /// For a person or a program.
        case client = 0
        /// Lets one node join.
        case join = 1
        /// Lets one cluster become the standby.
        case enrolment = 2
    }

    package enum State: UInt8, Sendable, Hashable {
        case active = 0
        /// Refused until somebody makes it active again.
        case suspended = 1
        /// Refused for ever.
        case revoked = 2
    }

    package var id: TokenID
    package var kind: Kind
    package var name: String
    /// The SHA-256 of the secret.
    package var secretHash: Digest
    /// Empty unless the token is a client's.
    package var role: String
    /// If either has a pattern, the role counts only on these models and these keys.
    package var models: [NamePattern]
    package var keys: [NamePattern]
    /// The first millisecond since 1970 in which it is refused; nil for never.
    package var expires: UInt64?
    /// It belongs to this site: it makes no revision, and does not reach the other site.
    package var isLocal: Bool

    // Apply sets the rest.
    package var state = State.active
    package var created: UInt64 = 0
    package var creator = Sender.Who.node(0)
    /// Who has used up a join or enrolment token: the hash of a public key.
    package var usedBy: Digest?

    package init(
        id: TokenID, kind: Kind = .client, name: String, secretHash: Digest, role: String = "",
        models: [NamePattern] = [], keys: [NamePattern] = [], expires: UInt64? = nil
    ) {
        self.id = id
        self.kind = kind
        self.name = name
        self.secretHash = secretHash
        self.role = role
        self.models = models
        self.keys = keys
        self.expires = expires
        isLocal = kind != .client
    }

    /// The token of the first administrator.
    package static func first(id: TokenID, secretHash: Digest) -> TokenRecord {
        var record = TokenRecord(id: id, name: "admin", secretHash: secretHash, role: RoleRecord.administrator.name)
        record.isLocal = true
        return record
    }

    package var isLimited: Bool { !models.isEmpty || !keys.isEmpty }

    package func hasExpired(at time: UInt64) -> Bool { time >= expires ?? .max }

    /// Whether it can never work again.
    package func hasEnded(at time: UInt64) -> Bool { state == .revoked || hasExpired(at: time) }

    /// Why it does not work at this time, if so.
    package func refusal(at time: UInt64) -> Refusal? {
        if hasEnded(at: time) {
            let what = state == .revoked ? "was revoked" : "has expired"
            let advice =
                switch kind {
                case .client: "Ask an administrator for a new one."
                case .join: "Make a new one with: holdfast access token create --join"
                case .enrolment: "Make a new one at the primary with: holdfast site enroll"
                }
            return Refusal(.unauthenticated, "\(label) \(what). \(advice)")
        }
        guard state == .suspended else { return nil }
        return Refusal(
            .unauthenticated,
            "\(label) is suspended. An administrator can lift that with: holdfast access token resume \(id)")
    }

    /// How a sentence about it begins.
    var label: String { kind == .client ? "The token \(name)" : "The \(kind) token" }

    static let allKeys: Bytes = Array("token/".utf8)[...]
    static func key(of id: TokenID) -> Bytes { allKeys + id.bytes }

    /// Why no token can be like this, if so.
    var refusal: Refusal? {
        if let refusal = Refusal.ofName(name, of: "token") { return refusal }
        guard models.count + keys.count <= AccessLimits.patternsMax else { return .tooManyPatterns }
        if kind == .client { return .ofName(role, of: "role") }
        guard isLocal, role.isEmpty, !isLimited, expires != nil else {
            return Refusal(.invalidArgument, "\(label) must expire, and has no role. Give it only a time.")
        }
        return nil
    }
}

extension TokenRecord: Coded {
    package static var codedName: String { "token" }

    package func encode(into writer: inout ByteWriter) {
        id.encode(into: &writer)
        writer.byte(kind.rawValue)
        writer.text(name)
        writer.digest(secretHash)
        writer.text(role)
        models.encode(into: &writer)
        keys.encode(into: &writer)
        writer.bool(expires != nil)
        if let expires { writer.varint(expires) }
        writer.bool(isLocal)
        writer.byte(state.rawValue)
        writer.varint(created)
        creator.encode(into: &writer)
        writer.bool(usedBy != nil)
        if let usedBy { writer.digest(usedBy) }
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> TokenRecord {
        var record = TokenRecord(
            id: try .decode(from: &reader), kind: try reader.tag(of: "kind of a token"), name: try reader.text(),
            secretHash: try reader.digest(), role: try reader.text(), models: try .decode(from: &reader),
            keys: try .decode(from: &reader), expires: try reader.bool() ? try reader.varint() : nil)
        record.isLocal = try reader.bool()
        record.state = try reader.tag(of: "state of a token")
        record.created = try reader.varint()
        record.creator = try .decode(from: &reader)
        record.usedBy = try reader.bool() ? try reader.digest() : nil
        return record
    }
}
