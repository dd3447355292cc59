// Aliases and tags. The numbers refer to the invariants of `RefTable`.
extension Applier {
    mutating func change(_ asked: AliasChange, _ group: inout ApplyGroup) throws(RowError) -> Outcome {
        var table = try refs(of: asked.name, &group)
        if asked.needsRefs, table.since == nil { return .refused(.refsWait) }
        let meansLatest =
            asked.alias == RefTable.main && asked.step == .rollBack && table[asked.alias] == nil && table.since != nil
        let ref = meansLatest ? RefTable.latest : asked.alias
        if case .prepare(let word) = asked.step { return try prepare(word, for: asked, in: &table, &group) }
        let hubMove = table.hubMove(of: ref, in: asked.name)
        let outcome =
            try ref == RefTable.latest ? changeLatest(asked, in: &table, &group) : changeRef(asked, in: &table, &group)
        // An answer whose `previous` equals its `version` says that nothing has changed. Here the followers move.
        guard case .alias(var entry) = outcome, let hubMove, entry.version == hubMove.version else { return outcome }
        entry.previous = hubMove.served
        return .alias(entry)
    }

    private mutating func changeRef(_ asked: AliasChange, in table: inout RefTable, _ group: inout ApplyGroup)
        throws(RowError) -> Outcome
    {
        let old = table[asked.alias]
        if let refusal = try refusal(ofTouchingNext: asked, &group) { return .refused(refusal) }
        if let outcome = try rollBackRollout(asked, in: &table, &group) { return outcome }
        if let refusal = try refusal(of: asked, in: table, &group) { return .refused(refusal) }
        var entry = ModelLogEntry(
            kind: .aliasDeleted, revision: state.revision, time: group.time, alias: asked.alias, previous: old?.version)
        var target: String?
        switch asked.step {
        case .set(let version), .tag(let version), .prepare(let version): (entry.kind, target) = (.aliasSet, version)
        case .rollBack: (entry.kind, target) = (.aliasRolledBack, old?.earlier.last)
        case .delete: break
        }
        var new: RefTable.Ref?
        if let target {
            switch try version(target, for: asked, &group) {
            case .failure(let refusal): return .refused(refusal)
            case .success(let version):
                (entry.version, new) = (
                    version, old ?? .init(name: asked.alias, version: version, isTag: asked.makesTag)
                )
                if old == nil { new?.isByHub = try isHubMove(asked, to: version, &group) }
                if asked.step == .rollBack {
                    new = RefTable.Ref(name: asked.alias, version: version, earlier: old?.earlier.dropLast() ?? [])
                } else if old != nil {
                    new?.move(to: version)
                }
            }
        }
        let moves = entry.version != entry.previous || old?.isByHub == true
        // Even a command that leaves the alias where it is ends a rollout or a prepared move.
        let (rollout, prepared) = (try rollout(asked.name, asked.alias, &group), table.prepared[asked.alias])
        guard moves || prepared != nil || rollout?.progress.state.isActive == true else { return .alias(entry) }
        table[asked.alias] = moves ? new : old
        begin(&group)
        if let rollout { try supersede(rollout, in: &table, &group) }
        try write(table, of: asked.name, &group)
        if moves {
            try log(
                entry.kind, asked.name, version: entry.version, alias: asked.alias, previous: old?.version,
                by: new?.isByHub == true ? .hubCommit : .command, &group)
        } else if let prepared {
            try wakeFollowers(of: asked.name, serving: old?.served ?? prepared, &group)
        }
        entry.revision = commit(&group)
        return .alias(entry)
    }

    /// Answers with the move that is to come.
    private mutating func prepare(
        _ word: String, for asked: AliasChange, in table: inout RefTable, _ group: inout ApplyGroup
    ) throws(RowError) -> Outcome {
        let (name, alias) = (asked.name, asked.alias)
        if let last = try rollout(name, alias, &group), last.progress.state.isActive { return .refused(last.refusal) }
        if let refusal = try refusal(of: asked, in: table, &group) { return .refused(refusal) }
        guard table.prepared[alias] != nil || table.prepared.count < Limits.aliasesMax else {
            return .refused(
                Refusal(.resourceExhausted, "A model can have \(Limits.aliasesMax) prepared moves at most."))
        }
        switch try version(word, for: asked, &group) {
        case .failure(let refusal): return .refused(refusal)
        case .success(let version):
            table.prepared[alias] = version
            begin(&group)
            try write(table, of: name, &group)
            try wakeFollowers(of: name, serving: table[alias]?.served ?? version, &group)
            group.effects.actions.append(AuditAction("alias.prepare", "\(name)@\(alias)", "version \(version)"))
            let revision = commit(&group)
            return .alias(
                ModelLogEntry(
                    kind: .aliasSet, revision: revision, time: group.time, version: version, alias: alias,
                    previous: table[alias]?.version))
        }
    }

    /// Makes followers read their alias again. They watch the model's history, so this adds an entry that is no event.
    ///
    /// - Parameter version: followers of release 0.3.0 heed only an entry about a version that they know.
    mutating func wakeFollowers(of name: String, serving version: String, _ group: inout ApplyGroup) throws(RowError) {
        let entry = ModelLogEntry(kind: .aliasSet, revision: nextRevision, time: group.time, version: version)
        try put(ModelLog.key(name, entry.place), entry.encoded()[...], lease: 0, in: .system, &group)
    }

    /// The version that a word means, if the ref may name it. Keeps (2).
    func version(_ word: String, for asked: AliasChange, _ group: inout ApplyGroup) throws(RowError)
        -> Result<String, Refusal>
    {
        guard let model = try find(asked.name, word, &group) else { return .failure(.noVersion(asked.name, word)) }
        guard !model.record.isDeleted else {
            return .failure(
                Refusal(
                    .notFound,
                    "\(asked.name)@\(word) is deleted, so \(asked.alias) cannot name it. Choose another version "
                        + "with: holdfast model alias set \(asked.name) \(asked.alias) VERSION"))
        }
        if let refusal = try breach(of: model, as: asked.alias, &group) { return .failure(refusal) }
        guard featureVersion >= FeatureVersion.sixth else { return .success(model.version) }
        guard model.origin.kind != .cache else { return .failure(.noVersion(asked.name, word)) }
        if !asked.allowsIncomplete, !asked.followsImport, !asked.makesTag,
            let finding = model.record.notes.labels[VersionNotes.incompleteLabel]
        {
            return .failure(.isIncomplete(model.name, model.version, finding))
        }
        return .success(model.version)
    }

    /// Whether followers must skip this change. Keeps (5).
    func isHubMove(_ asked: AliasChange, to version: String, _ group: inout ApplyGroup) throws(RowError) -> Bool {
        guard asked.followsImport else { return false }
        return try model(asked.name, version, &group)?.origin.parent != nil
    }

    /// Refuses a change whose condition is false for a ref that names this version.
    func refusal(unless asked: AliasChange, at now: String?, _ group: inout ApplyGroup) throws(RowError) -> Refusal? {
        let holds: Bool
        switch asked.condition {
        case .always: holds = true
        case .absent: holds = now == nil
        case .names(let word): holds = try (find(asked.name, word, &group)?.version ?? word) == now
        }
        return holds ? nil : .hasMoved(asked.name, asked.alias, to: now)
    }

    /// Why the ref cannot take this step now, if so.
    func refusal(
        of asked: AliasChange, in table: RefTable, _ group: inout ApplyGroup
    ) throws(RowError) -> Refusal? {
        let old = table[asked.alias]
        let label = "\(asked.name)@\(asked.alias)"
        let list = "List the aliases with: holdfast model alias list \(asked.name)"
        if let refusal = try refusal(unless: asked, at: old?.version, &group) { return refusal }
        if let old {
            if asked.makesTag || old.isTag, asked.step != .delete {
                return Refusal(
                    .alreadyExists,
                    "\(label) is \(old.isTag ? "a tag, which never moves" : "an alias"). Choose another name, or "
                        + "delete it first: holdfast model alias delete \(asked.name) \(asked.alias)")
            }
            return asked.step == .rollBack && old.earlier.isEmpty ? .noEarlierVersion(asked.name, asked.alias) : nil
        }
        if asked.step == .delete, table.prepared[asked.alias] != nil { return nil }
        if asked.step == .rollBack || asked.step == .delete {
            return Refusal(.notFound, "There is no alias \(label). \(list)")
        }
        // Keeps (1) and (3).
        guard table.hasRoom(forTag: asked.makesTag) else {
            let most = asked.makesTag ? "\(Limits.tagsMax) tags" : "\(Limits.aliasesMax) aliases"
            return Refusal(.resourceExhausted, "A model can have \(most) at most. \(list)")
        }
        if let taken = try model(asked.name, asked.alias, &group),
            !(asked.makesTag && taken.record.isDeleted && taken.oldTag != nil)
        {
            return Refusal(.alreadyExists, "\(label) is a version. Choose another name for the alias.")
        }
        return table.since == nil ? try refusal(ofTaking: asked.alias, in: asked.name, &group) : nil
    }

    /// The refs that a model has now. A command that changes the model must `write` them, which ends its migration.
    func refs(of name: String, _ group: inout ApplyGroup) throws(RowError) -> RefTable {
        group.overlay.settle()
        let table = try ModelReader.refs(of: name, at: state.revision, rows: group.overlay)
        return table.since == nil && hasRefs ? try migrated(table, of: name, &group) : table
    }

    /// Deletes the aliases and tags of these versions in the revision that is being made. Returns whether there were any.
    mutating func dropRefs(
        naming versions: Set<String>, from table: inout RefTable, of name: String, _ group: inout ApplyGroup
    ) throws(RowError) -> Bool {
        let dropped = table.refs.filter { versions.contains($0.version) }
        for ref in dropped {
            table[ref.name] = nil
            if let rollout = try rollout(name, ref.name, &group) { try supersede(rollout, in: &table, &group) }
            // A migrated tag has the name of its version, and so would their entries.
            guard ref.name != ref.version else { continue }
            try log(.aliasDeleted, name, version: nil, alias: ref.name, previous: ref.version, by: .deletion, &group)
        }
        if table.since != nil { table.dropped = (table.dropped + dropped).suffix(Limits.tagsMax + Limits.aliasesMax) }
        return !dropped.isEmpty
    }

    /// Brings back the refs that were deleted with these versions, unless somebody has used their names since.
    ///
    /// The sender must be allowed to set each of them, and the policies of today apply.
    mutating func restoreRefs(
        of versions: [StoredVersion], in table: inout RefTable, _ group: inout ApplyGroup
    ) throws(RowError) {
        for version in versions {
            let name = version.name
            for ref in table.dropped where ref.version == version.version && table[ref.name] == nil {
                let asked = AliasChange(name: name, alias: ref.name, ref.isTag ? .tag(ref.version) : .set(ref.version))
                let other = ref.name == ref.version ? nil : try model(name, ref.name, &group)
                guard other?.record.isDeleted != false, table.hasRoom(forTag: ref.isTag),
                    ref.name == ref.version || refusal(of: asked.access, group) == nil,
                    try breach(of: version, as: ref.name, &group) == nil
                else { continue }
                table[ref.name] = ref
                guard ref.name != ref.version else { continue }
                try log(.aliasSet, name, version: ref.version, alias: ref.name, by: .undelete, &group)
            }
        }
    }

    /// The version that has this name or this ref.
    func find(_ name: String, _ word: String, _ group: inout ApplyGroup) throws(RowError) -> StoredVersion? {
        let table = try refs(of: name, &group)
        // The early release allowed a version that is called `latest`.
        if let found = try model(name, table[word]?.version ?? word, &group) { return found }
        guard word == RefTable.latest || word == RefTable.main && table.since != nil else { return nil }
        return try latest(of: name, in: table, &group)
    }

    /// Adds an entry to a model's history in the revision that is being made.
    ///
    /// - Parameters:
    ///   - cause: counts for the first entry of the revision. Nil records no author.
    ///   - who: the author, if that is not the sender.
    mutating func log(
        _ kind: ModelLogEntry.Kind, _ name: String, version: String?, alias: String? = nil, previous: String? = nil,
        by cause: ModelChange.Cause? = .command, for who: Sender.Who? = nil, _ group: inout ApplyGroup
    ) throws(RowError) {
        let entry = ModelLogEntry(
            kind: kind, revision: nextRevision, time: group.time, version: version, alias: alias, previous: previous)
        try put(ModelLog.key(name, entry.place), entry.encoded()[...], lease: 0, in: .system, &group)
        let key = ModelChange.key(name, nextRevision)
        if hasRefs, let cause, try !current(RowKey.versions(of: key, in: .system), group).isLive {
            let change = ModelChange(cause: cause, author: author(who ?? group.sender.who))
            try put(key, change.encoded()[...], lease: 0, in: .system, &group)
        }
        // The push or the deletion speaks for such a move.
        guard alias != RefTable.latest || cause == .command || group.effects.actions.isEmpty else { return }
        group.effects.actions.append(AuditAction(entry, of: name))
        group.output.modelLog.append((name, entry))
    }

    /// What a model's history calls somebody.
    func author(_ who: Sender.Who) -> String {
        if case .token(let id) = who, let name = access[id]?.name { return name }
        return who == .owner ? "owner" : "cluster"
    }

    mutating func write(_ table: RefTable, of name: String, _ group: inout ApplyGroup) throws(RowError) {
        try put(RefTable.key(of: name), table.encoded()[...], lease: 0, in: .system, &group)
    }
}

extension ModelLogEntry {
    /// Whether it only wakes followers. Readers of the history leave it out.
    package var isWakeUp: Bool { kind == .aliasSet && alias == nil }
}

extension Refusal {
    /// The model has no such version or alias; with nil, it has no version at all.
    package static func noVersion(_ name: String, _ version: String?) -> Refusal {
        Refusal(
            .notFound,
            "There is no model \(name)\(version.map { "@\($0)" } ?? ""). List the models with: holdfast model list")
    }

    /// A condition on a ref does not hold.
    static func hasMoved(_ name: String, _ ref: String, to version: String?) -> Refusal {
        Refusal(
            .preconditionFailed,
            "\(name)@\(ref) \(version.map { "names version \($0)" } ?? "does not exist"), so nothing was changed. See "
                + "what happened with: holdfast model log \(name)")
    }

    static func noEarlierVersion(_ name: String, _ ref: String) -> Refusal {
        Refusal(
            .preconditionFailed,
            "\(name)@\(ref) has no earlier version to go back to. Choose one with: holdfast model alias set "
                + "\(name) \(ref) VERSION")
    }

    /// A new version cannot have the name of an alias.
    package static func isAlias(_ name: String, _ version: String) -> Refusal {
        Refusal(.alreadyExists, "\(name)@\(version) is an alias. Choose another name for the version, or leave it out.")
    }

    /// Nothing deploys an incomplete version unasked.
    package static func isIncomplete(_ name: String, _ version: String, _ finding: String) -> Refusal {
        Refusal(
            .invalidArgument,
            "\(name)@\(version) is incomplete, and may not load. \(finding) Choose another version, or add "
                + "--allow-incomplete.")
    }

    /// A version never changes.
    package static func hasOtherContent(_ name: String, _ version: String) -> Refusal {
        Refusal(
            .alreadyExists,
            "\(name)@\(version) exists with other content. Choose another name for the version, or leave it out.")
    }
}
