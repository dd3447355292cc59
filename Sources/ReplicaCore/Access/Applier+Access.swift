// Tokens and roles. Nobody gives away more than they have, or for longer than they have it.
extension Applier {
    /// Why the sender of the command at hand is refused, if so.
    func refusal(of needed: Access, _ group: borrowing ApplyGroup) -> Refusal? {
        refusal(of: needed, for: group.sender.who, at: group.time)
    }

    /// Why a sender is refused at a time, if so.
    func refusal(of needed: Access, for who: Sender.Who, at time: UInt64) -> Refusal? {
        // Only tokens are in the news, and a standby's own commands must stay cheap.
        guard case .token = who, site.role == .standby else { return access.refusal(of: needed, for: who, at: time) }
        return access.withNews(of: site, at: state.revision).refusal(of: needed, for: who, at: time)
    }

    /// Reads again what is kept in memory of the system keys: a rewind or a seed has changed them without a put.
    mutating func reloadSystemKeys(_ group: inout ApplyGroup) throws(RowError) {
        group.overlay.settle()
        access = try AccessTable(at: readPoint, rows: group.overlay)
        quotaBytes = [:]
    }

    mutating func perform(_ command: AccessCommand, _ group: inout ApplyGroup) throws(RowError) -> Outcome {
        begin(&group)
        var refusal: Refusal?
        switch command {
        case .create(let token): refusal = try create(token, &group)
        case .setState(let id, let state, let isLocal): refusal = try set(state, of: id, isLocal: isLocal, &group)
        case .setRole(let role): refusal = try set(role, named: role.name, &group)
        case .deleteRole(let name): refusal = try set(nil, named: name, &group)
        case .use(let id, let kind, let user): refusal = useUp(id, kind, by: user, &group)
        case .found(let id, let hash):
            guard access.first == nil else { break }
            var token = TokenRecord.first(id: id, secretHash: hash)
            token.created = group.time
            access.found(with: token)
            writeLocal(id, token, &group)
            group.overlay.put(RowKey.firstToken, id.encoded())
        case .shareFirst:
            guard var token = access.first.flatMap({ access[$0] }), token.isLocal, token.state != .revoked else {
                break
            }
            token.isLocal = false
            try write(token, &group)
        }
        return refusal.map(Outcome.refused) ?? .done(revision: commit(&group))
    }

    // MARK: Tokens

    /// Uses up a join or enrolment token, or says why not. The same user may come again: its answer may have been lost.
    mutating func useUp(_ id: TokenID, _ kind: TokenRecord.Kind, by user: Digest, _ group: inout ApplyGroup) -> Refusal?
    {
        guard var token = access[id], token.kind == kind, kind != .client else { return .unknownToken }
        if let refusal = token.refusal(at: group.time) { return refusal }
        guard token.usedBy ?? user == user else {
            let command = kind == .join ? "holdfast access token create --join" : "holdfast site enroll"
            return Refusal(.unauthenticated, "\(token.label) was used already. Make a new one with: \(command)")
        }
        token.usedBy = user
        writeLocal(id, token, &group)
        return nil
    }

    private mutating func create(_ asked: TokenRecord, _ group: inout ApplyGroup) throws(RowError) -> Refusal? {
        let (who, time) = (group.sender.who, group.time)
        if let old = access[asked.id], old.secretHash == asked.secretHash, old.name == asked.name { return nil }
        if let refusal = refusal(ofGiving: asked, group) { return refusal }
        group.overlay.settle()
        // The trail names tokens by their IDs, so the ID of a forgotten token stays taken. Commands take an ID or a name,
        // so neither may stand for two tokens.
        let word = asked.id.description
        guard access[asked.id] == nil, access.token(where: { $0.name == word }) == nil,
            try History.key(TokenRecord.key(of: asked.id), in: .system, at: state.revision, rows: group.overlay) == nil
        else { return Refusal(.alreadyExists, "Another token has this ID. Try again.") }
        if TokenID(asked.name).flatMap({ access[$0] }) != nil {
            return Refusal(.alreadyExists, "\(asked.name) is the ID of another token. Choose another name.")
        }
        if asked.kind == .client,
            access.token(where: { $0.kind == .client && $0.name == asked.name && !$0.hasEnded(at: time) }) != nil
        {
            return Refusal(.alreadyExists, "A token called \(asked.name) exists already. Choose another name.")
        }
        if access.tokenCount >= AccessLimits.tokensMax, try !forgetOneToken(onlyLocal: asked.isLocal, &group),
            // An owner must always get back in.
            group.sender.token != nil
        {
            return Refusal(
                .resourceExhausted,
                "The cluster has \(AccessLimits.tokensMax) tokens, which is the limit. Revoke one that nobody needs.")
        }
        var token = asked
        (token.state, token.created, token.creator, token.usedBy) = (.active, time, who, nil)
        try write(token, &group)
        return nil
    }

    /// Why the sender may not bring this token to life, if so.
    private func refusal(ofGiving token: TokenRecord, _ group: borrowing ApplyGroup) -> Refusal? {
        if token.kind == .client, access.role(token.role) == nil { return .noRole(token.role) }
        guard let giver = group.sender.token.flatMap({ access[$0] }) else { return nil }
        if token.kind != .client, let refusal = refusal(of: .everything, group) { return refusal }
        if token.kind == .client, token.isLocal, access[token.id] == nil {
            return Refusal(.permissionDenied, "Only the owner of a node makes a token for one site. Ask the primary.")
        }
        guard access.rights(givenBy: giver).covers(access.rights(givenBy: token)) else { return .givesMore(giver) }
        guard token.expires ?? .max <= giver.expires ?? .max else {
            return Refusal(
                .permissionDenied,
                "\(giver.label) expires, and cannot give out a token that lasts longer. Choose a shorter time with "
                    + "--expires.")
        }
        return nil
    }

    /// Makes room for a token; false if none has ended.
    private mutating func forgetOneToken(onlyLocal: Bool, _ group: inout ApplyGroup) throws(RowError) -> Bool {
        let time = group.time
        // The key of a first administrator stays: it hides a local token, here or at the other site.
        let old = access.token {
            $0.hasEnded(at: time) && ($0.isLocal || !onlyLocal) && !($0.kind == .client && $0.creator == .node(0))
        }
        guard let old else { return false }
        if old.isLocal {
            writeLocal(old.id, nil, &group)
        } else {
            try put(TokenRecord.key(of: old.id), [], lease: 0, in: .system, &group)
        }
        return true
    }

    private mutating func set(
        _ new: TokenRecord.State, of id: TokenID, isLocal: Bool, _ group: inout ApplyGroup
    ) throws(RowError) -> Refusal? {
        let time = group.time
        guard var token = access[id], access.manages(group.sender.who, token, at: time) else {
            return .noToken("\(id)")
        }
        guard token.state != new else { return nil }
        guard token.isLocal || !isLocal else {
            return Refusal(.preconditionFailed, "\(token.label) has just changed. Try again.")
        }
        guard token.state != .revoked else {
            return Refusal(.preconditionFailed, "\(token.label) was revoked for good. Make a new one.")
        }
        if new == .active, let refusal = refusal(ofGiving: token, group) { return refusal }
        func isAdministrator(_ token: TokenRecord) -> Bool {
            access.rights(of: .token(token.id), at: time).allows(.everything)
        }
        if new == .suspended, isAdministrator(token), access.token(where: { $0.id != id && isAdministrator($0) }) == nil
        {
            return Refusal(
                .preconditionFailed,
                "\(token.label) is the last administrator, so it stays active. Make another one first.")
        }
        token.state = new
        try write(token, &group)
        return nil
    }

    /// Stores a token where its kind belongs: in the feed, or only at this site.
    mutating func write(_ token: TokenRecord, _ group: inout ApplyGroup) throws(RowError) {
        if token.isLocal { return writeLocal(token.id, token, &group) }
        try put(TokenRecord.key(of: token.id), token.encoded()[...], lease: 0, in: .system, &group)
        // A rewind may uncover the local token again.
        guard var hidden = access.localTokens[token.id] else { return }
        hidden.state = token.state
        writeLocal(token.id, hidden, &group)
    }

    private mutating func writeLocal(_ id: TokenID, _ token: TokenRecord?, _ group: inout ApplyGroup) {
        access.setLocal(id, token)
        let row = RowKey.localTokens + id.bytes
        if let token { group.overlay.put(row, token.encoded()) } else { group.overlay.delete(row) }
    }

    // MARK: Roles

    private mutating func set(_ new: RoleRecord?, named name: String, _ group: inout ApplyGroup) throws(RowError)
        -> Refusal?
    {
        let (old, time) = (access.role(name), group.time)
        if old == nil, new == nil { return .noRole(name) }
        if let giver = group.sender.token.flatMap({ access[$0] }) {
            let own = access.rights(givenBy: giver)
            let (before, after) = (Rights(old ?? RoleRecord(name: name, grants: [])), new.map { Rights($0) })
            guard own.covers(before), after.map(own.covers) ?? true else { return .givesMore(giver) }
            if let after, !before.covers(after), let end = giver.expires,
                access.token(where: { $0.role == name && !$0.hasEnded(at: end) }) != nil
            {
                return Refusal(
                    .permissionDenied,
                    "\(giver.label) expires, and cannot add to a role whose tokens last longer. Make a new role.")
            }
        }
        if new == nil, let user = access.token(where: { $0.role == name && !$0.hasEnded(at: time) }) {
            return Refusal(
                .preconditionFailed,
                "\(user.label) has the role \(name). Revoke it first with: holdfast access token revoke \(user.id)")
        }
        guard old != nil || access.ownRoles.count < AccessLimits.rolesMax else {
            return Refusal(
                .resourceExhausted,
                "The cluster has \(AccessLimits.rolesMax) roles, which is the limit. Delete one that nobody needs.")
        }
        if new != old { try put(RoleRecord.key(of: name), (new?.encoded() ?? [])[...], lease: 0, in: .system, &group) }
        return nil
    }
}

extension Refusal {
    fileprivate static func givesMore(_ giver: TokenRecord) -> Refusal {
        Refusal(
            .permissionDenied,
            "\(giver.label) can give or take only the permissions that it has itself. Ask for less, or ask an "
                + "administrator.")
    }
}
