internal import ChunkReplication
internal import NIOCore
internal import ReplicaCore

extension SiteService {
    /// What this site is, as its leader knows it.
    func status() async throws(HoldfastError) -> SiteStatus {
        let view = try await view()
        var status = knownStatus(
            view.record, at: view.state.revision, missing: try await missingVersions(), held: view.progress.heldBytes)
        status.seeding = view.seed.map { seed in
            SiteStatus.Seeding(
                revision: seed.target.revision, rows: seed.rows, bytes: seed.bytes, sameRanges: seed.sameRanges,
                changedRanges: seed.changedRanges)
        }
        if status.role == .standby, let copy = leader.copying {
            let (bytes, stored) = (copy.record.bytes, try await node.chunks.storedBytes(of: copy.record))
            status.copying = .init(model: copy.model, bytes: bytes, fetchedBytes: min(stored, bytes))
        }
        if status.role == .primary { status.retentionHeadroomBytes = view.progress.headroomBytes }
        return status
    }

    /// The status as far as the leader knows it without reading rows. That is enough for its conditions.
    ///
    /// - Parameters:
    ///   - missing: the versions that may lack chunks; nil for those of the last look.
    ///   - held: the bytes of the feed that this site keeps for its standby.
    func knownStatus(_ record: SiteRecord, at revision: Revision, missing: [String]? = nil, held: UInt64 = 0)
        -> SiteStatus
    {
        let known = leader.snapshot
        let role = SiteStatus.Role(record.role)
        // A leader that has not asked yet has had no answer either.
        var link: SiteStatus.Link =
            record.peer == nil ? .none : known.link == .none ? .unreachable : SiteStatus.Link(known.link)
        // Right after a forced promotion, the old primary has not stopped yet. It is the one that must rejoin.
        if link == .diverged, role == .primary, known.report?.epoch ?? .max < record.epoch { link = .connected }
        let trouble = role == .primary && link != .unreachable ? standby.trouble : StandbyTrouble()
        // A replaced site has a condition of its own.
        let fault = known.isReplaced ? nil : leader.fault ?? (trouble.fault.isEmpty ? nil : trouble.fault)
        if fault != nil { link = .unreachable }
        var status = SiteStatus(
            role: role, epoch: record.epoch, lineage: record.role == .alone ? "" : record.lineage.hex,
            link: link, revision: revision,
            peer: record.peer?.endpoints ?? [], isFrozen: record.switchover != nil)
        status.peerRevision = known.report?.position.revision
        status.peerRole = known.report.map { SiteStatus.Role($0.role) }
        // Another primary, and a fenced site, follow nobody: revisions of theirs are none of this history.
        let follows = role == .standby || known.report?.role == .standby
        // A standby that is ahead follows the original of this copy.
        let isAhead = role == .primary && status.peerRevision ?? 0 > node.state.applied.revision
        if let peer = status.peerRevision, follows, !isAhead, known.link == .connected || known.link == .paused {
            let (behind, ahead) =
                role == .standby ? (revision, peer) : (peer, revision)
            let missing = ahead > behind ? ahead - behind : 0
            // If there is a leap in between, the difference of the numbers is not the number of revisions.
            status.missingEntries = missing < Leaps.least ? missing : nil
            let held = role == .standby ? known.heldBytes : held
            // Nothing is counted once nothing is kept.
            status.missingBytes = status.missingEntries == 0 ? 0 : held > 0 ? held : nil
        }
        status.missingVersions = missing ?? leader.lastMissing
        // Missing chunks are a loss too, and no time says how old they are.
        status.recoveryPointSeconds =
            status.missingVersions.isEmpty ? leader.recoveryPoint(record).map { Double($0) / 1_000_000_000 } : nil
        status.epochSeen = record.seen
        status.isReplaced = known.isReplaced
        status.linkFault = fault
        let figures = node.chunks.figures
        status.traffic =
            role == .standby ? .init(chunkBytes: figures.siteBytes, wireBytes: figures.siteWireBytes) : standby.traffic
        status.obstacle = role == .primary ? trouble.obstacle : leader.obstacle
        status.lastDrill = record.lastDrill.map(SiteDrillResult.init)
        status.pace = LinkPace(record.pace)
        status.rateBytesPerSecond = record.pace.rate(at: WallClock.milliseconds)
        return status
    }
}

extension SiteStatus.Link {
    init(_ link: OtherSite.Link) {
        self =
            switch link {
            case .none: .none
            case .connected: .connected
            case .paused: .paused
            case .unreachable: .unreachable
            case .diverged: .diverged
            case .reseedRequired: .reseedRequired
            case .seeding: .seeding
            }
    }
}

extension SiteStatus.Role {
    init(_ role: SiteRecord.Role) {
        self =
            switch role {
            case .alone: .alone
            case .primary: .primary
            case .standby: .standby
            case .fenced: .fenced
            }
    }
}
