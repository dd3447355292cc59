internal import Primitives

// The mirror's records.
//
// Invariants:
// 1. A public model has never had a pushed version, and each of its imports is of one of its `publicCommits`.
// 2. No entry and no import of a blocked model or commit is published.
// 3. No version takes the name of an entry.
extension Applier {
    mutating func perform(_ command: MirrorCommand, _ group: inout ApplyGroup) throws(RowError) -> Outcome {
        guard hasRefs else { return .refused(.refsWait) }
        switch command {
        case .outage(let upstream, let reason): try UpstreamOutage.note(upstream, reason, &group)
        case .change(let name, let changes):
            if let refusal = try make(changes, to: name, &group) { return .refused(refusal) }
        }
        return .done(revision: state.revision)
    }

    private mutating func make(_ changes: [MirrorChange], to name: String, _ group: inout ApplyGroup) throws(RowError)
        -> Refusal?
    {
        group.overlay.settle()
        let old = try MirrorReader.record(of: name, at: readPoint, rows: group.overlay)
        var (record, going, used) = (old, [StoredVersion](), [StoredVersion]())
        for change in changes {
            record.take(change, at: nextRevision)
            switch change {
            case .sameAs(let other):
                let own = try ModelReader.spelling(name, at: readPoint, rows: group.overlay)
                guard !own.wasPushed, !own.holdsFetched, other != name else {
                    return Refusal(.preconditionFailed, "\(name) is a model of its own, and no other name of \(other).")
                }
            case .markPublic(let commits):
                guard let imported = try MirrorReader.importedCommits(of: name, at: readPoint, rows: group.overlay)
                else { continue }
                record.prove(commits, imported: imported)
            case .use(let entries): used += try find(entries, of: name, group)
            case .dropFiles(let entries): going += try find(entries, of: name, group)
            case .block(let commit), .drop(let commit):
                let isWhole = commit == MirrorRecord.whole
                going += try MirrorReader.entries(
                    of: name, beginning: isWhole ? MirrorRecord.entryPrefix : MirrorRecord.listingEntry(of: commit),
                    at: readPoint, rows: group.overlay)
            case .point, .serve, .describe, .markPrivate, .wrongBytes, .pin, .unpin, .unblock: break
            }
        }
        // The upstream may no longer have what is pinned.
        if going.contains(where: old.keeps) || old.pins.keys.contains(where: { record.pins[$0] == nil }),
            let refusal = refusal(of: .model(.policy, name), group)
        {
            return Refusal(refusal.code, "Cached files of \(name) are pinned. \(refusal.message)")
        }
        guard record == old || record.encoded().count <= Limits.mirrorRecordBytesMax else {
            return Refusal(
                .resourceExhausted,
                "\(name) has too many pinned or blocked commits. Pin or block the whole model instead.")
        }
        for entry in used {
            group.overlay.put(RowKey.lastUse(name, entry.version), LastUse(time: group.time).encoded())
        }
        if record != old {
            begin(&group)
            try write(record, replacing: old, of: name, &group)
            if group.effects.actions.isEmpty { group.effects.actions = [AuditAction("mirror.update", name)] }
            _ = commit(&group)
        }
        var seen: Set<String> = []
        try free(going.filter { seen.insert($0.version).inserted }, as: "mirror.drop", &group)
        return nil
    }

    private func find(_ entries: [String], of name: String, _ group: borrowing ApplyGroup) throws(RowError)
        -> [StoredVersion]
    {
        var found: [StoredVersion] = []
        for entry in entries where entry.hasPrefix(MirrorRecord.entryPrefix) {
            let stem = String(entry.prefix { $0 != "." })
            if let one = try MirrorReader.entry(stem, of: name, at: readPoint, rows: group.overlay) {
                found.append(one)
            }
        }
        return found
    }

    /// Stores a record in the revision that is being made.
    private mutating func write(
        _ record: MirrorRecord, replacing old: MirrorRecord, of name: String, _ group: inout ApplyGroup
    ) throws(RowError) {
        func note(_ verb: String, _ commits: some Sequence<String>, without others: some Sequence<String>) {
            for commit in Set(commits).subtracting(others).sorted() {
                group.effects.actions.append(AuditAction(verb, commit.isEmpty ? name : "\(name)@\(commit)"))
            }
        }
        note("mirror.block", record.blocks, without: old.blocks)
        note("mirror.unblock", old.blocks, without: record.blocks)
        note("mirror.pin", record.pins.keys, without: old.pins.keys)
        note("mirror.unpin", old.pins.keys, without: record.pins.keys)
        if record.isPublic != old.isPublic {
            group.effects.actions.append(AuditAction(record.isPublic ? "mirror.public" : "mirror.private", name))
        }
        try put(MirrorRecord.key(name), record.encoded()[...], lease: 0, in: .system, &group)
    }

    // MARK: Publishing

    /// Why the mirror does not let this be published, if so. Keeps (2) and (3).
    func refusal(ofMirror version: String, of name: String, _ origin: VersionOrigin, _ group: inout ApplyGroup)
        throws(RowError) -> Refusal?
    {
        if origin.kind == .cache {
            guard version.hasPrefix(MirrorRecord.entryPrefix) else {
                return Refusal(.invalidArgument, "No entry of the cache can be called \(version).")
            }
        } else if !origin.isBroughtIn,
            let prefix = [MirrorRecord.listingPrefix, MirrorRecord.filePrefix].first(where: version.hasPrefix)
        {
            return Refusal(.invalidArgument, "Names that begin with '\(prefix)' belong to the mirror. Choose another.")
        }
        guard [.cache, .upstream].contains(origin.kind) else { return nil }
        group.overlay.settle()
        let blocks = try MirrorReader.blocks(of: name, at: readPoint, rows: group.overlay)
        guard let block = blocks.first(where: { $0 == MirrorRecord.whole || $0 == origin.commit }) else { return nil }
        let label = block.isEmpty ? name : "\(name)@\(block)"
        return Refusal(.preconditionFailed, "\(label) is blocked. Allow it again with: holdfast model unblock \(label)")
    }

    /// Changes the record in the revision that publishes a version or an entry. Keeps (1).
    mutating func noteInMirror(
        _ published: ModelRecord, _ name: String, _ version: String, _ group: inout ApplyGroup
    ) throws(RowError) {
        guard let origin = published.origin, origin.kind == .cache || access.publicModels.contains(name) else { return }
        group.overlay.settle()
        guard let old = try MirrorReader.stored(name, at: readPoint, rows: group.overlay) else { return }
        var record = old
        switch origin.kind {
        case .cache: record.takeOldEntry(version, of: name, labels: published.notes.labels, at: nextRevision)
        case .upstream where old.publicCommits.contains(origin.commit ?? ""): break
        case .upstream, .push, .branch: record.isPublic = false
        }
        if record != old { try write(record, replacing: old, of: name, &group) }
    }
}

extension MirrorRecord {
    /// Makes the part of a change that needs no rows.
    mutating func take(_ change: MirrorChange, at now: UInt64) {
        switch change {
        case .point(let revision, let commit, let askedAt):
            let known = ref(for: revision)
            guard known?.commit != commit, known?.movedAt ?? 0 <= askedAt, !isBlocked(commit) else { return }
            // The short name of a new tag may have been a branch.
            let same = known?.revision == revision || !revision.hasPrefix(HubRevision.tagPrefix) ? known : nil
            var ref = Ref(revision: revision, commit: commit, served: same?.served ?? [commit], movedAt: now)
            ref.earlier = same?.earlier
            set(ref)
        case .serve(let revision, let commit):
            guard let place = ref(for: revision).flatMap(refs.firstIndex), !isBlocked(commit) else { return }
            let older = refs[place].served.drop { $0 != commit }.dropFirst().first
            refs[place].earlier = older ?? refs[place].served.first { $0 != commit } ?? refs[place].earlier
            refs[place].served = [commit]
        case .describe(let name, let facts): (upstreamName, card) = (name, facts)
        case .sameAs(let other): sameAs = other
        case .markPrivate: isPublic = false
        case .wrongBytes(let key, let day):
            wrongBytes[key] = max(day, wrongBytes[key] ?? 0)
            let oldest = wrongBytes.sorted { ($0.value, $0.key) < ($1.value, $1.key) }.dropLast(Limits.wrongFilesMax)
            for (key, _) in oldest { wrongBytes[key] = nil }
        case .pin(let commit, let files): pins[commit] = files
        case .unpin(let commit): pins = pins.filter { commit != Self.whole && $0.key != commit }
        case .block(let commit):
            if !blocks.contains(commit) { blocks.append(commit) }
            take(.unpin(commit: commit), at: now)
            forget(commit)
        case .unblock(let commit): blocks.removeAll { commit == Self.whole || $0 == commit }
        case .drop(let commit): forget(commit)
        case .markPublic, .use, .dropFiles: break
        }
    }

    /// Keeps (1).
    fileprivate mutating func prove(_ commits: [String], imported: [String]) {
        var (seen, own) = (Set<String>(), Set(imported))
        let all = (publicCommits + commits).filter { seen.insert($0).inserted }
        // An import proves its commit before it is published.
        own.formUnion(all.filter { !own.contains($0) }.suffix(Limits.awaitedImportsMax))
        publicCommits = all.filter(own.contains)
        isPublic = imported.allSatisfy(seen.contains)
    }

    private mutating func set(_ new: Ref) {
        var new = new
        new.revision = HubRevision.spelling(of: new.revision)
        refs.removeAll { $0.revision == new.revision }
        refs.append(new)
        if refs.count > Limits.mirrorRefsMax, let oldest = refs.firstIndex(where: { $0.revision != HubRevision.main }) {
            refs.remove(at: oldest)
        }
    }

    /// A ref that has named the commit goes back to the one that it serves.
    private mutating func forget(_ commit: String) {
        guard commit != Self.whole else { return (refs, card, sameAs) = ([], [:], nil) }
        refs = refs.compactMap { ref in
            var ref = ref
            ref.served.removeAll { $0 == commit }
            if ref.earlier == commit { ref.earlier = nil }
            if ref.served.isEmpty, let earlier = ref.earlier.take() { ref.served = [earlier] }
            if ref.commit == commit { ref.commit = ref.served.first ?? commit }
            if ref.served.isEmpty { ref.served = [ref.commit] }
            return ref.commit == commit ? nil : ref
        }
    }
}
