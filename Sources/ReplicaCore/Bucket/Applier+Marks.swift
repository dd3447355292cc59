// The marks of objects, and the ledger. Before `FeatureVersion.fifth` there are none.
extension Applier {
    /// Marks an object that has lost its row. A cluster that only reads marks nothing.
    func mark(_ row: BucketRow, in record: BucketRecord, _ group: inout ApplyGroup) throws(RowError) {
        guard featureVersion >= FeatureVersion.fifth, record.isOwn else { return }
        try changeMark(of: row.object, in: record, &group) {
            $0 = BucketMark(object: row.object, bytes: row.storedBytes, since: $1, isPending: false)
        }
    }

    /// `body` gets the mark, or nil for none, and the clock.
    func changeMark(
        of object: BucketObject, in record: BucketRecord, _ group: inout ApplyGroup,
        _ body: (inout BucketMark?, UInt64) -> Void
    ) throws(RowError) {
        group.overlay.settle()
        var mark = try record.mark(of: object, in: group.overlay)
        try changeLedger(of: record, &group) { ledger in
            ledger.markedObjects -= min(ledger.markedObjects, mark?.bytes ?? 0, 1)
            ledger.markedBytes -= min(ledger.markedBytes, mark?.bytes ?? 0)
            body(&mark, ledger.clock)
            ledger.markedObjects += min(mark?.bytes ?? 0, 1)
            ledger.markedBytes += mark?.bytes ?? 0
        }
        let key = record.markKey(object)
        if let mark { group.overlay.put(key, mark.encoded()) } else { group.overlay.delete(key) }
    }

    /// Drops the marks of earlier eras. Their objects stay until a purge.
    func dropMarks(before record: BucketRecord, _ group: inout ApplyGroup) throws(RowError) {
        guard featureVersion >= FeatureVersion.fifth else { return }
        group.overlay.batch.deleteRange(
            from: RowKey.marks(in: record.number, era: 0), below: RowKey.marks(in: record.number, era: record.era))
        try changeLedger(of: record, &group) { ($0.markedObjects, $0.markedBytes) = (0, 0) }
    }

    func changeLedger(
        of record: BucketRecord, _ group: inout ApplyGroup, _ body: (inout BucketLedger) -> Void
    ) throws(RowError) {
        group.overlay.settle()
        let old = try record.ledger(in: group.overlay)
        var ledger = old
        body(&ledger)
        if ledger != old { group.overlay.put(RowKey.ledger(ofBucket: record.number), ledger.encoded()) }
    }
}
