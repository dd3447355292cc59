internal import Primitives
internal import ArgumentParser
internal import Foundation
internal import Gateways
internal import Holdfast
internal import Logging

/// `holdfast gateway`: the Hub, S3 and OCI on loopback, for the programs of this machine.
struct GatewayCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "gateway",
        abstract: "Serve models locally through the Hugging Face, S3 and OCI APIs.",
        discussion: """
            A caller reads and writes with its own token. 'holdfast env --gateway 127.0.0.1:7080' points your \
            programs at the gateway, with your token. A request without a token gets 401, unless \
            --anonymous opens its model. The gateway keeps working when a node fails. Stop it with Ctrl-C or SIGTERM.

            With --upstream, the gateway fetches models of organisations that have pushed none, and caches them. Set \
            HOLDFAST_UPSTREAM_TOKEN for gated models, and --timeout for a mirror that is silent for over 7 s. \
            Reads of public data sets pass through. Uploads wait in TMPDIR, or else in /var/tmp. \
            /metrics has figures for Prometheus.

            Example:
              holdfast gateway --listen 127.0.0.1:7080
            """)

    @Option(help: ArgumentHelp("Where to listen, on loopback. Port 0 lets the system choose.", valueName: "host:port"))
    var listen = GatewayCommand.usualAddress
    @Option(
        help: ArgumentHelp(
            "Let every user of this machine read the models that match, such as 'public/*', without a token. ollama "
                + "needs that. Repeat it for more.", valueName: "pattern"))
    var anonymous: [String] = []
    @Option(help: ArgumentHelp("A hub to fetch from, such as https://huggingface.co.", valueName: "url"))
    var upstream: String?
    @Flag(inversion: .prefixedNo, help: Upstream.publicHelp)
    var upstreamPublic: Bool?
    @Option(
        help: ArgumentHelp(
            "Fetch only names that match, such as 'meta-llama/*'. An organisation that it spells out is fetched even "
                + "if it has pushed models. Repeat it for more.", valueName: "pattern"))
    var upstreamAllow: [String] = []
    @Option(
        help: ArgumentHelp(
            "Remember what a branch of the upstream names for so long (default: 60).", valueName: "seconds"))
    var upstreamRefresh: String?
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    static let usualAddress = "127.0.0.1:7080"
    /// How often the gateway asks the cluster something. A client learns no addresses in its first second, so the
    /// second question comes early.
    private static let contactPauses = (first: Duration.seconds(1), later: Duration.seconds(10))

    func run() async throws {
        let address = try Self.address(listen, portZero: true)
        let upstream = try makeUpstream()
        let opened = try Self.patterns(anonymous, of: "--anonymous", example: "public/*")
        let log = DaemonLog()
        defer {
            log.close()
            StandardError.waitsForReader = false
        }
        var logger = Logger(label: "holdfast") { _ in log.handler }
        logger.logLevel = try global.logger(default: .info).logLevel
        let place = try global.place()
        var configuration = try global.configuration(opening: place, creating: true)
        if let path = global.tokenFile {
            let first = configuration.tokens
            configuration.laterTokens = { try GlobalOptions.tokens(rereading: path) ?? first }
        }
        let scratch = try GatewayScratch(logger: logger)
        defer { scratch.remove() }
        var options = Gateway.Options(directory: scratch.path, anonymousModels: opened, upstream: upstream)
        options.isOnLoopback = true
        try await Interrupt.cancelling(within: .seconds(9)) { [configuration, logger, options] in
            let node = try await place.open(configuration, logger: logger)
            do {
                try await Self.serve(node, at: address, options, logger: logger)
                await node.stop()
            } catch {
                await node.stop()
                throw error
            }
        }
    }

    /// `HOST:PORT` of a gateway, from an address that may lack the port.
    static func address(_ text: String, portZero: Bool) throws(Failure) -> String {
        let host = text.trimmingPrefix("http://")
        return try Endpoint.check(
            host.contains(":") && !host.hasSuffix("]") ? text : text + ":7080", portZero: portZero)
    }

    private func makeUpstream() throws -> Upstream? {
        guard let url = upstream else {
            if upstreamAllow.isEmpty, upstreamRefresh == nil, upstreamPublic == nil { return nil }
            throw Failure.usage("--upstream-allow, --upstream-public and --upstream-refresh need --upstream URL.")
        }
        var upstream = try Upstream(url: url, isPublic: upstreamPublic, for: global)
        upstream.allowedNames = try Self.patterns(upstreamAllow, of: "--upstream-allow", example: "meta-llama/*")
        if let text = upstreamRefresh {
            guard let seconds = Units.secondsOrSpan(in: text), (0...1e9).contains(seconds) else {
                throw Failure.usage("--upstream-refresh takes a number of seconds, or a time such as 5m.")
            }
            upstream.refreshInterval = .seconds(seconds)
        }
        return upstream
    }

    /// The patterns of an option, each of whose values may be a list.
    private static func patterns(_ values: [String], of option: String, example: String) throws(Failure) -> [String] {
        let lists = values.map { $0.split { $0 == "," || $0.isWhitespace }.map(String.init) }
        func isPattern(_ text: String) -> Bool {
            text.utf8.allSatisfy { $0.isLetterOrDigit || "._-/*".utf8.contains($0) } && !text.hasSuffix("/")
        }
        // An empty variable in a script must not open the gateway to every name.
        guard lists.allSatisfy({ !$0.isEmpty && $0.allSatisfy(isPattern) }) else {
            throw .usage("\(option) takes a name or a pattern with '*', such as '\(example)'.")
        }
        return lists.flatMap { $0 }
    }

    /// Answers until the task is cancelled, or a local store fails.
    private static func serve(_ node: HoldfastNode, at address: String, _ options: Gateway.Options, logger: Logger)
        async throws(Failure)
    {
        let store = node.store
        let gateway = Gateway(store: store, options: options, logger: logger)
        let server: WebServer
        do {
            server = try await WebServer.listen(on: address, logger: logger) { await gateway.answer($0) }
        } catch {
            throw Failure(error, status: error.code == .invalidArgument ? nil : ExitStatus.failed)
        }
        let contact = Task { try await keepContact(with: store, logger: logger) }
        StandardOutput.unbroken("ready endpoint=\(server.endpoint)")
        let failure = await node.failure()
        contact.cancel()
        await server.stop()
        if let failure { throw Failure(failure, status: ExitStatus.failed) }
    }

    /// A client learns the addresses of the other nodes only after an answer. An idle gateway must know them too when
    /// its node is lost.
    private static func keepContact(with store: Store, logger: Logger) async throws {
        var (isFailing, pause) = (false, contactPauses.first)
        while true {
            do {
                _ = try await store.withTimeout(milliseconds: 5_000).ownToken()
                if isFailing { logger.info("The gateway reaches its store again.") }
                isFailing = false
            } catch {
                if !isFailing, !Task.isCancelled {
                    logger.warning("The gateway cannot use its store.", metadata: ["reason": "\(error.message)"])
                }
                isFailing = true
            }
            try await Task.sleep(for: pause)
            pause = contactPauses.later
        }
    }
}

extension Upstream {
    static var publicHelp: ArgumentHelp {
        "Let every token read the models that the hub gives without a token (default: only for https://huggingface.co)."
    }

    /// With the token of the environment, and the timeout that the user has named.
    init(url: String, isPublic: Bool?, for global: GlobalOptions) throws {
        let environment = ProcessInfo.processInfo.environment
        try self.init(url: url, token: environment["HOLDFAST_UPSTREAM_TOKEN"])
        if let isPublic { self.isPublic = isPublic }
        let isNamed = global.timeout != nil || !environment["HOLDFAST_TIMEOUT", default: ""].isEmpty
        if isNamed { timeout = .milliseconds(try global.timeoutMilliseconds()) }
    }
}

extension NodeConfiguration {
    /// Lets a member answer the Hub, S3 and OCI on its own port.
    mutating func addGateway(logger: Logger) {
        guard case .member(let directory) = kind else { return }
        webHandler = { store in
            let gateway = Gateway(store: store, options: .init(directory: directory + "/gateway"), logger: logger)
            return { await gateway.answer($0) }
        }
    }
}
