public import Holdfast
public import Logging

/// Lets programs that know the Hugging Face Hub, S3 or an OCI registry use the models of a store.
///
/// ```swift
/// let options = Gateway.Options(directory: "/var/cache/gateway")
/// let gateway = Gateway(store: store, options: options, logger: logger)
/// let server = try await WebServer.listen(on: "127.0.0.1:7080", logger: logger) { await gateway.answer($0) }
/// ```
///
/// A request needs a Holdfast token, and has that token's rights. Credentials for other services are ignored. One gateway
/// answers many requests at the same time, from any task. Browsers find a read-only console at `/console`, and
/// Prometheus its metrics at `/metrics`.
public struct Gateway: Sendable {
    /// How a gateway works.
    public struct Options: Sendable {
        /// A directory for this gateway alone. It keeps uploads there until their commit, and files while they are fetched.
        public var directory: String
        /// The models that a caller without a token may read, as far as the store itself may: names, or patterns such
        /// as `public/*`. If there are any, the gateway is `isOnLoopback`.
        public var anonymousModels: [String]
        /// Whether the gateway refuses a request whose `Host` is no loopback address.
        public var isOnLoopback = false
        /// Where the gateway fetches models that nobody has pushed; nil for nowhere.
        public var upstream: Upstream?

        /// Options with these values.
        public init(directory: String, anonymousModels: [String] = [], upstream: Upstream? = nil) {
            self.directory = directory
            self.anonymousModels = anonymousModels
            self.upstream = upstream
        }
    }

    private let store: Store
    private let opened: NamePatterns
    private let isOnLoopback: Bool
    private let logger: Logger
    private let metrics = GatewayMetrics()
    private let hub: HubDoor
    private let s3: S3Door
    private let oci: OCIDoor
    private let console: ConsoleDoor

    /// Makes a gateway. It touches neither the store nor the directory before the first request.
    public init(store: Store, options: Options, logger: Logger) {
        (self.store, opened, self.logger) = (store, NamePatterns(options.anonymousModels), logger)
        isOnLoopback = options.isOnLoopback || !opened.isEmpty
        let (catalog, directory) = (Catalog(), options.directory)
        hub = HubDoor(
            catalog: catalog, uploads: HubUploads(directory: directory),
            pullThrough: PullThrough(
                store: store, upstream: options.upstream, directory: directory, catalog: catalog, metrics: metrics,
                logger: logger),
            dataSets: options.upstream.map { DataSets(upstream: $0.anonymous, catalog: catalog) })
        s3 = S3Door(catalog: catalog)
        oci = OCIDoor(catalog: catalog)
        console = ConsoleDoor(catalog: catalog)
    }

    /// Answers one request. A failure becomes a status, and an outage is a 5xx status within nine seconds.
    public func answer(_ request: WebRequest) async -> WebResponse {
        if let answer = await store.answerProbe(request) { return answer }
        let visit: Visit
        do {
            visit = try Visit(request, store: store, opened: opened, isOnLoopback: isOnLoopback, logger: logger)
        } catch {
            return Refusal(error).hubResponse
        }
        if visit.path == ["metrics"] { return await metrics.answer(visit, upstream: hub.pullThrough.upstream) }
        if ConsoleDoor.takes(visit) { return metrics.counting(await console.answer(visit), at: "console") }
        // A model may be called `models` or `v2`, so its downloads are picked out first.
        if HubAddress(download: visit.path) == nil {
            if S3Door.takes(visit) { return metrics.counting(await s3.answer(visit), at: "s3") }
            if OCIDoor.takes(visit) { return metrics.counting(await oci.answer(visit), at: "oci") }
        }
        return metrics.counting(await hub.answer(visit), at: "hub")
    }
}
