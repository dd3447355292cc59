internal import Certificates
internal import Logging
internal import NIOCore
internal import ReplicaCore
internal import Storage
internal import Transport

/// The start of a member on an empty directory: it founds a cluster, or joins one.
///
/// ```
///   found:  listen ─▶ nobody claims this address ─▶ note ─▶ format
///   join:   ask for the members ─▶ listen ─▶ note, key ─▶ the leader gives an ID and a certificate ─▶ format
///   with a secret:  listen ─▶ look at the other first members ─▶ format, or join
/// ```
/// The node keeps listening from then on, so that no other node of this machine takes its port.
struct FirstStart: Sendable {
    let directory: String
    let configuration: NodeConfiguration
    let doorway: Doorway
    let logger: Logger

    /// Formats the directory. Returns nil, and does nothing, if this is not a first start.
    func run() async throws(HoldfastError) -> Door? {
        guard configuration.foundsCluster || !configuration.join.isEmpty,
            try await onDisk({ Preparation.isDue(at: directory) })
        else { return nil }
        let note = try await onDisk { try Preparation.note(at: directory) }
        var endpoints = configuration.join.isEmpty ? note?.join ?? [] : configuration.join
        try doorway.showPlaceholder()
        guard !endpoints.isEmpty else {
            guard configuration.spare else { return try await found() }
            throw HoldfastError(
                .invalidArgument, "A spare joins a cluster that runs. Add --join HOST --join-token TOKEN.")
        }
        var token = configuration.joinToken
        if token == nil, let secret = try await readSecret() {
            let mayFound = !configuration.spare && note?.join.isEmpty != false
            if mayFound, let door = try await foundTogether(secret) { return door }
            logger.notice("This node starts no cluster of its own. It asks to join one.")
            token = secret.administratorToken
            // All nodes in `join` may be empty, while later members run.
            endpoints += doorway.callers.union(note?.join ?? []).subtracting(endpoints).sorted()
        }
        guard let token else {
            throw HoldfastError(
                .invalidArgument,
                "\(directory) is empty. If it was a member's, mount its disk. A new node needs --join-token TOKEN: "
                    + "holdfast access token create --join --endpoint \(endpoints.joined(separator: ","))")
        }
        return try await asking(endpoints, with: token) { [endpoints] (cluster) throws(HoldfastError) in
            try await join(cluster, at: endpoints, resuming: note)
        }
    }

    /// Runs `body` with a client of these nodes.
    func asking<Value>(
        _ endpoints: [String], with token: Token, _ body: (Store) async throws(HoldfastError) -> Value
    ) async throws(HoldfastError) -> Value {
        var settings = NodeConfiguration(.client(endpoints: endpoints))
        settings.tokens = [token]
        settings.timeoutMilliseconds = configuration.timeoutMilliseconds
        let client = try HoldfastNode(settings, logger: logger)
        try await client.start()
        do throws(HoldfastError) {
            let value = try await body(client.store)
            await client.stop()
            return value
        } catch {
            await client.stop()
            guard error.details["lineageBefore"] != nil else { throw error }
            throw HoldfastError(
                error.code,
                "The cluster was recovered or restored while this node joined it. Stop every node that has data from "
                    + "before that, and start this node again.", details: error.details)
        }
    }

    private func found() async throws(HoldfastError) -> Door {
        let door = try await doorway.openForFounder(kept: nil, isEmpty: true)
        do throws(HoldfastError) {
            try await Self.wait(await Claim.patience(at: door.address)) {
                configuration.acquaintances.isEmpty || doorway.claim != nil
            }
            if let claim = doorway.claim { throw claim.refusal(of: directory, isFormatted: false) }
            try await onDisk {
                let preparation = try Preparation(at: directory, endpoint: "\(door.address)", join: [])
                defer { preparation.end() }
                var request = FormatRequest(
                    node: 1, cluster: "holdfast", token: preparation.note.incarnation.hex,
                    members: [.init(node: 1, endpoint: NodeIdentity.noAddress)], nowMilliseconds: WallClock.milliseconds
                )
                request.preparation = preparation
                _ = try MemberStores.format(directory, request)
            }
        } catch {
            await door.listener.close()
            throw error
        }
        logger.warning(
            "The directory was empty, so this node starts a new cluster.", metadata: ["data": "\(directory)"])
        return door
    }

    private func join(
        _ cluster: Store, at endpoints: [String], resuming note: Preparation.Note?
    ) async throws(HoldfastError) -> Door {
        let report = try await members(of: cluster, at: endpoints)
        guard report.featureVersion <= configuration.featureVersionKnown else {
            throw HoldfastError(
                .incompatible,
                "The cluster runs a newer release than this node. Install the release that the others run.")
        }
        try requireEncryption(report.isEncrypted == true)
        // The lowest port, so that a member with an empty disk comes to its old address and is noticed. The member
        // that is replaced comes last, because the name of a lost machine may be gone as well.
        let others = report.addresses.filter { $0.node != configuration.replace } + report.addresses
        guard let member = others.compactMap({ Endpoint($0.endpoint) }).min(by: { $0.port < $1.port }) else {
            throw HoldfastError(.incompatible, "The node at \(endpoints[0]) names no members. Join at another node.")
        }
        let replaced = report.addresses.first { $0.node == configuration.replace }?.endpoint
        let door = try await doorway.open(beside: member, kept: (note?.endpoint ?? replaced).flatMap { Endpoint($0) })
        do throws(HoldfastError) {
            let (isOwnHidden, isOtherHidden) = (await door.address.isPrivateToMachine, await member.isPrivateToMachine)
            let (isOwnHere, isOtherHere) = (await door.address.isLoopback, await member.isLoopback)
            guard !isOwnHidden || isOtherHere, !isOtherHidden || isOwnHere else {
                throw HoldfastError(
                    .invalidArgument,
                    "This node would be at \(door.address) and another member is at \(member), but other machines can "
                        + "reach only one of them. Leave out --listen.")
            }
            let old = try await predecessor(at: "\(door.address)", disk: note?.incarnation, in: report, of: cluster)
            try await enter(cluster, at: endpoints, as: "\(door.address)", replacing: old)
            return door
        } catch {
            await door.listener.close()
            throw error
        }
    }

    /// Refuses a directory that is not encrypted, if that of another member is.
    func requireEncryption(_ isOtherEncrypted: Bool) throws(HoldfastError) {
        try DiskEncryption.require(for: directory, isNeeded: isOtherEncrypted && !configuration.allowUnencrypted)
    }

    /// Asks for the members until the timeout: all nodes of a new cluster may be started at the same time.
    private func members(of cluster: Store, at endpoints: [String]) async throws(HoldfastError) -> MembershipReport {
        let deadline = cluster.deadline
        let names = endpoints.joined(separator: ", ")
        var isFirst = true
        while true {
            do throws(HoldfastError) {
                return try await cluster.router.call(
                    ClusterRequests.members, Nothing(), .stale, deadline: .now() + .seconds(isFirst ? 1 : 4))
            } catch {
                guard Attempts.isWorthRepeating(error.code) else { throw error }
                guard .now() < deadline else {
                    throw HoldfastError(
                        .unavailable, "No node answers at \(names). Start the first node, or correct --join.",
                        details: ["reason": error.message])
                }
                if isFirst { logger.warning("No node answers at \(names) yet. This node keeps trying to join.") }
                isFirst = false
            }
            try await Self.wait(.milliseconds(100)) { false }
        }
    }

    /// The error of a node that gives up because the cluster has no leader.
    static func unanswered(_ error: HoldfastError, at endpoints: [String]) -> HoldfastError {
        HoldfastError(
            .unavailable,
            "No leader answered this node's request to join. Before you try again, see whether the cluster has a "
                + "quorum: holdfast cluster status --endpoint \(endpoints.joined(separator: ","))",
            details: ["reason": error.message])
    }

    /// Gets an ID from the leader, and formats the directory with it.
    private func enter(
        _ cluster: Store, at endpoints: [String], as address: String, replacing old: UInt64?
    ) async throws(HoldfastError) {
        let preparation = try await onDisk { try Preparation(at: directory, endpoint: address, join: endpoints) }
        defer { preparation.end() }
        let disk = preparation.note.incarnation
        // The key is durable before the cluster hears of it: the token works again only for the same key.
        let key = try await onDisk {
            let files = KeyFiles(DataLayout(directory))
            if try !files.hasKey() { try files.write(KeyFiles.Secrets(key: PrivateKey().secret)) }
            return try files.readKey()
        }
        let applicant = Applicant(
            endpoint: address, incarnation: disk, key: Base64(key.publicKey.der), replaces: old)
        let answer: JoinAnswer
        do throws(HoldfastError) {
            answer = try await cluster.carryOut(JoinRequests.join, applicant)
        } catch {
            if [.alreadyExists, .notFound, .permissionDenied, .unauthenticated].contains(error.code) {
                try await onDisk { try preparation.abandon() }
            }
            // A leader that knows no spares takes the wish for the ID of a node.
            if configuration.spare, error.code == .notFound {
                throw HoldfastError(ReplicaCore.Refusal.needsUpgrade("A spare"))
            }
            throw error.code == .outcomeUnknown ? Self.unanswered(error, at: endpoints) : error
        }
        try await onDisk { try answer.format(directory, key: key, address: address, preparation: preparation) }
        let node = answer.node
        logger.notice("This node has joined as node \(node), and waits for the leader to reach it at \(address).")
    }

    /// Runs file work on a thread of its own.
    func onDisk<Value: Sendable>(_ body: @escaping @Sendable () throws -> Value) async throws(HoldfastError)
        -> Value
    {
        do {
            return try await LaneThread.run("hf-open", body)
        } catch {
            throw HoldfastError(opening: error, at: directory)
        }
    }

    /// Waits until something is so, or the time is over. Throws if the start is cancelled.
    static func wait(_ time: TimeAmount, until isSo: () -> Bool) async throws(HoldfastError) {
        let deadline = NIODeadline.now() + time
        while !isSo(), .now() < deadline {
            do {
                try await Task.sleep(for: .milliseconds(10))
            } catch {
                throw HoldfastError(.unavailable, "The node was stopped while it was starting.")
            }
        }
    }
}
