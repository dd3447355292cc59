internal import Certificates
internal import ReplicaCore
internal import Storage
internal import Synchronization
internal import Transport

/// The connections that nodes of other sites have to this node. A connection ends when its node loses the link.
final class SiteGate: Sendable {
    private struct Visitor {
        weak var connection: Connection?
        let who: Sender.Who
        /// The peer at the time when the certificates were judged.
        var peer: SitePeer?
    }

    private let visitors = Mutex<[Visitor]>([])

    fileprivate func add(_ connection: Connection, of who: Sender.Who, judgedBy peer: SitePeer?) {
        visitors.withLock { $0.append(Visitor(connection: connection, who: who, peer: peer)) }
    }

    /// Judges every connection again if the other site or its keys have changed since.
    func review(_ state: MemberState) {
        var lost: [Connection] = []
        visitors.withLock { visitors in
            let site = state.now.site
            visitors = visitors.compactMap { visitor in
                guard let connection = visitor.connection else { return nil }
                guard visitor.peer == site.peer || site.sender(with: connection.peerChain) == visitor.who else {
                    lost.append(connection)
                    return nil
                }
                return Visitor(connection: connection, who: visitor.who, peer: site.peer)
            }
        }
        for connection in lost { connection.close(.local("it is no node of the other site any more")) }
    }
}

extension Member {
    /// Judges a client that shows certificates and no token. It can become the other site, and nothing more.
    func admitSite(_ hello: Hello, _ remote: Origin, with welcome: Welcome) async -> Admission {
        // The caller may have been enrolled a moment ago, or removed while this node was off.
        await service.gate.catchUp()
        let record = state.now.site
        guard let who = record.sender(with: remote.chain) else {
            accessLog.refusedConnection(at: remote.address, SiteConnections.unknownNode)
            return .refuse(.unauthenticated, SiteConnections.unknownNode)
        }
        if let (code, sentence) = rules.refusal(of: hello) { return .refuse(code, sentence) }
        let admission = accept(Sender(who, address: remote.address), hello.purpose, with: welcome)
        guard case .accept(_, let holder, let makeHandler) = admission else { return admission }
        return .accept(welcome, for: holder) { [gate = site.gate, state] connection in
            gate.add(connection, of: who, judgedBy: record.peer)
            gate.review(state)
            return makeHandler(connection)
        }
    }
}

extension SiteRecord {
    /// What a node with these certificates is to this site; nil for a stranger.
    func sender(with certificates: [[UInt8]]) -> Sender.Who? {
        guard let peer, let chain = CertificateChain(certificates) else { return nil }
        if peer.keys.include(chain) { return .otherSite }
        return trust.replaced.contains { $0.keys.include(chain) } ? .replacedSite : nil
    }
}

extension SiteKeys {
    /// The keys of this node's own site.
    init(of state: ReplicatedState, _ keyring: Keyring) {
        let trust = state.trust ?? keyring.trust
        let isOver = trust.needsNewAuthority(in: state) || state.roster.records.contains { $0.removed > trust.madeAt }
        self.init(
            members: state.members.everyone.sorted().compactMap { trust[$0] }.map { SHA256.digest(of: $0.key) },
            authority: isOver ? nil : keyring.authority(of: trust)?.fingerprint)
    }

    /// Whether the node with these certificates belongs to the site. Dates do not matter, as between members.
    func include(_ chain: CertificateChain) -> Bool {
        guard chain.node != nil, let deputy = chain.others.first?.key else { return false }
        if members.contains(deputy.fingerprint) { return chain.first.isSigned(by: deputy) }
        return authority.flatMap { chain.path(to: $0) } != nil
    }
}

extension Keyring {
    /// Reads the certificate only if it is not the one in use: every poll asks for this.
    fileprivate func authority(of trust: Trust) -> PublicKey? {
        let root = keys.root
        return root.der == trust.root ? root.key : Certificate(der: trust.root)?.key
    }
}
