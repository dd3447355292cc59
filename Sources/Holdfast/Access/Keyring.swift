internal import Certificates
internal import Logging
internal import ReplicaCore
internal import Storage
internal import Synchronization
internal import Transport

/// The keys of a running node, and the certificate that it shows on its connections.
///
/// Invariants:
/// 1. The node's key signs, and never takes part in TLS. Each TLS certificate has a new key that is only in memory.
/// 2. The node shows the newest authority that it has applied, also if its disk is full.
/// 3. A renewal counts only if the next start could repeat it: the key can be read, and the trust is on the disk.
final class Keyring: Sendable {
    /// What a certificate depends on, besides the time.
    private struct Content: Equatable {
        var chain: [[UInt8]]
        var hosts: [String]
        var otherSite: [[UInt8]]
    }

    private struct Work {
        var tls: TLSIdentity?
        var listeningHost: String?
        var shown: Content?
        var saved: Trust
        var state = ReplicatedState(members: Members(voters: []))
        /// While the clock is in this range of milliseconds, the certificate needs no renewal.
        var fresh: Range<UInt64> = 0..<0
    }

    /// What other threads read.
    private struct Facts {
        var keys: NodeKeys
        var endMilliseconds: UInt64 = 0
        var failure: String?
        var hosts: [String] = []
        /// The keys of the nodes that this node has found at their addresses.
        var met: [UInt64: PublicKey] = [:]
    }

    /// The first administrator's token, which works before the log names it. Nil at a node that joined.
    let firstToken: (id: String, secretHash: Digest)?
    private let files: KeyFiles
    private let formattedEndpoint: String?
    private let moreHosts: [String]
    private let lifetime: UInt64
    private let logger: Logger
    /// Held during work on the disk, so the control loop never takes it.
    private let work: Mutex<Work>
    private let facts: Mutex<Facts>

    /// A certificate begins this many seconds early, for HTTPS clients whose clocks are behind.
    private static let leadSeconds: Int64 = 3_600

    /// Reads the keys of a directory; blocks on the disk.
    init(_ directory: DataDirectory, _ configuration: NodeConfiguration, logger: Logger) throws {
        let identity = directory.identity
        let files = KeyFiles(directory.layout)
        let keys = try NodeKeys(node: identity.node, key: try files.readKey(), trust: try files.readTrust())
        firstToken = try files.readSecrets().firstToken
        formattedEndpoint = identity.members.first { $0.node == identity.node }?.endpoint
        moreHosts = configuration.certificateNames
        lifetime = UInt64(configuration.certificateMilliseconds)
        self.files = files
        self.logger = logger
        work = Mutex(Work(saved: keys.trust))
        facts = Mutex(Facts(keys: keys))
    }

    var keys: NodeKeys { facts.withLock { $0.keys } }
    /// The node's own key.
    var key: PrivateKey { keys.key }
    var trust: Trust { keys.trust }
    /// The present authority. New tokens name its fingerprint.
    var authority: PublicKey { keys.root.key }

    /// The certificates that lead from `key` to the authorities.
    var deputyChain: [[UInt8]] { trust.chain(of: keys.node) }

    /// How long the TLS certificate is still valid.
    var daysLeft: Double {
        max(0, Double(facts.withLock { $0.endMilliseconds }) - Double(WallClock.milliseconds)) / 86_400_000
    }

    /// The names and addresses in the TLS certificate.
    var hosts: [String] { facts.withLock { $0.hosts } }

    /// Why the last renewal failed, if so.
    var failure: String? { facts.withLock { $0.failure } }

    /// This node has found a node with this key at that node's address.
    func met(_ node: UInt64, with key: PublicKey) { facts.withLock { $0.met[node] = key } }
    func key(metAt node: UInt64) -> PublicKey? { facts.withLock { $0.met[node] } }

    // MARK: Renewal

    /// Makes the first certificate. Blocks on the disk.
    func show(on tls: TLSIdentity, host: String?, _ state: ReplicatedState) throws(HoldfastError) {
        work.withLock { ($0.tls, $0.listeningHost) = (tls, host) }
        take(state)
        if let failure, work.withLock({ $0.shown == nil }) { throw HoldfastError(.unavailable, failure) }
    }

    /// Whether `refresh` has something to do although nothing was applied.
    var isDue: Bool {
        failure != nil || work.withLockIfAvailable { !$0.fresh.contains(WallClock.milliseconds) } == true
    }

    /// Takes over what was applied. Blocks on the disk.
    func take(_ state: ReplicatedState) {
        work.withLock { $0.state = state }
        refresh()
    }

    /// Renews the certificate if that is due. Blocks on the disk.
    func refresh() {
        work.withLock { work in
            var failure: String?
            do {
                try refresh(&work, work.state)
            } catch {
                failure = HoldfastError(opening: error, at: files.key).message
            }
            facts.withLock { $0.failure = failure }
        }
    }

    private func refresh(_ work: inout Work, _ state: ReplicatedState) throws {
        var keys = self.keys
        let trust = keys.trust.updated(by: state.trust, at: keys.node)
        if trust != keys.trust {
            keys = try NodeKeys(node: keys.node, key: keys.key, trust: trust)
            facts.withLock { $0.keys = keys }
        }
        let named = [state.roster[keys.node]?.endpoint, formattedEndpoint].map { $0.flatMap { Endpoint($0)?.host } }
        let hosts = (named + [work.listeningHost]).compactMap { $0 } + ["localhost", "127.0.0.1", "::1"] + moreHosts
        let content = Content(
            chain: trust.chain(of: keys.node), hosts: Set(hosts).sorted(), otherSite: state.site.trust.certificates)
        // Keeps (2).
        if content != work.shown { try issue(content, keys, &work) }
        if !work.fresh.contains(WallClock.milliseconds) {
            guard try files.readKey().publicKey == keys.key.publicKey else { throw KeyFiles.damaged(files.key) }
            try issue(content, keys, &work)
            logger.info("This node has renewed its certificate.")
        }
        if trust != work.saved {
            try files.write(trust, pem: keys.root.pem)
            work.saved = trust
        }
    }

    private func issue(_ content: Content, _ keys: NodeKeys, _ work: inout Work) throws {
        let (now, key) = (WallClock.milliseconds, PrivateKey())
        // If the clock jumps back, clients must not find the new certificate expired.
        let end = max(now + lifetime, facts.withLock { $0.endMilliseconds })
        let chain = try keys.chain(
            for: key.publicKey, as: .node(keys.node), hosts: content.hosts,
            validity: Int64(now / 1_000) - Self.leadSeconds...Int64(end / 1_000))
        // HTTPS clients stop at a certificate that has signed itself, so such a one must come last.
        let all = chain.dropLast() + content.otherSite + chain.suffix(1)
        // Only clients need the other site's signatures.
        try work.tls?.replace(chain: Array(all), dialled: chain, key: key.der)
        work.shown = content
        work.fresh = now..<now + UInt64.random(in: lifetime / 2...lifetime * 2 / 3)
        facts.withLock { ($0.endMilliseconds, $0.hosts) = (end, content.hosts) }
    }
}
