// What the commands do to the record of a site. Only this file decides whether a command fits, and only by replicated
// state. So every node decides the same.
extension SiteRecord {
    /// What a transition asks of the rest of the store.
    enum Consequence {
        case nothing
        /// Client sessions and open uploads end: they do not cross sites.
        case endSessionsAndUploads
        /// As above. This site also begins to count anew, so that no number of this epoch
        /// belongs to another epoch, too.
        case beginEpoch
    }

    /// Carries out a command that changes the record, at `position`; `own` is this site, and `time` is in
    /// milliseconds since 1970.
    mutating func change(
        by command: SiteCommand.RecordCommand, at position: SitePosition, own: SiteID, time: UInt64
    ) throws(Refusal) -> Consequence {
        switch command {
        case .enroll(let token, let expires): try enroll(token, expires, own, position)
        case .admit(let token, let peer): try admit(token, peer, own, time)
        case .follow(let follow): return try self.follow(follow, at: position, own: own)
        case .freeze(let id): try freeze(id, time)
        case .unfreeze(let id): try unfreeze(id)
        case .grant(let id, let to): try grant(id, to, position)
        case .promote(let grant): return try promote(grant, at: position, own: own)
        case .force(let seen):
            // A repeated request changes nothing. Otherwise a client could repeat it until no revisions are left.
            if wasForced(after: time - min(time, Limits.siteForceMilliseconds)) { return .nothing }
            return try force(seen: seen, at: position, to: forcedEpoch(at: position, own: own, time: time))
        case .fence(let epoch, let site): fence(epoch, site, own)
        case .meet(let peer): try meet(peer)
        case .vouched(let voucher): trust.voucher = voucher
        case .foresee(let news, let epoch): if role == .standby, epoch == self.epoch { accessNews = news }
        case .pace(let pace): try self.pace(pace)
        case .drilled(let drill): lastDrill = drill
        }
        return .nothing
    }

    private mutating func enroll(
        _ token: Digest, _ expires: UInt64, _ own: SiteID, _ position: SitePosition
    ) throws(Refusal) {
        switch role {
        case .alone:
            role = .primary
            lineage = own
            beginsOddEpochs = true
            begin(1, at: position)
        case .primary:
            guard isWritable else { throw Refusal(.unavailable, "A switchover is running. Try again when it is over.") }
        case .standby, .fenced:
            throw Refusal(.preconditionFailed, "This site is \(role.words). Make the token at the primary.")
        }
        enrolment = Enrolment(token: token, expires: expires)
    }

    private mutating func admit(
        _ token: Digest, _ peer: SitePeer, _ own: SiteID, _ time: UInt64
    ) throws(Refusal) {
        guard role == .primary, isWritable else {
            throw refusalOfWrites
                ?? Refusal(
                    .preconditionFailed,
                    "That cluster expects no standby. Make a token with: holdfast site enroll --endpoint PRIMARY")
        }
        // A repeated request: the answer to the first one was lost.
        if enrolment == nil, self.peer?.site == peer.site, self.peer?.endpoints == peer.endpoints { return }
        guard let enrolment, enrolment.token == token else {
            throw Refusal(
                .permissionDenied,
                "The token is wrong, or was used already. Make a new one: holdfast site enroll --endpoint "
                    + "PRIMARY")
        }
        guard time <= enrolment.expires else {
            throw Refusal(
                .permissionDenied, "The token has expired. Make a new one: holdfast site enroll --endpoint PRIMARY")
        }
        guard peer.site != own, peer.site != .zero else {
            throw Refusal(.invalidArgument, "A site cannot follow itself. Name the other cluster with --primary.")
        }
        self.enrolment = nil
        self.peer = peer
        formerSite = nil
    }

    private mutating func follow(
        _ follow: SiteFollow, at position: SitePosition, own: SiteID
    ) throws(Refusal) -> Consequence {
        if role == .standby, epoch == follow.epoch, peer?.site == follow.primary.site { return .nothing }
        guard role != .primary else {
            throw Refusal(.preconditionFailed, "This site is a primary, so it cannot follow another site.")
        }
        guard follow.primary.site != own else {
            throw Refusal(.invalidArgument, "A site cannot follow itself. Name the other cluster with --primary.")
        }
        // Keeps (1): a primary of an epoch that is over is none.
        guard follow.epoch > epoch, follow.epoch >= seen else {
            throw Refusal(.preconditionFailed, "Epoch \(follow.epoch) is over: this site has heard of epoch \(seen).")
        }
        // Keeps (4).
        guard follow.position == position else {
            throw Refusal(.preconditionFailed, "This site is no longer at revision \(follow.position.revision).")
        }
        let isOdd = follow.epoch % 2 == 1
        if role == .alone {
            guard position == .start else {
                throw Refusal(
                    .preconditionFailed,
                    "This cluster has data of its own (revision \(position.revision)). Use a new cluster "
                        + "as the standby.")
            }
            beginsOddEpochs = !isOdd
        } else {
            guard follow.lineage == lineage else {
                throw Refusal(
                    .incompatible, "The primary has cluster ID \(follow.lineage), but this site belongs to \(lineage).")
            }
            // Keeps (3).
            guard isOdd != beginsOddEpochs else {
                throw Refusal(
                    .preconditionFailed,
                    "The other site is a clone of this one: only this site can begin epoch \(follow.epoch).")
            }
        }
        role = .standby
        lineage = follow.lineage
        // The keys of a known peer change only by `meet`.
        let keys = peer?.site == follow.primary.site ? peer?.keys : nil
        peer = follow.primary
        if let keys { peer?.keys = keys }
        formerSite = nil
        handedOver = switchover?.grant?.epoch == follow.epoch ? switchover?.begun ?? 0 : 0
        switchover = nil
        enrolment = nil
        accessNews = AccessNews()
        begin(follow.epoch, at: position)
        // The history is the primary's from here on.
        if !follow.branches.isEmpty { branches = Array(follow.branches.suffix(Limits.siteBranchesMax)) }
        return .endSessionsAndUploads
    }

    private mutating func freeze(_ id: Identifier, _ time: UInt64) throws(Refusal) {
        guard role == .primary, seen == epoch else {
            throw Refusal(.preconditionFailed, "This site is not the primary. Run the switchover at the primary.")
        }
        guard peer != nil else { throw Refusal(.preconditionFailed, "This site has no standby yet.") }
        if let switchover {
            guard switchover.id == id else {
                throw Refusal(.alreadyExists, "Another switchover is running. Wait until it ends.")
            }
            return
        }
        switchover = Switchover(id: id, begun: time, grant: nil)
    }

    private mutating func unfreeze(_ id: Identifier) throws(Refusal) {
        guard let switchover, switchover.id == id else { return }
        // Keeps (2).
        guard role == .primary, switchover.grant == nil else {
            throw Refusal(.preconditionFailed, "The standby has begun to take over. Let it finish.")
        }
        self.switchover = nil
    }

    private mutating func grant(
        _ id: Identifier, _ to: SitePosition, _ position: SitePosition
    ) throws(Refusal) {
        guard role == .primary, seen == epoch, var switchover, switchover.id == id, let peer else {
            throw Refusal(.preconditionFailed, "No such switchover is under way.")
        }
        guard to == position else {
            throw Refusal(
                .preconditionFailed, "The standby is at revision \(to.revision), and this site at \(position.revision)."
            )
        }
        let epoch = SiteRecord.epoch(above: seen, odd: !beginsOddEpochs)
        switchover.grant = SiteGrant(switchover: id, site: peer.site, epoch: epoch, position: position)
        self.switchover = switchover
        role = .fenced
        seen = epoch
    }

    private mutating func promote(
        _ grant: SiteGrant, at position: SitePosition, own: SiteID
    ) throws(Refusal) -> Consequence {
        if role == .primary, epoch == grant.epoch { return .nothing }
        guard role == .standby, grant.site == own else {
            throw Refusal(.preconditionFailed, "The primary handed over to another site, or at another time.")
        }
        guard grant.epoch > epoch, grant.epoch >= seen, (grant.epoch % 2 == 1) == beginsOddEpochs else {
            throw Refusal(.preconditionFailed, "Epoch \(grant.epoch) is over: this site has heard of epoch \(seen).")
        }
        guard grant.position == position else {
            throw Refusal(
                .preconditionFailed,
                "The primary handed over at revision \(grant.position.revision), but this site is at "
                    + "\(position.revision).")
        }
        return try beginPrimary(grant.epoch, at: position)
    }

    private mutating func force(
        seen: UInt64, at position: SitePosition, to epoch: UInt64
    ) throws(Refusal) -> Consequence {
        guard role != .alone else {
            throw Refusal(.preconditionFailed, "This cluster has no second site.")
        }
        guard seen == self.seen else {
            throw Refusal(
                .preconditionFailed, "The roles of the sites have just changed. Look again: holdfast site status")
        }
        let wasPrimary = role == .primary
        let consequence = try beginPrimary(epoch, at: position)
        // A primary also keeps its clients' sessions and uploads.
        return wasPrimary ? .nothing : consequence
    }

    /// Whether this site is a primary, and its epoch began by force after a time.
    private func wasForced(after time: UInt64) -> Bool {
        let least = min(time, Limits.siteEpochTimeMax) << Limits.siteEpochTimeShift
        return role == .primary && switchover == nil && epoch > max(least, Limits.siteNumberedEpochMax)
    }

    private mutating func beginPrimary(_ epoch: UInt64, at position: SitePosition) throws(Refusal) -> Consequence {
        guard epoch < .max else { throw Refusal(.resourceExhausted, "There is no epoch above \(seen).") }
        if role == .standby { accessNews = accessNews.above(position.revision) }
        role = .primary
        switchover = nil
        begin(epoch, at: position)
        return .beginEpoch
    }

    /// Learns of an epoch; never fails. Keeps (1).
    private mutating func fence(_ epoch: UInt64, _ site: SiteID, _ own: SiteID) {
        let isConflict = role == .primary && epoch == self.epoch && site != own
        if epoch > seen { seen = epoch }
        guard role == .primary, seen > self.epoch || isConflict else { return }
        role = .fenced
        switchover = nil
    }

    private mutating func meet(_ peer: SitePeer) throws(Refusal) {
        guard self.peer?.site == peer.site else {
            throw Refusal(.preconditionFailed, "That site is not the partner of this one.")
        }
        self.peer = peer
    }

    private mutating func pace(_ pace: SitePace) throws(Refusal) {
        guard role != .alone else { throw Refusal(.preconditionFailed, "This cluster has no second site.") }
        // The standby pulls, and it alone can let go.
        if pace.isPaused, role != .standby {
            // The other one of a fenced site may be the primary.
            let place = role == .primary ? peer.map { " at \($0.endpoints.joined(separator: ","))" } ?? "" : ""
            throw Refusal(
                .preconditionFailed, "This site is \(role.words). Pause the link at the standby\(place).")
        }
        self.pace = pace
    }

    // MARK: What a standby applies

    /// Why revisions cannot be applied here now, if so. Keeps (1) and the prefix: only what follows
    /// directly, of the primary's epoch.
    func refusal(of shipment: SiteShipment, at position: SitePosition) -> Refusal? {
        guard role == .standby else {
            return Refusal(.preconditionFailed, "This site is \(role.words), and only a standby copies changes.")
        }
        guard shipment.epoch == epoch, seen == epoch else {
            return Refusal(
                .fenced,
                "These writes are from epoch \(shipment.epoch), but this standby is in \(epoch) and has heard of \(seen)."
            )
        }
        guard shipment.after == position else {
            return Refusal(
                .preconditionFailed,
                "These writes follow revision \(shipment.after.revision), but this standby is at \(position.revision).")
        }
        return nil
    }

    /// Why the newest revisions cannot be undone now, if so.
    func refusal(of rewind: SiteRewind, at position: SitePosition) -> Refusal? {
        guard role == .standby || role == .fenced else {
            return Refusal(.preconditionFailed, "This site is \(role.words), so its writes cannot be undone.")
        }
        guard rewind.from == position, rewind.revision < position.revision else {
            return Refusal(
                .preconditionFailed,
                "This site is at revision \(position.revision), so it cannot go back from \(rewind.from.revision).")
        }
        return nil
    }
}
