// A former primary comes back: it finds the last revision that both sites have, and undoes its own ones behind it.
extension SiteLeader {
    private enum Rejoined {
        /// This site follows the other one.
        case follows
        /// Revisions were undone; there may be more.
        case goesOn
        /// The other site is no primary yet, or this one has not heard of it.
        case waits
    }

    /// Gives up what only this site has, step by step, until it follows the other one.
    ///
    /// - Throws: `outcomeUnknown` if that takes longer than `patience`: ask again to go on.
    package func rejoin(patience: Duration) async throws(Refusal) {
        let end = node.now + patience.nanoseconds
        while node.now < end {
            try node.requireLeader()
            switch try await rejoinOnce() {
            case .follows: return
            case .goesOn: continue
            case .waits:
                guard await node.sleeps(settings.standbyPause) else {
                    throw Refusal(.unavailable, "This node is stopping.")
                }
            }
        }
        throw Refusal(.outcomeUnknown, "The rejoin is not over yet. Go on with: holdfast site rejoin --timeout 600")
    }

    private func rejoinOnce() async throws(Refusal) -> Rejoined {
        let view = try await node.view()
        if view.record.role == .standby {
            // A leader that has just begun does not know yet whether the two have parted.
            if snapshot.link == .none || snapshot.link == .unreachable { try await pollOnce(onlyHears: true) }
            guard snapshot.link == .diverged else { return .follows }
        }
        guard let peer = view.record.peer, let own = view.report else {
            throw Refusal(.preconditionFailed, "This cluster has no second site.")
        }
        guard view.record.role != .primary else {
            try await pollOnce()
            guard try await node.view().record.role != .primary else {
                throw Refusal(
                    .preconditionFailed,
                    "This site is the primary, and the other site has not taken over. Run the rejoin at the "
                        + "old primary.")
            }
            return .goesOn
        }
        let answer = try await node.poll(peer, as: view).answer
        if !answer.holds(all: view.record) {
            let common = try await common(view, answer, peer)
            guard common >= view.state.siteFloor else {
                throw Refusal(
                    .reseedRequired,
                    "This site cannot rejoin: the sites parted at revision \(common), and its history only "
                        + "goes back to \(view.state.siteFloor). Set up a new standby, but first save this one: "
                        + "holdfast snapshot save FILE --stale")
            }
            if let command = SiteLink.rewind(on: answer, at: view.record, own: own, common: common) {
                try await node.propose(command)
                return .goesOn
            }
        }
        try await pollOnce()
        guard !answer.hasReplaced(own.site, view.record) else {
            throw Refusal(
                .preconditionFailed,
                "Another cluster was enrolled in place of this site, so it cannot be the standby again. "
                    + "The writes that only this site had are kept: holdfast site orphans list"
            )
        }
        let after = try await node.view()
        return after.record.role == .standby && answer.holds(all: view.record) ? .follows : .waits
    }

    /// The last revision of the history that both sites share. The hashes of their feeds show it. If it lies below the
    /// feeds, the beginnings of the epochs show it.
    private func common(_ view: SiteView, _ answer: SiteAnswer, _ peer: SitePeer) async throws(Refusal) -> UInt64 {
        let low = max(view.state.feedFloor, answer.feedFloor)
        let high = min(view.state.revision, answer.report.position.revision)
        if low <= high, let common = try await common(low...high, peer) { return common }
        guard let common = answer.common(with: view.record), common.revision < low else {
            throw Refusal(
                .reseedRequired, "The history no longer shows where the two sites parted. Set up a new standby.")
        }
        let revision = common.revision
        let own = try await node.read { rows in try FeedReader.hash(after: revision, rows: rows) }
        if let own, let theirs = common.hash, own != theirs {
            throw Refusal(.incompatible, "The two sites have no history in common. Set up a new standby.")
        }
        return revision
    }

    /// The highest of these revisions after which both sites have the same hash; nil if they differ at the first.
    private func common(_ revisions: ClosedRange<UInt64>, _ peer: SitePeer) async throws(Refusal) -> UInt64? {
        var search = CommonRevision(floor: revisions.lowerBound, end: revisions.upperBound)
        while true {
            let probes = search.probes
            guard !probes.isEmpty else {
                guard !search.isVoid else {
                    throw Refusal(.unavailable, "Old history was deleted while the sites were compared. Try again.")
                }
                return search.found
            }
            let theirs = try await node.hashes(after: probes, at: peer)
            let ours = try await node.read { rows in
                try probes.map { try FeedReader.hash(after: $0, rows: rows) ?? .zero }
            }
            search.compare(ours, theirs)
        }
    }
}
