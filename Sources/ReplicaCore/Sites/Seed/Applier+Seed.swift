// A seed: the rows of the primary as of one revision, staged above this site's own and made
// visible at once. See `SeedRecord`.
extension Applier {
    /// Why no revision may be made, applied or undone now, if so.
    var refusalOfSeed: Refusal? {
        seed.map { seed in
            Refusal(
                .unavailable,
                seed.isGivenUp(by: site)
                    ? "This site is still removing an unfinished copy of the old primary. Try again."
                    : "This site is being filled up to the primary's revision \(seed.target.revision).")
        }
    }

    // MARK: The primary's side

    /// Keeps the present history, and the feed from here on, for a standby that is to be seeded. The caps hold for this
    /// as for everything that is kept for the standby.
    mutating func holdForSeed(of site: SiteID, epoch: UInt64, _ group: inout ApplyGroup) -> Outcome {
        guard self.site.role == .primary, self.site.seen == epoch, self.site.epoch == epoch,
            site == self.site.peer?.site
        else {
            return .refused(
                Refusal(.preconditionFailed, "This request does not come from the standby of epoch \(self.site.epoch).")
            )
        }
        siteProgress.hold(from: state.revision, time: group.time)
        isProgressTouched = true
        return .done(revision: state.revision)
    }

    // MARK: The standby's side

    mutating func beginSeed(_ head: SeedHead, _ group: inout ApplyGroup) -> Outcome {
        if let refusal = refusal(ofSeedOf: head.epoch) { return .refused(refusal) }
        guard head.from == position, head.target.revision > state.revision,
            head.target.revision > seed?.target.revision ?? 0
        else {
            return .refused(
                Refusal(
                    .preconditionFailed,
                    "This site is at revision \(state.revision), so a copy from \(head.from.revision) to \(head.target.revision) does not fit."
                ))
        }
        do throws(DecodeError) {
            guard try FeedRecord(decoding: Array(head.feedRow)).hash == head.target.hash else {
                throw .invalid(what: "feed row of a seed")
            }
        } catch {
            return .refused(Refusal(.corrupted, "The primary sent a revision that cannot be used: \(error)"))
        }
        // What is staged already is the primary's history too: it is compared like all else.
        var next = SeedRecord(epoch: head.epoch, target: head.target, feedRow: head.feedRow)
        if let seed { (next.rows, next.bytes, next.versions) = (seed.rows, seed.bytes, seed.versions) }
        write(next, &group)
        return .done(revision: state.revision)
    }

    /// Why a seed of an epoch cannot go on here, if so.
    private func refusal(ofSeedOf epoch: UInt64) -> Refusal? {
        guard site.role == .standby else {
            return Refusal(.preconditionFailed, "This site is \(site.role.words), and only a standby is filled.")
        }
        guard epoch == site.epoch, site.seen == epoch else {
            return Refusal(
                .fenced,
                "The copy is from epoch \(epoch), but this standby is in \(site.epoch) and has heard of \(site.seen).")
        }
        if let seed, seed.isGivenUp(by: site) { return refusalOfSeed }
        return nil
    }

    private func underWay(_ revision: UInt64) throws(Refusal) -> SeedRecord {
        guard let seed, seed.target.revision == revision else {
            throw Refusal(.preconditionFailed, "This site is not copying revision \(revision) of the primary.")
        }
        if let refusal = refusal(ofSeedOf: seed.epoch) { throw refusal }
        return seed
    }

    mutating func stepSeed(_ step: SeedStep, _ group: inout ApplyGroup) throws(RowError) -> Outcome {
        var seed: SeedRecord
        do throws(Refusal) {
            seed = try underWay(step.revision)
            guard step.from == seed.next else {
                throw Refusal(.preconditionFailed, "The copy of the primary has reached another key.")
            }
        } catch {
            return .refused(error)
        }
        group.overlay.settle()
        var ranges: [CheckedSpan] = []
        for span in step.spans {
            switch try checked(span, in: seed, &group) {
            case .success(let range): ranges.append(range)
            case .failure(let refusal): return .refused(refusal)
            }
            seed.next = span.leaf.below
        }
        let models = ranges.flatMap(\.publishes)
        // Keeps (4) of `SeedRecord`.
        for model in models {
            if let refusal = try refusal(ofPublishing: model.record, on: step.durableOn, &group) {
                return .refused(refusal)
            }
        }
        if step.spans.contains(where: \.bringsRefs), let refusal = acceptRefs(&group) { return .refused(refusal) }
        for range in ranges { stage(range, in: &seed, &group) }
        for model in models {
            if let place = openPlace(of: model.record.upload) { close(place, as: model.version, &group) }
        }
        seed.versions += UInt64(models.count)
        write(seed, &group)
        return .done(revision: state.revision)
    }

    private mutating func stage(_ range: CheckedSpan, in seed: inout SeedRecord, _ group: inout ApplyGroup) {
        let span = range.span
        for row in span.rows {
            group.overlay.put(Array(row.key), [], row.value)
            knownKeys[Array(row.versions)] = row.state
            seed.bytes += UInt64(row.key.count + row.value.count)
        }
        // Just below the target, so that nobody who reads the feed from there takes it for a deletion by that very
        // revision. If the target is the next revision, that one has deleted the key. Keeps (3) of `SeedRecord`.
        let revision = max(seed.target.revision - 1, state.revision + 1)
        for versions in span.removed {
            var key = Array(versions)
            RowKey.append(revision: revision, to: &key)
            group.overlay.put(key, VersionRecord.tombstone(time: group.time))
            knownKeys[Array(versions)] = .absent(since: revision)
        }
        let count = span.rows.count + span.removed.count
        seed.rows += UInt64(count)
        seed.sameRanges += count == 0 ? 1 : 0
        seed.changedRanges += count == 0 ? 0 : 1
    }

    /// Everything is here: the site is where the primary was, and can go on from there.
    mutating func endSeed(_ revision: UInt64, _ group: inout ApplyGroup) throws(RowError) -> Outcome {
        let seed: SeedRecord
        do throws(Refusal) {
            seed = try underWay(revision)
            // Keeps (2) of `SeedRecord` for every key.
            guard seed.isFilled else {
                throw Refusal(.preconditionFailed, "The copy of revision \(revision) is not complete yet.")
            }
        } catch {
            return .refused(error)
        }
        group.overlay.put(RowKey.trailGap(state.revision), TrailGap(after: position, through: seed.target).encoded())
        state.revision = revision
        state.feedHash = seed.target.hash
        state.compactRevision = revision
        state.feedFloor = revision
        group.overlay.put(RowKey.feed(revision), Array(seed.feedRow))
        state.lastFreed = revision
        raiseFreedFloor(to: revision, &group)
        write(nil, &group)
        group.output.compacted = revision
        group.overlay.settle()
        publishedRevision = try ModelReader.lastPublish(at: state, rows: group.overlay)
        try reloadSystemKeys(&group)
        group.output.rewound = ApplyOutput.Rewound(revision: revision, isSeed: true)
        return .done(revision: revision)
    }

    // MARK: A seed that was given up

    /// Removes the staged rows of a range of rows. Whoever proposes it chooses how far it goes.
    mutating func clearSeed(from: Bytes, below: Bytes, _ group: inout ApplyGroup) throws(RowError) -> Outcome {
        guard var seed, seed.isGivenUp(by: site), from == seed.clearsFrom, from.lexicographicallyPrecedes(below) else {
            return .refused(Refusal(.preconditionFailed, "No unfinished copy has keys in this range."))
        }
        group.overlay.settle()
        var staged: [SeedRow] = []
        /// What holds for each key with staged rows once these are gone: the next row of the key says it.
        var left: [(versions: [UInt8], state: KeyState)] = []
        var isOpen = false
        try group.overlay.forEach(from: Array(from), below: Array(below)) { row, value throws(RowError) in
            guard row.count > RowKey.revisionBytes else { throw .corrupted("the key of a version row") }
            let versions = UnsafeRawBufferPointer(rebasing: row.dropLast(RowKey.revisionBytes))
            let isSame = left.last.map { $0.versions.withUnsafeBytes { compareBytes($0, versions) == 0 } } ?? false
            if RowKey.revision(of: row) > state.revision {
                staged.append(SeedRow(key: Bytes(row), value: Bytes(value)))
                if !isSame { left.append((Array(versions), .absent(since: 0))) }
                isOpen = true
            } else if isSame, isOpen {
                guard let record = VersionRecord(value) else { throw .corrupted("a version row") }
                left[left.count - 1].state = KeyState(
                    modRevision: RowKey.revision(of: row), createRevision: record.createRevision,
                    version: record.version, lease: record.lease)
                isOpen = false
            }
            return true
        }
        let models: [SiteShipment.Publish]
        do throws(DecodeError) {
            models = try SeedSpan(leaf: SeedLeaf(below: below, hash: .zero), rows: staged, removed: []).publishes()
        } catch {
            throw .corrupted("a staged version", error)
        }
        for model in models {
            // The staged row may only delete or undelete a version that this site goes on serving.
            let served = try self.model(model.name, model.version, &group)?.record
            if served?.upload == model.record.upload, served?.uploadNumber == model.record.uploadNumber { continue }
            guard let record = try record(of: model.record.upload, &group) else { continue }
            if record.number == model.record.uploadNumber { group.overlay.delete(RowKey.upload(record.id)) }
        }
        for row in staged { group.overlay.delete(Array(row.key)) }
        group.overlay.settle()
        // The next row of the last key may lie behind the range.
        if let last = left.popLast() { knownKeys[last.versions] = try newest(last.versions, group.overlay) }
        for key in left { knownKeys[key.versions] = key.state }
        seed.cleared = below
        let isOver = !below.lexicographicallyPrecedes(seed.next)
        write(isOver ? nil : seed, &group)
        if isOver { group.output.compacted = state.compactRevision }
        return .done(revision: state.revision)
    }

    /// How far one command clears: a bounded number of rows, so that it ends soon.
    package static func clearBound<Rows: RowReader & ~Copyable>(
        of seed: SeedRecord, rowsMax: Int = Limits.seedClearRowsMax, rows: borrowing Rows
    ) throws(RowError) -> Bytes {
        var left = rowsMax
        var below = SeedRecord.end
        try rows.forEach(from: Array(seed.clearsFrom), below: Array(seed.next)) { row, _ throws(RowError) in
            left -= 1
            if left == 0 { below = Bytes(row) + [0] }
            return left > 0
        }
        return below
    }

    private mutating func write(_ seed: SeedRecord?, _ group: inout ApplyGroup) {
        self.seed = seed
        if let seed {
            group.overlay.putUnread(RowKey.seed, seed.encoded())
        } else {
            group.overlay.delete(RowKey.seed)
        }
    }
}

extension SeedRow {
    /// What holds for its key once it does.
    fileprivate var state: Applier.KeyState {
        guard let record = value.withUnsafeBytes({ VersionRecord($0) }), !record.isTombstone else {
            return .absent(since: revision)
        }
        return Applier.KeyState(
            modRevision: revision, createRevision: record.createRevision, version: record.version, lease: record.lease)
    }
}
