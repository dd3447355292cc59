internal import Primitives

// Rollouts. The numbers refer to the invariants of `Rollout`.
extension Applier {
    mutating func perform(_ command: RolloutCommand, _ group: inout ApplyGroup) throws(RowError) -> Outcome {
        guard featureVersion >= FeatureVersion.fifth else { return .refused(.rolloutsWait) }
        let last = try rollout(command.name, command.alias, &group)
        switch command.step {
        case .start(let version, let options): return try start(command, to: version, options, &group)
        case .advance(let revision, let progress):
            guard let last, last.revision == revision, last.progress.state.isActive else {
                return .refused(Refusal(.preconditionFailed, "The rollout has changed meanwhile."))
            }
            return try advance(last, to: progress, &group)
        case .abort:
            guard var last, last.progress.state.isActive || last.isAlarming else {
                let label = "\(command.name)@\(command.alias)"
                let text =
                    last?.progress.state == .done
                    ? "The last rollout of \(label) is done, so nothing was changed. To undo the last move of the alias, "
                        + "type: holdfast model rollback \(command.name) \(command.alias)"
                    : "No rollout of \(label) is under way, so nothing was changed."
                return .refused(Refusal(.preconditionFailed, text))
            }
            if last.progress.state == .undoing {
                last.progress.reach = nil
            } else if last.progress.state.isActive {
                last.progress = last.progress.undoing(because: "Somebody has aborted it.")
            }
            last.isAlarming = false
            begin(&group)
            try write(last, as: "rollout.abort", &group)
            return .done(revision: commit(&group))
        }
    }

    private mutating func start(
        _ command: RolloutCommand, to word: String, _ options: Rollout.Options, _ group: inout ApplyGroup
    ) throws(RowError) -> Outcome {
        let (name, alias) = (command.name, command.alias)
        var table = try refs(of: name, &group)
        let oldNext = table.since == nil ? alias + Rollout.oldSuffix : nil
        if let oldNext, !Names.isWord(oldNext) {
            let text = "With '-next' at its end, the alias must fit \(Limits.versionBytesMax) characters."
            return .refused(Refusal(.invalidArgument, text))
        }
        guard var ref = table[alias] else {
            return .refused(
                Refusal(
                    .notFound,
                    "There is no alias \(name)@\(alias). Make it with: holdfast model alias set \(name) \(alias) VERSION"
                ))
        }
        guard !ref.isTag else {
            return .refused(
                Refusal(
                    .invalidArgument, "\(name)@\(alias) is a tag, which never moves. Roll out an alias, such as prod."))
        }
        guard let from = ref.served, try self.model(name, from, &group)?.record.isDeleted != true else {
            return .refused(
                Refusal(
                    .preconditionFailed,
                    "The followers of \(name)@\(alias) have no version to go back to, so no rollout can start. Deploy "
                        + "one with: holdfast model alias set \(name) \(alias) \(ref.version)"))
        }
        let rival = try activeRollouts(of: name, &group).first {
            $0.alias == alias || $0.alias == oldNext || $0.oldNext(in: table) == alias
        }
        if let rival { return .refused(rival.refusal) }
        guard let model = try find(name, word, &group) else { return .refused(.noVersion(name, word)) }
        if model.record.isDeleted {
            return .refused(.isDeleted(name, model.version, isFreed: model.record.state == .freed))
        }
        guard model.version != from else {
            let verb = ref.isByHub ? "gives its followers" : "names"
            return .refused(Refusal(.preconditionFailed, "\(name)@\(alias) \(verb) version \(from) already."))
        }
        if let oldNext,
            let refusal = try refusal(of: AliasChange(name: name, alias: oldNext, .set(word)), in: table, &group)
        {
            return .refused(refusal)
        }
        for each in [alias, oldNext].compactMap(\.self) {
            if let refusal = try breach(of: model, as: each, &group) { return .refused(refusal) }
        }
        begin(&group)
        if let oldNext {
            try log(.aliasSet, name, version: model.version, alias: oldNext, previous: table[oldNext]?.version, &group)
            table[oldNext] = RefTable.Ref(name: oldNext, version: model.version)
        } else {
            if ref.isByHub {  // Keeps (1).
                try log(.aliasSet, name, version: from, alias: alias, previous: ref.version, &group)
                ref.move(to: from)
                table[alias] = ref
            }
            table.prepared[alias] = model.version
            try wakeFollowers(of: name, serving: from, &group)
        }
        try write(table, of: name, &group)
        let rollout = Rollout(
            name: name, alias: alias, from: from, to: model.version, id: nextRevision, starter: group.sender.who,
            options: options)
        try write(rollout, as: "rollout.start", &group)
        return .done(revision: commit(&group))
    }

    private mutating func advance(_ last: Rollout, to asked: Rollout.Progress, _ group: inout ApplyGroup)
        throws(RowError) -> Outcome
    {
        var (rollout, table) = (last, try refs(of: last.name, &group))
        let (name, before) = (last.name, last.progress)
        rollout.progress = asked
        if let reason = try last.staleness(at: readPoint, rows: group.overlay) {
            rollout.progress = Rollout.Progress(state: .undone, admitted: before.admitted, reason: reason)
        } else if before.state == .undoing ? ![.undoing, .undone].contains(asked.state) : asked.state == .undone {
            return .refused(Refusal(.preconditionFailed, "The rollout cannot take this step."))  // Keeps (3).
        } else if asked.state == .done {
            let model = try self.model(name, last.to, &group)
            var obstacle = refusal(of: .model(.alias, name), for: last.starter, at: group.time)
            if let model, obstacle == nil { obstacle = try breach(of: model, as: last.alias, &group) }
            if obstacle == nil { obstacle = try refusal(ifMovedDuring: last, &group) }
            if let obstacle {
                rollout.progress = before.undoing(because: "The alias may not move. \(obstacle.message)")
            }
        }
        let now = rollout.progress.state
        let fails = before.state != .undoing && [.undoing, .undone].contains(now)
        if fails { rollout.isAlarming = true }
        begin(&group)
        if now == .done {
            let earlier = Array(((table[last.alias]?.earlier ?? []) + [last.from]).suffix(Limits.rollbacksMax))
            table[last.alias] = RefTable.Ref(name: last.alias, version: last.to, earlier: earlier)
            try log(
                .aliasSet, name, version: last.to, alias: last.alias, previous: last.from, for: last.starter, &group)
        }
        if !now.isActive {
            try dropNext(of: rollout, from: &table, &group)
            try write(table, of: name, &group)
        }
        try write(rollout, as: fails ? "rollout.fail" : now.isActive ? "rollout.wave" : "rollout.end", &group)
        return .done(revision: commit(&group))
    }

    /// A primary of an older release may have moved the alias, and moved it back, without ending the rollout.
    private func refusal(ifMovedDuring rollout: Rollout, _ group: inout ApplyGroup) throws(RowError) -> Refusal? {
        group.overlay.settle()
        let since = try ModelLog.entries(
            of: rollout.name, after: .init(revision: rollout.id), .ascending, limit: 100_000, at: readPoint,
            rows: group.overlay)
        guard since.entries.contains(where: { $0.alias == rollout.alias && $0.revision > rollout.id }) else {
            return nil
        }
        return Refusal(.preconditionFailed, "Somebody has moved it meanwhile.")
    }

    // MARK: Other commands

    /// Refuses a change of the `oldNext` of an active rollout. Keeps (1).
    func refusal(ofTouchingNext asked: AliasChange, _ group: inout ApplyGroup) throws(RowError) -> Refusal? {
        guard asked.alias.hasSuffix(Rollout.oldSuffix) else { return nil }
        let table = try refs(of: asked.name, &group)
        return try activeRollouts(of: asked.name, &group).first { $0.oldNext(in: table) == asked.alias }?.refusal
    }

    /// Refuses the deletion of a version of an active rollout, or of a prepared move. Keeps (1).
    func refusal(ofDeleting versions: [String], of name: String, _ group: inout ApplyGroup) throws(RowError) -> Refusal?
    {
        let active = try activeRollouts(of: name, &group)
        if let rollout = active.first(where: { versions.contains($0.from) || versions.contains($0.to) }) {
            return rollout.refusal
        }
        group.overlay.settle()
        let table = try ModelReader.refs(of: name, at: state.revision, rows: group.overlay)
        for (alias, version) in table.prepared.sorted(by: { $0.key < $1.key }) where versions.contains(version) {
            let ref = table[alias]
            // The move ends together with its alias.
            if let ref, versions.contains(ref.version) { continue }
            let end = ref.map { "set \(name) \(alias) \($0.served ?? $0.version)" } ?? "delete \(name) \(alias)"
            return Refusal(
                .preconditionFailed,
                "The followers of \(name)@\(alias) prepare version \(version), so nothing was deleted. Call that move "
                    + "off with: holdfast model alias \(end)")
        }
        return nil
    }

    /// A rollback during a rollout undoes that rollout for all followers at once, and leaves the alias where it is.
    /// No other rollback answers with a `previous` that equals its `version`. Returns nil for every other change.
    mutating func rollBackRollout(_ asked: AliasChange, in table: inout RefTable, _ group: inout ApplyGroup)
        throws(RowError) -> Outcome?
    {
        guard asked.step == .rollBack, featureVersion >= FeatureVersion.sixth,
            var last = try rollout(asked.name, asked.alias, &group), last.progress.state.isActive,
            table[asked.alias]?.version == last.from
        else { return nil }
        switch asked.condition {
        case .always: break
        case .absent: return nil
        case .names(let word):
            // The condition of a rollback names the bad version, which the alias has not reached yet.
            let version = try find(asked.name, word, &group)?.version
            guard version == last.from || version == last.to else { return nil }
        }
        let reason = last.progress.state == .undoing ? last.progress.reason : "Somebody has rolled it back."
        last.progress = Rollout.Progress(state: .undone, admitted: last.progress.admitted, reason: reason)
        last.isAlarming = false
        begin(&group)
        try dropNext(of: last, from: &table, &group)
        try write(table, of: last.name, &group)
        try write(last, as: "rollout.end", &group)
        let revision = commit(&group)
        return .alias(
            ModelLogEntry(
                kind: .aliasRolledBack, revision: revision, time: group.time, version: last.from, alias: last.alias,
                previous: last.from))
    }

    /// Somebody changes the alias in the revision that is being made. That ends its rollout, or the alarm about it.
    mutating func supersede(_ last: Rollout, in table: inout RefTable, _ group: inout ApplyGroup) throws(RowError) {
        var rollout = last
        guard last.progress.state.isActive || last.isAlarming else { return }
        if last.progress.state.isActive {
            let now = table[last.alias].map { "set the alias to version \($0.version)" } ?? "deleted the alias"
            rollout.progress = .init(
                state: .superseded, admitted: last.progress.admitted, reason: "Somebody has \(now).")
            try dropNext(of: last, from: &table, &group)
        }
        rollout.isAlarming = false
        try write(rollout, as: last.progress.state.isActive ? "rollout.end" : nil, &group)
    }

    /// The last rollout of an alias.
    func rollout(_ name: String, _ alias: String, _ group: inout ApplyGroup) throws(RowError) -> Rollout? {
        try rollouts(.key(Rollout.key(name, alias)), &group).first
    }

    private func activeRollouts(of name: String, _ group: inout ApplyGroup) throws(RowError) -> [Rollout] {
        try rollouts(.prefix(Rollout.key(name, "")), &group).filter(\.progress.state.isActive)
    }

    /// A site with older members may have the records of the other site. All its members must then ignore them.
    private func rollouts(_ keys: KeySelector, _ group: inout ApplyGroup) throws(RowError) -> [Rollout] {
        guard featureVersion >= FeatureVersion.fifth else { return [] }
        group.overlay.settle()
        return try Rollout.list(keys, at: readPoint, rows: group.overlay)
    }

    private mutating func dropNext(of rollout: Rollout, from table: inout RefTable, _ group: inout ApplyGroup)
        throws(RowError)
    {
        guard let next = rollout.oldNext(in: table) else { return table.prepared[rollout.alias] = nil }
        guard table[next]?.version == rollout.to else { return }
        table[next] = nil
        try log(.aliasDeleted, rollout.name, version: nil, alias: next, previous: rollout.to, &group)
    }

    private mutating func write(_ new: Rollout, as verb: String?, _ group: inout ApplyGroup) throws(RowError) {
        var rollout = new
        (rollout.revision, rollout.time) = (nextRevision, group.time)
        try put(Rollout.key(new.name, new.alias), rollout.encoded()[...], lease: 0, in: .system, &group)
        guard let verb else { return }
        let detail = "from version \(new.from) to version \(new.to), \(new.progress.state)"
        group.effects.actions.append(AuditAction(verb, "\(new.name)@\(new.alias)", detail))
    }
}

extension Rollout {
    /// What others hear if it stands in their way.
    package var refusal: Refusal {
        Refusal(
            .preconditionFailed,
            "A rollout of \(name)@\(alias) from version \(from) to version \(to) is under way, so nothing was changed. "
                + "Wait for it, or type: holdfast model rollout abort \(name) \(alias)")
    }
}

extension Refusal {
    package static let rolloutsWait = Refusal(
        .preconditionFailed, "No rollout can start until every node runs this release.")
}
