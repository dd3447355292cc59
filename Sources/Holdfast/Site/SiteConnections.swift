internal import Certificates
internal import ChunkReplication
internal import Logging
internal import NIOCore
internal import ReplicaCore
internal import Synchronization
internal import Transport

/// The connections of a node to the nodes of the other site. It asks them as a client does, but shows its certificate
/// in place of a token.
final class SiteConnections: Sendable {
    private struct Line {
        var peer: SitePeer
        var router: Router
    }

    /// What a node is told whose certificates this site does not know.
    static let unknownNode =
        "This cluster does not know the caller as a node of its other site. To introduce two sites, begin at the "
        + "primary with: holdfast site enroll"

    /// Chunks that are not published yet must not keep the others waiting.
    let windows = (
        early: TransferWindow(chunks: ChunkLimits.peerChunks), due: TransferWindow(chunks: ChunkLimits.peerChunks)
    )
    private let state: MemberState
    private let loops: ClientLoops
    private let settings: TransportSettings
    private let logger: Logger
    private let line = Mutex<Line?>(nil)
    private let patience = Mutex(ChunkPatience())
    /// The addresses that the other site has last stated as its own.
    let stated = Mutex<[String]?>(nil)

    init(state: MemberState, loops: ClientLoops, settings: TransportSettings, logger: Logger) {
        self.state = state
        self.loops = loops
        self.settings = settings
        self.logger = logger
    }

    /// A router to the nodes of the other site. It says nothing to others who answer at their addresses.
    /// The one before is used as long as addresses and keys are the same, and closed otherwise.
    func router(to asked: SitePeer) throws(HoldfastError) -> Router {
        var old: Router?
        defer { old?.close() }
        return try line.withLock { line throws(HoldfastError) in
            // Long work remembers the peer of its start, which may have lost a member since.
            guard let peer = state.now.site.peer, peer.site == asked.site else {
                throw HoldfastError(.unavailable, "The other site has just changed. Try again.")
            }
            if let line, line.peer == peer { return line.router }
            let history = ClientHistory(of: peer.site)
            let router = try newRouter(to: peer.endpoints, in: history) { chain, endpoint in
                if let chain, peer.keys.include(chain) { return nil }
                history.metStranger()
                return .untrusted("The node at \(endpoint) has no certificate of the other site.")
            }
            old = line?.router
            line = Line(peer: peer, router: router)
            return router
        }
    }

    /// Whether a node of this site answers at one of its addresses. The node hears nothing but a TLS handshake.
    func reaches(_ peer: SitePeer) async -> Bool {
        let probe = AddressProbe(loop: loops.request, settings: settings)
        let (sights, seen) = AsyncStream<Bool>.makeStream()
        let endpoints = peer.endpoints.prefix(Limits.siteEndpointsMax)
        // A task group would wait for the addresses that do not answer.
        for address in endpoints {
            Task {
                let chain = await probe.look(at: address, patience: .seconds(2)).chain
                seen.yield(chain.flatMap { CertificateChain($0) }.map(peer.keys.include) ?? false)
            }
        }
        return await sights.prefix(endpoints.count).contains(true)
    }

    /// A router that shows an enrolment token, and only to the cluster that made it. The caller closes it.
    ///
    /// - Parameter site: the cluster that must answer; nil for any.
    func newRouter(to endpoints: [String], of site: SiteID?, with token: Token) throws(HoldfastError) -> Router {
        try newRouter(to: endpoints, in: ClientHistory(of: site), token: token.text) { chain, endpoint in
            if chain?.node != nil, chain?.path(to: token.authority) != nil { return nil }
            return .refused(
                .unauthenticated,
                "The cluster at \(endpoint) did not make this token, so it was not sent. Check --primary.")
        }
    }

    private func newRouter(
        to endpoints: [String], in history: ClientHistory, token: String = "",
        refusal: @escaping @Sendable (CertificateChain?, Endpoint) -> TransportError?
    ) throws(HoldfastError) -> Router {
        var targets: [Endpoint] = []
        for text in endpoints {
            guard let endpoint = Endpoint(text), endpoint.port > 0 else {
                throw HoldfastError(.invalidArgument, "'\(text)' is not an address. Write HOST:PORT.")
            }
            targets.append(endpoint)
        }
        guard !targets.isEmpty else {
            throw HoldfastError(.invalidArgument, "Name at least one node of the other site.")
        }
        let make: Router.MakeTarget = { [loops, settings] endpoint, history in
            RemoteNode(
                endpoint, loops: loops, settings: settings, check: { history.refusal(of: $0) },
                greeting: { purpose, chain in
                    if let refusal = refusal(CertificateChain(chain), endpoint) { return .failure(refusal) }
                    let identity = PeerIdentity(role: .client, featureVersion: FeatureVersion.known)
                    return .success(Hello(purpose: purpose, identity: identity, token: token))
                })
        }
        return Router(
            targets.map { make($0, history) }, learns: false, logger: logger, history: history, makeTarget: make)
    }

    /// The chunks of the other site that these resemble, as their pushes have said, and the lengths of these.
    func hints(for ids: [ChunkID], at router: Router) async throws(HoldfastError) -> NodeChunks.Hints {
        var (bases, lengths): NodeChunks.Hints = ([:], [:])
        for first in stride(from: 0, to: ids.count, by: PairQuestion.chunksMax) {
            let asked = Array(ids[first...].prefix(PairQuestion.chunksMax))
            let deadline = NIODeadline.now() + patience.withLock { $0.attempt }
            let list = try await router.call(BaseRequests.pairs, PairQuestion(chunks: asked), deadline: deadline)
            for pair in list.pairs where asked.contains(pair.chunk) { bases[pair.chunk] = pair.base }
            for (id, length) in zip(asked, list.lengths ?? []) { lengths[id] = length }
        }
        return (bases, lengths)
    }

    /// Fetches one chunk from the other site, and says how many bytes have crossed for it.
    ///
    /// - Parameter checks: uses `siteChunk`, for which the sender checks and repairs its copy.
    func chunk(_ id: ChunkID, base: ChunkID?, checks: Bool, from router: Router) async throws(HoldfastError) -> (
        WireChunk, Int
    ) {
        guard checks else {
            let get = PackedGet(chunk: ChunkGet(id: id), packs: true, base: base)
            let sent = try await send(.getPacked, get.encoded, over: router)
            return (WireChunk(answer: sent), sent.readableBytes)
        }
        let sent = try await send(.siteChunk, ByteBuffer(bytes: id.bytes), over: router)
        let raw = try await WorkThreads.models.run { () throws(HoldfastError) in try CheckedChunk.decode(sent) }
        return (WireChunk(raw: raw), sent.readableBytes)
    }

    private func send(_ kind: FrameKind, _ body: ByteBuffer, over router: Router) async throws(HoldfastError)
        -> ByteBuffer
    {
        let (begun, attempt) = (NIODeadline.now(), patience.withLock { $0.attempt })
        var bytes = 0
        defer { patience.withLock { $0.ended(after: .now() - begun, bytes: bytes) } }
        // There is time to ask a second node.
        let sent = try await router.send(kind, body, to: .any, deadline: begun + attempt * 2, attempt: attempt)
        bytes = sent.readableBytes
        return sent
    }

    /// Whether another cluster has answered at the addresses of the other site.
    func isReplaced(_ peer: SitePeer) -> Bool {
        line.withLock { line in line?.peer.site == peer.site ? line?.router : nil }?.history.isReplaced ?? false
    }

    /// Closes the connections.
    func close() {
        let old = line.withLock { line in
            defer { line = nil }
            return line
        }
        old?.router.close()
    }
}
