/// A stretch of history in which no revision is ever undone: what one site wrote in one epoch. Backups and the archive
/// of two timelines never mix.
package struct Timeline: Sendable, Hashable, Codable {
    /// Whose backups these are. Both sites of a pair have the same. A restored, recovered or copied cluster has a new one.
    package var owner: Lineage
    /// The cluster that wrote them. A copy has the ID of its original, so a `HistoryName` is mixed in.
    package var site: Lineage
    package var epoch: UInt64

    package init(site: Lineage, _ record: SiteRecord, name: HistoryName? = nil) {
        (self.site, owner, epoch) = (site, record.role == .alone ? site : record.lineage, record.epoch)
        if HistoryName.isDue(name, site: site, record) {
            owner = site
        } else if let name, name.replaces == owner {
            owner = name.owner
            if owner != site { self.site = Lineage(site.high ^ owner.high, site.low ^ owner.low) }
        }
    }

    /// The timeline of these rows; nil before the cluster has a lineage.
    package init?<Rows: RowReader & ~Copyable>(rows: borrowing Rows) throws(RowError) {
        guard let lineage = try ModelReader.lineage(rows: rows) else { return nil }
        let record = try rows.value(SiteRecord.self, at: RowKey.site) ?? SiteRecord()
        self.init(site: lineage, record, name: try HistoryName.read(rows: rows))
    }

    /// What its folder in a repository is called.
    package var name: String { "\(site.hex)-\(epoch)" }
}

extension ModelReader {
    /// All chunks of a version, those of its manifest included, in the order of its upload.
    package static func chunks<Rows: RowReader & ~Copyable>(
        of record: ModelRecord, rows: borrowing Rows
    ) throws(RowError) -> [ChunkID] {
        try chunks(of: record.upload, number: record.uploadNumber, from: 0, limit: .max, rows: rows).map(\.id)
    }
}
