internal import ReplicaCore

/// The highest epoch that somebody has seen of a pair of sites, and who began it.
struct SiteWord: Codable, Sendable, Hashable {
    var epoch: UInt64
    var lineage: Lineage
    var site: SiteID

    init(epoch: UInt64, lineage: Lineage, site: SiteID) {
        self.epoch = epoch
        self.lineage = lineage
        self.site = site
    }

    /// What a site of a pair knows itself; nil for one that is alone.
    init?(_ record: SiteRecord, own: SiteID?) {
        guard record.role != .alone, let own else { return nil }
        // Of each parity only one of the two begins epochs.
        let isOwn = (record.seen % 2 == 1) == record.beginsOddEpochs
        self.init(epoch: record.seen, lineage: record.lineage, site: isOwn ? own : record.peer?.site ?? own)
    }
}
