internal import Certificates
internal import NIOCore
internal import ReplicaCore
internal import Storage
internal import Synchronization
internal import Transport

/// Where a member listens, and the address that it gives to others.
struct Door: Sendable {
    let listener: Listener
    /// The listener's address, unless that is a wildcard.
    let address: Endpoint
}

/// Chooses a member's address and listens there. Until the member is made, every hello is told to come again.
final class Doorway: Sendable {
    private let configuration: NodeConfiguration
    private let loops: ClientLoops
    private let settings: TransportSettings
    private let inbox: Inbox
    private let heard = Mutex<Claim?>(nil)
    private let kin = Mutex<(authorities: Set<Digest>, callers: Set<String>)>(([], []))

    private static let loopback = "127.0.0.1"
    /// How many ports a joining node tries: one for each member that a cluster can have.
    private static let portsMax = 64

    init(configuration: NodeConfiguration, loops: ClientLoops, settings: TransportSettings, inbox: Inbox) {
        self.configuration = configuration
        self.loops = loops
        self.settings = settings
        self.inbox = inbox
    }

    /// What a member of a known cluster has claimed before this node's member was made.
    var claim: Claim? { heard.withLock { $0 } }

    /// The addresses of the members that have dialled this node. Only clusters from this node's secret count.
    var callers: Set<String> { kin.withLock { $0.callers } }

    /// Looks at other addresses before the member is made.
    var probe: AddressProbe { AddressProbe(loop: loops.request, settings: settings) }

    private var advertised: Endpoint? { configuration.advertise.flatMap { Endpoint($0) } }

    /// Listens for the node of a formatted directory.
    func open(for stores: MemberStores) async throws(HoldfastError) -> Door {
        let identity = stores.directory.identity
        do throws(HoldfastError) {
            return try await open(for: identity, stores)
        } catch {
            guard error.code == .unavailable, stores.applier.members.everyone != [identity.node] else { throw error }
            throw HoldfastError(
                .unavailable, error.message + " A member that moves also needs --join with the others' addresses.")
        }
    }

    private func open(for identity: NodeIdentity, _ stores: MemberStores) async throws(HoldfastError) -> Door {
        let kept = stores.directory.address.flatMap { Endpoint($0) }
        if identity.isFounder { return try await openForFounder(kept: kept) }
        let named =
            identity.members.first { $0.node == identity.node }?.endpoint
            ?? stores.applier.roster[identity.node]?.endpoint
        let known = kept ?? named.flatMap { Endpoint($0) }
        let listener = try await bind(try asked(kept: kept) ?? [known].compactMap { $0 })
        let bound = listener.endpoint
        return Door(listener: listener, address: advertised ?? (bound.isWildcard ? known ?? bound : bound))
    }

    /// Listens for a node that makes, or has made, its own cluster. It never tries another port: a member that has lost its
    /// disk must be where the others look for it.
    func openForFounder(kept: Endpoint?, isEmpty: Bool = false) async throws(HoldfastError) -> Door {
        var usual = kept ?? Endpoint(host: Self.loopback, port: NodeConfiguration.defaultPort)
        if try asked(kept: kept)?.first?.isWildcard == true, await usual.isPrivateToMachine {
            usual.host = await Endpoint.machineHost ?? usual.host
        }
        return door(try await bind(try asked(kept: kept) ?? [usual], mayJoin: isEmpty), host: usual.host)
    }

    /// Listens for a node that joins: on the address that leads to `member`, at that member's port or the next free one.
    ///
    /// - Parameter kept: an address to try first, if it is on the same host.
    func open(beside member: Endpoint, kept: Endpoint?) async throws(HoldfastError) -> Door {
        if let advertised { return door(try await bind(try asked(kept: kept) ?? []), host: advertised.host) }
        guard let host = await member.sourceHost else {
            throw HoldfastError(.unavailable, "This machine cannot reach the member at \(member). Check the network.")
        }
        let ports = member.port...min(member.port + Self.portsMax, Int(UInt16.max))
        let usual = [kept].compactMap { $0?.host == host ? $0 : nil } + ports.map { Endpoint(host: host, port: $0) }
        return door(try await bind(try asked(kept: kept) ?? usual), host: host)
    }

    /// Shows a certificate of node 0 that nobody trusts. A node without keys needs it to hear claims.
    ///
    /// - Parameters:
    ///   - authority: signs the certificate. The signature proves that this node has the first members' secret.
    ///   - hosts: names for the certificate.
    func showPlaceholder(signedBy authority: PrivateKey? = nil, hosts: [String] = []) throws(HoldfastError) {
        let key = PrivateKey()
        if let authority { kin.withLock { $0.authorities = [authority.publicKey.fingerprint] } }
        do {
            let certificate = try Signer(authority: authority ?? key).certify(key.publicKey, as: .node(0), hosts: hosts)
            try settings.identity.replace(chain: [certificate.der], key: key.der)
        } catch {
            throw HoldfastError(.unavailable, "\(error)")
        }
    }

    /// The addresses that the configuration asks for. With port 0, a node first tries the port that the others know.
    private func asked(kept: Endpoint?) throws(HoldfastError) -> [Endpoint]? {
        guard let text = configuration.listen else { return nil }
        guard let asked = Endpoint(text) else {
            throw HoldfastError(.invalidArgument, "'\(text)' is not an address to listen on. Write HOST:PORT.")
        }
        guard asked.port == 0, let kept else { return [asked] }
        return [Endpoint(host: asked.host, port: kept.port), asked]
    }

    private func door(_ listener: Listener, host: String) -> Door {
        let bound = listener.endpoint
        let own = bound.isWildcard ? Endpoint(host: host, port: bound.port) : bound
        return Door(listener: listener, address: advertised ?? own)
    }

    /// Listens on the first of these addresses that is free. `mayJoin` says that the node could join whoever is there.
    private func bind(_ endpoints: [Endpoint], mayJoin: Bool = false) async throws(HoldfastError) -> Listener {
        for (place, endpoint) in endpoints.enumerated() {
            do throws(TransportError) {
                return try await Listener.bind(
                    endpoint, controlLoop: loops.request, bulkLoops: loops.bulk.all, clientLoop: loops.clients,
                    settings: settings,
                    admit: { self.admit($0, $1) })
            } catch {
                if case .addressInUse = error, place + 1 < endpoints.count { continue }
                if case .addressInUse = error, mayJoin {
                    throw HoldfastError(
                        .unavailable,
                        "\(endpoint) is in use. If a node runs there, add --join \(endpoint) to join its cluster. "
                            + "For a separate cluster, choose another port with --listen HOST:PORT.")
                }
                throw HoldfastError(.unavailable, "\(error)")
            }
        }
        throw HoldfastError(.invalidArgument, "This node was formatted without an address. Add --listen HOST:PORT.")
    }

    private func admit(_ hello: Hello, _ remote: Origin) -> Admission {
        if let member = inbox.member { return member.admit(hello, remote) }
        if let claim = Claim(hello) {
            if Claim.isProven(by: remote.chain, to: configuration.acquaintances) { heard.withLock { $0 = claim } }
            if Claim.isProven(by: remote.chain, to: kin.withLock { $0.authorities }) {
                kin.withLock { if $0.callers.count < Self.portsMax { $0.callers.insert(claim.caller) } }
            }
        }
        return .refuse(.unavailable, "The node is starting. Try again in a moment.")
    }
}
