/// A stretch of history in which no revision is ever undone: what one site wrote in one epoch. Backups and the archive
/// of two timelines never mix.
package struct Timeline: Sendable, Hashable, Codable {
    /// Whose backups these are. Both sites of a pair have the same. A restored cluster has a new one.
    package var owner: Lineage
    /// The cluster that wrote them.
    package var site: Lineage
    package var epoch: UInt64

    package init(site: Lineage, _ record: SiteRecord) {
        self.site = site
        owner = record.role == .alone ? site : record.lineage
        epoch = record.epoch
    }

    /// The timeline of these rows; nil before the cluster has a lineage.
    package init?<Rows: RowReader & ~Copyable>(rows: borrowing Rows) throws(RowError) {
        guard let lineage = try ModelReader.lineage(rows: rows) else { return nil }
        self.init(site: lineage, try rows.value(SiteRecord.self, at: RowKey.site) ?? SiteRecord())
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
