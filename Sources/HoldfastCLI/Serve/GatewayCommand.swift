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
            Set HF_ENDPOINT or AWS_ENDPOINT_URL to http://127.0.0.1:7080. A request with a Holdfast token acts as \
            that token. Any other request, even from an unauthenticated client, may read whatever the gateway's token \
            may read. So every user of this machine has that access. The gateway keeps working when a node fails. Stop \
            it with Ctrl-C or SIGTERM.

            With --upstream, the gateway fetches models that nobody pushed, and keeps them in the store. Set \
            HOLDFAST_UPSTREAM_TOKEN for gated models. Uploads wait in TMPDIR, or else in /var/tmp.

            Example:
              holdfast gateway --listen 127.0.0.1:7080
            """)

    @Option(help: ArgumentHelp("Where to listen, on loopback. Port 0 lets the system choose.", valueName: "host:port"))
    var listen = "127.0.0.1:7080"
    @Option(help: ArgumentHelp("A hub to fetch from, such as https://huggingface.co.", valueName: "url"))
    var upstream: String?
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    /// How often the gateway asks the cluster something. A client learns no addresses in its first second, so the
    /// second question comes early.
    private static let contactPauses = (first: Duration.seconds(1), later: Duration.seconds(10))

    func run() async throws {
        let hasPort = listen.contains(":") && !listen.hasSuffix("]")
        let address = try Endpoint.check(hasPort ? listen : listen + ":7080", portZero: true)
        let token = ProcessInfo.processInfo.environment["HOLDFAST_UPSTREAM_TOKEN"].flatMap { $0.isEmpty ? nil : $0 }
        let upstream = try upstream.map { try Upstream(url: $0, token: token) }
        let log = DaemonLog()
        defer {
            log.close()
            StandardError.waitsForReader = false
        }
        var logger = Logger(label: "holdfast") { _ in log.handler }
        logger.logLevel = try global.logger(default: .info).logLevel
        let place = try global.place()
        let configuration = try global.configuration(opening: place, creating: true)
        let scratch = try GatewayScratch(logger: logger)
        defer { scratch.remove() }
        let options = Gateway.Options(directory: scratch.path, readsWithoutToken: true, upstream: upstream)
        try await Interrupt.cancelling(within: .seconds(9)) { [logger] in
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
