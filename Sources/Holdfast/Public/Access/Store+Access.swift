internal import NIOCore
internal import ReplicaCore
internal import Transport

// Tokens and roles. Nobody can give away more than they have: such a call throws `permissionDenied`.
extension Store {
    /// Makes a token. The secret is made here and only its hash is sent, so nobody can show the token again.
    ///
    /// If the owner of a node makes a token at a site that takes no writes, the token works only at that site.
    ///
    /// - Parameters:
    ///   - models: patterns such as `team-a/*`. If this or `keys` has one, the role counts only on these names.
    ///   - lifetime: how long it works, by the cluster's clock; nil for as long as the caller's own token.
    /// - Throws: `alreadyExists` if a working token has this name, `notFound` for an unknown role.
    public func createToken(
        _ name: String, role: String, models: [String] = [], keys: [String] = [], lifetime: Duration? = nil
    ) async throws(HoldfastError) -> Token {
        let (models, keys) = (try Self.patterns(models), try Self.patterns(keys))
        let milliseconds = lifetime.map { $0 / .milliseconds(1) }
        guard milliseconds.map((1...3.2e12).contains) ?? true else {
            throw HoldfastError(.invalidArgument, "A token must last more than 0 seconds, and at most 100 years.")
        }
        var caller = try await whoami(.stale)
        let isLocal = caller.token == nil && !caller.takesWrites
        // A node that is behind may name an authority that still trusts a removed member.
        if !isLocal { caller = try await whoami(.linearizable) }
        let token = Token(.client, authority: caller.authority)
        var record = TokenRecord(
            id: try Self.tokenID(token.id), name: name, secretHash: token.secretHash, role: role, models: models,
            keys: keys,
            expires: milliseconds.map { caller.timeMilliseconds &+ UInt64($0) } ?? caller.token?.expiresMilliseconds)
        record.isLocal = isLocal
        try await change(.create(record))
        return token
    }

    /// The caller's own token and those that it may revoke, the oldest first. Tokens that have ended are among them.
    public func tokens(consistency: ReadConsistency = .linearizable) async throws(HoldfastError) -> [TokenInfo] {
        try await pages(of: AccessRequests.tokens, consistency).sorted {
            $0.createdMilliseconds < $1.createdMilliseconds
        }
    }

    /// The token with which this client works; nil for the owner of a directory, and for a process that embeds a node.
    public func ownToken() async throws(HoldfastError) -> TokenInfo? { try await whoami(.stale).token }

    /// Ends the token with this name or ID for good, also on open connections. Throws `notFound`.
    @discardableResult
    public func revokeToken(_ name: String) async throws(HoldfastError) -> TokenInfo {
        try await set(.revoked, of: name, shownAs: .revoked)
    }

    /// Stops a token until `resumeToken`. Throws `notFound`, or `preconditionFailed` for the last administrator.
    @discardableResult
    public func suspendToken(_ name: String) async throws(HoldfastError) -> TokenInfo {
        try await set(.suspended, of: name, shownAs: .suspended)
    }

    /// Lets a suspended token work again. Throws `notFound`, or `preconditionFailed` for one that has ended.
    @discardableResult
    public func resumeToken(_ name: String) async throws(HoldfastError) -> TokenInfo {
        try await set(.active, of: name, shownAs: .active)
    }

    /// Makes a role, or replaces its grants. The change counts at once for all tokens of the role.
    public func setRole(_ role: AccessRole) async throws(HoldfastError) {
        let grants = try role.grants.map { grant throws(HoldfastError) in
            GrantRecord(
                try AccessRequests.refusing { () throws(ReplicaCore.Refusal) in try grant.verbs.map(AccessRequests.verb)
                },
                models: try Self.patterns(grant.models), keys: try Self.patterns(grant.keys))
        }
        try await change(.setRole(RoleRecord(name: role.name, grants: grants)))
    }

    /// Deletes a role. Throws `notFound`, or `preconditionFailed` while a token has the role.
    public func deleteRole(_ name: String) async throws(HoldfastError) { try await change(.deleteRole(name)) }

    /// The built-in roles and those that the caller may give, by name.
    public func roles(consistency: ReadConsistency = .linearizable) async throws(HoldfastError) -> [AccessRole] {
        try await pages(of: AccessRequests.roles, consistency)
    }

    /// Whether the token with this name or ID may do a verb on a model, a key or a pattern of them.
    public func checkAccess(
        of token: String, to verb: String, on name: String = "*", consistency: ReadConsistency = .linearizable
    ) async throws(HoldfastError) -> AccessDecision {
        let question = AccessQuestion(token: Self.withoutSecret(token), verb: verb, name: name)
        return try await router.call(AccessRequests.check, question, consistency, deadline: deadline)
    }

    /// The certificate of the cluster's authority as PEM, by which HTTPS clients check the nodes.
    public func authorityCertificate() async throws(HoldfastError) -> String { try await whoami(.stale).certificate }

    /// The login of this client with the present members and authority, so that it trusts no removed member. If the
    /// other site answers, the login stays as it is.
    public func refreshed(_ login: Login) async throws(HoldfastError) -> Login {
        let caller = try await whoami(.stale)
        guard caller.token?.id == login.token.id, caller.authorities.contains(login.token.authority) else {
            return login
        }
        var login = login
        login.token.authority = caller.authority
        let members = caller.endpoints.filter { Endpoint($0)?.port ?? 0 > 0 }
        if !members.isEmpty { login.members = members }
        return login
    }

    // MARK: Within

    private func whoami(_ consistency: ReadConsistency) async throws(HoldfastError) -> CallerReport {
        // Any site knows the answer, so `answeringSite` must not report a read of old data.
        let answer = try await router.send(
            .call, try AccessRequests.whoami.body(Nothing(), consistency), to: .any, deadline: deadline,
            needsNewest: consistency == .linearizable)
        return try AccessRequests.whoami.answer(in: answer)
    }

    private func set(
        _ state: TokenRecord.State, of name: String, shownAs shown: TokenInfo.State
    ) async throws(HoldfastError) -> TokenInfo {
        var token = try await findToken(Self.withoutSecret(name))
        guard token.state != .expired || state == .revoked else {
            throw HoldfastError(.preconditionFailed, "The token \(token.name) has expired. Make a new one.")
        }
        try await change(.setState(try Self.tokenID(token.id), state, isLocal: token.isLocal))
        token.state = shown
        return token
    }

    private func findToken(_ name: String) async throws(HoldfastError) -> TokenInfo {
        func find(_ consistency: ReadConsistency) async throws(HoldfastError) -> TokenInfo {
            guard let token = try await pages(of: AccessRequests.tokens, named: name, consistency).first else {
                throw HoldfastError(
                    .incompatible, "The node's answer lacks the token. Use the same release as the node.")
            }
            return token
        }
        // The primary does not know the tokens that belong to the standby alone.
        if try await !whoami(.stale).takesWrites {
            do throws(HoldfastError) {
                let token = try await find(.stale)
                if token.isLocal, token.id == name || [.active, .suspended].contains(token.state) { return token }
            } catch {
                guard error.code == .notFound else { throw error }
            }
        }
        return try await find(.linearizable)
    }

    private func pages<Item>(
        of request: Request<AccessQuery, AccessPage<Item>>, named name: String? = nil, _ consistency: ReadConsistency
    ) async throws(HoldfastError) -> [Item] {
        var (query, items) = (AccessQuery(name: name), [Item]())
        // Owners may make some tokens beyond the limit.
        while items.count < 2 * AccessLimits.tokensMax {
            let page = try await router.call(request, query, consistency, deadline: deadline)
            items += page.items
            guard let next = page.next, !page.items.isEmpty else { return items }
            query.after = next
        }
        throw HoldfastError(.incompatible, "The node's list does not end. Ask another node.")
    }

    private func change(_ command: AccessCommand) async throws(HoldfastError) {
        let outcome = try await router.command(.access(command), deadline: deadline)
        guard case .done = outcome else { throw HoldfastError.unexpected(outcome) }
    }

    /// The whole token works as a name too, so that its finder can revoke it.
    private static func withoutSecret(_ name: String) -> String { (try? Token(name))?.id ?? name }

    private static func tokenID(_ text: String) throws(HoldfastError) -> TokenID {
        guard let id = TokenID(text) else {
            throw HoldfastError(.incompatible, "The token's ID cannot be read. Use the same release as the node.")
        }
        return id
    }

    private static func patterns(_ texts: [String]) throws(HoldfastError) -> [NamePattern] {
        try AccessRequests.refusing { () throws(ReplicaCore.Refusal) in try texts.map(NamePattern.init(_:)) }
    }
}
