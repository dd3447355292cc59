public import Holdfast
public import Logging

/// Lets programs that know the Hugging Face Hub, S3 or an OCI registry use the models of a store.
///
/// ```swift
/// let options = Gateway.Options(directory: "/var/cache/gateway", readsWithoutToken: true)
/// let gateway = Gateway(store: store, options: options, logger: logger)
/// let server = try await WebServer.listen(on: "127.0.0.1:7080", logger: logger) { await gateway.answer($0) }
/// ```
///
/// A request with a Holdfast token has that token's rights. Credentials for other services are ignored. One gateway
/// answers many requests at the same time, from any task. Browsers find a read-only console at `/console`.
public struct Gateway: Sendable {
    /// How a gateway works.
    public struct Options: Sendable {
        /// A directory for this gateway alone. It keeps uploads there until their commit, and files while they are fetched.
        public var directory: String
        /// Whether a caller without a token reads with the store's own rights. Use this only on loopback. The gateway
        /// then refuses a request whose `Host` names any other address.
        public var readsWithoutToken: Bool
        /// Where the gateway fetches models that nobody has pushed; nil for nowhere.
        public var upstream: Upstream?

        /// Options with these values.
        public init(directory: String, readsWithoutToken: Bool = false, upstream: Upstream? = nil) {
            self.directory = directory
            self.readsWithoutToken = readsWithoutToken
            self.upstream = upstream
        }
    }

    private let store: Store
    private let readsWithoutToken: Bool
    private let logger: Logger
    private let hub: HubDoor
    private let s3: S3Door
    private let oci: OCIDoor
    private let console: ConsoleDoor

    /// Makes a gateway. It touches neither the store nor the directory before the first request.
    public init(store: Store, options: Options, logger: Logger) {
        (self.store, readsWithoutToken, self.logger) = (store, options.readsWithoutToken, logger)
        let (catalog, directory) = (Catalog(), options.directory)
        hub = HubDoor(
            catalog: catalog, uploads: HubUploads(directory: directory, logger: logger),
            pullThrough: PullThrough(
                store: store, upstream: options.upstream, directory: directory, catalog: catalog, logger: logger),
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
            visit = try Visit(request, store: store, readsWithoutToken: readsWithoutToken, logger: logger)
        } catch {
            return Refusal(error).hubResponse
        }
        if ConsoleDoor.takes(visit) { return await console.answer(visit) }
        // A model may be called `models` or `v2`, so its downloads are picked out first.
        if HubAddress(download: visit.path) == nil {
            if S3Door.takes(visit) { return await s3.answer(visit) }
            if OCIDoor.takes(visit) { return await oci.answer(visit) }
        }
        return await hub.answer(visit)
    }
}
