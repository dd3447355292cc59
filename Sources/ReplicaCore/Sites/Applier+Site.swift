// Sites: the record of this site's part, and what a standby applies.
extension Applier {
    /// Where this cluster's feed stands.
    package var position: SitePosition { SitePosition(revision: state.revision, hash: state.feedHash) }

    /// What this site says of itself; nil before the cluster has a lineage.
    package var siteReport: SiteReport? {
        lineage.map {
            SiteReport(
                site: $0, role: site.role, epoch: site.epoch, seen: site.seen, lineage: site.lineage, position: position
            )
        }
    }

    mutating func perform(_ command: SiteCommand, _ group: inout ApplyGroup) throws(RowError) -> Outcome {
        switch command.part {
        case .record(let command): try changeRecord(by: command, &group)
        case .data(let command): try perform(command, &group)
        }
    }

    private mutating func perform(
        _ command: SiteCommand.DataCommand, _ group: inout ApplyGroup
    ) throws(RowError) -> Outcome {
        switch command {
        case .stage(let stage): return try self.stage(stage, &group)
        case .apply(let shipment): return try apply(shipment, &group)
        case .rewind(let rewind): return try self.rewind(rewind, &group)
        case .dropOrphans(let through): return try dropOrphans(through: through, &group)
        case .acknowledge(let word): return acknowledge(word, &group)
        case .limit(let caps):
            siteProgress.caps = caps
            lookAtCaps(&group)
            return .done(revision: state.revision)
        case .tick:
            lookAtCaps(&group)
            return .done(revision: state.revision)
        case .holdForSeed(let site, let epoch): return holdForSeed(of: site, epoch: epoch, &group)
        case .seed(let head): return beginSeed(head, &group)
        case .seedStep(let step): return try stepSeed(step, &group)
        case .seedEnd(let revision): return try endSeed(revision, &group)
        case .seedClear(let from, let below): return try clearSeed(from: from, below: below, &group)
        }
    }

    /// Changes this site's record, and does what follows from that for the rest of the store.
    private mutating func changeRecord(
        by command: SiteCommand.RecordCommand, _ group: inout ApplyGroup
    ) throws(RowError) -> Outcome {
        guard let own = lineage else {
            return .refused(Refusal(.unavailable, "The cluster is still starting. Try again."))
        }
        var record = site
        let consequence: SiteRecord.Consequence
        if case .follow = command, site.role == .alone, try hasLeftovers(&group) {
            return .refused(
                Refusal(
                    .unavailable,
                    "This cluster still holds unfinished pushes. Try again later, or use a new cluster as the "
                        + "standby."))
        }
        do throws(Refusal) {
            consequence = try record.change(by: command, at: position, own: own, time: group.time)
        } catch {
            return .refused(error)
        }
        if let old = site.peer, let new = record.peer { record.trust.peerChanged(from: old, to: new, at: group.index) }
        let isNewPeer = record.peer?.site != site.peer?.site
        let before = site
        site = record
        group.overlay.putUnread(RowKey.site, site.encoded())
        // A new standby may have the newer release, and its primary not.
        if before.role == .alone, site.role == .standby, hasRefs { awaitOtherSite(&group) }
        switch consequence {
        case .nothing:
            guard case .admit = command, isNewPeer else { break }
            try holdForNewStandby(&group)
        case .endSessionsAndUploads:
            endSessionsAndUploads(&group)
            let caps = siteProgress.caps
            siteProgress = SiteProgress()
            siteProgress.caps = caps
            isProgressTouched = true
        case .beginEpoch:
            endSessionsAndUploads(&group)
            state.commands = max(state.commands, try firstNumber(&group))
            siteProgress.acknowledged = .start
            // A former primary that was promoted by force keeps the part of the feed that it already held for the other
            // site. The other site is no further back than that, and could not follow from less.
            if (siteProgress.hold ?? .max) > state.revision {
                siteProgress.hold(from: state.revision, time: group.time)
            }
            isProgressTouched = true
        }
        if case .force = command, site.epoch != before.epoch {
            // If this site was no standby, the other site may have leapt before. This leap must go beyond that one.
            let leap = before.role == .standby ? Leaps.Due.overLostWrites : .overOtherHistory
            leapDue = leap
            group.overlay.put(RowKey.leapDue, [leap.rawValue])
            let heard = access.withNews(of: before, at: state.revision)
            try leapIfDue(&group)
            if featureVersion >= FeatureVersion.sixth, leapDue == nil { try withdraw(as: heard, &group) }
        }
        return .done(revision: state.revision)
    }

    /// The first number that this site uses for uploads in the epoch that it begins. Rows of uploads carry these
    /// numbers, so none may be one that the other site has used.
    ///
    /// An epoch that began by force is too high for a range of its own. A site that has never numbered uploads then
    /// takes a free range, and starts at a place in it that depends on the epoch. So it does not meet the numbers of a
    /// third site that once had its place in the pair.
    ///
    /// A restored cluster keeps its old upload numbers, but counts epochs from 1 again. So the range of a new epoch may
    /// be in use already. The site then takes a free range too.
    private func firstNumber(_ group: inout ApplyGroup) throws(RowError) -> UInt64 {
        let isNumbered = site.epoch <= Limits.siteNumberedEpochMax
        if isNumbered, featureVersion < FeatureVersion.fifth { return site.epoch << 48 }
        // A site that has numbered uploads of this pair before goes on from its last number. These are the site that
        // founded the pair, and every site that was promoted before.
        if !isNumbered, site.lineage == lineage || state.commands >> 48 > 0 { return 0 }
        group.overlay.settle()
        let highest = try ErasedRows.with(group.overlay) { rows throws(RowError) in
            try ModelReader.records(rows: rows).map(\.number).max() ?? 0
        }
        if isNumbered, highest >> 48 < site.epoch { return site.epoch << 48 }
        let range = min(SiteRecord.epoch(above: highest >> 48, odd: site.beginsOddEpochs), Limits.siteNumberedEpochMax)
        return range << 48 | (site.epoch % Limits.siteEpochSpread) << 26
    }

    /// Rows of aborted uploads, not yet swept, carry numbers that the primary's uploads may have too.
    private func hasLeftovers(_ group: inout ApplyGroup) throws(RowError) -> Bool {
        group.overlay.settle()
        var hasSome = !uploads.isEmpty
        let all = RowKey.chunkLists
        try group.overlay.scan(from: all.from, below: all.below, reverse: false) { _, _ in
            hasSome = true
            return false
        }
        return hasSome
    }

    private mutating func endSessionsAndUploads(_ group: inout ApplyGroup) {
        sessions.closeAll()
        for place in uploads.indices.reversed() { abort(place, &group) }
    }

    // MARK: The primary's side

    private mutating func acknowledge(_ word: SiteAcknowledgement, _ group: inout ApplyGroup) -> Outcome {
        guard site.role == .primary, word.epoch == site.epoch, word.site == site.peer?.site,
            word.position.revision <= state.revision
        else {
            return .refused(
                Refusal(.preconditionFailed, "This report does not come from the standby of epoch \(site.epoch)."))
        }
        siteProgress.acknowledge(word.position, floor: state.siteFloor)
        lookAtCaps(&group)
        return .done(revision: state.revision)
    }

    /// Keeps the whole feed for a new standby, if the feed is under the caps and short enough to be counted within this
    /// command. A longer feed is shipped as well, but only as long as nobody compacts it. A standby is seeded if the
    /// feed does not begin at revision 1. In these two cases the primary begins to hold the feed later: when the
    /// standby has come near, or when its seed begins.
    private mutating func holdForNewStandby(_ group: inout ApplyGroup) throws(RowError) {
        siteProgress.acknowledged = .start
        siteProgress.count(from: state.revision, time: group.time)
        isProgressTouched = true
        let bytesMax = min(siteProgress.caps.bytes, Limits.admitBytesMax)
        var bytes: UInt64 = 0
        var revision = state.feedFloor
        let isShort = state.feedFloor <= 1 && state.freedFloor == 0 && state.revision <= Limits.admitRevisionsMax
        if isShort { group.overlay.settle() }
        while isShort, revision < state.revision, bytes <= bytesMax {
            revision += 1
            // As a revision is counted when it is made.
            bytes += UInt64(try SiteFeed.entry(revision, rows: group.overlay).bytes.count + Digest.byteCount)
        }
        if isShort, bytes <= bytesMax { siteProgress.hold(from: state.feedFloor, behind: bytes, time: group.time) }
        raiseFeedFloor(&group)
    }

    private mutating func lookAtCaps(_ group: inout ApplyGroup) {
        siteProgress.release(at: state.revision, time: group.time)
        isProgressTouched = true
        raiseFeedFloor(&group)
    }

    /// Gives up the feed below the compact revision, and the chunks of freed versions, but nothing that is held for the standby.
    mutating func raiseFeedFloor(_ group: inout ApplyGroup) {
        // A site in another role may still have to undo its last revisions.
        if site.role == .alone || site.role == .primary { raiseFreedFloor(to: siteProgress.hold ?? .max, &group) }
        let floor = min(state.compactRevision, siteProgress.hold ?? state.compactRevision)
        guard floor > state.feedFloor else { return }
        state.feedFloor = floor
        group.output.compacted = state.compactRevision
    }

    // MARK: The standby's side

    mutating func stage(_ stage: SiteStage, _ group: inout ApplyGroup) throws(RowError) -> Outcome {
        guard site.role == .standby else {
            return .refused(
                Refusal(
                    .preconditionFailed, "This site is \(site.role). Only a standby takes uploads from another site."))
        }
        if let record = try record(of: stage.upload, &group) {
            if record.isPublished, record.number == stage.number { return .upload(record.info) }
            // Another upload under the same ID: its rows are told from these by their number.
            if record.number != stage.number, let place = openPlace(of: stage.upload) { abort(place, &group) }
        }
        if openPlace(of: stage.upload) == nil {
            guard uploads.count < Limits.openUploadsMax else {
                return .refused(Refusal(.unavailable, "\(uploads.count) versions are staged already; apply them first"))
            }
            let record = UploadRecord(
                id: stage.upload, number: stage.number, name: stage.name, version: stage.version, isPublished: false,
                begun: group.time, lastActive: group.time, ranges: [])
            uploads.insert(record, at: uploads.firstIndex { $0.id > stage.upload } ?? uploads.count)
            write(record, &group)
            // This upload may have been here before, and the bucket may have forgotten its chunks since.
            if let bucket {
                group.overlay.delete(RowKey.wholeUpload(record.id, number: record.number, in: bucket.number))
            }
            group.output.uploads.append(.begun(record.info))
        }
        let outcome = try addToUpload(stage.upload, first: stage.first, ids: stage.ids, &group)
        guard case .refused(let refusal) = outcome, refusal.code == .alreadyExists,
            let place = openPlace(of: stage.upload)
        else { return outcome }
        // The primary named other chunks before, so one of its answers was wrong. The newest one counts, and the
        // standby asks again for everything before it.
        try forgetNames(of: uploads[place], &group)
        abort(place, &group)
        return try self.stage(stage, &group)
    }

    private mutating func apply(_ shipment: SiteShipment, _ group: inout ApplyGroup) throws(RowError) -> Outcome {
        // Keeps (1) of `SeedRecord`.
        if let refusal = site.refusal(of: shipment, at: position) ?? refusalOfSeed { return .refused(refusal) }
        var decoded: [(revision: UInt64, time: UInt64, effects: [FeedEntry.Effect])] = []
        do throws(DecodeError) {
            var hash = state.feedHash
            var revision = state.revision
            for entry in shipment.entries {
                let next = try entry.decoded()
                guard Leaps.follows(next.revision, next.effects, after: revision) else {
                    throw .invalid(what: "revision of a shipment")
                }
                revision = next.revision
                hash = entry.hash(after: hash, group.digest)
                decoded.append(next)
            }
            guard hash == shipment.hash else { throw .invalid(what: "chain hash of a shipment") }
        } catch {
            return .refused(Refusal(.corrupted, "The primary sent changes that cannot be applied: \(error)"))
        }
        var bringsRefs = false
        // Every version must be whole on a quorum here before its row is.
        for (_, _, effects) in decoded {
            for case .put(.system, let key, let value, _) in effects {
                bringsRefs = bringsRefs || RefTable.isSecondFormat(key: key, value: value)
                guard ModelName.decode(key) != nil else { continue }
                let record: ModelRecord
                do throws(DecodeError) {
                    record = try ModelRecord(decoding: value)
                } catch {
                    return .refused(Refusal(.corrupted, "The primary shipped a version that cannot be read: \(error)"))
                }
                if record.state != .freed,
                    let refusal = try refusal(ofPublishing: record, on: shipment.durableOn, &group)
                {
                    return .refused(refusal)
                }
            }
        }
        if bringsRefs, let refusal = acceptRefs(&group) { return .refused(refusal) }
        for (entry, next) in zip(shipment.entries, decoded) {
            try replay(next.effects, of: entry, time: next.time, &group)
        }
        // What was applied is what was checked, unless these rows are not those of the primary.
        guard state.feedHash == shipment.hash else {
            throw .corrupted("what the primary's revision \(state.revision) changes")
        }
        try settleVersions(in: decoded.flatMap(\.effects), &group)
        followCompaction(of: shipment, &group)
        raiseFreedFloor(to: state.revision, &group)
        return .done(revision: state.revision)
    }

    /// Closes the staged uploads of the versions that replayed effects have published, and tells of every new state.
    mutating func settleVersions(in effects: [FeedEntry.Effect], _ group: inout ApplyGroup) throws(RowError) {
        for case .put(.system, let key, let value, _) in effects {
            guard let (name, version) = ModelName.decode(key), let record = try? ModelRecord(decoding: value) else {
                continue
            }
            if record.state != .freed, let place = openPlace(of: record.upload) { close(place, as: version, &group) }
            if let model = try model(name, version, &group) { tell(of: model, &group) }
        }
    }

    /// Why a version of the primary cannot become visible here yet, if so. Its chunks are the staged ones, and receipts
    /// count by the present configuration.
    func refusal(
        ofPublishing record: ModelRecord, on durableOn: [Publication.Receipt], _ group: inout ApplyGroup
    ) throws(RowError) -> Refusal? {
        guard let upload = try self.record(of: record.upload, &group), upload.number == record.uploadNumber else {
            return Refusal(.preconditionFailed, "The list of chunks of upload \(record.upload) has not arrived yet.")
        }
        if upload.isPublished {
            group.overlay.settle()
            let own = try ModelReader.version(upload.name, upload.version ?? "", at: .max, rows: group.overlay)
            guard own?.record.state == .freed else { return nil }
            return Refusal(.corrupted, "The primary still has \(upload.label), which this site has deleted for good.")
        }
        guard upload.prefix == upload.count, upload.count == record.chunks,
            try group.overlay.get(RowKey.chunk(record.root, number: upload.number)) != nil
        else {
            return Refusal(
                .preconditionFailed,
                "\(upload.prefix) of the \(record.chunks) chunks of upload \(record.upload) are staged")
        }
        guard members.isQuorum(durableOn.map(\.node)) else {
            return Refusal(
                .unavailable,
                "Receipts from nodes \(durableOn.map(\.node)) are no quorum of voters \(members.voters).")
        }
        return nil
    }

    /// Makes one revision of these effects, as the primary did.
    mutating func replay(
        _ effects: [FeedEntry.Effect], of entry: FeedEntry, time: UInt64, _ group: inout ApplyGroup
    ) throws(RowError) {
        leapsTo = entry.revision
        begin(&group, time: time)
        for effect in effects {
            switch effect {
            case .put(let space, let key, let value, let lease): try put(key, value, lease: lease, in: space, &group)
            case .delete(.user, let keys):
                // The primary made a revision of this deletion, and the chain hash covers its effects. So this site
                // makes the revision even if no key is left to delete.
                guard try remove(keys, &group) == 0 else { continue }
                group.effects.delete(.user, keys)
                group.output.keys = nil
            case .delete(.system, _): throw .corrupted("a deletion of system keys in the primary's feed")
            }
        }
        _ = commit(&group, shipped: entry.provenance)
    }

    /// Gives up the history that the primary has given up, and not more of the feed: both can be
    /// followed from the same revisions on.
    private mutating func followCompaction(of shipment: SiteShipment, _ group: inout ApplyGroup) {
        let compact = min(shipment.compactRevision, state.revision)
        if compact > state.compactRevision {
            state.compactRevision = compact
            group.output.compacted = compact
        }
        let floor = min(shipment.feedFloor, state.compactRevision)
        if floor > state.feedFloor {
            state.feedFloor = floor
            group.output.compacted = state.compactRevision
        }
    }
}
