/// The deferred events of a site. Between commands, everything here can be had again from the rows.
struct DeferredEvents: Sendable {
    /// The numbers of their rows. They begin at 0 again whenever none is left.
    fileprivate var numbers: Range<UInt64> = 0..<0
    /// The first of them: what the next revision carries.
    fileprivate var next: [DeferredEvent] = []

    init(loading rows: ErasedRows) throws(RowError) {
        let first: [(number: UInt64, value: DeferredEvent)] = try Trail.list(
            from: RowKey.deferred(0), below: RowKey.deferred(.max), limit: 1, rows: rows)
        guard let low = first.first, let high = try Trail.deferred(below: .max, rows: rows).first else { return }
        numbers = low.number..<high.number + 1
    }
}

// The audit trail. The numbers refer to the invariants of `Trail`.
extension Applier {
    /// Reads the deferred events that a revision of the next command would carry.
    mutating func loadDeferredEvents(_ group: inout ApplyGroup) throws(RowError) {
        guard deferred.next.count < min(deferred.numbers.count, AuditLimits.carriedMax) else { return }
        group.overlay.settle()
        deferred.next = try Trail.list(
            from: RowKey.deferred(0), below: RowKey.deferred(.max), limit: AuditLimits.carriedMax, rows: group.overlay
        ).map(\.value)
    }

    /// Records a change that makes no revision.
    mutating func deferEvent(_ event: DeferredEvent, _ group: inout ApplyGroup) {
        group.overlay.put(RowKey.deferred(deferred.numbers.upperBound), event.encoded())
        deferred.numbers = deferred.numbers.lowerBound..<deferred.numbers.upperBound + 1
    }

    /// The provenance of the revision that is being committed. The events that it carries lose their own rows.
    mutating func takeProvenance(_ group: inout ApplyGroup) -> Provenance {
        var provenance = Provenance(sender: access.named(group.sender), actions: group.effects.actions)
        if provenance.actions.isEmpty, let action = group.action.take() { provenance.actions = [action] }
        guard !deferred.next.isEmpty else { return provenance }
        swap(&provenance.carried, &deferred.next)
        for number in deferred.numbers.prefix(provenance.carried.count) {
            group.overlay.delete(RowKey.deferred(number))
        }
        deferred.numbers.removeFirst(provenance.carried.count)
        if deferred.numbers.isEmpty { deferred.numbers = 0..<0 }
        return provenance
    }

    mutating func perform(_ command: AuditCommand, _ group: inout ApplyGroup) throws(RowError) -> Outcome {
        group.overlay.settle()
        let base = try Trail.base(rows: group.overlay)
        let flaw =
            switch command {
            case .expire(let revision): try expireTrail(from: base, through: revision, &group)
            case .keep(let signatures): try keep(signatures, above: base, &group)
            case .fill(let page): try fillGap(page, above: base, &group)
            case .retain(let times): try store(times, &group)
            }
        return flaw.map { .refused(Refusal(.preconditionFailed, $0)) } ?? .done(revision: state.revision)
    }

    /// The overlay does not see these deletions of ranges. So no command may look at or below the base.
    private func expireTrail(
        from base: SitePosition, through revision: UInt64, _ group: inout ApplyGroup
    ) throws(RowError) -> String? {
        // Keeps (1).
        guard revision > base.revision, revision < state.feedFloor,
            let row = try FeedReader.row(of: revision, rows: group.overlay)
        else { return "The audit trail cannot expire through revision \(revision)." }
        for gap in try Trail.gaps(rows: group.overlay) where gap.after.revision < revision {
            group.overlay.delete(RowKey.trailGap(gap.after.revision))
        }
        group.overlay.put(RowKey.trailBase, SitePosition(revision: revision, hash: row.hash).encoded())
        group.overlay.batch.deleteRange(from: RowKey.feed(0), below: RowKey.feed(revision + 1))
        group.overlay.batch.deleteRange(from: RowKey.signature(0), below: RowKey.signature(revision + 1))
        return nil
    }

    private func keep(
        _ signatures: [TrailSignature], above base: SitePosition, _ group: inout ApplyGroup
    ) throws(RowError) -> String? {
        var last = max(base.revision, try Trail.lastSignature(rows: group.overlay)?.position.revision ?? 0)
        var new: [TrailSignature] = []
        // Keeps (3).
        for signature in signatures where signature.position.revision > last {
            last = signature.position.revision
            guard try Trail.has(signature.position, rows: group.overlay) else {
                return "The standby has signed another history than this site has at revision \(last)."
            }
            new.append(signature)
        }
        for each in new { group.overlay.put(RowKey.signature(each.position.revision), each.encoded()) }
        return nil
    }

    private func fillGap(
        _ page: TrailPage, above base: SitePosition, _ group: inout ApplyGroup
    ) throws(RowError) -> String? {
        let end = page.records.last?.position ?? page.before
        guard var gap = try Trail.gaps(rows: group.overlay).first(where: { $0.through == end }),
            page.before.revision >= gap.after.revision,
            zip([page.before] + page.records.map(\.position), page.records).allSatisfy({ $1.follows($0, group.digest) })
        else { return "The other site's audit trail does not lead to the history of this site." }
        let key = RowKey.trailGap(gap.after.revision)
        if page.records.isEmpty {
            // Only a site that keeps nothing older may begin its trail where the other site says. Keeps (1) and (3).
            let signed = try Trail.signatures(after: base.revision, rows: group.overlay)
            guard gap.after == base, end.revision > base.revision, end.revision < state.feedFloor, signed.isEmpty else {
                return "The other site's audit trail does not go on from revision \(gap.after.revision) of this site."
            }
            group.overlay.put(RowKey.trailBase, end.encoded())
            group.overlay.delete(RowKey.feed(end.revision))
            group.overlay.delete(key)
            return nil
        }
        for record in page.records { group.overlay.put(RowKey.feed(record.revision), [], record.row) }
        gap.through = page.before
        // Keeps (2).
        if gap.through == gap.after { group.overlay.delete(key) } else { group.overlay.put(key, gap.encoded()) }
        return nil
    }
}
