internal import Certificates
internal import NIOCore
internal import ReplicaCore

/// Questions about tokens and roles. Changes are commands: see `AccessCommand`.
enum AccessRequests {
    /// Who the caller is, and how it recognises and reaches this cluster.
    static let whoami = Request(
        "access.whoami", Nothing.self, answers: CallerReport.self, for: .clients, isOfPrimary: true)
    /// Shows a waiting client that the node is there. It needs no disk and no permission.
    static let ping = Request("access.ping", Nothing.self, answers: Pong.self, for: .clients)
    /// The tokens that the caller manages, by ID. Everybody manages their own.
    static let tokens = Request(
        "access.tokens", AccessQuery.self, answers: AccessPage<TokenInfo>.self, for: .clients, isOfPrimary: true)
    /// The built-in roles, and those that grant no more than the caller has: a pattern may be a secret name.
    static let roles = Request(
        "access.roles", AccessQuery.self, answers: AccessPage<AccessRole>.self, for: .cluster(.access),
        isOfPrimary: true)
    /// Whether a token that the caller manages may do something.
    static let check = Request(
        "access.check", AccessQuestion.self, answers: AccessDecision.self, for: .clients, isOfPrimary: true)

    // Whatever goes through all tokens or roles stays off the thread that all reads share.
    static var handlers: [Handler] {
        [
            Relay.handler,
            .read(whoami) { (_, _, call) throws(HoldfastError) in CallerReport(call) },
            .task(ping) { _, call in Pong(maySeeStatus: call.rights.allows(ClusterRequests.status.access)) },
            .read(tokens) { (asked, view, call) throws(HoldfastError) in
                guard !view.isShared else { return nil }
                let (table, now) = (call.parts.state.access, WallClock.milliseconds)
                let found: [TokenRecord]
                if let name = asked.name {
                    found = [try refusing { () throws(Refusal) in try table.find(name, for: call.sender.who, at: now) }]
                } else {
                    found = table.tokens.filter { table.manages(call.sender.who, $0, at: now) }
                }
                return AccessPage(found.map { TokenInfo($0, at: now) }, by: \.id, after: asked.after)
            },
            .read(roles) { (asked, view, call) throws(HoldfastError) in
                guard !view.isShared else { return nil }
                let rights = call.rights
                let found = call.parts.state.access.roles.filter { $0.isBuiltIn || rights.covers(Rights($0)) }
                return AccessPage(found.map { AccessRole($0) }, by: \.name, after: asked.after)
            },
            .read(check) { (asked, view, call) throws(HoldfastError) in
                guard !view.isShared else { return nil }
                let (table, now) = (call.parts.state.access, WallClock.milliseconds)
                return try refusing { () throws(Refusal) in
                    let (verb, names) = (try verb(asked.verb), try NamePattern(asked.name))
                    let token = try table.find(asked.token, for: call.sender.who, at: now)
                    let (isAllowed, reason) = table.check(token, verb, on: names, at: now)
                    return AccessDecision(isAllowed: isAllowed, reason: reason)
                }
            },
        ]
    }

    /// The verb that people call by this word.
    static func verb(_ word: String) throws(Refusal) -> Verb {
        guard let verb = Verb(word: word) else {
            throw Refusal(
                .invalidArgument, "There is no verb '\(word.prefix(12))'. See all with: holdfast access role set --help"
            )
        }
        return verb
    }

    /// Turns a refusal into an error of the public interface.
    static func refusing<Value>(_ body: () throws(Refusal) -> Value) throws(HoldfastError) -> Value {
        do throws(Refusal) {
            return try body()
        } catch {
            throw HoldfastError(error)
        }
    }
}

struct CallerReport: Codable, Sendable {
    /// Nil for an owner or a member.
    var token: TokenInfo?
    /// The hash of the present authority's key, and its certificate as PEM.
    var authority: Digest
    var certificate: String
    /// The present and the earlier authorities of this site.
    var authorities: [Digest]
    var endpoints: [String]
    var takesWrites: Bool
    var timeMilliseconds: UInt64

    init(_ call: Call) {
        let (state, root, now) = (call.parts.state.now, call.parts.keyring.keys.root, WallClock.milliseconds)
        token = call.sender.token.flatMap { call.parts.state.access[$0] }.map { TokenInfo($0, at: now) }
        (authority, certificate) = (root.key.fingerprint, root.pem)
        authorities = call.parts.keyring.deputyChain.compactMap { Certificate(der: $0) }
            .filter { $0.role == .authority }.map(\.key.fingerprint)
        endpoints = state.members.everyone.compactMap { state.endpoint(of: $0) }
        takesWrites = state.fence == nil
        timeMilliseconds = now
    }
}

struct Pong: Codable, Sendable {
    var maySeeStatus: Bool
}

struct AccessQuery: Codable, Sendable {
    /// The name or ID of one token.
    var name: String?
    /// The `next` of the page before.
    var after: String?
}

struct AccessPage<Item: Codable & Sendable>: Codable, Sendable {
    var items: [Item]
    var next: String?

    init(_ all: [Item], by key: (Item) -> String, after: String?) {
        let rest = all.filter { key($0) > after ?? "" }.sorted { key($0) < key($1) }
        items = Array(rest.prefix(RequestLimits.accessPage))
        next = items.count < rest.count ? items.last.map(key) : nil
    }
}

struct AccessQuestion: Codable, Sendable {
    var token: String
    var verb: String
    var name: String
}
