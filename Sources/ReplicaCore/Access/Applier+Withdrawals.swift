// A revocation holds. A restore and a forced promotion go back to an earlier state, so they repeat every later
// revocation, suspension and narrowing of a role that they know of.
extension AccessTable {
    /// The tokens and roles from which a later table has taken something, each as it is without that. They never give
    /// more than this table does.
    func withdrawals(in later: AccessTable) -> (tokens: [TokenRecord], roles: [RoleRecord]) {
        let ended = tokens.compactMap { token -> TokenRecord? in
            // A cluster forgets only tokens that have ended. But one site never has the local tokens of the other.
            let state = later[token.id]?.state ?? (token.isLocal ? .active : .revoked)
            guard token.kind == .client, state.rawValue > token.state.rawValue else { return nil }
            var token = token
            token.state = state
            return token
        }
        let narrowed = roles.compactMap { role -> RoleRecord? in
            // All tokens of a deleted role had ended before.
            guard let next = later.role(role.name), !Rights(next).covers(Rights(role)) else { return nil }
            if Rights(role).covers(Rights(next)) { return next }
            let common = role.grants.flatMap { $0.parts(includedIn: Rights(next), true) }
            let kept = RoleRecord(name: role.name, grants: common)
            return kept.refusal == nil ? kept : RoleRecord(name: role.name, grants: [])
        }
        return (ended, narrowed)
    }

    /// Takes the changes of tokens and roles from a revision of the archive.
    package mutating func take(_ entry: FeedEntry) throws(DecodeError) {
        for case .put(.system, let key, let value, _) in try entry.decoded().effects {
            if let change = try Change(key: key, value: value) { take(change) }
        }
    }
}

extension GrantRecord {
    /// The parts of this grant that the rights wholly include, or else the other parts. Each has one pattern at most.
    func parts(includedIn rights: Rights, _ isIncluded: Bool) -> [GrantRecord] {
        func chosen(_ subject: Verb.Subject, _ pattern: NamePattern) -> [Verb] {
            verbs.filter { verb in
                verb.subject == subject && rights.patterns(of: verb).contains { $0.covers(pattern) } == isIncluded
            }
        }
        let ofModels = models.map { GrantRecord(chosen(.models, $0), models: [$0]) }
        let ofKeys = keys.map { GrantRecord(chosen(.keys, $0), keys: [$0]) }
        return (ofModels + ofKeys + [GrantRecord(chosen(.cluster, .all))]).filter { !$0.verbs.isEmpty }
    }
}

extension Applier {
    /// Repeats what a later table has withdrawn, in one revision.
    mutating func withdraw(as later: AccessTable, _ group: inout ApplyGroup) throws(RowError) {
        let (tokens, roles) = access.withdrawals(in: later)
        guard !tokens.isEmpty || !roles.isEmpty else { return }
        // The old history has given the next revision to another write.
        try leapIfDue(&group)
        begin(&group)
        let names = tokens.map { "token \($0.name)" } + roles.map { "role \($0.name)" }
        group.effects.actions = [AuditAction("access.withdraw", names.joined(separator: ", "), "as in a later state")]
        for token in tokens { try write(token, &group) }
        for role in roles { try put(RoleRecord.key(of: role.name), role.encoded()[...], lease: 0, in: .system, &group) }
        _ = commit(&group)
    }

    /// Does the same for the rows of a restore, after `NewLineage.begin`. The caller writes the batch.
    ///
    /// - Parameter time: milliseconds since 1970.
    package mutating func withdraw<Rows: RowReader & ~Copyable>(
        as later: AccessTable, at time: UInt64, rows: borrowing Rows,
        _ digest: @escaping (UnsafeRawBufferPointer) -> Digest
    ) throws(RowError) -> WriteBatch {
        try change(rows, digest) { applier, group throws(RowError) in
            group.time = time
            try applier.withdraw(as: later, &group)
        }
    }
}
