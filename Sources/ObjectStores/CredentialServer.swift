internal import Dialling
internal import Glibc
package import NIOCore
internal import NIOHTTP1
internal import Primitives
package import ReplicaCore

/// A server that hands out temporary credentials: AWS's Security Token Service (STS), or a container's endpoint.
///
/// It follows no redirect, and no error repeats a token or the server's message.
package struct CredentialServer: Sendable {
    package static let containerVariable = "AWS_CONTAINER_CREDENTIALS_FULL_URI"
    /// Besides loopback, AWS allows plain HTTP only to the agents of ECS and EKS.
    private static let agents = ["localhost", "::1", "169.254.170.2", "169.254.170.23", "fd00:ec2::23"]
    /// STS says that these errors of status 400 may pass.
    private static let passingCodes = ["IDPCommunicationError", "InvalidIdentityToken", "Throttling"]
    private static let patience = HTTPPatience(connecting: .seconds(5), silence: .seconds(5), progressBytesMin: 4 << 10)

    /// What messages call it.
    package let name: String
    private let origin: HTTPOrigin
    private let path: String
    private let route: Route
    private var region = ""

    /// The STS for a bucket. Only a bucket at AWS has one by default. Reads files, so it may block.
    package init(stsFor bucket: S3Address, in environment: S3Environment) throws(Refusal) {
        let region = environment.first("AWS_REGION", "AWS_DEFAULT_REGION")?.value ?? bucket.region
        let domain = S3Address.domain(of: region)
        var url = environment.endpoint(of: "STS")
        if url == nil, bucket.origin.host.hasSuffix("." + domain), !region.contains(where: "/.:?".contains) {
            url = ("AWS_REGION", "https://sts.\(region).\(domain)")
        }
        guard let url else {
            throw Refusal(.invalidArgument, "Holdfast knows no STS for \(bucket.origin). Set AWS_ENDPOINT_URL_STS.")
        }
        try self.init("The STS", url, beside: bucket, environment)
        self.region = region
    }

    /// A container's endpoint. Reads files, so it may block.
    package init(container url: String, for bucket: S3Address, in environment: S3Environment) throws(Refusal) {
        try self.init("The container's credential server", (Self.containerVariable, url), beside: bucket, environment)
        let isLoopback = origin.host.hasPrefix("127.") && (try? SocketAddress(ipAddress: origin.host, port: 0)) != nil
        guard origin.usesTLS || isLoopback || Self.agents.contains(origin.host) else {
            throw Refusal(
                .invalidArgument,
                "\(Self.containerVariable) must use https://, unless it names loopback or the agent of ECS or EKS.")
        }
    }

    private init(
        _ kind: String, _ url: (name: String, value: String), beside bucket: S3Address, _ environment: S3Environment
    ) throws(Refusal) {
        let text = url.value
        let end = text.dropFirst("https://".count).firstIndex { $0 == "/" || $0 == "?" } ?? text.endIndex
        guard let origin = HTTPOrigin(String(text[..<end])), text.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7f }) else {
            throw Refusal(.invalidArgument, "\(url.name) gives no valid URL. Write it like https://host:port/path.")
        }
        (name, self.origin) = ("\(kind) \(origin)", origin)
        path = (text[end...].first == "/" ? "" : "/") + text[end...]
        route = try Route(to: origin, trusting: origin == bucket.endpoint ? bucket.authorityPath : nil, in: environment)
    }

    /// The JSON of a container's endpoint.
    package func document(authorization: String?) async throws(Refusal) -> ByteBuffer {
        var headers = ["accept": "application/json"]
        headers["authorization"] = authorization
        return try await send(.GET, headers, body: "")
    }

    /// Calls an action of STS that gives credentials. A web identity needs no `signer`.
    package func assume(
        _ action: String, _ parameters: [String: String], signer: S3Credentials?
    ) async throws(Refusal) -> (credentials: S3Credentials, expiration: String) {
        let body = S3Signer.query(parameters.merging(["Action": action, "Version": "2011-06-15"]) { $1 })
        var headers = ["content-type": "application/x-www-form-urlencoded; charset=utf-8", "host": origin.authority]
        if let signer {
            try signer.requireFitForHeaders()
            headers = S3Signer(credentials: signer, region: region, service: "sts").sign(
                method: "POST", path: path, query: "", headers: headers, bodyHash: Array(body.utf8).sha256,
                seconds: time(nil))
        }
        let found = S3Document(try await send(.POST, headers, body: body))["Credentials"]
        func field(_ name: String) -> String? { found?[name].map { $0.text.filter { !$0.isWhitespace } } }
        guard let access = field("AccessKeyId"), let secret = field("SecretAccessKey"), let end = field("Expiration")
        else { throw Refusal(.unavailable, "\(name) has answered without credentials. Check its address.") }
        return (S3Credentials(accessKey: access, secretKey: secret, sessionToken: field("SessionToken")), end)
    }

    private func send(_ method: HTTPMethod, _ headers: [String: String], body: String) async throws(Refusal)
        -> ByteBuffer
    {
        var head = HTTPRequestHead(version: .http1_1, method: method, uri: path, headers: HTTPHeaders(Array(headers)))
        head.headers.replaceOrAdd(name: "host", value: origin.authority)
        head.headers.add(name: "user-agent", value: "holdfast")
        if method == .POST { head.headers.add(name: "content-length", value: String(body.utf8.count)) }
        let request = HTTPRequest(
            head: head, body: ByteBuffer(string: body), patience: Self.patience, answerBytesMax: 64 << 10)
        var pauses = [Duration.milliseconds(200), .seconds(1)][...]
        while true {
            let refusal: Refusal
            do throws(HTTPFailure) {
                let answer = try await HTTPClient().send(request, by: route)
                if answer.head.status == .ok { return answer.body }
                refusal = self.refusal(answer)
            } catch {
                refusal = self.refusal(error)
            }
            guard refusal.code == .unavailable, let pause = pauses.popFirst() else { throw refusal }
            guard (try? await Task.sleep(for: pause)) != nil else { throw .cancelled }
        }
    }

    private func refusal(_ answer: HTTPAnswer) -> Refusal {
        let (status, code) = (answer.head.status.code, S3Document(answer.body)["Code"]?.text ?? "")
        let detail = S3Trouble.detail(status: status, code: code)
        guard status >= 500 || status == 429 || Self.passingCodes.contains(code) else {
            return Refusal(.permissionDenied, "\(name) gives no credentials \(detail). Check the role and its token.")
        }
        return Refusal(.unavailable, "\(name) gives no credentials \(detail). Check the token, or try again later.")
    }

    private func refusal(_ failure: HTTPFailure) -> Refusal {
        let text =
            switch failure.cause {
            case .unreachable(let reason): "cannot be reached: \(reason). Check the address and the network."
            case .noTunnel(let status): "cannot be reached: the proxy answers \(status). Check HTTPS_PROXY."
            case .untrusted: "has no certificate that this machine trusts. Name its authority in AWS_CA_BUNDLE."
            case .cancelled, .silent, .broken, .tooLarge: "gives no usable answer. Check the server and the network."
            }
        return Refusal(.unavailable, "\(name) \(text)")
    }
}
