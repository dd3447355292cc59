/// What a site says of itself to the other one, and to whoever asks.
package struct SiteReport: Sendable, Hashable {
    package var site: SiteID
    package var role: SiteRecord.Role
    package var epoch: UInt64
    package var seen: UInt64
    package var lineage: Lineage
    package var position: SitePosition

    package init(
        site: SiteID, role: SiteRecord.Role, epoch: UInt64, seen: UInt64, lineage: Lineage, position: SitePosition
    ) {
        self.site = site
        self.role = role
        self.epoch = epoch
        self.seen = seen
        self.lineage = lineage
        self.position = position
    }
}

/// The answer to a poll: the other site's report, and what it has for the one that asked.
package struct SiteAnswer: Sendable, Hashable {
    package var report: SiteReport
    /// The position that the poll told: what follows is about it.
    package var asked: SitePosition
    /// How that position stands to the feed here.
    package var relation: SiteFeed.Relation
    /// Revisions behind it, if the one that asked follows this site, and may be shipped to.
    package var entries: [FeedEntry]
    /// The chain hash after the last entry; that of `asked` without one.
    package var hash: Digest
    package var compactRevision: UInt64
    package var feedFloor: UInt64
    package var grant: SiteGrant?
    /// Where the epochs of the feed here began.
    package var branches: [SiteRecord.Branch]
    /// The other site of the pair, as the site that answers knows it; nil if it knows none, or does not say.
    package var otherSite: SiteID?

    package init(
        report: SiteReport, asked: SitePosition, relation: SiteFeed.Relation, entries: [FeedEntry] = [], hash: Digest,
        compactRevision: UInt64 = 0, feedFloor: UInt64 = 0, grant: SiteGrant? = nil,
        branches: [SiteRecord.Branch] = [], otherSite: SiteID? = nil
    ) {
        self.report = report
        self.asked = asked
        self.relation = relation
        self.entries = entries
        self.hash = hash
        self.compactRevision = compactRevision
        self.feedFloor = feedFloor
        self.grant = grant
        self.branches = branches
        self.otherSite = otherSite
    }

    /// Whether an operator has enrolled another cluster in place of the site that asked. A primary that was recovered
    /// has a new name, which the other site does not know. That does not end its writes.
    package func hasReplaced(_ site: SiteID, _ record: SiteRecord) -> Bool {
        guard let otherSite, otherSite != site else { return false }
        return record.role != .primary || otherSite != record.formerSite
    }

    /// How far the site that asked and the one that answers share their history, according to where their epochs began;
    /// nil if this does not show it.
    package func common(with record: SiteRecord) -> SiteRecord.Common? {
        SiteRecord.common(record.branches, through: asked.revision, branches, through: report.position.revision)
    }

    /// Whether everything of the site that asked is in the feed here, or was before it was given up.
    package func holds(all record: SiteRecord) -> Bool {
        switch relation {
        case .prefix: true
        case .diverged: false
        case .belowFloor: common(with: record)?.revision == asked.revision
        }
    }
}

/// The rules of the link: what a site's leader proposes when the other site answers it. Every site of a pair polls the
/// other, whatever its role. The two sites tell each other nothing but polls and answers.
///
/// A site believes only answers, because a quorum of the other site has confirmed them. A poll changes nothing.
///
/// ```
///  primary                                     standby
///     │── poll ──────────────────────────────────▶│
///     │◀── answer{report: where I stand} ─────────│
///     │ acknowledge; frozen and the standby stands here: grant
///  standby                                     primary
///     │── poll{report: where I stand} ───────────▶│
///     │◀── answer{report, entries, grant?} ───────│
///     │ apply; promote, if the primary has called too
///  fenced                                      primary of a higher epoch
///     │── poll ──────────────────────────────────▶│
///     │◀── answer{relation: prefix} ──────────────│
///     │ follow: nothing was lost; where it says `diverged`, `site rejoin` rewinds first
///  standby                                     primary whose feed begins above it
///     │── poll ──────────────────────────────────▶│
///     │◀── answer{relation: belowFloor} ──────────│
///     │ seed: see `SeedRecord`
/// ```
/// Messages may be lost, late and repeated. So a proposal names the position and the epoch that it is meant
/// for, and apply compares them.
package enum SiteLink {
    /// Whether the other site is this site's standby, in the epoch of this site's feed.
    /// Only then does it get shipments.
    package static func follows(_ other: SiteReport, _ record: SiteRecord, _ own: SiteReport) -> Bool {
        other.role == .standby && other.epoch == record.epoch && other.site == record.peer?.site
            && record.role == .primary && record.seen == record.epoch
    }

    /// Whether the site that polls may have granted its role to this one.
    static func mayHandOver(_ other: SiteReport, to record: SiteRecord) -> Bool {
        record.role == .standby && other.role == .fenced && other.site == record.peer?.site && other.seen > record.epoch
    }

    /// What a site says after `cluster recover` has given it a name that the other site does not know.
    package static let recovered =
        "This cluster was recovered, so the other site no longer knows it. Set up a new standby."

    /// Why nothing can cross although the other site answers, if so. A pair needs exactly one primary.
    static func fault(ofPairing record: SiteRecord, with report: SiteReport) -> String? {
        let (role, other) = (record.role, report.role)
        if role == .standby, other == .standby, report.epoch > record.epoch {
            return
                "The other site follows a primary with this site's name. So this cluster is a copy, or has old disks."
        }
        if role == .standby, other != .primary { return "Neither site is the primary. Promote one of them." }
        guard role == .primary, other == .primary else { return nil }
        return
            "Both sites take writes, because the other site has not heard of this one. Stop it, or let it reach this site."
    }

    /// What a primary proposes when its standby states its position. `relation` compares it with the feed here.
    private static func acknowledged(
        _ other: SiteReport, _ relation: SiteFeed.Relation, _ record: SiteRecord, _ own: SiteReport
    ) -> [SiteCommand] {
        guard follows(other, record, own), relation == .prefix else { return [] }
        var commands: [SiteCommand] = [
            .acknowledge(SiteAcknowledgement(site: other.site, epoch: other.epoch, position: other.position))
        ]
        if let switchover = record.switchover, switchover.grant == nil, other.position == own.position {
            commands.append(.grant(switchover: switchover.id, to: other.position))
        }
        return commands
    }

    /// What to propose after an answer. Revisions that publish a version wait until a quorum here has its chunks;
    /// `durableOn` then names these nodes.
    ///
    /// - Parameter relation: how the position of the site that answered stands to the feed here; looked up
    ///   where this site is a primary.
    package static func commands(
        on answer: SiteAnswer, relation: SiteFeed.Relation, at record: SiteRecord, own: SiteReport,
        primaryEndpoints: [String]
    ) -> [SiteCommand] {
        let other = answer.report
        let isReplaced = answer.hasReplaced(own.site, record)
        guard record.believes(other) else { return isReplaced ? fenceOfReplaced(other, record) : [] }
        var commands = learned(from: other, record, own)
        if isReplaced { return commands.isEmpty ? fenceOfReplaced(other, record) : commands }
        if commands.isEmpty { commands = acknowledged(other, relation, record, own) }
        if let grant = answer.grant, record.role == .standby, grant.site == own.site, grant.position == own.position {
            return commands + [.promote(grant)]
        }
        guard other.role == .primary, other.seen == other.epoch, answer.asked == own.position else { return commands }
        if other.epoch > record.epoch, record.role == .standby || record.role == .fenced || record.role == .alone,
            answer.holds(all: record)
        {
            commands.append(
                .follow(
                    SiteFollow(
                        primary: SitePeer(site: other.site, endpoints: primaryEndpoints), lineage: other.lineage,
                        epoch: other.epoch, position: answer.asked, branches: answer.branches)))
        }
        if record.role == .standby, other.epoch == record.epoch, record.peer?.site == other.site,
            !answer.entries.isEmpty
        {
            commands.append(
                .apply(
                    SiteShipment(
                        epoch: other.epoch, after: answer.asked, entries: answer.entries, hash: answer.hash,
                        compactRevision: answer.compactRevision, feedFloor: answer.feedFloor)))
        }
        return commands
    }

    /// What `site rejoin` proposes if this site has revisions that the primary of a later epoch does not have. They
    /// become orphans, down to `common`, the highest revision after which both have the same hash. It undoes some at a
    /// time, until the primary answers `prefix`.
    package static func rewind(
        on answer: SiteAnswer, at record: SiteRecord, own: SiteReport, common: UInt64
    ) -> SiteCommand? {
        let other = answer.report
        let isPrimary =
            other.role == .primary && other.seen == other.epoch && other.epoch >= record.seen
            && (other.epoch > record.epoch || record.role == .standby)
        // A replaced site follows nobody. So it does not matter whether the other site is the primary.
        guard isPrimary || answer.hasReplaced(own.site, record), other.lineage == record.lineage,
            answer.asked == own.position, answer.relation != .prefix, common < own.position.revision
        else { return nil }
        return .rewind(SiteRewind(from: own.position, revision: common))
    }

    /// Whether an answer limits what the standby that asked may lose. Only an answer of the primary of the same epoch
    /// does, and only if the standby is in its feed.
    package static func bounds(_ answer: SiteAnswer, at record: SiteRecord) -> Bool {
        let other = answer.report
        return record.role == .standby && other.role == .primary && other.epoch == record.epoch
            && other.seen == other.epoch && answer.relation == .prefix
    }

    /// What a site proposes when it hears that it was replaced. A primary stops writing, whatever its epoch is: two
    /// primaries would be worse.
    private static func fenceOfReplaced(_ other: SiteReport, _ record: SiteRecord) -> [SiteCommand] {
        guard record.role == .primary, other.lineage == record.lineage else { return [] }
        return [.fence(epoch: record.epoch, by: other.site)]
    }

    /// A site that hears of a higher epoch, or of a primary of its own, takes note before anything else.
    private static func learned(from other: SiteReport, _ record: SiteRecord, _ own: SiteReport) -> [SiteCommand] {
        guard record.role != .alone, other.lineage == record.lineage else { return [] }
        // This site may be the primary of that epoch when the command is applied. Naming the other site would fence it.
        let founder = other.role == .primary ? other.site : own.site
        if other.seen > record.seen { return [.fence(epoch: other.seen, by: founder)] }
        if other.role == .primary, record.role == .primary, other.epoch == record.epoch, other.site != own.site {
            return [.fence(epoch: other.epoch, by: other.site)]
        }
        return []
    }
}
