internal import Primitives

// Models: a version becomes visible when a quorum holds every byte, and stays as it is until it is deleted.
extension Applier {
    /// - Parameter time: when a version that comes back from a bucket was first published.
    mutating func publish(
        _ wanted: Publication, firstAt time: UInt64? = nil, _ group: inout ApplyGroup
    ) throws(RowError) -> Outcome {
        guard let place = openPlace(of: wanted.upload) else { return try publishAgain(wanted, &group) }
        let upload = uploads[place]
        guard upload.part == nil else { return .refused(.isPart(upload.id)) }
        if let ends = wanted.ends, ends != Part.Folder(name: ends.name, of: wanted.name, among: uploads.map(\.info)) {
            return .refused(ends.refusal(in: wanted.name))
        }
        if let refusal = try refusal(of: wanted, from: upload, &group) { return .refused(refusal) }
        var table = try refs(of: wanted.name, &group)
        if table.since == nil, wanted.placement != nil { return .refused(.refsWait) }
        if let refusal = try refusal(unlessLatestOf: wanted, in: table, &group) { return .refused(refusal) }
        let version: String
        switch try self.version(for: wanted, from: upload, in: table, &group) {
        case .success(let chosen): version = chosen
        case .failure(let refusal): return .refused(refusal)
        }
        var placement = wanted.placement
        if table.since != nil, placement == nil {
            let latest = try latest(of: wanted.name, in: table, &group)
            placement = Placement(ofOld: wanted, as: version, firstAt: time, after: latest)
        }
        let existing = try model(wanted.name, version, &group)
        var lacksList = false
        if featureVersion >= FeatureVersion.fifth, let existing, existing.record.state != .freed {
            lacksList = try !ModelReader.hasPublished(existing.record, rows: group.overlay)
        }
        // Only what comes from the bucket has a time. Its repair publishes nothing new, so no policy refuses it.
        let isLeadersRepair = lacksList && time != nil
        if !isLeadersRepair, let breach = access.policies.breach(wanted.name, as: version, wanted.marks, wanted.signed)
        {
            return .refused(breach.refusal(wanted.name, nil))
        }
        let isCacheEntry = placement?.origin.kind == .cache && existing?.origin.kind == .cache
        if let existing, !(isCacheEntry && existing.record.isDeleted && !isLeadersRepair) {
            guard existing.record.root == wanted.root, wanted.ends == nil else {
                return .refused(.hasOtherContent(wanted.name, version))
            }
            if existing.record.isDeleted, !isLeadersRepair {
                guard wanted.placement?.origin.isBroughtIn == true else {
                    return .refused(.wasDeleted(wanted.name, version))
                }
                if let refusal = refusal(of: .model(.delete, wanted.name), group) {
                    return .refused(refusal)
                }
            }
            // A version that was deleted takes the new upload, whose chunks a quorum has just confirmed.
            if !existing.record.isDeleted || isLeadersRepair {
                return try repair(existing, by: wanted, from: place, lacksList: lacksList, isLeadersRepair, &group)
            }
        }
        if let refusal = try refusal(ofNew: version, wanted, placement, firstAt: time, in: table, &group) {
            return .refused(refusal)
        }
        if let refusal = try takeRoom(for: wanted, from: place, &group) { return .refused(refusal) }
        // An eviction may have taken the revision that was to migrate the model.
        if table.since != nil { table = try refs(of: wanted.name, &group) }
        var record = ModelRecord(
            root: wanted.root, bytes: wanted.bytes, chunks: wanted.chunks, files: wanted.files, upload: upload.id,
            uploadNumber: upload.number, time: time ?? group.time, notes: wanted.notes, marks: wanted.marks)
        if let placement { describe(&record, by: placement, replacing: isCacheEntry ? nil : existing, group) }
        if existing != nil { record.returnedAt = nextRevision }
        let model = try write(record, wanted.signed, wanted.name, version, placement, &table, &group)
        close(place, as: version, &group)
        if wanted.ends != nil { endParts(&group) { $0.isEnded(by: wanted) } }
        group.notePush(to: wanted.name)
        try countInQuotas(model, &group)
        tell(of: model, &group)
        if existing != nil { raiseFeedFloor(&group) }
        return .model(model)
    }

    /// The name of the version that a publish means.
    private func version(
        for wanted: Publication, from upload: UploadRecord, in table: RefTable, _ group: inout ApplyGroup
    ) throws(RowError) -> Result<String, Refusal> {
        if let chosen = wanted.version ?? upload.version {
            let isFree = chosen != RefTable.latest && table[chosen]?.version ?? chosen == chosen
            return isFree ? .success(chosen) : .failure(.isAlias(wanted.name, chosen))
        }
        // Followers must get the files of a push, even if a Hub commit has brought the same ones.
        if wanted.reusesLatest, wanted.placement?.isCommit != true, table.latest.served == table.latest.version,
            let last = try latest(of: wanted.name, in: table, &group), last.record.root == wanted.root
        {
            return .success(last.version)
        }
        var next = try nextWholeNumber(of: wanted.name, &group)
        while table[String(next)] != nil { next += 1 }
        while table.since == nil, try refusal(ofTaking: String(next), in: wanted.name, &group) != nil { next += 1 }
        guard next <= ModelName.wholeNumberMax else {
            return .failure(
                Refusal(.resourceExhausted, "'\(wanted.name)' has the highest number a version can have; name one"))
        }
        return .success(String(next))
    }

    /// Answers a publish of a version that exists. It may bring a signature or the list of chunks, and it moves no ref.
    private mutating func repair(
        _ existing: StoredVersion, by wanted: Publication, from place: Int, lacksList: Bool, _ isOfLeader: Bool,
        _ group: inout ApplyGroup
    ) throws(RowError) -> Outcome {
        if lacksList, uploads[place].count != existing.record.chunks { return .refused(.lacksChunkList(existing)) }
        if !isOfLeader, !wanted.signed.signers.isEmpty {
            _ = try perform(
                .endorse(name: wanted.name, version: existing.version, root: wanted.root, wanted.signed), &group)
        }
        if lacksList { return try restoreChunkList(of: existing, from: place, &group) }
        close(place, as: existing.version, &group)
        return .model(existing)
    }

    /// Lets the version take the place of the reservation that all tries of its push have shared.
    private mutating func takeRoom(for wanted: Publication, from place: Int, _ group: inout ApplyGroup) throws(RowError)
        -> Refusal?
    {
        let upload = uploads[place]
        var counted = upload
        (counted.statedBytes, counted.storedBytes) = (wanted.bytes, wanted.storedBytes)
        let excess = try refusal(ofAdding: counted.info.countedBytes, to: wanted.name, &group) {
            $0.info.push == upload.info.push || $0.isEnded(by: wanted)
        }
        if let excess { return excess }
        for other in uploads.indices where uploads[other].info.push == upload.info.push && upload.statedBytes > 0 {
            uploads[other].statedBytes = 0
            write(uploads[other], &group)
        }
        uploads[place] = counted
        return nil
    }

    /// A version has a new state.
    mutating func tell(of model: StoredVersion, _ group: inout ApplyGroup) {
        group.output.models.append(model)
        if model.record.state == .freed { state.lastFreed = max(state.lastFreed, model.modRevision) }
        state.lastFreed = max(state.lastFreed, model.record.returnedAt)
        publishedRevision = max(publishedRevision, model.publishedRevision)
    }

    /// Why an open upload cannot be published like this now, if so.
    func refusal(
        of wanted: Publication,
        from upload: UploadRecord,
        _ group: inout ApplyGroup
    ) throws(RowError) -> Refusal? {
        guard wanted.uploadNumber ?? upload.number == upload.number else { return .notOpen(upload.id) }
        guard upload.name == wanted.name,
            upload.version == nil || wanted.version == nil || upload.version == wanted.version
        else { return Refusal(.preconditionFailed, "Upload \(upload.id) was begun for \(upload.label)") }
        guard upload.count > 0, upload.prefix == upload.count else {
            return Refusal(
                .preconditionFailed,
                "Upload \(upload.id) names \(upload.count) chunks, but only the first \(upload.prefix) without a gap.")
        }
        // A chunk added after the receipts were gathered is one that nobody vouched for.
        guard upload.count == wanted.chunks else {
            return Refusal(
                .preconditionFailed,
                "Upload \(upload.id) has \(upload.count) chunks, not \(wanted.chunks). Push again.")
        }
        group.overlay.settle()
        guard try group.overlay.get(RowKey.chunk(wanted.root, number: upload.number)) != nil else {
            return Refusal(.preconditionFailed, "Root \(wanted.root) is not a chunk of upload \(upload.id).")
        }
        // The receipts were gathered under the configuration of then; what counts is the one of now.
        guard members.isQuorum(wanted.durableOn.map(\.node)) else {
            return Refusal(
                .unavailable,
                "Receipts from nodes \(wanted.durableOn.map(\.node)) are no quorum of voters \(members.voters)."
                    + (members.outgoingVoters.isEmpty ? "" : " and \(members.outgoingVoters)") + "; publish again")
        }
        return nil
    }

    /// The answer to a publish of an upload that is no longer open: that of before, if it asks for the same.
    private func publishAgain(_ wanted: Publication, _ group: inout ApplyGroup) throws(RowError) -> Outcome {
        guard let upload = try record(of: wanted.upload, &group), let version = upload.version else {
            return .refused(try refusal(ofNotOpen: wanted.upload, &group))
        }
        guard upload.name == wanted.name, wanted.version == nil || wanted.version == version,
            let existing = try model(upload.name, version, &group), existing.record.root == wanted.root
        else {
            return .refused(Refusal(.alreadyExists, "Upload \(upload.id) was published as \(upload.label)"))
        }
        return .model(existing)
    }

    mutating func close(_ place: Int, as version: String, _ group: inout ApplyGroup) {
        var record = uploads.remove(at: place)
        record.version = version
        record.isPublished = true
        write(record, &group)
        group.output.uploads.append(.closed(record.id))
    }

    private mutating func write(
        _ record: ModelRecord,
        _ signed: Endorsement,
        _ name: String,
        _ version: String,
        _ placement: Placement?,
        _ table: inout RefTable,
        _ group: inout ApplyGroup
    ) throws(RowError) -> StoredVersion {
        begin(&group)
        try put(ModelName.key(name, version), record.encoded()[...], lease: 0, in: .system, &group)
        if !signed.signers.isEmpty {
            try put(Endorsement.key(name, version), signed.encoded()[...], lease: 0, in: .system, &group)
        }
        let kind: ModelLogEntry.Kind = record.returnedAt == 0 ? .published : .undeleted
        try log(kind, name, version: version, by: placement?.cause, &group)
        if let placement { try place(version, of: name, placement, in: &table, &group) }
        try noteInMirror(record, name, version, &group)
        let revision = commit(&group)
        return StoredVersion(
            name: name, version: version, record: record, publishedRevision: revision, modRevision: revision,
            modTime: group.time)
    }

    func model(
        _ name: String,
        _ version: String,
        _ group: inout ApplyGroup
    ) throws(RowError) -> StoredVersion? {
        group.overlay.settle()
        return try ModelReader.version(name, version, at: state.revision, rows: group.overlay)
    }

    /// The number for the next version of a name: one above the highest number that was ever published, deleted
    /// versions included. The first version in a new history takes the number of its revision instead (`Leaps`),
    /// because the lost history may have used the next numbers already.
    func nextWholeNumber(of name: String, _ group: inout ApplyGroup) throws(RowError) -> UInt64 {
        let keys = ModelName.wholeNumberKeys(of: name)
        let highest = try highestNumber(among: .prefix(keys), &group)
        // An unconfirmed version gets the number that its client may have been told.
        let gap = renumbering?.gap
        let begun = try Leaps.last(before: gap?.after ?? .max, at: readPoint, rows: group.overlay)
        let revision = gap?.withoutLeap(nextRevision) ?? nextRevision
        guard highest >= begun else { return max(revision, highest + 1) }
        guard begun > 0, highest > revision, featureVersion >= FeatureVersion.fifth else { return highest + 1 }
        // A number such as a timestamp is above the revisions, so it leaps by adding `begun`. The numbers that follow
        // such a leap exceed the one before it by no more than the revision.
        let bound = ModelName.key(name, String(highest - begun + 1))
        let before = try highestNumber(among: .range(from: keys, below: bound), &group)
        return highest + (highest - before <= revision ? 1 : begun)
    }

    /// 0 if these keys of versions have none.
    private func highestNumber(among keys: KeySelector, _ group: inout ApplyGroup) throws(RowError) -> UInt64 {
        let query = RangeQuery(keys, space: .system, limit: 1, order: .descending, keysOnly: true)
        var all = RowAllowance(.max, at: readPoint)
        return try read(query, bytesMax: .max, &all, &group).kvs.first.flatMap { ModelName.decode($0.key) }
            .flatMap { ModelName.wholeNumber($0.version) } ?? 0
    }
}
