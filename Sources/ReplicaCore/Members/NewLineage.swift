/// What makes the rows of one cluster the first state of another: a restored cluster is a history of its own.
package enum NewLineage {
    /// Writes the changes that make a new cluster of these rows into `batch`: one member and a new lineage. It removes
    /// the rows about nodes and clients of the old cluster: its member IDs, their completeness, client sessions, and
    /// the rows of one node. Keys, their history, the feed, models, uploads, the revision and the log index stay. With
    /// `leaps`, the next revision begins a new history. The old cluster may still run, and then the same number never
    /// means two different writes.
    package static func begin(_ lineage: Lineage, member: UInt64, leaps: Bool, into batch: inout WriteBatch) {
        SnapshotHead.dropLocalRows(into: &batch)
        for all in [RowKey.sessions, RowKey.completenesses, RowKey.membership] {
            batch.deleteRange(from: all.from, below: all.below)
        }
        // It gets a first administrator of its own.
        batch.deleteRange(from: RowKey.localTokens, below: RowKey.firstToken + [0])
        // It belongs to no pair of sites, whatever the old cluster was.
        batch.delete(RowKey.site)
        batch.delete(RowKey.siteProgress)
        batch.put(RowKey.members, Members(voters: [member]).encoded())
        batch.put(RowKey.lineage, [1] + lineage.bytes)
        if leaps { batch.put(RowKey.leapDue, [1]) } else { batch.delete(RowKey.leapDue) }
    }
}
