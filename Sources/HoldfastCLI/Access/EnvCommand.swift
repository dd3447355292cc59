internal import ArgumentParser
internal import Foundation
internal import Holdfast

/// `holdfast env [hub|s3]`.
struct EnvCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "env",
        abstract: "Print the variables that point other programs at a node.",
        discussion: """
            Clients of the Hugging Face Hub and of S3 then use this cluster, with your token. The S3 variables also \
            redirect programs that use your real S3, so name only the API that you need. The variables name one node. \
            If programs must survive a failure of that node, use 'holdfast gateway'.

            Example:
              eval "$(holdfast env hub)"
            """)

    enum Clients: String, ExpressibleByArgument, CaseIterable {
        case hub, s3
    }

    @Argument(help: "Print only the variables for this API.")
    var clients: Clients?
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func run() async throws {
        guard case .endpoints = try global.place() else {
            throw Failure.usage(
                "The variables need a node's address and a token, and a directory has neither. Name a cluster with "
                    + "--endpoint, or serve the directory with: holdfast gateway --help")
        }
        let (settings, endpoint) = try await global.withStore {
            (try await $0.doorSettings(withKeys: clients != .hub), $0.answeringEndpoint)
        }
        let named = try global.tokens()
        guard let endpoint,
            let token = try (named.isEmpty ? Token.find() : named).first(where: { $0.id == settings.tokenID })
        else { throw HoldfastError(.incompatible, "The node does not say who you are. Check the address.") }

        var variables: [(name: String, value: String)] = []
        if clients != .s3 { variables += [("HF_ENDPOINT", "https://\(endpoint)"), ("HF_TOKEN", token.hubText)] }
        if clients != .hub {
            variables += [
                ("AWS_ENDPOINT_URL", "https://\(endpoint)"), ("AWS_ACCESS_KEY_ID", settings.keys.accessKey),
                ("AWS_SECRET_ACCESS_KEY", settings.keys.secretKey), ("AWS_REGION", "us-east-1"),
                ("RUNAI_STREAMER_S3_USE_VIRTUAL_ADDRESSING", "0"),
            ]
        }
        let bundles =
            ["SSL_CERT_FILE"] + (clients == .s3 ? [] : ["REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE"])
            + (clients == .hub ? [] : ["AWS_CA_BUNDLE"])
        let bundle = AuthorityBundle(certificate: settings.certificate, authorities: settings.authorities)
        variables += try bundles.map { ($0, try bundle.file(for: $0)) }

        Self.warnIfUnnamed(endpoint, among: settings.hosts)
        if global.json { return StandardOutput.json(["variables": Dictionary(uniqueKeysWithValues: variables)]) }
        StandardOutput.bytes(Array(variables.map { "export \($0.name)=\(Shell.word($0.value))\n" }.joined().utf8))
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
