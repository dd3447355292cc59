internal import NIOCore
internal import ReplicaCore
internal import Storage

extension Store {
    /// The addresses of the other site, as this site knows them; empty if it has none. It needs the permission `audit`.
    public func auditWitness() async throws(HoldfastError) -> [String] { try await trailHead().otherSite }

    /// Checks that nobody has rewritten the audit trail. This process recomputes the primary's whole chain, and compares
    /// it with the records and signatures of the standby.
    ///
    /// - Parameter other: a client of the other site; see `auditWitness`. Either of the two may be the standby. Without
    ///   one, the check only shows that the chain fits itself.
    public func verifyAudit(with other: Store?) async throws(HoldfastError) -> AuditVerification {
        let own = try await trailHead()
        guard let other else {
            return try await verifyTrail(obstacle: own.otherSite.isEmpty ? nil : "The other site was not asked.")
        }
        let theirs: TrailHead
        do throws(HoldfastError) {
            theirs = try await other.trailHead()
        } catch {
            return try await verifyTrail(obstacle: "The other site could not be asked. \(error.message)")
        }
        guard own.site != theirs.site else {
            return try await verifyTrail(obstacle: "Both addresses lead to one site.")
        }
        guard own.isStandby || theirs.isStandby else {
            return try await verifyTrail(obstacle: "Neither site is a standby. Look at them with: holdfast site status")
        }
        let (primary, standby) = theirs.isStandby ? (self, other) : (other, self)
        var obstacle: String? = own.isStandby == theirs.isStandby ? "Both sites say that they are the standby." : nil
        do throws(HoldfastError) {
            let wanted = TrailRevision(revision: theirs.isStandby ? own.revision : theirs.revision)
            _ = try await standby.router.call(AuditRequests.sign, wanted, deadline: deadline)
        } catch {
            obstacle = "The standby does not sign. \(error.message)"
        }
        return try await primary.verifyTrail(standby: (standby, try await standby.trailHead()), obstacle: obstacle)
    }

    private func trailHead() async throws(HoldfastError) -> TrailHead {
        try await router.call(AuditRequests.head, Nothing(), deadline: deadline)
    }

    private func trail(_ head: TrailHead) -> TrailCheck.Site {
        TrailCheck.Site(
            RemoteTrail(timeout: timeout) { router },
            base: SitePosition(revision: head.baseRevision, hash: head.baseHash),
            head: SitePosition(revision: head.revision, hash: head.hash), signedRevision: head.signedRevision)
    }

    private func verifyTrail(
        standby: (store: Store, head: TrailHead)? = nil, obstacle: String?
    ) async throws(HoldfastError) -> AuditVerification {
        var (head, obstacle) = (try await trailHead(), obstacle)
        // The standby's setting counts. A 24th of it allows for clocks that differ.
        let (now, kept) = (WallClock.milliseconds, (standby?.head.keptMilliseconds ?? 0) / 24 * 23)
        var keptSince = now - min(now, kept)
        // A gap is no sign of forgery. But a forger could claim one, so the check does not pass either.
        if let revision = head.gapRevision, let hash = head.gapHash {
            (head.baseRevision, head.baseHash, keptSince) = (revision, hash, .max)
            obstacle =
                "The site lacks records up to revision \(revision), because it has not copied them from the other site."
        }
        let check: TrailCheck
        do throws(Refusal) {
            check = try await TrailCheck(
                trail(head), witness: standby.map { $0.store.trail($0.head) }, keptSince: keptSince,
                hash: SHA256.self, isValid: { $0.isValid })
        } catch {
            throw HoldfastError(error)
        }
        let signed = standby == nil ? nil : check.signed
        var result = AuditVerification(
            expiredRevision: head.baseRevision, revision: head.revision, checked: check.checked,
            standby: standby?.head.endpoints ?? [], signedRevision: signed?.position.revision,
            signedMilliseconds: signed?.time, obstacle: obstacle)
        if let (revision, flaw) = check.difference {
            if flaw == .brokenChain, try await trailHead().baseRevision > head.baseRevision {
                throw HoldfastError(.unavailable, "Old records expired during the check. Try again.")
            }
            (result.differingRevision, result.difference) = (revision, flaw.sentence(about: revision))
        } else if let revision = try await firstWrongValue(through: head.revision) {
            result.differingRevision = revision
            result.difference = "The values of revision \(revision) are not those that its record covers."
        } else if standby != nil, signed == nil, head.revision > 0, obstacle == nil {
            result.obstacle = "The standby has signed nothing yet. Look at it with: holdfast site status"
        }
        return result
    }

    private func firstWrongValue(through last: Revision) async throws(HoldfastError) -> Revision? {
        var next: Revision = 1
        while next <= last {
            let page = try await router.call(
                AuditRequests.values, RevisionSpan(first: next, through: last), deadline: deadline)
            guard page.wrong == nil, page.next > next else { return page.wrong ?? next }
            next = page.next
        }
        return nil
    }
}

extension TrailCheck.Flaw {
    fileprivate func sentence(about revision: Revision) -> String {
        switch self {
        case .brokenChain: "The record of revision \(revision) is missing, or does not fit the chain."
        case .otherRecord: "The two sites have different records of revision \(revision)."
        case .missingRecord: "The standby has revision \(revision), but the primary has no record of it."
        case .otherSigned(revision): "Revision \(revision) is not what the standby has signed."
        case .otherSigned(let last): "Revisions \(revision) to \(last) are not what the standby has signed."
        case .falseSignature: "The signature of revision \(revision) is false."
        }
    }
}
