internal import Certificates
internal import ReplicaCore
internal import Storage

/// A node's private key together with one version of the cluster's `Trust`: everything that it needs to sign, and to
/// judge the certificates of others.
struct NodeKeys: Sendable {
    let node: UInt64
    let key: PrivateKey
    let trust: Trust
    /// The certificate of the present authority.
    let root: Certificate
    /// The fingerprints of the present authority and the earlier ones.
    let authorities: Set<Digest>
    private let signer: Signer

    /// Throws unless the certificates lead from this key to the authority.
    init(node: UInt64, key: PrivateKey, trust: Trust) throws(HoldfastError) {
        guard let root = Certificate(der: trust.root), let chain = CertificateChain(trust.chain(of: node)),
            chain.first.key == key.publicKey, chain.first.role == .deputy(node),
            chain.path(to: root.key.fingerprint) != nil
        else {
            throw HoldfastError(
                .corrupted, "The cluster's certificates do not fit the key of node \(node). Replace this node.")
        }
        (self.node, self.key, self.trust, self.root) = (node, key, trust, root)
        authorities = Set(chain.others.filter { $0.role == .authority }.map(\.key.fingerprint))
        signer = Signer(key, as: chain.first)
    }

    /// New keys for a first member.
    init(founding node: UInt64, authority: PrivateKey, isShared: Bool = false) throws(HoldfastError) {
        let (key, signer) = (PrivateKey(), Signer(authority: authority))
        let trust = Trust(
            root: try signer.sign(authority.publicKey, as: .authority), isShared: isShared,
            founder: try signer.deputy(node, key.publicKey, signer: 0))
        try self.init(node: node, key: key, trust: trust)
    }

    /// Gives a new directory the keys of a first member, and the first administrator's token.
    ///
    /// - Parameter shared: nil for a node that begins alone.
    static func found(_ layout: DataLayout, as node: UInt64, shared: FoundingSecret? = nil) throws(DirectoryError) {
        let secret = shared ?? FoundingSecret()
        let keys: NodeKeys
        do {
            keys = try NodeKeys(founding: node, authority: secret.authority, isShared: shared != nil)
        } catch {
            throw DirectoryError(.inputOutput, error.message)
        }
        try keys.write(to: layout, firstToken: secret.administratorToken)
    }

    /// Gives a restored directory its keys. With a secret, empty nodes can join it.
    static func found(_ layout: DataLayout, as node: UInt64, restoredWith secret: FoundingSecret?)
        throws(DirectoryError)
    {
        guard let secret else { return try found(layout, as: node) }
        let keys: NodeKeys
        do {
            keys = try NodeKeys(founding: node, authority: secret.authority).leavingSecret(version: 0)
        } catch {
            throw DirectoryError(.inputOutput, error.message)
        }
        try keys.write(to: layout, firstToken: secret.administratorToken)
    }

    /// The keys under a new authority, for a node that a restore or a recovery has left alone. Under the secret's
    /// authority it would look like a waiting first member, and empty nodes would start an empty cluster beside it.
    func leavingSecret(version: UInt64) throws(HoldfastError) -> NodeKeys {
        var next = try succeeding(in: ReplicatedState(members: Members(voters: [node])))
        next.version = version
        return try NodeKeys(node: node, key: key, trust: next)
    }

    /// Writes the keys into a directory that is being formatted.
    func write(to layout: DataLayout, firstToken: Token? = nil) throws(DirectoryError) {
        let files = KeyFiles(layout)
        try files.write(KeyFiles.Secrets(key: key.secret, firstToken: firstToken.map { ($0.id, $0.secretHash) }))
        try files.write(trust, pem: root.pem)
        if let firstToken { try files.write(token: firstToken.text) }
    }

    // MARK: Signing

    /// Signs a key. Returns its certificate, and those that lead from there to the oldest authority.
    func chain(
        for subject: PublicKey, as role: Certificate.Role, hosts: [String] = [],
        validity: ClosedRange<Int64> = Signer.always
    ) throws(HoldfastError) -> [[UInt8]] {
        [try signer.sign(subject, as: role, hosts: hosts, validity: validity)] + trust.chain(of: node)
    }

    /// The trust with one more node's key.
    func admitting(_ other: UInt64, _ key: PublicKey, in state: ReplicatedState) throws(HoldfastError) -> Trust {
        let deputy = try signer.deputy(other, key, signer: node)
        var next = trust
        do {
            try next.admit(deputy, in: state)
        } catch {
            throw HoldfastError(error)
        }
        return next
    }

    /// The trust under a new authority, which signs every node that was not removed. Nobody keeps its private key.
    func succeeding(in state: ReplicatedState) throws(HoldfastError) -> Trust {
        let key = PrivateKey()
        let authority = Signer(authority: key)
        var next = trust
        next.root = try authority.sign(key.publicKey, as: .authority)
        next.ancestry = Array(try chain(for: key.publicKey, as: .authority).prefix(Trust.ancestryMax))
        // A recovery of a store without entries records its removals at index 1.
        (next.madeAt, next.isShared, next.deputies) = (max(state.applied.index, state.roster.index), false, [])
        for var deputy in trust.deputies where state.roster[deputy.node]?.isRemoved != true {
            guard let key = PublicKey(der: deputy.key) else { continue }
            (deputy.certificate, deputy.signer) = (try authority.sign(key, as: .deputy(deputy.node)), 0)
            next.deputies.append(deputy)
        }
        return next
    }

    // MARK: Judging

    /// What the certificates of another node prove.
    enum Proof: Hashable {
        /// It has the key of this node.
        case node(UInt64, PublicKey)
        /// This cluster has signed its key at some time, but the key does not count. It may learn why it is refused.
        case outdated
        case nothing

        var node: UInt64? { if case .node(let node, _) = self { node } else { nil } }
    }

    /// Dates do not matter here, so neither a wrong clock nor a long pause keeps members apart.
    func proof(in certificates: [[UInt8]], _ roster: Roster) -> Proof {
        guard let first = certificates.first.flatMap(Certificate.init), case .node(let node) = first.role else {
            return .nothing
        }
        if let key = trust[node].flatMap({ PublicKey(der: $0.key) }), first.isSigned(by: key) {
            return roster[node]?.isRemoved == true ? .outdated : .node(node, key)
        }
        guard let chain = CertificateChain(certificates.prefix(Trust.chainMax)),
            let authority = chain.others.lazy.map(\.key.fingerprint).first(where: authorities.contains),
            let path = chain.path(to: authority), let deputy = path.dropFirst().first
        else { return .nothing }
        var signers: [UInt64] = []
        for certificate in path {
            guard case .deputy(let signer) = certificate.role else { continue }
            signers.append(signer)
            // A recorded key speaks for itself, also if the member that once signed it was removed since.
            if trust[signer]?.key == certificate.key.der { break }
        }
        guard authority == root.key.fingerprint, deputy.role == .deputy(node),
            trust.believes(signers, about: node, roster)
        else { return .outdated }
        return .node(node, deputy.key)
    }
}

extension Signer {
    fileprivate func sign(
        _ key: PublicKey, as role: Certificate.Role, hosts: [String] = [], validity: ClosedRange<Int64> = always
    ) throws(HoldfastError) -> [UInt8] {
        do {
            return try certify(key, as: role, hosts: hosts, validity: validity).der
        } catch {
            throw HoldfastError(.unavailable, "\(error)")
        }
    }

    fileprivate func deputy(_ node: UInt64, _ key: PublicKey, signer: UInt64) throws(HoldfastError) -> Trust.Deputy {
        Trust.Deputy(node: node, key: key.der, certificate: try sign(key, as: .deputy(node)), signer: signer)
    }
}

extension KeyFiles {
    func readKey() throws(DirectoryError) -> PrivateKey {
        guard let found = PrivateKey(secret: try readSecrets().key) else { throw Self.damaged(key) }
        return found
    }
}
