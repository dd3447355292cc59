// What the audit trail calls each change. No secret and no hash of a secret may enter these words.
extension Applier {
    /// Nil for steps that only serve another change, and for commands whose revision speaks for them: writes of keys,
    /// and everything in the history of a model.
    func auditAction(of command: Command) -> AuditAction? {
        switch command {
        case .compact(let revision): AuditAction("key.compact", "before revision \(revision)")
        case .audit(.expire(let revision)): AuditAction("audit.expire", "through revision \(revision)")
        // A new cluster begins with the newest version. That is no upgrade.
        case .raiseFeatures(let version) where version > featureVersion && lineage != nil && state.revision > 0:
            AuditAction("cluster.upgrade", "feature version \(version)")
        case .access(let command): auditAction(of: command)
        case .quota(let quota):
            AuditAction(
                quota.bytes == nil ? "quota.delete" : "quota.set", "\(quota.models)",
                quota.bytes.map { "\($0) bytes" } ?? "")
        case .policy(.replace(let old, let new)) where old != new: AuditAction(new)
        case .site(let command): auditAction(of: command)
        default: nil
        }
    }

    private func auditAction(of command: AccessCommand) -> AuditAction? {
        func about(_ id: TokenID, _ verb: String) -> AuditAction {
            AuditAction(verb, access[id]?.name ?? "", "ID \(id)")
        }
        func limits(_ models: [NamePattern], _ keys: [NamePattern]) -> String {
            (models.map { ", models \($0)" } + keys.map { ", keys \($0)" }).joined()
        }
        switch command {
        case .create(let token):
            let use = token.kind == .client ? "role \(token.role)" : "\(token.kind) token"
            return AuditAction("token.create", token.name, "ID \(token.id), \(use)" + limits(token.models, token.keys))
        case .setState(let id, let state, _):
            guard access[id]?.state != state else { return nil }
            return about(
                id, state == .revoked ? "token.revoke" : state == .suspended ? "token.suspend" : "token.resume")
        case .setRole(let role):
            let grants = role.grants.map { $0.verbs.map(\.word).joined(separator: " ") + limits($0.models, $0.keys) }
            return AuditAction("role.set", role.name, grants.joined(separator: "; "))
        case .deleteRole(let name): return AuditAction("role.delete", name)
        case .shareFirst: return access.first.flatMap { access[$0]?.isLocal == true ? about($0, "token.share") : nil }
        case .use(let id, _, _): return access[id]?.usedBy == nil ? about(id, "token.use") : nil
        case .found: return nil
        }
    }

    private func auditAction(of command: SiteCommand) -> AuditAction? {
        switch command {
        case .enroll: AuditAction("site.enroll")
        case .admit(_, let peer) where peer.site != site.peer?.site:
            AuditAction("site.admit", peer.endpoints.joined(separator: ","), "cluster \(peer.site)")
        case .follow(let asked) where asked.epoch != site.epoch:
            AuditAction("site.follow", asked.primary.endpoints.joined(separator: ","), "epoch \(asked.epoch)")
        case .freeze where site.switchover == nil: AuditAction("site.switchover")
        case .promote(let grant) where grant.epoch != site.epoch: AuditAction("site.promote", "epoch \(grant.epoch)")
        case .force: AuditAction("site.promote", "by force")
        case .fence(let epoch, _) where site.role == .primary && epoch >= site.epoch:
            AuditAction("site.fence", "epoch \(epoch)")
        case .rewind(let rewind):
            AuditAction("site.rejoin", "back to revision \(rewind.revision)", "from revision \(rewind.from.revision)")
        case .dropOrphans: AuditAction("site.dropOrphans")
        case .limit(let caps): AuditAction("site.limit", "\(caps.bytes) bytes, \(caps.milliseconds) ms")
        case .pace(let pace):
            AuditAction(
                pace.isPaused == site.pace.isPaused ? "site.pace" : pace.isPaused ? "site.pause" : "site.resume")
        case .seedEnd(let revision): AuditAction("site.seed", "to revision \(revision)")
        default: nil
        }
    }
}

extension AuditAction {
    fileprivate init(_ policy: ModelPolicy) {
        var rules = policy.isProtected ? ["protected"] : []
        if policy.requiresSignature { rules.append("needs a signature") }
        if let code = policy.code { rules.append("code: \(code)") }
        rules += policy.signers.map { "signer \($0.id.hex.prefix(12))" }
        rules += policy.signedAliases.map { "signed alias \($0)" }
        rules += policy.withdrawn.reversed().map { "withdrawn \($0.hex.prefix(12))" }
        self.init(rules.isEmpty ? "policy.delete" : "policy.set", policy.models, rules.joined(separator: ", "))
    }

    init(_ entry: ModelLogEntry, of model: String) {
        let verb =
            switch entry.kind {
            case .published: "model.push"
            case .deleted: "model.delete"
            case .undeleted: "model.undelete"
            case .aliasSet: "alias.set"
            case .aliasRolledBack: "alias.rollback"
            case .aliasDeleted: "alias.delete"
            }
        let move = [entry.previous.map { "from version \($0)" }, entry.version.map { "to version \($0)" }]
        let detail = entry.alias == nil ? "" : move.compactMap { $0 }.joined(separator: " ")
        self.init(verb, "\(model)@\(entry.place.subject)", detail)
    }

    init(_ step: MembershipChange.Step, at endpoint: String?) {
        let verb =
            switch step.kind {
            case .addLearner: "member.learner"
            case .addVoter: "member.voter"
            case .remove: "member.remove"
            case .update: "member.update"
            }
        self.init(verb, "node \(step.node)", endpoint ?? "")
    }
}
