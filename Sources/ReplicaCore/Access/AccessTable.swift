internal import Primitives

/// All tokens and roles, in memory. It decides every `Access`.
///
/// Invariants:
/// 1. It equals what `init(at:rows:)` reads from the rows.
/// 2. `entries` has every token, with the rights that its role gives now. A system key hides a local token with the
///    same ID.
package struct AccessTable: Sendable, Equatable {
    private final class Entry: Sendable, Equatable {
        let record: TokenRecord
        let rights: Rights

        init(_ record: TokenRecord, role: RoleRecord?) {
            self.record = record
            rights = Rights(record, role: role)
        }

        static func == (left: Entry, right: Entry) -> Bool {
            left.record == right.record && left.rights == right.rights
        }
    }

    private var entries: [TokenID: Entry] = [:]
    private(set) var localTokens: [TokenID: TokenRecord] = [:]
    private(set) var ownRoles: [String: RoleRecord] = [:]
    /// Sorted by pattern.
    package private(set) var quotas: [QuotaRecord] = []
    /// The token of this site's first administrator; nil until the log has named it.
    package private(set) var first: TokenID?
    package private(set) var policies = PolicyTable()
    /// The mirrored models that every client token may pull.
    package private(set) var publicModels: Set<String> = []
    /// The last revision that changed a token, a role, a quota or a policy; 0 for none.
    package private(set) var lastRevision: UInt64 = 0

    package init() {}

    package subscript(id: TokenID) -> TokenRecord? { entries[id]?.record }

    /// All tokens, also those that have ended. The oldest comes first.
    package var tokens: [TokenRecord] { entries.values.map(\.record).sorted(by: Self.isOlder) }
    package var tokenCount: Int { entries.count }

    /// The hashes of the secrets of all tokens that are valid at a time.
    package func validSecretHashes(at time: UInt64) -> [Digest] {
        entries.values.filter { $0.record.state == .active && !$0.record.hasExpired(at: time) }.map(\.record.secretHash)
    }

    /// The oldest of the tokens that fit.
    package func token(where fits: (TokenRecord) -> Bool) -> TokenRecord? {
        entries.values.filter { fits($0.record) }.map(\.record).min(by: Self.isOlder)
    }

    /// The built-in roles, and then the others by name.
    package var roles: [RoleRecord] { RoleRecord.builtIn + ownRoles.values.sorted { $0.name < $1.name } }

    package func role(_ name: String) -> RoleRecord? { RoleRecord.builtIn.first { $0.name == name } ?? ownRoles[name] }

    // MARK: Decisions

    /// What a sender may do at a time, in milliseconds since 1970.
    package func rights(of who: Sender.Who, at time: UInt64) -> Rights {
        switch who {
        case .node: return .member
        case .owner: return .administrator
        case .otherSite: return .otherSite
        case .replacedSite: return .replacedSite
        case .stranger: return .nothing
        case .token(let id):
            guard let entry = entries[id], case .active = entry.record.state, !entry.record.hasExpired(at: time)
            else { return .nothing }
            return entry.rights.pulling(publicModels)
        }
    }

    /// What a token gives while it is valid.
    package func rights(givenBy token: TokenRecord) -> Rights {
        if let entry = entries[token.id], entry.record == token { return entry.rights }
        return Rights(token, role: role(token.role))
    }

    /// Why a sender is refused, if so. The answer never depends on which keys or models exist.
    package func refusal(of access: Access, for who: Sender.Who, at time: UInt64) -> Refusal? {
        let rights = rights(of: who, at: time)
        return rights.allows(access) ? nil : explain(access, to: who, with: rights, at: time)
    }

    /// Whether a sender may see, suspend and revoke a token: its own, or one that gives no more than it has itself.
    package func manages(_ who: Sender.Who, _ token: TokenRecord, at time: UInt64) -> Bool {
        let own = rights(of: who, at: time)
        return who == .token(token.id) || (own.allows(.cluster(.access)) && own.covers(rights(givenBy: token)))
    }

    /// The token with this ID or name, among those that the sender manages. A name means a token that has ended only if
    /// no other one has that name.
    package func find(_ word: String, for who: Sender.Who, at time: UInt64) throws(Refusal) -> TokenRecord {
        if let token = TokenID(word).flatMap({ self[$0] }), manages(who, token, at: time) { return token }
        let named = entries.values.map(\.record).filter { $0.name == word && manages(who, $0, at: time) }
        let live = named.filter { !$0.hasEnded(at: time) }
        guard live.count <= 1 else {
            throw Refusal(
                .invalidArgument, "Several tokens are called \(word). Use an ID from: holdfast access token list")
        }
        guard let token = live.first ?? named.max(by: Self.isOlder) else { throw .noToken(word) }
        return token
    }

    private static func isOlder(_ left: TokenRecord, _ right: TokenRecord) -> Bool {
        (left.created, left.id) < (right.created, right.id)
    }

    // MARK: Changes

    /// Whether a token has lost something that it had in an older table.
    package func withdraws(from older: AccessTable) -> Bool {
        if publicModels != older.publicModels, !publicModels.isSuperset(of: older.publicModels) { return true }
        guard lastRevision != older.lastRevision || localTokens != older.localTokens else { return false }
        return older.entries.contains { id, old in
            guard let new = entries[id] else { return old.record.state == .active }
            return new !== old && (new.record.state != old.record.state || new.rights != old.rights)
        }
    }

    /// What a system key says about access. A nil record was deleted: its key has an empty value.
    package enum Change: Sendable, Hashable {
        case policy(String, ModelPolicy?)
        case token(TokenID, TokenRecord?)
        case quota(QuotaRecord)
        case role(String, RoleRecord?)

        /// Nil for other system keys.
        package init?(key: Bytes, value: Bytes) throws(DecodeError) {
            if key.starts(with: TokenRecord.allKeys) {
                let token = value.isEmpty ? nil : try TokenRecord(decoding: value)
                guard let id = TokenID(bytes: key.dropFirst(TokenRecord.allKeys.count)),
                    token.map({ $0.id == id && !$0.isLocal && $0.refusal == nil }) ?? true
                else { throw .invalid(what: TokenRecord.codedName) }
                self = .token(id, token)
            } else if key.starts(with: ModelPolicy.allKeys) {
                let models = String(decoding: key.dropFirst(ModelPolicy.allKeys.count), as: UTF8.self)
                let policy = value.isEmpty ? nil : try ModelPolicy(decoding: value)
                guard policy?.models ?? models == models else { throw .invalid(what: ModelPolicy.codedName) }
                self = .policy(models, policy)
            } else if key.starts(with: QuotaRecord.allKeys) {
                let quota = try QuotaRecord(decoding: value)
                guard quota.key == key, quota.refusal == nil else { throw .invalid(what: QuotaRecord.codedName) }
                self = .quota(quota)
            } else if key.starts(with: RoleRecord.allKeys) {
                let name = String(decoding: key.dropFirst(RoleRecord.allKeys.count), as: UTF8.self)
                let role = value.isEmpty ? nil : try RoleRecord(decoding: value)
                guard RoleRecord.refusal(ofName: name) == nil,
                    role.map({ $0.name == name && $0.refusal == nil }) ?? true
                else { throw .invalid(what: RoleRecord.codedName) }
                self = .role(name, role)
            } else {
                return nil
            }
        }
    }

    /// Keeps (2).
    package mutating func take(_ change: Change) {
        switch change {
        case .policy(let models, let policy): policies[models] = policy
        case .token(let id, let token): entries[id] = (token ?? localTokens[id]).map { Entry($0, role: role($0.role)) }
        case .quota(let quota):
            quotas.removeAll { $0.models == quota.models }
            let place = quotas.lastIndex { $0.models.description < quota.models.description }.map { $0 + 1 } ?? 0
            if quota.bytes != nil { quotas.insert(quota, at: place) }
        case .role(let name, let role):
            ownRoles[name] = role
            entries = entries.mapValues { $0.record.role == name ? Entry($0.record, role: role) : $0 }
        }
    }

    /// Takes a system key of any kind.
    mutating func take(key: Bytes, value: Bytes, revision: UInt64) throws(RowError) {
        do throws(DecodeError) {
            if let (name, record) = try MirrorRecord.read(key: key, value: value),
                record.isPublic != publicModels.contains(name)
            {
                publicModels.formSymmetricDifference([name])
            }
            guard let change = try Change(key: key, value: value) else { return }
            take(change)
            lastRevision = max(lastRevision, revision)
        } catch {
            throw .corrupted("a token or a role", error)
        }
    }

    /// Keeps (2).
    mutating func setLocal(_ id: TokenID, _ token: TokenRecord?) {
        localTokens[id] = token
        if self[id]?.isLocal ?? true { take(.token(id, token)) }
    }

    /// Adds the token of the first administrator.
    package mutating func found(with token: TokenRecord) {
        first = token.id
        setLocal(token.id, token)
    }

    /// Reads the table as of a revision. Rows that a seed has staged above it do not count.
    package init<Rows: RowReader & ~Copyable>(at point: ReadPoint, rows: borrowing Rows) throws(RowError) {
        self.init()
        for prefix in [
            MirrorRecord.allKeys, QuotaRecord.allKeys, ModelPolicy.allKeys, RoleRecord.allKeys, TokenRecord.allKeys,
        ] {
            let found = try History.read(
                RangeQuery(.prefix(prefix), space: .system), at: point, bytesMax: .max, rows: rows)
            for kv in found.kvs { try take(key: kv.key, value: kv.value, revision: kv.modRevision) }
        }
        first = try rows.value(TokenID.self, at: RowKey.firstToken)
        try rows.forEach(from: RowKey.localTokens, below: RowKey.firstToken) { _, value throws(RowError) in
            do throws(DecodeError) {
                let token = try TokenRecord(decoding: Array(value))
                setLocal(token.id, token)
            } catch {
                throw .corrupted("the row of a token", error)
            }
            return true
        }
    }
}
