internal import NIOCore
internal import ReplicaCore
internal import Storage
internal import Synchronization

// How two clusters become a pair.
extension SiteService {
    private static var enrolmentMillisecondsMax: UInt64 { 24 * 3_600_000 }

    func enroll(_ milliseconds: UInt64) async throws(HoldfastError) -> String {
        let token = Identifier(UInt64.random(in: 0...(.max)), UInt64.random(in: 1...(.max))).hex
        let expires = WallClock.milliseconds + min(milliseconds, Self.enrolmentMillisecondsMax)
        try await propose(.enroll(token: Self.digest(token), expires: expires))
        return token
    }

    func admit(_ token: String, _ peer: SitePeer) async throws(HoldfastError) -> SiteWelcome {
        try await propose(.admit(token: Self.digest(token), peer))
        let (view, relation) = try await node.answering { () throws(Refusal) in
            try await node.barrier(patience: .seconds(5))
            return try await node.look(at: .start)
        }
        guard let report = view.report else {
            throw HoldfastError(.unavailable, "The cluster is still starting. Try again.")
        }
        // A new cluster has nothing that the primary does not have, wherever its feed begins.
        guard relation != .diverged else {
            throw HoldfastError(
                .incompatible,
                "The beginning of the primary's history is damaged. Check it with: holdfast cluster scrub "
                    + "--endpoint PRIMARY")
        }
        return SiteWelcome(
            site: report.site, endpoints: node.endpoints, lineage: report.lineage, epoch: report.epoch,
            branches: view.record.branches.map {
                .init(epoch: $0.epoch, revision: $0.position.revision, hash: $0.position.hash)
            })
    }

    func follow(
        _ endpoints: [String], _ token: String, deadline: NIODeadline
    ) async throws(HoldfastError) {
        guard endpoints.count <= Limits.membersMax else {
            throw HoldfastError(
                .invalidArgument, "Name at most \(Limits.membersMax) nodes of the primary. One is enough.")
        }
        let view = try await view()
        guard let own = view.site else {
            throw HoldfastError(.unavailable, "The cluster is still starting. Try again.")
        }
        if let peer = view.record.peer {
            // The two are a pair. Their nodes have other addresses than before, and an operator introduces them anew.
            _ = try await poll(SitePeer(site: peer.site, endpoints: endpoints), as: view)
        } else {
            guard view.record.role == .alone, view.position == .start else {
                throw HoldfastError(
                    .preconditionFailed,
                    "This cluster has been used already (revision \(view.state.revision)), and only a new "
                        + "cluster can become a standby. Start one with empty directories.")
            }
        }
        let welcome: SiteWelcome
        do throws(HoldfastError) {
            let router = try node.connections.newRouter(to: endpoints)
            defer { router.close() }
            try await Self.refuseWrongAddresses(of: router)
            welcome = try await router.call(
                LinkRequests.admit, SiteApplicant(token: token, site: own, endpoints: node.endpoints),
                deadline: deadline)
        } catch {
            // With `unavailable`, the caller would ask again until its time is over, and never hear the reason.
            guard error.code == .unavailable else { throw error }
            throw HoldfastError(
                .preconditionFailed, "This cluster cannot reach the primary, so check --primary: \(error.message)")
        }
        // The commands below are refused if the welcome names too many addresses.
        let primary = SitePeer(site: welcome.site, endpoints: welcome.endpoints)
        if view.record.peer != nil {
            try await propose(.meet(primary))
            return
        }
        let branches = welcome.branches.map {
            SiteRecord.Branch(epoch: $0.epoch, revision: $0.revision, hash: $0.hash)
        }
        try await propose(
            .follow(
                SiteFollow(
                    primary: primary, lineage: welcome.lineage, epoch: welcome.epoch, position: .start,
                    branches: branches)))
    }

    /// Fails at once if every address refuses the connection. A primary that is only slow gets the whole timeout.
    private static func refuseWrongAddresses(of router: Router) async throws(HoldfastError) {
        let end = NIODeadline.now() + .seconds(1)
        var refusal: HoldfastError?
        for case let target as RemoteNode in router.state.withLock({ $0.targets }) {
            do throws(CallFailure) {
                return try await target.connect(deadline: end)
            } catch {
                guard error.error.code == .unavailable, .now() < end else { return }
                refusal = error.error
            }
        }
        if let refusal { throw refusal }
    }

    private static func digest(_ token: String) -> Digest {
        var hash = SHA256()
        Array(token.utf8).withUnsafeBytes { hash.update($0) }
        return hash.finish()
    }
}
