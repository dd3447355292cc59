internal import NIOCore
internal import ReplicaCore

// How the primary changes: planned, or by force.
extension SiteService {
    /// How long after the beginning of a switchover the same command again succeeds at the site that is a standby now.
    private static var repeatMilliseconds: UInt64 { 60_000 }

    func switchOver(deadline: NIODeadline) async throws(HoldfastError) {
        let before = try await view().record
        let id: Identifier
        if let underWay = before.switchover, before.role == .primary || underWay.grant != nil {
            // The client that began it may have lost its answer, and asks again.
            id = underWay.id
        } else if before.role == .standby, WallClock.milliseconds < before.handedOver + Self.repeatMilliseconds {
            // The same, and the switchover has ended meanwhile.
            return
        } else {
            do throws(HoldfastError) {
                try requireStandby(before)
                try await requireModels(before, deadline: deadline)
            } catch {
                logger.warning("A switchover was asked for and refused.", metadata: ["reason": "\(error.message)"])
                throw error
            }
            id = Identifier(UInt64.random(in: 0...(.max)), UInt64.random(in: 1...(.max)))
            try await propose(.freeze(id))
        }
        let end = min(deadline, .now() + TimeAmount(settings.freezePatience))
        var wasFrozen = false
        while NIODeadline.now() < deadline, node.leads {
            let record = node.state.site
            if record.role == .standby { return }
            let isFrozen = record.switchover?.id == id
            wasFrozen = wasFrozen || isFrozen
            let isGivenUp = wasFrozen && !isFrozen
            if record.role == .primary, isGivenUp || NIODeadline.now() >= end {
                if !isGivenUp { try await propose(.unfreeze(id)) }
                // No code that a client repeats: each time would refuse writes anew.
                throw HoldfastError(
                    .preconditionFailed,
                    "The switchover was given up, because the standby did not catch up in time. This site "
                        + "still takes writes. See what the standby lacks: holdfast site status")
            }
            await pause()
        }
        throw HoldfastError(
            .outcomeUnknown,
            "The switchover is not over yet, and goes on by itself. See how far it is: holdfast site status")
    }

    /// What is known to make a switchover wait in vain is refused before any write is.
    private func requireStandby(_ record: SiteRecord) throws(HoldfastError) {
        guard record.role == .primary else {
            throw HoldfastError(
                .preconditionFailed, "This site is \(record.role.words). Run the switchover at the primary.",
                details: node.member.now.fenceDetails)
        }
        let known = leader.snapshot
        let otherSite = record.peer?.endpoints.joined(separator: ",") ?? "STANDBY"
        if known.link == .paused {
            throw HoldfastError(
                .preconditionFailed,
                "No switchover can begin while the link is paused. Resume it first: holdfast site resume "
                    + "--endpoint \(otherSite)")
        }
        if let fault = knownStatus(record, at: node.state.applied.revision).linkFault {
            throw HoldfastError(
                .preconditionFailed, "No switchover can begin, because the link carries nothing. \(fault)")
        }
        // These two a client asks again until its deadline: a standby that has just come back is one a moment later.
        if known.link == .unreachable {
            throw HoldfastError(
                .unavailable,
                "No switchover can begin, because the standby does not answer. This site still takes writes.")
        }
        if known.report?.role == .fenced {
            throw HoldfastError(
                .unavailable,
                "No switchover can begin, because the other site does not follow this one. Type: holdfast "
                    + "site rejoin --endpoint \(otherSite)")
        }
    }

    /// A standby that lacks chunks must not take over: this site may be the only one that has them. Waits a little for
    /// chunks that are on their way.
    private func requireModels(_ record: SiteRecord, deadline: NIODeadline) async throws(HoldfastError) {
        guard let peer = record.peer else { return }
        let end = min(deadline, .now() + Self.levelTime)
        while true {
            let missing = try await node.answering { () throws(Refusal) in
                try await node.missingVersions(at: peer, by: deadline)
            }
            if missing.isEmpty { return }
            guard NIODeadline.now() < end, !Task.isCancelled else {
                throw HoldfastError(
                    .preconditionFailed,
                    "No switchover can begin, because the standby may lack parts of \(Self.list(missing)). "
                        + "Try again when it has fetched them, or has checked its bucket. See: holdfast status")
            }
            await pause()
        }
    }

    func promote(_ accepted: UInt64?, deadline: NIODeadline) async throws(HoldfastError) -> ReturningAccess {
        let view = try await view()
        // A primary loses nothing. The operator only decides that this site goes on, and not the other one.
        if let accepted, view.record.role != .primary {
            let missing = try await missingVersions(afterLooking: deadline)
            guard missing.isEmpty else {
                throw HoldfastError(
                    .preconditionFailed,
                    "This site may lack parts of \(Self.list(missing)), so only --accept-loss unknown "
                        + "promotes it. See what is at risk: holdfast site status --why-not-promote")
            }
            guard let loss = leader.recoveryPoint(view.record).map({ $0 / 1_000_000 }) else {
                throw HoldfastError(
                    .preconditionFailed,
                    "This site does not know how far it is behind the primary, so only --accept-loss "
                        + "unknown promotes it. See what is at risk: holdfast site status --why-not-promote"
                )
            }
            guard loss <= accepted else {
                throw HoldfastError(
                    .preconditionFailed,
                    "The writes of the last \(loss / 1_000 + 1) s may be lost, which is more than "
                        + "--accept-loss allows. See what is at risk: holdfast site status --why-not-promote",
                    details: ["lossMilliseconds": String(loss)])
            }
        }
        try await propose(.force(seen: view.record.seen))
        let back = try ReturningAccess(at: node.state)
        if !back.isEmpty {
            logger.warning(
                "The promotion brought back tokens or grants that the old primary had withdrawn.",
                metadata: [
                    "tokens": "\(Self.list(back.tokens.map(\.id)))", "roles": "\(Self.list(back.roles.map(\.name)))",
                ])
        }
        return back
    }
}
