package import RaftCore

/// The entries that a node of the early release had not applied durably when it stopped.
///
/// A member does not know which of them are committed. So they stay in its log, with their indexes and terms, and
/// consensus decides as after any restart. A mark in front of each says that the rules of the early release apply.
package enum EarlyLog {
    /// No envelope has this length.
    static let mark: [UInt8] = [0xFF, 0xFF, 0xFF, 0xFF] + "c1337bc".utf8

    /// The entry as it stands in the upgraded log.
    package static func marked(_ entry: Entry) -> Entry {
        entry.isConfigurationChange ? entry : Entry(term: entry.term, index: entry.index, data: mark + entry.data)
    }
}

// The rules of the early release, over today's rows. They keep (2) of `EarlyRows`. Nobody waits for their answers.
extension Applier {
    /// Applies a normal entry if it is one of the early release, and says whether it is. The first other entry ends the
    /// upgrade.
    mutating func applyIfEarly(_ payload: [UInt8], _ group: inout ApplyGroup) throws(RowError) -> Bool {
        guard early != nil || state.index == 0 else { return false }
        guard payload.starts(with: EarlyLog.mark) else {
            if early.take() != nil {
                sessions.closeAll()
                group.overlay.delete(EarlySite.key)
            }
            return false
        }
        // A node that joins later applies the log from its first entry, without any conversion.
        if early == nil {
            featureVersion = FeatureVersion.fourth
            group.overlay.put(RowKey.featureVersion, EarlyFormat.featureRow)
        }
        var site = early ?? EarlySite()
        do {
            var reader = ByteReader(payload.dropFirst(EarlyLog.mark.count))
            while reader.remaining > 0 { try applyEarly(EntryPayload.next(from: &reader), &site, &group) }
        } catch let error as RowError {
            throw error
        } catch {
            throw RowError(
                message: "entry \(group.index) of the early release cannot be read: \(error)", isCorruption: false)
        }
        early = site
        group.overlay.put(EarlySite.key, site.encoded())
        return true
    }

    /// Makes first members of all members. They have only the secret to prove themselves, and it must count until the
    /// leader has met each (`Trust.unknownFounders`).
    mutating func makeFounders(_ group: inout ApplyGroup) {
        for var record in roster.records where record.joined > 0 && members.contains(record.node) {
            record.joined = 0
            roster.set(record)
            group.overlay.putUnread(RowKey.memberRecord(record.node), record.encoded())
        }
    }

    private mutating func applyEarly(_ envelope: Bytes, _ site: inout EarlySite, _ group: inout ApplyGroup) throws {
        state.commands += 1
        var reader = ByteReader(envelope)
        try reader.version(1, of: Envelope.codedName)
        let (session, sequence, lowest) = (try reader.fixed64(), try reader.fixed64(), try reader.fixed64())
        (group.time, group.sender) = (try reader.fixed64(), .cluster)
        let command = reader.rest()
        switch command.first {
        case 5:
            if session != 0, site.role == .alone || site.role == .primary {
                sessions.open(session, command: state.commands)
            }
            return
        case 6:
            _ = sessions.close(session)
            return
        default: break
        }
        if session != 0 {
            guard
                case .apply = sessions.admit(
                    session, sequence: sequence, lowestUnanswered: lowest, command: state.commands)
            else { return }
        }
        let isWrite = [1, 2, 3, 4, 8, 9, 10, 12, 13].contains(command.first)
        guard site.isWritable || !isWrite, try performEarly(command, &site, &group), session != 0 else { return }
        sessions.keep(.done(revision: 0), of: session, sequence: sequence)
    }

    /// Returns false if the command was refused for now, so that its client could repeat it.
    private mutating func performEarly(_ bytes: Bytes, _ site: inout EarlySite, _ group: inout ApplyGroup) throws
        -> Bool
    {
        var reader = ByteReader(bytes)
        switch try reader.byte() {
        case 12: return try publishEarly(&reader, &group)
        case 13:
            let (name, version) = (try reader.text(), try reader.text())
            guard var record = try model(name, version, &group)?.record, !record.isRetired else { break }
            record.retire()
            try commitEarly(record, name, version, &group)
        case 14, 41:
            let report = try Completeness.decode(from: &reader)
            guard try (reader.remaining > 0 ? reader.varint() : 0) == site.rewoundIndex else { break }
            _ = complete(report, rewound: self.site.rewoundIndex, &group)
        case 38: break  // The feature version is higher already.
        case 40: try performEarly(site: &reader, &site, &group)
        default:
            reader = ByteReader(bytes)
            let command = try Command.decode(from: &reader)
            if command.refusal == nil { try performEarly(command, site, &group) }
        }
        return true
    }

    /// The commands that have the same bytes today.
    private mutating func performEarly(_ command: Command, _ site: EarlySite, _ group: inout ApplyGroup) throws {
        switch command {
        case .put(let key, let value, let lease): try performEarly([.put(key: key, value: value, lease: lease)], &group)
        case .delete(let keys): try performEarly([.delete(keys)], &group)
        case .transaction(let transaction):
            var (succeeded, all) = (true, RowAllowance(.max, at: readPoint))
            for compare in transaction.compares where succeeded { succeeded = try holds(compare, &all, &group) }
            try performEarly(succeeded ? transaction.then : transaction.otherwise, &group)
        case .compact(let revision): if revision <= state.revision { try compactEarly(revision, &group) }
        case .lineage(let lineage): _ = name(lineage, &group)
        case .uploadBegin(let id, let name, let version):
            guard uploads.count < Limits.openUploadsMax || openPlace(of: id) != nil else { return }
            _ = try beginUpload(id, name: name, version: version, &group)
        case .uploadAdd(let id, let first, let ids, _): _ = try addToUpload(id, first: first, ids: ids, &group)
        case .uploadAbort(let id): _ = try abortUpload(id, &group)
        case .uploadExpire(let before): if site.role != .standby { _ = expireUploads(before: before, &group) }
        default: throw DecodeError.invalid(what: "command of the early release")
        }
    }

    /// Today's limits for one command are lower, and must not refuse what was acknowledged.
    private mutating func performEarly(_ operations: [Operation], _ group: inout ApplyGroup) throws {
        var effects: [FeedEntry.Effect] = []
        for operation in operations {
            switch operation {
            case .put(let key, let value, let lease): effects.append(.put(.user, key: key, value: value, lease: lease))
            case .delete(.key(let key)): effects.append(.delete(.user, .key(key)))
            case .delete(let keys):
                var all = RowAllowance(.max, at: readPoint)
                let query = RangeQuery(keys, limit: Limits.deleteRangeKeysMax + 1, keysOnly: true)
                guard try read(query, bytesMax: .max, &all, &group).kvs.count <= Limits.deleteRangeKeysMax else {
                    return
                }
                effects.append(.delete(.user, keys))
            case .range(let query): guard History.refusal(of: query, at: readPoint) == nil else { return }
            }
        }
        try commitEarly(effects, &group)
    }

    private mutating func publishEarly(_ reader: inout ByteReader, _ group: inout ApplyGroup) throws -> Bool {
        let (id, name, named) = (try reader.identifier(), try reader.text(), try reader.optionalText())
        let (root, bytes) = (try reader.digest(), try reader.varint())
        let (chunks, files) = (try reader.varint(), try reader.varint())
        let receipts = try [Publication.Receipt].decode(from: &reader)
        group.overlay.settle()
        guard let place = openPlace(of: id), case let upload = uploads[place], upload.name == name,
            upload.version == nil || named == nil || upload.version == named, upload.prefix == chunks,
            upload.count == chunks, try group.overlay.get(RowKey.chunk(root, number: upload.number)) != nil
        else { return true }
        guard members.isQuorum(receipts.map(\.node)) else { return false }
        let version = try named ?? upload.version ?? String(nextWholeNumber(of: name, &group))
        if named ?? upload.version == nil, ModelName.wholeNumber(version) == nil { return true }
        if let existing = try model(name, version, &group)?.record {
            if existing.root == root, !existing.isRetired { close(place, as: version, &group) }
            return true
        }
        let record = ModelRecord(
            root: root, bytes: bytes, chunks: chunks, files: files, upload: id, uploadNumber: upload.number,
            time: group.time)
        try commitEarly(record, name, version, &group)
        return true
    }

    private mutating func commitEarly(
        _ record: ModelRecord, _ name: String, _ version: String, _ group: inout ApplyGroup
    ) throws {
        try commitEarly(
            [.put(.system, key: ModelName.key(name, version), value: record.encoded()[...], lease: 0)], &group)
    }

    private mutating func commitEarly(_ effects: [FeedEntry.Effect], _ group: inout ApplyGroup) throws {
        begin(&group, time: 0)
        for effect in try EarlyFormat.withEvents(effects, at: nextRevision) {
            switch effect {
            case .put(let space, let key, let value, let lease): try put(key, value, lease: lease, in: space, &group)
            case .delete(_, let keys): _ = try remove(keys, &group)
            }
        }
        _ = commit(&group, shipped: EarlyFormat.provenance)
        try settleVersions(in: effects, &group)
    }

    /// A member that converted its rows after this compaction began its chain here. So this one does, too.
    private mutating func compactEarly(_ revision: UInt64, _ group: inout ApplyGroup) throws {
        guard revision > state.compactRevision else { return }
        let passed = max(state.feedFloor, 1)..<revision
        var (changed, writes) = (state, [([UInt8], [UInt8])]())
        changed.compactRevision = revision
        group.overlay.settle()
        let digest = group.digest
        try ErasedRows.with(group.overlay) { rows in
            try EarlyRows.chain(
                &changed, rows: rows, digest: digest, put: { writes.append(($0, $1)) },
                effects: { try FeedRecord(decoding: rows.get(RowKey.feed($0)) ?? []).effects })
        }
        for revision in passed { group.overlay.delete(RowKey.feed(revision)) }
        for (key, value) in writes { group.overlay.put(key, value) }
        state = changed
        group.overlay.settle()
        publishedRevision = try ModelReader.lastPublish(at: state, rows: group.overlay)
        group.output.compacted = revision
    }

    // MARK: Sites

    private mutating func performEarly(
        site reader: inout ByteReader, _ early: inout EarlySite, _ group: inout ApplyGroup
    ) throws {
        // Today's rules for what a standby takes look at these two fields.
        (site.role, site.epoch) = (early.role, early.epoch)
        defer { site = SiteRecord() }
        switch try reader.byte() {
        case 4: _ = try stage(try SiteStage.decode(from: &reader), &group)
        case 5: try applyEarly(try SiteShipment.decode(from: &reader), early, &group)
        case 13:
            let (from, _, revision) = (try reader.varint(), try reader.digest(), try reader.varint())
            guard early.role == .standby || early.role == .fenced, from == state.revision, revision < from else {
                return
            }
            guard revision >= state.siteFloor else { throw Self.lacksRule("a return to its primary", group.index) }
            _ = try rewind(SiteRewind(from: position, revision: revision), &group)
            group.overlay.delete(RowKey.site)
            early.rewoundIndex = group.index
        case 17: _ = try dropOrphans(through: try reader.varint(), &group)
        case 49, 50, 51: throw Self.lacksRule("a full copy of its primary", group.index)
        case let tag:
            guard let lineage else { return }
            let consequence = try early.take(
                tag, &reader, revision: state.revision, own: lineage, time: group.time, hasUploads: !uploads.isEmpty)
            guard consequence != .nothing else { return }
            sessions.closeAll()
            for place in uploads.indices.reversed() { abort(place, &group) }
            if consequence == .beginEpoch { state.commands = max(state.commands, early.epoch << 48) }
        }
    }

    private mutating func applyEarly(_ shipment: SiteShipment, _ early: EarlySite, _ group: inout ApplyGroup) throws {
        guard early.role == .standby, shipment.epoch == early.epoch, early.seen == early.epoch,
            shipment.after.revision == state.revision
        else { return }
        let revisions = try shipment.entries.map { try EarlyFormat.entry($0.bytes).effects }
        group.overlay.settle()
        for case .put(.system, _, let value, _) in revisions.joined() {
            let record = try ModelRecord(decoding: value)
            guard try record.isRetired || refusal(ofPublishing: record, on: shipment.durableOn, &group) == nil else {
                return
            }
        }
        for effects in revisions { try commitEarly(effects, &group) }
        try compactEarly(min(shipment.compactRevision, state.revision), &group)
    }

    private static func lacksRule(_ what: String, _ index: UInt64) -> RowError {
        RowError(
            message: "log entry \(index) of this site belongs to \(what), which only the early release can apply. "
                + "Start the site with that release, wait until every node has caught up, and stop it with SIGTERM",
            isCorruption: false)
    }
}
