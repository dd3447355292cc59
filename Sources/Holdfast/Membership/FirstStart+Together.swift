internal import Certificates
internal import Logging
internal import NIOCore
internal import ReplicaCore
internal import Storage
internal import Transport

// The first start of nodes that all have the same settings, with a secret file.
//
// An empty disk does not say whether the cluster is new or the disk was lost. The certificates of the other nodes do,
// because a cluster leaves the secret's authority when it has met all its first members. A node founds only when it has
// seen all others, none of them has met an earlier disk of it, and no later member has dialled it. So empty nodes never
// make a second cluster beside one that they can find.
extension FirstStart {
    /// What the certificates of another node say about it.
    private enum Sight {
        /// It has the same secret and the same `join`, and waits too.
        case founding
        /// It is formatted, and its cluster still lacks a first member.
        case begun
        /// Its cluster came from this secret, and has met all first members.
        case established
        /// Its cluster did not come from this secret.
        case foreign
        /// The node does not answer, or its secret or its `join` differs from ours.
        case unknown

        init(_ certificates: [[UInt8]]?, authority: PublicKey, bootstrap: Digest) {
            guard let chain = certificates.flatMap({ CertificateChain($0) }), let node = chain.node else {
                self = .unknown
                return
            }
            if node == 0 {
                let hasSameJoin = chain.first.der.firstRange(of: bootstrap.hostName.utf8) != nil
                self = hasSameJoin && chain.first.isSigned(by: authority) ? .founding : .unknown
            } else if chain.path(to: authority.fingerprint) == nil {
                self = .foreign
            } else {
                self = chain.others.contains { $0.role == .authority && $0.key != authority } ? .established : .begun
            }
        }
    }

    /// How many unfinished joins in a row a node removes by itself. Each removal makes a new certificate authority.
    /// Tokens stop working after about 25 new authorities, so a restart loop must not remove joins for ever.
    private static let lostJoinsMax = 5

    /// By this name in its certificate, a waiting node says that its directory is encrypted.
    private static let encryptedHostName = "encrypted.invalid"

    /// The secret in `secretFile`; nil if there is no such setting, or the file was deleted.
    func readSecret() async throws(HoldfastError) -> FoundingSecret? {
        guard let path = configuration.secretFile else { return nil }
        let bytes: [UInt8]?
        do {
            bytes = try await LaneThread.run("hf-open") { try PrivateFile.read(path) }
        } catch {
            throw HoldfastError(.invalidArgument, "Holdfast \(error). Check secretFile.")
        }
        guard let bytes else {
            logger.warning("There is no secret at \(path), so this node cannot start a new cluster.")
            return nil
        }
        return try FoundingSecret(String(decoding: SavedText.utf8(bytes), as: UTF8.self))
    }

    /// Formats the directory for a first member. Returns nil if the cluster exists already.
    func foundTogether(_ secret: FoundingSecret) async throws(HoldfastError) -> Door? {
        let door = try await doorway.openForFounder(kept: nil)
        let own = "\(door.address)"
        // Sorted, so that the order of `join` does not matter.
        let first = Set(configuration.join).sorted().enumerated().map {
            NodeIdentity.Member(node: UInt64($0.offset + 1), endpoint: $0.element)
        }
        do throws(HoldfastError) {
            // Before the wait, so that a command with --local makes no store here meanwhile.
            let preparation = try await onDisk { try Preparation(at: directory, endpoint: own, join: []) }
            defer { preparation.end() }
            // Only now may the others count on this node. A refused directory may hold a part of a restore.
            let marks = DiskEncryption.isEncrypted(directory) ? [Self.encryptedHostName] : []
            try doorway.showPlaceholder(
                signedBy: secret.authority, hosts: [secret.bootstrap(of: first).hostName] + marks)
            if let node = try await awaitPlace(of: door.address, among: first, secret) {
                try await onDisk {
                    var request = FormatRequest(
                        node: node, cluster: FoundingSecret.cluster, token: secret.clusterToken, members: first,
                        nowMilliseconds: WallClock.milliseconds)
                    request.preparation = preparation
                    _ = try MemberStores.format(directory, request, shared: secret)
                }
                logger.notice("All first members are new, so this node starts a cluster with them, as node \(node).")
                return door
            }
            try doorway.showPlaceholder()
        } catch {
            await door.listener.close()
            throw error
        }
        await door.listener.close()
        let later = doorway.callers.subtracting(configuration.join).sorted()
        // The later members may be stopped for a recovery when this node starts again. It must not found then either.
        if !later.isEmpty {
            try await onDisk { try Preparation(at: directory, endpoint: own, join: configuration.join + later).end() }
        }
        return nil
    }

    /// The member whose place a joining node takes: that of `replace`, or with `secretFile` the one at its address.
    /// A spare has a number of its own.
    ///
    /// - Parameter disk: the ID of this disk, if it has tried to join before.
    func predecessor(
        at own: String, disk: Incarnation?, in report: MembershipReport, of cluster: Store
    ) async throws(HoldfastError) -> UInt64? {
        if configuration.spare { return VoteWish.spare.replaces }
        guard configuration.replace == nil, configuration.secretFile != nil,
            let old = report.addresses.first(where: { $0.endpoint == own })?.node
        else { return configuration.replace }
        // A join token is a person's decision.
        if configuration.joinToken == nil, try await isPaused(cluster, report) {
            throw HoldfastError(
                .preconditionFailed,
                "The disk of node \(old) is empty, and automation is paused. Mount the disk, or add --replace \(old), "
                    + "or type: holdfast automation resume")
        }
        // A disk that was lost while it joined would keep the address for ever.
        let lostJoins = report.removed.count { $0 > report.members.voters.max() ?? 0 }
        let mayRemove = configuration.joinToken == nil && lostJoins < Self.lostJoinsMax
        for lost in report.addresses where lost.endpoint == own && lost.node != old && lost.incarnation != disk {
            if mayRemove, report.members.learners.contains(lost.node) { try await cluster.removeMember(lost.node) }
        }
        if !report.addresses.contains(where: { $0.node == old && $0.incarnation == disk }) {
            logger.warning("The disk of node \(old) is empty, so this node takes its place.")
        }
        return old
    }

    /// Whether automation is paused. A quorum must confirm the answer, because one node may have missed the pause.
    private func isPaused(_ cluster: Store, _ report: MembershipReport) async throws(HoldfastError) -> Bool {
        do throws(HoldfastError) {
            return try await cluster.router.call(AutomationRequests.status, Nothing(), deadline: cluster.deadline)
                .isPaused
        } catch {
            guard Attempts.isWorthRepeating(error.code) else { throw error }
            throw Self.unanswered(error, at: report.addresses.map(\.endpoint))
        }
    }

    /// What another first member knows of its cluster; nil if it does not answer.
    private func report(of other: String, _ secret: FoundingSecret) async throws(HoldfastError) -> MembershipReport? {
        do throws(HoldfastError) {
            return try await asking([other], with: secret.administratorToken) { (cluster) throws(HoldfastError) in
                try await cluster.router.call(
                    ClusterRequests.members, Nothing(), .stale, deadline: .now() + .seconds(4))
            }
        } catch {
            guard Attempts.isWorthRepeating(error.code) else { throw error }
            return nil
        }
    }

    /// Looks at the other first members, and returns those that this node must wait for. Nil if it must join instead.
    private func awaited(
        by own: String, among first: [NodeIdentity.Member], _ secret: FoundingSecret
    ) async throws(HoldfastError) -> [String]? {
        let bootstrap = secret.bootstrap(of: first)
        var (missing, empty, known) = ([String](), [NodeIdentity.Member](), Set<UInt64>())
        for member in first where member.endpoint != own {
            let other = member.endpoint
            let chain = await doorway.probe.look(at: other, patience: .seconds(5)).chain
            switch Sight(chain, authority: secret.authority.publicKey, bootstrap: bootstrap) {
            case .founding:
                try requireEncryption(chain?.first?.firstRange(of: Self.encryptedHostName.utf8) != nil)
                empty.append(member)
            case .begun:
                // Without `met`, it has just left the secret's authority. The next look shows that.
                guard let report = try await report(of: other, secret), let met = report.met else {
                    missing.append(other)
                    continue
                }
                try requireEncryption(report.isEncrypted == true)
                known.formUnion(met + report.removed)
                // IDs come from the places in `join`. If that cluster had another list, its IDs mean other nodes.
                guard report.bootstrap == bootstrap,
                    !first.contains(where: { $0.endpoint == own && known.contains($0.node) })
                else { return nil }
            case .established: return nil
            case .unknown: missing.append(other)
            case .foreign:
                throw HoldfastError(
                    .incompatible,
                    "The cluster at \(other) was not made from this secret, or the secret has expired after many removals "
                        + "of nodes. If that node has data from before a restore, stop it. Otherwise correct the secret, or "
                        + "start this node with --join-token TOKEN. To make a token, type: "
                        + "holdfast access token create --join --endpoint \(other)")
            }
        }
        guard doorway.callers.isSubset(of: first.map(\.endpoint)) else { return nil }
        // A member that has lost its disk may have been the only one to meet an earlier disk of this node.
        return missing + empty.filter { known.contains($0.node) }.map(\.endpoint)
    }

    /// Waits until all first members are founding, and returns this node's ID. Nil if the cluster exists already.
    private func awaitPlace(
        of address: Endpoint, among first: [NodeIdentity.Member], _ secret: FoundingSecret
    ) async throws(HoldfastError) -> UInt64? {
        let own = "\(address)"
        let node = first.first { $0.endpoint == own }?.node
        if node == nil { logger.notice("\(own) is not in --join, so this node can only join a cluster that runs.") }
        var (told, hasListened) = ([String](), false)
        while let missing = try await awaited(by: own, among: first, secret) {
            if missing.isEmpty, let node {
                if exchange(&hasListened, with: true) { return node }
                // Only now is it likely that later members find this address too.
                try await Self.wait(await Claim.patience(at: address)) { !doorway.callers.isEmpty }
                continue
            }
            if missing != told, !missing.isEmpty {
                logger.notice(
                    "The directory is empty. This node waits until these nodes run with the same secret and --join.",
                    metadata: ["nodes": "\(missing.joined(separator: ","))"])
            }
            told = missing
            try await Self.wait(.milliseconds(500)) { false }
        }
        return nil
    }
}

extension FoundingSecret {
    fileprivate static let cluster = "holdfast"

    /// Tells the clusters of different secrets apart.
    fileprivate var clusterToken: String { authority.publicKey.fingerprint.hex }

    /// Returns the bootstrap ID that a new cluster gets from this secret and these first members.
    fileprivate func bootstrap(of first: [NodeIdentity.Member]) -> Digest {
        NodeIdentity.bootstrapID(cluster: Self.cluster, token: clusterToken, members: first)
    }
}

extension Digest {
    /// The bootstrap ID as a host name, so that a certificate can carry it.
    fileprivate var hostName: String { "h\(hex.prefix(32)).invalid" }
}
