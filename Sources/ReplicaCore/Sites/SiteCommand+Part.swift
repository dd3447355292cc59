// Each kind of site command has a type of its own, so the code for one kind never meets a command of the other.
// `SiteCommand` says what each command means.
extension SiteCommand {
    /// A site command is of one of two kinds.
    enum Part {
        /// Changes the record of this site (`SiteRecord.change`).
        case record(RecordCommand)
        /// Changes or keeps data (`Applier.perform`).
        case data(DataCommand)
    }

    enum RecordCommand {
        case enroll(token: Digest, expires: UInt64)
        case admit(token: Digest, SitePeer)
        case follow(SiteFollow)
        case freeze(Identifier)
        case unfreeze(Identifier)
        case grant(switchover: Identifier, to: SitePosition)
        case promote(SiteGrant)
        case force(seen: UInt64)
        case fence(epoch: UInt64, by: SiteID)
        case meet(SitePeer)
        case vouched(SiteVoucher)
        case foresee(AccessNews, epoch: UInt64)
        case pace(SitePace)
        case drilled(SiteDrill)
    }

    enum DataCommand {
        case stage(SiteStage)
        case apply(SiteShipment)
        case acknowledge(SiteAcknowledgement)
        case rewind(SiteRewind)
        case dropOrphans(rewind: UInt64)
        case limit(SiteCaps)
        case tick
        case holdForSeed(site: SiteID, epoch: UInt64)
        case seed(SeedHead)
        case seedStep(SeedStep)
        case seedEnd(revision: UInt64)
        case seedClear(from: Bytes, below: Bytes)
    }

    var part: Part {
        switch self {
        case .enroll(let token, let expires): .record(.enroll(token: token, expires: expires))
        case .admit(let token, let peer): .record(.admit(token: token, peer))
        case .follow(let follow): .record(.follow(follow))
        case .freeze(let switchover): .record(.freeze(switchover))
        case .unfreeze(let switchover): .record(.unfreeze(switchover))
        case .grant(let switchover, let position): .record(.grant(switchover: switchover, to: position))
        case .promote(let grant): .record(.promote(grant))
        case .force(let seen): .record(.force(seen: seen))
        case .fence(let epoch, let site): .record(.fence(epoch: epoch, by: site))
        case .meet(let peer): .record(.meet(peer))
        case .vouched(let voucher): .record(.vouched(voucher))
        case .foresee(let news, let epoch): .record(.foresee(news, epoch: epoch))
        case .pace(let pace): .record(.pace(pace))
        case .drilled(let drill): .record(.drilled(drill))
        case .stage(let stage): .data(.stage(stage))
        case .apply(let shipment): .data(.apply(shipment))
        case .acknowledge(let word): .data(.acknowledge(word))
        case .rewind(let rewind): .data(.rewind(rewind))
        case .dropOrphans(let rewind): .data(.dropOrphans(rewind: rewind))
        case .limit(let caps): .data(.limit(caps))
        case .tick: .data(.tick)
        case .holdForSeed(let site, let epoch): .data(.holdForSeed(site: site, epoch: epoch))
        case .seed(let head): .data(.seed(head))
        case .seedStep(let step): .data(.seedStep(step))
        case .seedEnd(let revision): .data(.seedEnd(revision: revision))
        case .seedClear(let from, let below): .data(.seedClear(from: from, below: below))
        }
    }
}
