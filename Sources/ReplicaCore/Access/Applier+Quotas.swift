internal import Primitives

// Quotas, and the bytes that uploads state and send.
extension Applier {
    mutating func set(_ quota: QuotaRecord, _ group: inout ApplyGroup) throws(RowError) -> Outcome {
        let old = access.quotas.first { $0.models == quota.models }
        if old == nil, quota.bytes == nil {
            return .refused(
                Refusal(
                    .notFound,
                    "There is no quota for '\(quota.models)'. List the quotas with: holdfast access quota list"
                ))
        }
        guard old != nil || access.quotas.count < AccessLimits.quotasMax else {
            return .refused(
                Refusal(
                    .resourceExhausted,
                    "The cluster has \(AccessLimits.quotasMax) quotas, which is the limit. Delete one that nobody needs."
                ))
        }
        quotaBytes[quota.models] = nil
        begin(&group)
        if quota != old { try put(quota.key, quota.encoded()[...], lease: 0, in: .system, &group) }
        return .done(revision: commit(&group))
    }

    mutating func reserve(_ bytes: UInt64, for id: UploadID, _ group: inout ApplyGroup) throws(RowError) -> Outcome {
        guard let place = openPlace(of: id) else { return .refused(try refusal(ofNotOpen: id, &group)) }
        var upload = uploads[place]
        guard upload.part == nil else { return .refused(.isPart(id)) }
        upload.statedBytes = bytes
        if let refusal = try refusal(ofGrowing: upload, &group) { return .refused(refusal) }
        uploads[place] = upload
        touch(place, &group)
        return .upload(upload.info)
    }

    /// Notes that a token has sent the bytes of a chunk. The node stores them only after this.
    mutating func receive(
        _ chunk: ChunkID, at ordinal: UInt64, bytes: UInt64, in id: UploadID, from token: TokenID,
        _ group: inout ApplyGroup
    ) throws(RowError) -> Outcome {
        guard let place = openPlace(of: id) else { return .refused(.notOpen(id)) }
        var upload = uploads[place]
        guard ChunkRights(of: Sender(.token(token)), in: access, at: group.time).mayUse(upload.info) else {
            return .refused(.foreignUpload(id))
        }
        group.overlay.settle()
        let key = RowKey.chunk(chunk, number: upload.number)
        // The node does not store a chunk with a wrong ordinal. If it counted as sent, the token could ask whether
        // somebody else has stored it.
        let listed = try ModelReader.chunks(of: id, number: upload.number, from: ordinal, limit: 1, rows: group.overlay)
        guard listed.contains(where: { $0 == (ordinal, chunk) }), let row = try group.overlay.get(key) else {
            return .refused(
                Refusal(
                    .notFound,
                    "Upload \(id) does not list this chunk as number \(ordinal). Add the chunk before you send it."))
        }
        let sent = ChunkRow(upload: id, wasSent: true, base: row.withUnsafeBytes { ChunkRow($0)?.base }).bytes
        guard row != sent, upload.part == nil else { return .done(revision: state.revision) }
        upload.storedBytes = upload.storedBytes.plus(bytes)
        if let refusal = try refusal(ofGrowing: upload, &group) { return .refused(refusal) }
        group.overlay.put(key, sent)
        uploads[place] = upload
        touch(place, &group)
        return .done(revision: state.revision)
    }

    /// Why an open upload may not become like this, if so. Within what it has reserved, no rows are read.
    mutating func refusal(ofGrowing upload: UploadRecord, _ group: inout ApplyGroup) throws(RowError) -> Refusal? {
        // A standby takes what the primary has allowed.
        guard site.role != .standby, access.quotas.contains(where: { $0.covers(upload.name) }) else { return nil }
        let before = uploads.filter { ($0.part == nil || $0.id == upload.id) && $0.name == upload.name }.map(\.info)
        let after = before.filter { $0.id != upload.id } + [upload.info]
        let (old, new) = (UploadInfo.countedBytes(of: before), UploadInfo.countedBytes(of: after))
        return new > old ? try refusal(ofAdding: new - old, to: upload.name, &group) : nil
    }

    /// Why a model may not get so many more bytes, if so. If evicting entries of the cache makes room, this does so, in
    /// revisions of its own. So nothing may refuse the command afterwards.
    ///
    /// - Parameter isReplaced: true for the uploads whose place these bytes take.
    mutating func refusal(
        ofAdding bytes: UInt64, to name: String, _ group: inout ApplyGroup,
        isReplaced: (UploadRecord) -> Bool = { _ in false }
    ) throws(RowError) -> Refusal? {
        var going: [Eviction] = []
        for quota in access.quotas where quota.covers(name) {
            group.overlay.settle()
            let open = uploads.filter { !isReplaced($0) }.map(\.info)
            let versions =
                if let known = quotaBytes[quota.models] {
                    known
                } else {
                    try quota.versionBytes(at: readPoint, rows: group.overlay)
                }
            quotaBytes[quota.models] = versions
            let gone: Int128 = going.filter { quota.covers($0.entry.name) }.reduce(0) { $0 + Int128($1.bytes) }
            let use = (versions: UInt64(clamping: versions - gone), uploads: quota.uploadBytes(of: open))
            let total = use.versions.plus(use.uploads).plus(bytes)
            guard let limit = quota.bytes, total > limit else { continue }
            if let more = try evictable(total - limit, in: quota, except: going, &group) {
                going += more
                continue
            }
            let advice =
                use.versions.plus(bytes) > limit
                ? "Delete versions, or ask for more. See the quotas with: holdfast access quota list"
                : "Unfinished pushes hold the rest. See yours with: holdfast model uploads list"
            return Refusal(
                .resourceExhausted,
                "The quota of \(ByteSize.roundedDown(limit)) for '\(quota.models)' has no room for \(ByteSize.roundedDown(bytes)) more. "
                    + advice)
        }
        try free(going.map(\.entry), as: "mirror.evict", &group)
        return nil
    }

    /// A version has become visible or hidden, and its upload is closed. Keeps (6).
    mutating func countInQuotas(_ model: StoredVersion, _ group: inout ApplyGroup) throws(RowError) {
        for models in quotaBytes.keys where models.covers(NamePattern(exactly: model.name)) {
            group.overlay.settle()
            let bytes = Int128(try model.record.countedBytes(rows: group.overlay))
            quotaBytes[models]? += model.record.isDeleted ? -bytes : bytes
        }
    }
}
