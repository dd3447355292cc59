/// What makes the rows of one cluster the first state of another: a restored cluster is a history of its own.
package enum NewLineage {
    /// Writes the changes that make a new cluster of these rows into `batch`: one member and a new lineage. It removes
    /// the rows about nodes and clients of the old cluster: its member IDs, their completeness, client sessions, parts, and
    /// the rows of one node. Keys, their history, the feed, models, uploads, the revision and the log index stay. With
    /// `leaps`, the next revision begins a new history. The old cluster may still run, and then the same number never
    /// means two different writes.
    package static func begin(
        _ lineage: Lineage, member: UInt64, leaps: Bool, rows: borrowing some RowReader & ~Copyable,
        into batch: inout WriteBatch
    ) throws(RowError) {
        var state = try AppliedState(loading: rows)
        let count = try ErasedRows.with(rows) { [state] rows throws(RowError) in
            try UploadNumbers.count(from: state.commands, hasOddRanges: true, rows: rows)
        }
        if count > state.commands {
            state.commands = count
            batch.put(RowKey.state, state.encoded())
        }
        try Part.endAll(in: rows, into: &batch)
        try BucketRecord.disown(in: rows, into: &batch)
        SnapshotHead.dropLocalRows(into: &batch)
        for all in [RowKey.sessions, RowKey.completenesses, RowKey.membership] {
            batch.deleteRange(from: all.from, below: all.below)
        }
        // It gets a first administrator of its own.
        batch.deleteRange(from: RowKey.localTokens, below: RowKey.firstToken + [0])
        // It belongs to no pair of sites, whatever the old cluster was.
        if leaps, let old = try rows.value(SiteRecord.self, at: RowKey.site), old.peer != nil || old.hasLostPeer {
            var site = SiteRecord()
            site.lineage = lineage
            batch.put(RowKey.site, site.encoded())
        } else {
            batch.delete(RowKey.site)
        }
        batch.delete(RowKey.siteProgress)
        batch.delete(RowKey.awaitsOtherSite)
        batch.put(RowKey.members, Members(voters: [member]).encoded())
        batch.put(RowKey.lineage, [1] + lineage.bytes)
        if leaps { batch.put(RowKey.leapDue, [1]) } else { batch.delete(RowKey.leapDue) }
    }

    /// Keeps the tokens that only the old cluster's site had, such as that of its first administrator, but none for
    /// joining. Call it after `begin`.
    package static func keepTokens(of access: AccessTable, into batch: inout WriteBatch) {
        for token in access.localClientTokens { batch.put(RowKey.localTokens + token.id.bytes, token.encoded()) }
    }
}

extension AccessTable {
    /// The clients' tokens that make no revision. Only a backup saves them, and the archive does not.
    package var localClientTokens: [TokenRecord] { tokens.filter { $0.isLocal && $0.kind == .client } }

    /// Changes whenever one of these tokens is made or changes its state.
    package var localTokenStates: [String] { localClientTokens.map { "\($0.id) \($0.state.rawValue)" } }
}
