internal import Primitives
internal import Logging
internal import NIOCore
internal import RaftCore
internal import ReplicaCore
internal import Synchronization
internal import Transport

/// The other members of the cluster: a consensus link to each, on the control loop, and their request and bulk connections.
///
/// Each node sends on the connections that it dialled, and receives on those that it accepted. It listens to a
/// member once it has found the same disk at the member's address (`hasReached`).
///
/// Members come and go with the configuration that is applied here (`configure`). A node of a newer configuration may
/// dial before this node knows it. Then it needs a link too:
/// - A member asks the other members for that node's address.
/// - A node that waits to be added may not know any present member. So it dials the address that the other node states.
///   Such a *visitor* is dialled only while its own connection is open, and there are at most
///   `visitorsMax` of them.
///
/// A member that has moved is dialled at its new address before the configuration has that address (`follow`).
///
/// `@unchecked Sendable`: `remotes` is a Mutex; everything else is touched only on the control loop, after `init`.
final class Peers: @unchecked Sendable {
    private final class Peer {
        let endpoint: Endpoint
        let link: Link
        var standing: Standing
        /// The address that the configuration has, while the member is dialled at another one.
        var logged: Endpoint?
        /// What the other end of the link has proved at the last dial.
        let proof: Mutex<NodeKeys.Proof>.Box

        init(endpoint: Endpoint, link: Link, standing: Standing, proof: Mutex<NodeKeys.Proof>.Box) {
            self.endpoint = endpoint
            self.link = link
            self.standing = standing
            self.proof = proof
        }
    }

    /// Why this node believes that the other one is a member.
    private enum Standing {
        /// The configuration that is applied here says so.
        case configured
        /// Another member says so.
        case named
        /// Only the node itself says so.
        case visitor
    }

    /// These are for members that joined while this node was away, and that dial it before it knows them. A few at a
    /// time are enough.
    private static let visitorsMax = 16
    /// The longest pause between two dials of a member. A node with an empty disk relies on it: see `Claim`.
    static let dialPauseMillisecondsMax: Int64 = 500
    /// How long this node waits before it asks the members for new members again.
    private static let questionPause = TimeAmount.milliseconds(500)

    private var peers: [NodeID: Peer] = [:]
    private let remotes = Mutex<[NodeID: RemoteNode]>([:])
    let introduction: Introduction
    private let loops: ClientLoops
    private let id: NodeID
    private let loop: any EventLoop
    private let settings: TransportSettings
    private let logger: Logger
    private var isMember: Bool
    private var nextQuestion = NIODeadline.uptimeNanoseconds(0)
    private var isDirty: Set<NodeID> = []
    private var handler: (any LinkHandler)?
    /// Whether the links wait for `letGo`, because this node is not where it was before: see `Relocation`.
    private var isHeld: Bool
    /// The nodes that have a consensus connection to this one.
    private var callers: Set<NodeID> = []
    var witnesses = Witnesses()

    init(
        members: [NodeID: Endpoint], self id: NodeID, loops: ClientLoops, settings: TransportSettings,
        logger: Logger, introduction: Introduction
    ) {
        self.id = id
        self.logger = logger
        self.introduction = introduction
        self.loops = loops
        loop = loops.request
        self.settings = settings
        isMember = members[id] != nil
        isHeld = introduction.formerEndpoint.map { $0 != introduction.endpoint } ?? false
        for (node, endpoint) in members where node != id { add(node, endpoint, .configured) }
    }

    /// Request and bulk connections by node; from any thread.
    var nodes: [NodeID: RemoteNode] { remotes.withLock { $0 } }

    var probe: AddressProbe { AddressProbe(loop: loop, settings: settings) }

    /// Begins to dial, unless the links are held (on the control loop).
    func start(_ handler: any LinkHandler) {
        self.handler = handler
        if !isHeld { letGo() }
    }

    /// Lets links that were held dial (on the control loop).
    func letGo() {
        isHeld = false
        guard let handler else { return }
        for peer in peers.values { peer.link.start(handler) }
    }

    /// Closes the links, which then wait for `letGo` (on the control loop).
    func hold() {
        isHeld = true
        for (node, peer) in peers {
            drop(node)
            add(node, peer.logged ?? peer.endpoint, peer.standing)
        }
    }

    /// Closes every connection (on the control loop).
    func stop() {
        for node in Array(peers.keys) { drop(node) }
        handler = nil
    }

    // MARK: Who they are

    /// Dials an address once, and returns who answers there; from any thread.
    func visit(_ node: NodeID, at endpoint: Endpoint) async throws(TransportError) -> PeerIdentity {
        let channel = try await RequestChannel.dial(
            endpoint, purpose: .request, greeting: { [introduction] in introduction.greet(node, .request, $0) },
            on: loop, settings: settings, deadline: .seconds(2))
        defer { channel.close() }
        return channel.connection.peer
    }

    /// Connections to whichever other member is at an address; from any thread. The caller closes them.
    func anyMember(at endpoint: Endpoint) -> RemoteNode {
        RemoteNode(
            endpoint, loops: loops, settings: settings, check: { _ in nil },
            greeting: { [introduction, id] purpose, chain in
                guard introduction.rules.proof(in: chain).node != id else {
                    return .failure(.untrusted("This address leads to this node itself."))
                }
                return introduction.greet(0, purpose, chain)
            })
    }

    /// The configuration that is applied now: links are made and dropped accordingly. Nodes of a newer one stay unless they were removed.
    func configure(_ members: [NodeID: Endpoint], removed: Set<NodeID>) {
        isMember = members[id] != nil
        for (node, peer) in peers {
            if let endpoint = members[node] {
                if endpoint == peer.endpoint {
                    (peer.standing, peer.logged) = (.configured, nil)
                } else if endpoint != peer.logged {
                    drop(node)
                }
            } else if peer.standing == .configured || removed.contains(node) {
                drop(node)
            }
        }
        for (node, endpoint) in members where node != id && peers[node] == nil {
            add(node, endpoint, .configured)
        }
    }

    /// Dials a member at another address, until the configuration changes its address or a dial fails. Returns false, and
    /// does nothing, while the member is connected at its present address.
    @discardableResult
    func follow(_ node: NodeID, to endpoint: Endpoint) -> Bool {
        guard let peer = peers[node] else { return false }
        guard peer.endpoint != endpoint else { return true }
        guard !peer.link.isUp else { return false }
        let logged = peer.logged ?? peer.endpoint
        drop(node)
        add(node, endpoint, peer.standing)
        peers[node]?.logged = logged == endpoint ? nil : logged
        return true
    }

    /// A dial has failed. A member that is still at a new address says so again.
    fileprivate func missed(_ node: NodeID) {
        if let logged = peers[node]?.logged { follow(node, to: logged) }
    }

    /// Notes which process a link leads to; nil for none.
    fileprivate func reached(_ node: NodeID, _ peer: PeerIdentity?) {
        if peer != nil { witnesses.expect(node) }
        introduction.rules.state.update {
            if peer == nil, $0.reached[node] != nil { $0.lostAt[node] = .now() }
            $0.reached[node] = peer?.endpoint
        }
    }

    /// The members that this node has reached, and that have not dialled it.
    var unaware: [NodeID] { connected.subtracting(callers).sorted() }

    /// The members that this node has reached, and that dial it too.
    var partners: [NodeID] { connected.intersection(callers).sorted() }

    /// Whether the link to a member leads to another process than this one, which has a copy of its directory.
    func hasReachedTwin(of peer: PeerIdentity) -> Bool {
        guard let reached = peers[peer.nodeID]?.link.connection?.peer else { return false }
        return reached.incarnation == peer.incarnation && reached.endpoint != peer.endpoint
    }

    /// The node has dialled this one, so it is running. This node dials it at once instead of waiting.
    func heard(on accepted: Connection) {
        let peer = accepted.peer
        let node = peer.nodeID
        callers.insert(node)
        if let known = peers[node] {
            // Each process has its own certificate. With another one, the link may lead to a process that has ended.
            let isSame = known.link.connection?.peerChain.first == accepted.peerChain.first
            return isSame ? () : known.link.makeSure()
        }
        guard node != id else { return }
        guard !isMember else { return askWhoJoined() }
        guard let endpoint = Endpoint(peer.endpoint), endpoint.port > 0 else { return }
        let visitors = peers.filter { $0.value.standing == .visitor }
        if visitors.count >= Self.visitorsMax {
            // A visitor that could not be reached makes room.
            guard let silent = visitors.first(where: { !$0.value.link.isUp })?.key else { return }
            drop(silent)
        }
        logger.info(
            "This node met a member that it did not know yet.",
            metadata: ["node": "\(node)", "endpoint": "\(endpoint)"])
        add(node, endpoint, .visitor)
    }

    /// Asks all known members for members that joined meanwhile.
    private func askWhoJoined() {
        guard NIODeadline.now() >= nextQuestion else { return }
        nextQuestion = .now() + Self.questionPause
        for member in nodes.values {
            Task { [weak self] in
                guard let named = await Self.members(as: member), let self else { return }
                loop.execute { self.named(named) }
            }
        }
    }

    /// The members and their addresses according to another member; nil if it does not answer.
    private static func members(as member: RemoteNode) async -> [MemberAddress]? {
        do {
            return try await member.call(ClusterRequests.members, Nothing(), deadline: .now() + .seconds(1)).addresses
        } catch {
            return nil
        }
    }

    /// Another member has named the members that it knows.
    private func named(_ members: [MemberAddress]) {
        for member in members where member.node != id && peers[member.node] == nil {
            guard handler != nil, let endpoint = Endpoint(member.endpoint), endpoint.port > 0,
                peers.values.count(where: { $0.standing == .named }) < Self.visitorsMax
            else { continue }
            logger.info(
                "This node learned the address of a new member.",
                metadata: ["node": "\(member.node)", "endpoint": "\(endpoint)"])
            add(member.node, endpoint, .named)
        }
    }

    /// The node's last consensus connection to this one has ended. If it was a visitor, it is forgotten.
    func left(_ node: NodeID) {
        callers.remove(node)
        if peers[node]?.standing == .visitor { drop(node) }
    }

    /// Whether the link to a member is up, and leads to the same disk. Only then is its disk pinned, and can it be answered.
    func hasReached(_ peer: PeerIdentity) -> Bool {
        guard let link = peers[peer.nodeID]?.link, link.isUp else { return false }
        return link.connection?.peer.incarnation == peer.incarnation
    }

    /// What the process at a member's address has proved at the last dial.
    func proof(at node: NodeID) -> NodeKeys.Proof { peers[node]?.proof.mutex.withLock { $0 } ?? .nothing }

    /// The cluster's feature version has risen. Connections to nodes that do not know it are closed, and refused
    /// afterwards.
    func drop(olderThan version: UInt32) {
        for peer in peers.values {
            guard let connection = peer.link.connection, connection.peer.featureVersion < version else { continue }
            connection.close(
                .local(
                    "the node knows feature version \(connection.peer.featureVersion), and the cluster uses "
                        + "\(version)"))
        }
    }

    private func add(_ node: NodeID, _ endpoint: Endpoint, _ standing: Standing) {
        let introduction = introduction
        let proof = Mutex<NodeKeys.Proof>.Box(.nothing)
        let link = Link(
            to: endpoint, purpose: .consensus, on: loop, settings: settings,
            backoff: RetryPause(
                .milliseconds(TransportLimits.backoffMillisecondsMin) ... .milliseconds(Self.dialPauseMillisecondsMax)),
            greeting: { chain in
                // The hello has no secret, and a node that has lost its disk must hear it: see `Claim`.
                proof.mutex.withLock { $0 = introduction.rules.proof(in: chain) }
                return .success(introduction.hello(.consensus, to: node))
            })
        peers[node] = Peer(endpoint: endpoint, link: link, standing: standing, proof: proof)
        let remote = RemoteNode(
            endpoint, loops: loops, settings: settings,
            check: { introduction.rules.check(node, $0).map { .refused(.otherIncarnation, $0.message) } },
            greeting: { introduction.greet(node, $0, $1) })
        remotes.withLock { $0[node] = remote }
        if let handler, !isHeld { link.start(handler) }
    }

    private func drop(_ node: NodeID) {
        isDirty.remove(node)
        reached(node, nil)
        peers.removeValue(forKey: node)?.link.close()
        remotes.withLock { $0.removeValue(forKey: node) }?.close()
    }

    // MARK: Messages

    func send(_ message: Message) -> Bool {
        guard let link = peers[message.to]?.link, link.isUp else { return false }
        isDirty.insert(message.to)
        return link.send(FrameKind.consensus.rawValue, id: 0) { ConsensusCodec.encode(message, into: &$0) }
    }

    /// Tells every member how far logs may be compacted.
    func sendLogFloor(_ index: LogIndex) {
        for peer in peers.values where peer.link.isUp {
            peer.link.send(FrameKind.logFloor.rawValue, id: 0) { $0.writeInteger(index, endianness: .little) }
            peer.link.flush()
        }
    }

    /// Tells a member what this node remembers, if the member is connected. The message leaves at the end of the turn.
    func send(_ message: MemoryMessage, to node: NodeID) {
        guard let link = peers[node]?.link, link.isUp else { return }
        isDirty.insert(node)
        link.send(FrameKind.memory.rawValue, id: 0) { message.encode(into: &$0) }
    }

    /// The members and visitors that this node has a link to.
    var linked: [NodeID] { peers.keys.sorted() }

    /// Tells a leader that the state snapshot it offered will not be installed.
    func sendSnapshotRefusal(_ refusal: SnapshotRefusal, to node: NodeID) {
        guard let link = peers[node]?.link, link.isUp else { return }
        link.send(FrameKind.snapshotRefused.rawValue, id: 0) { refusal.encode(into: &$0) }
        link.flush()
    }

    func flush() {
        for node in isDirty { peers[node]?.link.flush() }
        isDirty.removeAll(keepingCapacity: true)
    }

    /// The nodes that messages can reach now.
    var connected: Set<NodeID> { Set(peers.filter { $0.value.link.isUp }.keys) }

    func endpoint(of node: NodeID) -> String? { peers[node].map { "\($0.endpoint)" } }

    /// The member that a link leads to.
    func node(of link: Link) -> NodeID? { peers.first { $0.value.link === link }?.key }
}

/// What the consensus links tell the replica.
final class PeerEvents: LinkHandler {
    private let replica: Replica
    private let recollection: Recollection
    private let peers: Peers
    private let versions: PeerVersions
    private let logger: Logger
    private let members: () -> Members
    private let onUp: (NodeID) -> Void
    private let onRefusal: (NodeID, RefusalCode, String, _ isNews: Bool) -> Void
    private let onDismissal: (RefusalCode, String) -> Void
    private var refusals = Refusals()
    private var dismissals = Dismissals()

    /// - Parameters:
    ///   - onRefusal: a peer refuses this node.
    ///   - onDismissal: most of the other voters refuse this node for the same reason.
    init(
        replica: Replica, recollection: Recollection, peers: Peers, versions: PeerVersions, logger: Logger,
        members: @escaping () -> Members,
        onUp: @escaping (NodeID) -> Void, onRefusal: @escaping (NodeID, RefusalCode, String, _ isNews: Bool) -> Void,
        onDismissal: @escaping (RefusalCode, String) -> Void
    ) {
        self.replica = replica
        self.recollection = recollection
        self.peers = peers
        self.versions = versions
        self.logger = logger
        self.members = members
        self.onUp = onUp
        self.onRefusal = onRefusal
        self.onDismissal = onDismissal
    }

    func linkUp(_ link: Link, _ connection: Connection) {
        guard let node = peers.node(of: link) else { return }
        if let refusal = peers.introduction.rules.check(node, connection.peer, with: peers.proof(at: node)) {
            logger.log(
                level: refusals.isNews(node, refusal.message, now: .now()) ? .error : .debug,
                "This node refused another node.",
                metadata: ["node": "\(node)", "reason": "\(refusal.message)"])
            return connection.close(.local(refusal.message))
        }
        peers.reached(node, connection.peer)
        dismissals.admitted(by: node)
        recollection.connected(node)
        versions.connected(node, connection)
        logger.info(
            "This node is connected to node \(node).", metadata: ["features": "\(connection.peer.featureVersion)"])
        onUp(node)
    }

    func linkDown(_ link: Link, _ reason: CloseReason) {
        guard let node = peers.node(of: link) else { return }
        peers.reached(node, nil)
        versions.disconnected(node)
        recollection.missed(node)
        logger.info("This node lost the connection to node \(node).", metadata: ["reason": "\(reason)"])
        replica.take(.unreachable(node, isGone: false))
    }

    func linkFailed(_ link: Link, _ error: TransportError) {
        guard let node = peers.node(of: link) else { return }
        // One that is about to let this node in can still tell what it remembers of it.
        if case .refused(let code, _) = error, peers.proof(at: node).node == node,
            code == .unavailable || code == .overloaded
        {
        } else {
            recollection.missed(node)
        }
        switch error {
        case .refused(let code, let sentence): refused(by: node, code, sentence)
        case .connectionRefused: replica.take(.unreachable(node, isGone: true))
        default: replica.take(.unreachable(node, isGone: false))
        }
        peers.missed(node)
    }

    private func refused(by node: NodeID, _ code: RefusalCode, _ sentence: String) {
        // A stranger at the member's address must not choose the advice in the log, and has no say.
        let proof = peers.proof(at: node)
        let sentence = proof == .nothing && code != .unavailable ? AdmissionRules.unproven : sentence
        onRefusal(node, code, sentence, refusals.isNews(node, sentence, now: .now()))
        // A member may not have noticed yet that the machine at the old address is gone.
        guard proof.node == node, code != .runsElsewhere || !replica.state.now.isMoving else { return }
        if code == .runsElsewhere { peers.witnesses.expect(node) }
        if dismissals.refused(by: node, code, of: replica.raft.id, members: members()) { onDismissal(code, sentence) }
    }

    func received(_ link: Link, _ header: FrameHeader, _ payload: ByteBuffer) {
        // Peers answer on their own connections; nothing is expected here.
        logger.debug("Another node sent a message on the wrong connection.", metadata: ["kind": "\(header.kind)"])
    }
}

/// Which of the other voters refuse this node.
///
/// One of them may be wrong, or may lie. So a node believes that it was
/// removed only when most of the other voters say so.
struct Dismissals {
    private var words: [NodeID: RefusalCode] = [:]

    /// A peer has refused this node. Returns true once most of the other voters have done so for the same reason.
    mutating func refused(by node: NodeID, _ code: RefusalCode, of own: NodeID, members: Members) -> Bool {
        let others = Set(members.voters + members.outgoingVoters).subtracting([own])
        guard others.contains(node) else { return false }
        words[node] = code
        return others.count(where: { words[$0] == code }) > others.count / 2
    }

    /// A peer has let this node in.
    mutating func admitted(by node: NodeID) { words[node] = nil }
}

/// Which refusals between two nodes are worth a line: a peer that refuses says so at every dial, for as long as it takes.
struct Refusals {
    private var said: [NodeID: (sentence: String, at: NIODeadline)] = [:]

    private static let pause = TimeAmount.minutes(1)
    private static let nodesMax = 1_024

    /// Whether this was not said within the last minute.
    mutating func isNews(_ node: NodeID, _ sentence: String, now: NIODeadline) -> Bool {
        if let last = said[node], last.sentence == sentence, now - last.at < Self.pause { return false }
        // This node may dial any stranger for a while, and each of them may refuse it. So the table needs a limit.
        if said.count >= Self.nodesMax { said.removeAll() }
        said[node] = (sentence, now)
        return true
    }
}
