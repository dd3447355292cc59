internal import Logging
internal import NIOCore
internal import ReplicaCore
internal import Synchronization
internal import Transport

/// The connections of a node to the nodes of the other site: it asks them as a client does.
final class SiteConnections: Sendable {
    private struct Line {
        var endpoints: [String]
        var site: SiteID
        var router: Router
    }

    private let loops: ClientLoops
    private let settings: TransportSettings
    private let logger: Logger
    private let line = Mutex<Line?>(nil)
    private let patience = Mutex(ChunkPatience())

    init(loops: ClientLoops, settings: TransportSettings, logger: Logger) {
        self.loops = loops
        self.settings = settings
        self.logger = logger
    }

    /// A router to the nodes of the other site. It ignores other clusters that answer at their addresses.
    /// The one before is used as long as the nodes are the same, and closed otherwise.
    func router(to peer: SitePeer) throws(HoldfastError) -> Router {
        if let known = line.withLock({ $0 }), known.endpoints == peer.endpoints, known.site == peer.site {
            return known.router
        }
        let router = try newRouter(to: peer.endpoints, of: peer.site)
        let old = line.withLock { line in
            defer { line = Line(endpoints: peer.endpoints, site: peer.site, router: router) }
            return line
        }
        old?.router.close()
        return router
    }

    /// A router over these nodes, of whatever cluster they are if no site is named. The caller closes it.
    func newRouter(to endpoints: [String], of site: SiteID? = nil) throws(HoldfastError) -> Router {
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
                endpoint, loops: loops, settings: settings, check: { site == nil ? nil : history.refusal(of: $0) }
            ) { Hello(purpose: $0, identity: PeerIdentity(role: .client, featureVersion: FeatureVersion.known)) }
        }
        let history = ClientHistory(of: site)
        return Router(
            targets.map { make($0, history) }, learns: false, logger: logger, history: history, makeTarget: make)
    }

    /// Fetches one chunk from the other site, as a `LinkChunk`.
    func chunk(_ id: ChunkID, from router: Router) async throws(HoldfastError) -> ByteBuffer {
        let (begun, attempt) = (NIODeadline.now(), patience.withLock { $0.attempt })
        var bytes = 0
        defer { patience.withLock { $0.ended(after: .now() - begun, bytes: bytes) } }
        // There is time to ask a second node.
        let sent = try await router.send(
            .siteChunk, ByteBuffer(bytes: id.bytes), to: .any, deadline: begun + attempt * 2, attempt: attempt)
        bytes = sent.readableBytes
        return sent
    }

    /// Whether another cluster has answered at the addresses of the other site.
    func isReplaced(_ peer: SitePeer) -> Bool {
        line.withLock { line in line?.site == peer.site ? line?.router : nil }?.history.isReplaced ?? false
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
