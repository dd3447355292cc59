internal import Primitives

// Deleting versions (`Docs/Design/Models.md`). Only the log decides whether chunks may go, and no clock does. So an undelete comes
// either before the command that frees the version, and finds every chunk, or after it, and needs an import first.
extension Applier {
    mutating func perform(_ deletion: Deletion, _ group: inout ApplyGroup) throws(RowError) -> Outcome {
        guard !deletion.retires else { return try retire(deletion.versions, of: deletion.name, &group) }
        let (name, hides) = (deletion.name, deletion.state != .undeleted)
        if let refusal = try refusal(unless: deletion.condition, in: name, &group) { return .refused(refusal) }
        if hides, let refusal = try refusal(ofDeleting: deletion.versions, of: name, &group) {
            return .refused(refusal)
        }
        var table = try refs(of: name, &group)
        let before = table
        var (changing, named): ([StoredVersion], [StoredVersion]) = ([], [])
        var outcome = Outcome.done(revision: state.revision)
        for version in deletion.versions {
            guard let model = try model(name, version, &group) else { return .refused(.noVersion(name, version)) }
            named.append(model)
            if hides, !deletion.isForced, let ref = table.naming(version).first(where: { $0.name != version }) {
                return .refused(.isProtected(name, version, by: ref.name, isTag: ref.isTag))
            }
            switch (model.record.state, deletion.state) {
            case (.freed, .undeleted): return .refused(.isDeleted(name, version, isFreed: true))
            case (.freed, _), (.deleted, .deleted), (.published, .undeleted), (.undeleted, .undeleted):
                outcome = .brief(model)
            default:
                if !hides, let refusal = try breach(of: model, as: version, &group) { return .refused(refusal) }
                changing.append(model)
            }
        }
        // An import may have brought the version back without its refs.
        guard !changing.isEmpty || !hides && table.since != nil else { return outcome }
        if hides {
            group.noteDeletion(versions: UInt64(changing.count), of: name)
        } else {
            var words: [String: String] = [:]
            for version in changing.map(\.resolvable) where featureVersion >= FeatureVersion.fifth && table.since == nil
            {
                if let refusal = try clash(of: version, in: name, isReturning: true, &group) {
                    return .refused(refusal)
                }
                let word = version.tag ?? version.word
                if let other = words.updateValue(version.word, forKey: word), other != version.word {
                    return .refused(.isTag(name, word, version: other))
                }
            }
            // Keeps (3) of `RefTable`.
            if table.since != nil, let ref = changing.compactMap({ table[$0.version] }).first {
                return .refused(.isAlias(name, ref.name))
            }
            var bytes: UInt64 = 0
            for model in changing { bytes = bytes.plus(try model.record.countedBytes(rows: group.overlay)) }
            if !changing.isEmpty, let refusal = try refusal(ofAdding: bytes, to: name, &group) {
                return .refused(refusal)
            }
            // An eviction may have taken the revision that was to migrate the model.
            if table.since != nil { table = try refs(of: name, &group) }
        }
        begin(&group)
        let versions = Set(deletion.versions)
        // Before the migration, the order of the effects is that of release 0.3.0.
        if hides, try dropRefs(naming: versions, from: &table, of: name, &group), table.since == nil {
            try write(table, of: name, &group)
        }
        for var model in changing {
            let wasDeleted = model.record.isDeleted
            if wasDeleted != hides {
                try log(
                    hides ? .deleted : .undeleted, name, version: model.version, by: hides ? .deletion : .undelete,
                    &group)
            }
            if deletion.state == .freed {
                group.effects.actions.append(AuditAction("model.free", "\(name)@\(model.version)"))
            }
            (model.record.state, model.modRevision, model.modTime) = (deletion.state, nextRevision, group.time)
            try put(ModelName.key(name, model.version), model.record.encoded()[...], lease: 0, in: .system, &group)
            if wasDeleted != hides { try countInQuotas(model, &group) }
            tell(of: model, &group)
            outcome = .brief(model)
        }
        if table.since != nil {
            if hides {
                try withdrawLatest(from: versions, in: &table, of: name, &group)
            } else {
                try restoreRefs(of: named, in: &table, &group)
                try restoreLatest(to: versions, in: &table, of: name, &group)
            }
            if table != before || table.since == nextRevision && !changing.isEmpty {
                try write(table, of: name, &group)
            }
        }
        _ = commit(&group)
        raiseFeedFloor(&group)
        return outcome
    }

    /// Marks versions that are not deleted as retired.
    private mutating func retire(
        _ versions: [String], of name: String, _ group: inout ApplyGroup
    ) throws(RowError) -> Outcome {
        var changing: [StoredVersion] = []
        for version in versions {
            guard let model = try model(name, version, &group) else { return .refused(.noVersion(name, version)) }
            if model.record.isRetired { continue }
            if model.record.isDeleted {
                return .refused(.isDeleted(name, version, isFreed: model.record.state == .freed))
            }
            changing.append(model)
        }
        var table = try refs(of: name, &group)
        begin(&group)
        for var model in changing {
            model.record.retire()
            (model.modRevision, model.modTime) = (nextRevision, group.time)
            group.effects.actions.append(AuditAction("model.retire", "\(name)@\(model.version)"))
            try put(ModelName.key(name, model.version), model.record.encoded()[...], lease: 0, in: .system, &group)
            tell(of: model, &group)
        }
        if table.since != nil, !changing.isEmpty {
            try withdrawLatest(from: Set(versions), in: &table, of: name, &group)
            try write(table, of: name, &group)
        }
        return .done(revision: commit(&group))
    }

    /// Frees a deleted version, unless somebody has changed it since the proposer looked. Answers with the version.
    mutating func free(
        _ name: String, _ version: String, deletedAt revision: UInt64, _ group: inout ApplyGroup
    ) throws(RowError) -> Outcome {
        guard let model = try model(name, version, &group) else { return .refused(.noVersion(name, version)) }
        guard model.record.state == .deleted, model.modRevision == revision else { return .model(model) }
        return try perform(Deletion(name, [version], to: .freed), &group)
    }

    /// Lets the chunks of the versions go that were freed through this revision.
    mutating func raiseFreedFloor(to revision: UInt64, _ group: inout ApplyGroup) {
        let floor = min(revision, state.lastFreed)
        guard floor > state.freedFloor else { return }
        state.freedFloor = floor
        group.output.compacted = state.compactRevision
        group.output.hasFreed = true
    }
}

extension Outcome {
    /// The version without its notes. A session keeps thousands of answers, and writes them all with every command.
    static func brief(_ model: StoredVersion) -> Outcome {
        var model = model
        (model.record.notes, model.record.marks) = (VersionNotes(), FileMarks())
        (model.record.origin, model.record.returnedAt) = (nil, 0)
        return .model(model)
    }
}
