internal import Primitives
internal import Holdfast
internal import NIOCore
internal import NIOHTTP1

extension Limits {
    /// How far the clock of a client that signs may be from ours. S3 allows the same.
    static let clockSkewSeconds = 15 * 60
    /// How long a signed link may live. S3 allows the same.
    static let linkSecondsMax = 7 * 86_400
}

/// What a request says about its AWS signature, in its headers or in its query. Only a node can check the signature.
struct S3Claim: Sendable {
    /// Whose signature it claims to be. Empty if the request does not say.
    let accessKey: String
    private let algorithm: String
    private let scope: String
    private let signedHeaders: String
    private let signature: String
    private let isLink: Bool
    private let headers: HTTPHeaders
    private let query: Query

    private static let version4 = "AWS4-HMAC-SHA256"

    /// Nil for a request that is not signed.
    init?(headers: HTTPHeaders, query: Query) {
        let credential: String
        let words = headers.first(name: "authorization")?.split(separator: " ", maxSplits: 1) ?? []
        if let scheme = words.first, scheme == "AWS" || scheme.hasPrefix("AWS4-") {
            let rest = words.dropFirst().joined()
            let fields = rest.split { $0 == "," || $0 == " " }
            func field(_ name: String) -> String {
                fields.first { $0.hasPrefix(name + "=") }.map { String($0.dropFirst(name.count + 1)) } ?? ""
            }
            credential = scheme == "AWS" ? String(rest.prefix { $0 != ":" }) : field("Credential")
            (algorithm, isLink) = (String(scheme), false)
            (signedHeaders, signature) = (field("SignedHeaders"), field("Signature"))
        } else if let named = query["X-Amz-Credential"] ?? query["AWSAccessKeyId"] {
            credential = named
            (algorithm, isLink) = (query["X-Amz-Algorithm"] ?? "", true)
            (signedHeaders, signature) = (query["X-Amz-SignedHeaders"] ?? "", query["X-Amz-Signature"] ?? "")
        } else {
            return nil
        }
        accessKey = String(credential.prefix { $0 != "/" })
        scope = String(credential.drop { $0 != "/" }.dropFirst())
        (self.headers, self.query) = (headers, query)
    }

    /// What a node must check. Throws if the claim is malformed, or does not hold at the time `now`.
    ///
    /// - Parameter path: the decoded parts. Like S3, we encode them anew: clients sign `%40`, and some then send `@`.
    func signature(of method: HTTPMethod, path: [String], now: Int) throws -> S3Signature {
        guard algorithm == Self.version4 else {
            throw Refusal(
                .badRequest, code: "InvalidRequest",
                "Holdfast takes only Signature V4 (\(Self.version4)). In boto3, make the client with "
                    + "config=Config(signature_version='s3v4').")
        }
        let stamp = try checkedStamp(now: now)
        let parts = scope.split(separator: "/", omittingEmptySubsequences: false)
        guard parts.count == 4, parts[0] == stamp.prefix(8), parts[2] == "s3", parts[3] == "aws4_request" else {
            throw malformed("The credential must be KEY/\(stamp.prefix(8))/REGION/s3/aws4_request.")
        }
        let names = signedHeaders.split(separator: ";").map(String.init)
        guard names.contains("host"), Set(names).count == names.count, !signature.isEmpty else {
            throw malformed("The request needs a signature, and a list of signed headers that has 'host'.")
        }
        let parameters = query.items.filter { !isLink || $0.name != "X-Amz-Signature" }
            .map { ($0.name.percentEncoded(), $0.value.percentEncoded()) }.sorted(by: <)
        let values = names.map { name in
            let lines = headers[name].map { $0.split { $0 == " " || $0 == "\t" }.joined(separator: " ") }
            return "\(name):\(lines.joined(separator: ","))\n"
        }
        let unsaidBody = isLink ? query["X-Amz-Content-Sha256"] ?? "UNSIGNED-PAYLOAD" : ByteBuffer().sha256
        let lines: [String] = [
            method.rawValue, "/" + path.joined(separator: "/").percentEncoded(keeping: "/"),
            parameters.map { "\($0.0)=\($0.1)" }.joined(separator: "&"), values.joined(), signedHeaders,
            headers.first(name: "x-amz-content-sha256") ?? unsaidBody,
        ]
        let hash = ByteBuffer(string: lines.joined(separator: "\n")).sha256
        return S3Signature(
            accessKey: accessKey, scope: scope, stringToSign: "\(algorithm)\n\(stamp)\n\(scope)\n\(hash)",
            signature: signature)
    }

    /// When the request was signed.
    private func checkedStamp(now: Int) throws -> String {
        let stamp = isLink ? query["X-Amz-Date"] : headers.first(name: "x-amz-date")
        let date = isLink || stamp != nil ? nil : headers.first(name: "date")
        let time = stamp.flatMap(UTCTime.init(stamp:)) ?? date.flatMap(UTCTime.init(httpDate:))
        guard let signed = time?.seconds else {
            throw malformed("X-Amz-Date must be a time such as \(UTCTime(seconds: now).stamp).")
        }
        if isLink {
            guard let life = query["X-Amz-Expires"].flatMap({ Int($0) }), (0...Limits.linkSecondsMax).contains(life)
            else { throw malformed("X-Amz-Expires must be at most \(Limits.linkSecondsMax) seconds, which is a week.") }
            guard now <= signed + life else {
                throw Refusal(
                    .forbidden, code: "AccessDenied",
                    "Request has expired. The link ended at \(UTCTime(seconds: signed + life).httpDate). Sign a new one."
                )
            }
        }
        guard signed - now <= Limits.clockSkewSeconds, isLink || now - signed <= Limits.clockSkewSeconds else {
            throw Refusal(
                .forbidden, code: "RequestTimeTooSkewed",
                "The request was signed at \(UTCTime(seconds: signed).httpDate), and the server's clock says \(UTCTime(seconds: now).httpDate). "
                    + "They may differ by \(Limits.clockSkewSeconds / 60) minutes. Set the clock that is wrong.")
        }
        return UTCTime(seconds: signed).stamp
    }

    private func malformed(_ message: String) -> Refusal {
        Refusal(
            .badRequest, code: isLink ? "AuthorizationQueryParametersError" : "AuthorizationHeaderMalformed", message)
    }
}
