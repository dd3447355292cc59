internal import Synchronization

/// The leader's care for the audit trail of a pair of sites. It fetches the records that a seed has skipped. At a
/// standby it signs what it has applied, and at a primary it keeps copies of these signatures.
package final class TrailWitness<Node: Services>: Sendable {
    /// Returns the node's public key, and its signature of a message.
    package typealias Sign = @Sendable ([UInt8]) -> (key: [UInt8], signature: [UInt8])

    /// A standby signs new revisions after this time, and a published version at the next round.
    private static var signingPause: Duration { .seconds(60) }
    private static var roundPause: Duration { .seconds(1) }

    private let node: Node
    private let other: @Sendable (SitePeer) -> any TrailSource
    private let sign: Sign
    private let isValid: @Sendable (TrailSignature) -> Bool
    private let memory = Mutex<(signed: UInt64?, complaint: String?)>((nil, nil))
    /// The end of a gap whose records this standby lacks too.
    private let lost = Mutex<(site: SiteID, revision: UInt64)?>(nil)

    package init(
        node: Node, other: @escaping @Sendable (SitePeer) -> any TrailSource, sign: @escaping Sign,
        isValid: @escaping @Sendable (TrailSignature) -> Bool
    ) {
        self.node = node
        self.other = other
        self.sign = sign
        self.isValid = isValid
    }

    /// Why the trails of the two sites do not fit together, as of this leader's last round.
    package var complaint: String? { memory.withLock { $0.complaint } }

    /// Makes rounds until the task is cancelled.
    package func run() async {
        while await node.sleeps(complaint == nil ? Self.roundPause : Self.roundPause * 10) {
            do throws(Refusal) {
                try await round()
                memory.withLock { $0.complaint = nil }
            } catch {
                if error.code == .corrupted { memory.withLock { $0.complaint = error.message } }
                node.log(.debug, "The audit trail waits for the next try.", ["reason": error.message])
            }
        }
    }

    /// Does what is due.
    ///
    /// - Throws: `corrupted` if the trails do not fit together.
    package func round() async throws(Refusal) {
        guard node.leads, let peer = node.state.site.peer else { return }
        while node.leads, !node.state.site.pace.isPaused,
            let gap = try await node.read({ rows in try Trail.gaps(rows: rows).last }),
            lost.withLock({ $0?.site != peer.site || $0?.revision != gap.through.revision })
        {
            let page = try await other(peer).page(
                after: gap.after.revision, through: gap.through.revision, fromEnd: true)
            do throws(Refusal) {
                try await propose(.fill(page))
            } catch {
                guard error.code == .corrupted, page.records.isEmpty, node.state.site.role == .primary else {
                    throw error
                }
                // These records were lost with the old primary. The gap stays until it expires, and `--verify` names it.
                lost.withLock { $0 = (peer.site, gap.through.revision) }
            }
        }
        let last = try await node.read { rows in
            try Trail.lastSignature(rows: rows)?.position.revision ?? Trail.base(rows: rows).revision
        }
        let (state, now) = (node.state, node.now)
        if state.site.role == .standby {
            let isLate = memory.withLock { $0.signed.map { $0 + Self.signingPause.nanoseconds <= now } ?? true }
            if isLate || state.publishedRevision > last { try await signNow() }
        } else if state.site.role == .primary {
            let copies = Array(try await other(peer).signatures(after: last).prefix(AuditLimits.pageItemsMax))
            // A signature in this site's own name would keep the trail from expiring.
            let theirs = copies.filter { $0.site != state.lineage }
            guard theirs.allSatisfy(isValid) else { throw Refusal(.corrupted, "The standby sent a false signature.") }
            if !theirs.isEmpty { try await propose(.keep(theirs)) }
        }
    }

    /// Signs the newest revision of a standby, unless it is signed already or records before it are still missing.
    package func signNow() async throws(Refusal) {
        let (view, last, hasGaps, continues) = try await node.read { rows in
            (
                try SiteView(loading: rows), try Trail.lastSignature(rows: rows)?.position ?? .start,
                try !Trail.gaps(rows: rows).isEmpty, try Trail.continuesLastSignature(rows: rows)
            )
        }
        guard view.record.role == .standby, let site = view.site, view.position != last, !hasGaps else { return }
        guard continues else {
            throw Refusal(
                .corrupted, "This site no longer has the history that was signed at revision \(last.revision).")
        }
        let clocks = node.clocks
        var statement = TrailSignature(
            site: site, epoch: view.record.epoch, position: view.position, time: clocks.timeOfDay / 1_000_000)
        let made = sign(statement.message)
        (statement.key, statement.signature) = (made.key[...], made.signature[...])
        try await propose(.keep([statement]))
        memory.withLock { $0.signed = clocks.uptime }
    }

    private func propose(_ command: AuditCommand) async throws(Refusal) {
        guard case .refused(let refusal) = try await node.propose(.audit(command), patience: .seconds(10)) else {
            return
        }
        throw refusal.code == .preconditionFailed ? Refusal(.corrupted, refusal.message) : refusal
    }
}
