internal import Certificates
internal import NIOCore
internal import ReplicaCore
internal import Storage
internal import Synchronization

// How two clusters become a pair.
extension SiteService {
    private static var enrolmentMillisecondsMax: UInt64 { 24 * 3_600_000 }

    func enroll(_ milliseconds: UInt64) async throws(HoldfastError) -> String {
        let token = Token(.enrolment, authority: node.keyring.authority.fingerprint)
        guard let id = TokenID(token.id) else { preconditionFailure("a new token has the ID \(token.id)") }
        // Nobody gives out a token that lasts longer than their own.
        let expires = min(
            WallClock.milliseconds + min(milliseconds, Self.enrolmentMillisecondsMax),
            Sender.ofCall?.token.flatMap { node.state.access[$0]?.expires } ?? .max)
        try await propose(.enroll(token: token.secretHash, expires: expires))
        try await change(.shareFirst)
        try await change(
            .create(
                TokenRecord(id: id, kind: .enrolment, name: "standby", secretHash: token.secretHash, expires: expires)))
        return token.text
    }

    /// Makes the caller's cluster the standby. The caller has shown an enrolment token in its hello.
    func admit(_ applicant: SiteApplicant) async throws(HoldfastError) -> SiteWelcome {
        guard let token = Sender.ofCall?.token.flatMap({ node.state.access[$0] }) else {
            throw HoldfastError(.unknownToken)
        }
        let peer = SitePeer(site: applicant.site, endpoints: applicant.endpoints, keys: applicant.keys)
        if applicant.lacksEncryption == true, node.isEncrypted {
            throw HoldfastError(
                .preconditionFailed,
                "The primary keeps its data encrypted, and the standby would hold all of it in plain. Start the "
                    + "standby's nodes with empty directories and --encrypt. \(DiskEncryption.otherMeans)")
        }
        guard await node.connections.reaches(peer) else {
            throw HoldfastError(
                .preconditionFailed,
                "The primary cannot reach the standby at \(Self.list(peer.endpoints)). Open the network in that "
                    + "direction, or name addresses that the primary can reach: --standby HOST:PORT,…")
        }
        // This command decides who has used the token. The next one shows that in the list of tokens.
        try await propose(.admit(token: token.secretHash, peer))
        try await change(.use(token.id, .enrolment, by: SHA256.digest(of: peer.site.bytes)))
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
            site: report.site, endpoints: node.endpoints, keys: node.keys, lineage: report.lineage, epoch: report.epoch,
            branches: view.record.branches.map {
                .init(epoch: $0.epoch, revision: $0.position.revision, hash: $0.position.hash)
            })
    }

    /// Makes this cluster the standby. It returns only after the primary has answered a poll.
    func follow(_ asked: PrimaryPlace, deadline: NIODeadline) async throws(HoldfastError) {
        let endpoints = asked.endpoints
        guard max(endpoints.count, asked.standby?.count ?? 0) <= Limits.membersMax else {
            throw HoldfastError(.invalidArgument, "Name at most \(Limits.membersMax) nodes of each site.")
        }
        let view = try await view()
        guard let own = view.site else {
            throw HoldfastError(.unavailable, "The cluster is still starting. Try again.")
        }
        // Two sites that are a pair may have lost each other's addresses or keys. An operator introduces them anew.
        guard view.record.peer != nil || (view.record.role == .alone && view.position == .start) else {
            throw HoldfastError(
                .preconditionFailed,
                "This cluster has been used already (revision \(view.state.revision)), and only a new "
                    + "cluster can become a standby. Start one with empty directories, and make no token or role in it."
            )
        }
        let welcome: SiteWelcome
        do throws(HoldfastError) {
            let router = try node.connections.newRouter(
                to: endpoints, of: view.record.peer?.site, with: Self.enrolmentToken(asked.token))
            defer { router.close() }
            try await Self.refuseWrongAddresses(of: router)
            let applicant = SiteApplicant(
                site: own, endpoints: asked.standby ?? node.endpoints, keys: node.keys,
                lacksEncryption: !node.isEncrypted && asked.allowUnencrypted != true)
            welcome = try await router.call(LinkRequests.admit, applicant, deadline: deadline, attempt: .seconds(10))
        } catch {
            // With `unavailable`, the caller would ask again until its time is over, and never hear the reason.
            guard error.code == .unavailable else { throw error }
            throw HoldfastError(
                .preconditionFailed, "This cluster cannot reach the primary, so check --primary: \(error.message)")
        }
        // The commands below are refused if the welcome names too many addresses.
        var primary = SitePeer(site: welcome.site, endpoints: welcome.endpoints, keys: welcome.keys)
        // Names such as those of Kubernetes pods mean nothing here, or other nodes.
        if Set(endpoints).isDisjoint(with: primary.endpoints), await !node.connections.reaches(primary) {
            primary.endpoints = endpoints
        }
        // A thief can name a primary of his own, which answers only after his token was revoked.
        try node.member.require(SiteRequests.follow.access, of: Sender.ofCall ?? .cluster)
        if view.record.peer != nil {
            try await propose(.meet(primary))
            return try await requireExchange(with: primary, deadline: deadline)
        }
        let branches = welcome.branches.map {
            SiteRecord.Branch(epoch: $0.epoch, revision: $0.revision, hash: $0.hash)
        }
        try await propose(
            .follow(
                SiteFollow(
                    primary: primary, lineage: welcome.lineage, epoch: welcome.epoch, position: .start,
                    branches: branches)))
        try await requireExchange(with: primary, deadline: deadline)
        // The operator's next command may be a promotion, and then nobody could be asked.
        await beginRefsIfDue()
        // The operator's next command may come with a token of the primary. If this takes long, it goes on by itself.
        let end = min(deadline, .now() + Self.levelTime)
        while !isVouched, node.leads, .now() < end, !Task.isCancelled { await pause() }
    }

    /// Polls the primary at the addresses that this site has stored, as its leader does from now on.
    private func requireExchange(with primary: SitePeer, deadline: NIODeadline) async throws(HoldfastError) {
        while true {
            do throws(HoldfastError) {
                _ = try await poll(primary, as: try await view())
                return
            } catch {
                guard .now() + Self.levelTime < deadline, !Task.isCancelled else {
                    throw HoldfastError(
                        .preconditionFailed,
                        "This cluster has become the standby, but gets no changes from \(Self.list(primary.endpoints)): "
                            + "\(error.message) To give other addresses, run 'site enroll' and 'site follow' again.")
                }
                await pause()
            }
        }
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

    private static func enrolmentToken(_ text: String) throws(HoldfastError) -> Token {
        guard text.contains(Token.Kind.enrolment.rawValue) else {
            throw HoldfastError(
                .unauthenticated, "This is no token for a standby. Make one: holdfast site enroll --endpoint PRIMARY")
        }
        return try Token(text)
    }

    private func change(_ command: AccessCommand) async throws(HoldfastError) {
        let outcome = try await node.answering { () throws(Refusal) in
            try await node.propose(.access(command), patience: .seconds(10))
        }
        if case .refused(let refusal) = outcome { throw HoldfastError(refusal) }
    }
}

extension NodeServices {
    /// Whether this node's directory is encrypted.
    var isEncrypted: Bool { DiskEncryption.isEncrypted(directory.layout.root) }
}
