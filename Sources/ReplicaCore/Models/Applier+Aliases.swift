// Aliases: names that move from version to version. The numbers refer to the invariants of `AliasTable`.
extension Applier {
    mutating func change(_ asked: AliasChange, _ group: inout ApplyGroup) throws(RowError) -> Outcome {
        var table = try aliases(of: asked.name, &group)
        let old = table[asked.alias]
        if let refusal = try refusal(ofTouchingNext: asked, &group) { return .refused(refusal) }
        if let outcome = try rollBackRollout(asked, in: &table, &group) { return outcome }
        if let refusal = try refusal(of: asked, in: table, &group) { return .refused(refusal) }
        var entry = ModelLogEntry(
            kind: .aliasDeleted, revision: state.revision, time: group.time, alias: asked.alias, previous: old?.version)
        var earlier = old?.earlier ?? []
        var target: String?
        switch asked.step {
        case .set(let version):
            (entry.kind, target) = (.aliasSet, version)
            if let old { earlier = Array((earlier + [old.version]).suffix(Limits.rollbacksMax)) }
        case .rollBack: (entry.kind, target) = (.aliasRolledBack, earlier.popLast())
        case .delete: break
        }
        if let target {
            // Keeps (2).
            guard let model = try find(asked.name, target, &group) else {
                return .refused(.noVersion(asked.name, target))
            }
            guard !model.record.isDeleted else {
                return .refused(
                    Refusal(
                        .notFound,
                        "\(asked.name)@\(target) is deleted, so \(asked.alias) cannot name it. Choose another version "
                            + "with: holdfast model alias set \(asked.name) \(asked.alias) VERSION"))
            }
            if let refusal = try breach(of: model, as: asked.alias, &group) { return .refused(refusal) }
            if featureVersion >= FeatureVersion.sixth, !asked.allowsIncomplete,
                let finding = model.record.notes.labels[VersionNotes.incompleteLabel]
            {
                return .refused(.isIncomplete(model.name, model.version, finding))
            }
            entry.version = model.version
        }
        let (moves, rollout) = (entry.version != entry.previous, try rollout(asked.name, asked.alias, &group))
        // Even a command that leaves the alias where it is ends a rollout, which would move it afterwards.
        guard moves || rollout?.progress.state.isActive == true else { return .alias(entry) }
        if moves { table[asked.alias] = entry.version.map { .init(name: asked.alias, version: $0, earlier: earlier) } }
        begin(&group)
        if let rollout { try supersede(rollout, in: &table, &group) }
        try write(table, of: asked.name, &group)
        if moves {
            try log(entry.kind, asked.name, version: entry.version, alias: asked.alias, previous: old?.version, &group)
        }
        entry.revision = commit(&group)
        return .alias(entry)
    }

    /// Why the alias cannot take this step now, if so.
    func refusal(
        of asked: AliasChange, in table: AliasTable, _ group: inout ApplyGroup
    ) throws(RowError) -> Refusal? {
        let old = table[asked.alias]
        let label = "\(asked.name)@\(asked.alias)"
        let list = "List the aliases with: holdfast model alias list \(asked.name)"
        let holds: Bool
        switch asked.condition {
        case .always: holds = true
        case .absent: holds = old == nil
        case .names(let word): holds = try (find(asked.name, word, &group)?.version ?? word) == old?.version
        }
        guard holds else {
            let now = old.map { "names version \($0.version)" } ?? "does not exist"
            return Refusal(
                .preconditionFailed,
                "\(label) \(now), so nothing was changed. See what happened with: holdfast model log \(asked.name)")
        }
        if let old {
            guard asked.step == .rollBack, old.earlier.isEmpty else { return nil }
            return Refusal(
                .preconditionFailed,
                "\(label) has no earlier version to go back to. Choose one with: holdfast model alias set "
                    + "\(asked.name) \(asked.alias) VERSION")
        }
        guard case .set = asked.step else { return Refusal(.notFound, "There is no alias \(label). \(list)") }
        // Keeps (1) and (3).
        guard table.aliases.count < Limits.aliasesMax else {
            return Refusal(.resourceExhausted, "A model can have \(Limits.aliasesMax) aliases at most. \(list)")
        }
        guard try model(asked.name, asked.alias, &group) == nil else {
            return Refusal(.alreadyExists, "\(label) is a version. Choose another name for the alias.")
        }
        return try refusal(ofTaking: asked.alias, in: asked.name, &group)
    }

    /// The aliases that a model has now.
    func aliases(of name: String, _ group: inout ApplyGroup) throws(RowError) -> AliasTable {
        group.overlay.settle()
        return try ModelReader.aliases(of: name, at: state.revision, rows: group.overlay)
    }

    /// Deletes the aliases of these versions in the revision that is being made. Call it once for a model.
    mutating func dropAliases(
        of name: String, naming versions: Set<String>, _ group: inout ApplyGroup
    ) throws(RowError) {
        var table = try aliases(of: name, &group)
        let dropped = table.aliases.filter { versions.contains($0.version) }
        for alias in dropped {
            table[alias.name] = nil
            if let rollout = try rollout(name, alias.name, &group) { try supersede(rollout, in: &table, &group) }
            try log(.aliasDeleted, name, version: nil, alias: alias.name, previous: alias.version, &group)
        }
        if !dropped.isEmpty { try write(table, of: name, &group) }
    }

    /// The version that has this name or this alias.
    func find(_ name: String, _ word: String, _ group: inout ApplyGroup) throws(RowError) -> StoredVersion? {
        // The early release allowed a version of this name.
        if word == AliasTable.latest, try model(name, word, &group) == nil { return try latest(of: name, &group) }
        return try model(name, try aliases(of: name, &group)[word]?.version ?? word, &group)
    }

    /// The highest version that is not deleted. No other write is applied meanwhile, so the search gives up after
    /// `Limits.rangeBytesMax` of versions.
    func latest(of name: String, _ group: inout ApplyGroup) throws(RowError) -> StoredVersion? {
        group.overlay.settle()
        return try ModelReader.latest(of: name, bytesMax: Limits.rangeBytesMax, at: readPoint, rows: group.overlay)
    }

    /// Adds an entry to a model's history in the revision that is being made.
    mutating func log(
        _ kind: ModelLogEntry.Kind, _ name: String, version: String?, alias: String? = nil, previous: String? = nil,
        _ group: inout ApplyGroup
    ) throws(RowError) {
        let entry = ModelLogEntry(
            kind: kind, revision: nextRevision, time: group.time, version: version, alias: alias, previous: previous)
        try put(ModelLog.key(name, entry.place), entry.encoded()[...], lease: 0, in: .system, &group)
        group.effects.actions.append(AuditAction(entry, of: name))
        group.output.modelLog.append((name, entry))
    }

    mutating func write(_ table: AliasTable, of name: String, _ group: inout ApplyGroup) throws(RowError) {
        try put(AliasTable.key(of: name), table.encoded()[...], lease: 0, in: .system, &group)
    }
}

extension Refusal {
    /// The model has no such version or alias; with nil, it has no version at all.
    package static func noVersion(_ name: String, _ version: String?) -> Refusal {
        Refusal(
            .notFound,
            "There is no model \(name)\(version.map { "@\($0)" } ?? ""). List the models with: holdfast model list")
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
