internal import ArgumentParser
internal import Foundation
internal import Holdfast

/// `holdfast env [hub|s3]`.
struct EnvCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "env",
        abstract: "Print the variables that point other programs at a node or a gateway.",
        discussion: """
            Clients of the Hugging Face Hub and of S3 then use this store, with your token. The S3 variables also \
            redirect programs that use your real S3, so name only the API that you need. The variables name one node. \
            If programs must survive a failure of that node, start 'holdfast gateway', and name it with --gateway.

            With --local, the variables name the gateway of that directory. The first call makes a token with the role \
            publisher, and keeps it in the directory.

            Example:
              eval "$(holdfast env hub)"
            """)

    enum Clients: String, ExpressibleByArgument, CaseIterable {
        case hub, s3
    }

    @Argument(help: "Print only the variables for this API.")
    var clients: Clients?
    @Option(
        help: ArgumentHelp(
            "Name this gateway, and no node (default with --local: 127.0.0.1:7080).", valueName: "host:port"))
    var gateway: String?
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func run() async throws {
        let place = try global.place()
        let gateway = try gatewayAddress(at: place)
        var owners: Token?
        let (settings, endpoint) = try await global.withStore { store in
            var caller = store
            if case .local(let directory) = place {
                let token = try await store.gatewayToken(in: directory)
                (owners, caller) = (token, try await store.acting(as: token))
            }
            return (try await caller.doorSettings(withKeys: clients != .hub), gateway ?? store.answeringEndpoint)
        }
        let named = try owners.map { [$0] } ?? global.tokens()
        guard let endpoint,
            let token = try (named.isEmpty ? Token.find() : named).first(where: { $0.id == settings.tokenID })
        else { throw HoldfastError(.incompatible, "The node does not say who you are. Check the address.") }

        let url = "\(gateway == nil ? "https" : "http")://\(endpoint)"
        var variables: [(name: String, value: String)] = []
        if clients != .s3 { variables += [("HF_ENDPOINT", url), ("HF_TOKEN", token.hubText)] }
        if clients != .hub {
            variables += [
                ("AWS_ENDPOINT_URL", url), ("AWS_ACCESS_KEY_ID", settings.keys.accessKey),
                ("AWS_SECRET_ACCESS_KEY", settings.keys.secretKey), ("AWS_REGION", "us-east-1"),
                ("RUNAI_STREAMER_S3_USE_VIRTUAL_ADDRESSING", "0"),
            ]
        }
        if gateway == nil {
            let bundles =
                ["SSL_CERT_FILE"] + (clients == .s3 ? [] : ["REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE"])
                + (clients == .hub ? [] : ["AWS_CA_BUNDLE"])
            let bundle = AuthorityBundle(certificate: settings.certificate, authorities: settings.authorities)
            variables += try bundles.map { ($0, try bundle.file(for: $0)) }
            Self.warnIfUnnamed(endpoint, among: settings.hosts)
        }
        if global.json { return StandardOutput.json(["variables": Dictionary(uniqueKeysWithValues: variables)]) }
        StandardOutput.bytes(Array(variables.map { "export \($0.name)=\(Shell.word($0.value))\n" }.joined().utf8))
    }

    /// Nil if the variables name a node.
    private func gatewayAddress(at place: Place) throws(Failure) -> String? {
        guard let gateway else {
            if case .local = place { return GatewayCommand.usualAddress }
            return nil
        }
        let address = try GatewayCommand.address(gateway, portZero: false)
        // The token travels without TLS.
        guard Endpoint.isLoopback(address), !gateway.hasPrefix("https://") else {
            throw .usage(
                "A gateway listens only on loopback, without TLS. Write for example: --gateway \(GatewayCommand.usualAddress)"
            )
        }
        return address
    }

    /// Holdfast's own clients know a node by its cluster's authority. Others also compare its name.
    private static func warnIfUnnamed(_ endpoint: String, among hosts: [String]) {
        let host = endpoint[..<(endpoint.lastIndex(of: ":") ?? endpoint.endIndex)].filter { !"[]".contains($0) }
            .lowercased()
        let forms = [host, "*" + host.drop { $0 != "." }]
        guard !hosts.contains(where: { forms.contains($0.lowercased()) }) else { return }
        StandardError.line(
            "WARNING: The node's certificate does not have the name \(host), so other programs will refuse it. "
                + "Start the node with --certificate-names \(host).")
    }
}
