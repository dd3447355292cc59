internal import Primitives

/// What an import has done with the records in a bucket. Versions are `NAME@VERSION`.
package struct ImportOutcome: Sendable {
    package var imported: [String] = []
    package var present: [String] = []
    package var deleted: [String] = []
    package var passedOver: [String] = []
    package var failed: [(subject: String, reason: String)] = []
    /// The versions that have become `latest`, and those that were the source's `latest` and have not.
    package var newLatest: [String] = []
    package var notLatest: [String] = []
    /// The models that have got versions, and have no `latest`.
    package var withoutLatest: [String] = []
}

// Bringing versions back from their records.
extension BucketKeeper {
    private typealias Found = (entry: RecordedVersion.Entry, version: StoredVersion, histories: [UInt64])

    /// Publishes the recorded versions that nobody has deleted. Their weights stay in the bucket. Afterwards, a
    /// model without `latest` gets that of the source.
    ///
    /// - Parameters:
    ///   - names: limits it to these. A version that is named in full comes back even if it was deleted.
    ///   - history: decides for the models that went on differently under two owners. The first word of a root
    ///     decides between two versions with one name.
    package func importVersions(_ names: [String], history: UInt64?, _ record: BucketRecord) async throws(Refusal)
        -> ImportOutcome
    {
        let bucket = try await host.open(record)
        var (outcome, keys) = (ImportOutcome(), [(name: String, key: UInt64)]())
        let entries = try await bucket.records().values.compactMap(\.last)
        let (all, failure) = await entries.gather(window: settings.window) { entry throws(Refusal) -> Found? in
            try await bucket.newestRecord(from: entry).map { ($0.entry, $0.content.version, $0.content.histories) }
        }
        if let failure { throw failure }
        let readable = Set(all.map(\.entry.key))
        for name in entries.filter({ !readable.contains($0.key) }).map(\.name).sorted() {
            outcome.failed.append((name, "This record is damaged, or its owner has just removed it."))
        }
        let versions = all.filter { $0.version.origin.kind != .cache }
        if let history,
            !versions.contains(where: { $0.histories.contains(history) || $0.version.contentID == history })
        {
            throw Refusal(.notFound, "The bucket has no history \(BucketHold.label(history)).")
        }
        for name in names where !versions.contains(where: { $0.version.isAmong([name]) }) {
            outcome.failed.append((name, "The bucket has no record of it."))
        }
        let recorded = Dictionary(grouping: all, by: \.version.name)
        let asked = versions.filter { names.isEmpty || $0.version.isAmong(names) }
        var sources: [ImportSource] = []
        for (name, found) in Dictionary(grouping: asked, by: \.version.name).sorted(by: { $0.key < $1.key }) {
            func isWanted(_ each: Found) -> Bool {
                each.entry.state == .listed || names.contains(each.version.fullName)
            }
            var found = found.sorted { $0.version.record.time < $1.version.record.time }
            let isOfHistory = found.contains { each in each.histories.contains { $0 == history } }
            let decided = found.filter { $0.version.contentID == history }.map(\.version.version)
            func loses(_ each: Found) -> Bool {
                if isOfHistory { return !each.histories.contains { $0 == history } }
                return decided.contains(each.version.version) && each.version.contentID != history
            }
            outcome.passedOver += found.filter(loses).map(\.version.fullName)
            found.removeAll(where: loses)
            let wanted = Self.ordered(found.filter(isWanted))
            let labels = Set(wanted.map(\.version.version))
            if let reason = conflict(among: found.filter { labels.contains($0.version.version) }) ?? rivalry(in: wanted)
            {
                outcome.failed.append((name, reason))
                continue
            }
            outcome.deleted += found.filter { !isWanted($0) }.map(\.version.fullName)
            let source = ImportSource(
                name: name, versions: wanted.map(\.version),
                records: Self.ordered(recorded[name] ?? []).map { ($0.version, $0.entry.state == .listed) })
            sources.append(source)
            for (each, origin) in zip(wanted, source.origins) {
                do throws(Refusal) {
                    let isNamed = names.contains(each.version.fullName)
                    if try await revive(each.entry, for: .import(origin, isNamed: isNamed), record, bucket) {
                        outcome.imported.append(each.version.fullName)
                        keys.append((each.version.fullName, each.entry.key))
                    } else {
                        outcome.present.append(each.version.fullName)
                    }
                } catch {
                    guard error.code != .notLeader, error.code != .unavailable else { throw error }
                    outcome.failed.append((each.version.fullName, error.message))
                }
            }
        }
        // A hold that fails protects nothing, and an owner records each removal before it begins.
        let now = keys.isEmpty ? [:] : try await bucket.records()
        for (name, key) in keys where now[key]?.last?.state ?? .removing == .removing {
            outcome.imported.removeAll { $0 == name }
            outcome.failed.append(
                (name, "This cluster lists it, but its owner has begun to delete it. See: holdfast bucket check"))
        }
        if !outcome.present.isEmpty {
            try await findLost(record)
            for name in try await lostVersions(record) where outcome.present.contains(name) {
                outcome.present.removeAll { $0 == name }
                outcome.failed.append((name, "This cluster lists it, but some of its objects are missing or damaged."))
            }
        }
        if node.state.hasRefs { try await setRefs(from: sources, &outcome, record) }
        return outcome
    }

    /// Imports the versions that a restore has brought without their lists of chunks.
    package func restoreChunkLists(_ record: BucketRecord) async throws(Refusal) {
        guard hasMarks else { return }
        for version in try await versionsWithoutLists(record) {
            let bucket = try await host.open(record)
            guard let entry = try await bucket.records(of: bucket.key(of: version)).values.first?.last else { continue }
            do throws(Refusal) {
                _ = try await revive(entry, for: .repair, record, bucket)
            } catch {
                guard error.code != .notLeader, error.code != .unavailable else { throw error }
                // The status and the check name it.
                node.log(
                    .warning, "The leader cannot bring a version back from the bucket.",
                    ["version": version.fullName, "reason": error.message])
            }
        }
    }

    /// The kept versions whose chunks only their records name.
    func versionsWithoutLists(_ record: BucketRecord) async throws(Refusal) -> [StoredVersion] {
        try await read(record) { _, rows in
            let point = ReadPoint(try AppliedState(loading: rows))
            return try ModelReader.list(at: point, rows: rows).filter {
                try $0.record.state != .freed && !ModelReader.hasPublished($0.record, rows: rows)
            }
        }
    }

    /// Sorts versions by when they were first published. That order decides what `latest` is.
    /// The versions that one owner has made are sorted by revision, because a clock may be wrong.
    /// Between owners, and for what an owner has imported, the time decides.
    private static func ordered(_ found: [Found]) -> [Found] {
        var sorted = found.sorted { $0.version.record.time < $1.version.record.time }
        let made = sorted.indices.filter { !sorted[$0].version.origin.isBroughtIn }
        for places in Dictionary(grouping: made, by: { sorted[$0].histories.last }).values {
            let own = places.map { sorted[$0] }.sorted { $0.version.publishedRevision < $1.version.publishedRevision }
            for (place, each) in zip(places, own) { sorted[place] = each }
        }
        return sorted
    }

    /// Nil if one history has had all these versions of a model.
    private func conflict(among found: [Found]) -> String? {
        let histories = Set(found.flatMap(\.histories)).sorted()
        let isOne = histories.contains { history in found.allSatisfy { $0.histories.contains(history) } }
        if found.isEmpty || isOne { return nil }
        let choices = histories.map { history in
            let versions = found.filter { $0.histories.contains(history) }.suffix(4)
            let texts = versions.map { "\($0.version.version) (content \($0.version.record.root.hex.prefix(12)))" }
            return "History \(BucketHold.label(history)) ends with \(texts.joined(separator: ", "))."
        }
        return "Its histories differ. \(choices.joined(separator: " ")) Choose one with --history ID."
    }

    /// Nil unless two of these versions have one name. A clone has the history of its original.
    private func rivalry(in found: [Found]) -> String? {
        let groups = Dictionary(grouping: found.map(\.version), by: \.fullName).filter { $0.value.count > 1 }
        guard let (name, rivals) = groups.min(by: { $0.key < $1.key }) else { return nil }
        let ids = rivals.map { BucketHold.label($0.contentID) }.joined(separator: ", ")
        return
            "Its histories differ. \(name) has these contents, the oldest first: \(ids). Name that version, and choose "
            + "one with --history ID."
    }

    /// Returns false if the cluster has the version already.
    private func revive(
        _ entry: RecordedVersion.Entry, for purpose: RevivalPurpose, _ record: BucketRecord, _ bucket: any OpenBucket
    ) async throws(Refusal) -> Bool {
        let newest = try await bucket.newestRecord(from: entry)
        guard (newest?.entry ?? entry).state != .removing else {
            throw Refusal(.notFound, "Its owner has begun to delete its objects.")
        }
        guard let recorded = newest?.content, recorded.hasAllChunks else {
            throw Refusal(.notFound, "The bucket has only a part of it.")
        }
        let (name, label, old) = (recorded.version.name, recorded.version.version, recorded.version.record)
        let (own, hasRefs) = (
            try await read(record) { try ModelReader.version(name, label, at: .max, rows: $1) }, node.state.hasRefs
        )
        if let own {
            let folder = old.notes.labels[Part.label]
            guard own.record.root == old.root, Part.isIn(folder: folder, labels: own.record.notes.labels) else {
                throw Refusal(.alreadyExists, "This cluster has it with other content. Import it into another cluster.")
            }
            if own.record.isDeleted, case .import(_, let isNamed) = purpose {
                guard isNamed else {
                    throw Refusal(
                        .alreadyExists,
                        "This cluster has deleted it. To bring it back, type: holdfast model undelete \(own.fullName)")
                }
                guard hasRefs else { throw .importWaits }
            } else if own.record.state == .freed {
                return false
            } else if try await read(record, { try ModelReader.hasPublished(own.record, rows: $1) }) {
                return false
            }
        }
        var placement: Placement?
        if case .import(let origin, _) = purpose {
            guard hasRefs || !recorded.version.needsRefsToImport else { throw .importWaits }
            if hasRefs { placement = Placement(importing: origin, publishedAt: old.time) }
        }
        func run(_ command: Command) async throws(Refusal) {
            if case .refused(let refusal) = try await node.propose(command, patience: .seconds(10)) { throw refusal }
        }
        let (id, chunks) = (UploadID(host.random(), host.random()), recorded.rows.map(\.object.chunk))
        // A version that the cluster knows may be deleted, so only the publish names it.
        try await run(.uploadBegin(id, name: name, version: own == nil ? label : nil))
        do throws(Refusal) {
            for (place, piece) in chunks.pieces(of: Limits.uploadAddMax).enumerated() {
                try await run(.uploadAdd(id, first: UInt64(place * Limits.uploadAddMax), ids: piece))
                let unique = Set(piece).sorted()
                guard try await find(unique, recorded: recorded.rows, record, bucket) == unique.count else {
                    throw Refusal(.notFound, "Some of its objects are missing, damaged or archived.")
                }
            }
            var publication = Publication(
                upload: id, name: name, version: label, root: old.root, bytes: old.bytes, chunks: old.chunks,
                files: old.files, durableOn: [])
            (publication.notes, publication.marks, publication.signed) = (old.notes, old.marks, recorded.signed)
            publication.placement = placement
            publication.storedBytes = recorded.rows.reduce(0) { $0 + $1.rawBytes }
            try await run(.bucket(record.number, .revive(publication, time: old.time)))
        } catch {
            _ = try await node.propose(.uploadAbort(id), patience: .seconds(10))
            throw error
        }
        return true
    }
}

/// Why a version comes back from its record.
private enum RevivalPurpose {
    /// The cluster has the version without its list of chunks.
    case repair
    /// Only a version that is named in full may replace a deleted one.
    case `import`(VersionOrigin, isNamed: Bool)
}

extension Refusal {
    /// Unlike `refsWait`, it lets the import go on with the other versions.
    fileprivate static let importWaits = Refusal(.preconditionFailed, Refusal.refsWait.message)
}
