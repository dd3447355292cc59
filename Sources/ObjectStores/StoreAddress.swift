internal import Primitives
internal import Dialling
package import ReplicaCore

/// Where a store is, as a person writes it. An address never holds a secret, and no error repeats its text.
package enum StoreAddress: Sendable, Hashable, CustomStringConvertible {
    /// `file:///absolute/path`
    case directory(String)
    /// `s3://bucket/prefix?endpoint=https://host:port&region=R&ca=/path/to/ca.pem&style=virtual&as-of=TIME`
    case s3(S3Address)

    /// Reads a URL. Throws `invalidArgument` with advice.
    package init(parsing text: String) throws(Refusal) {
        if text.hasPrefix("s3://") {
            self = .s3(try S3Address(parsing: text.dropFirst("s3://".count)))
        } else if text.hasPrefix("file://") {
            guard !text.utf8.contains(where: { "?#".utf8.contains($0) }) else {
                throw .address("A file:// address takes no parameters. Write ? in a path as %3F, and # as %23.")
            }
            let path = try String(addressPart: text.dropFirst("file://".count))
            guard path.utf8.first == 0x2f else {
                throw .address("A file:// address needs an absolute path. Write it like file:///mnt/backups.")
            }
            let parts = path.split(separator: "/").filter { $0 != "." }
            guard !parts.contains("..") else { throw .address("The path has '..' in it. Write the path without it.") }
            self = .directory("/" + parts.joined(separator: "/"))
        } else {
            throw .address(
                "This is not the address of a repository. Write file:///absolute/path or s3://bucket/prefix.")
        }
    }

    /// Whether emptying the outer place may empty the inner one too. It ignores the endpoints, because a server can have
    /// several names.
    package static func mayLie(_ inner: String, within outer: String) -> Bool {
        switch (try? StoreAddress(parsing: inner), try? StoreAddress(parsing: outer)) {
        case (.directory(let inner)?, .directory(let outer)?):
            inner.split(separator: "/").starts(with: outer.split(separator: "/"))
        case (.s3(let inner)?, .s3(let outer)?):
            inner.bucket == outer.bucket
                && inner.prefix.split(separator: "/").starts(with: outer.prefix.split(separator: "/"))
        default: false
        }
    }

    /// A warning for each of the places in use that the old place of a move may contain.
    package static func warnings(leaving old: String, using places: [String]) -> [String] {
        places.filter { $0 != old && mayLie($0, within: old) }.sorted().map {
            "WARNING: Do NOT empty the old place if it is on the same server as \($0), because it contains that."
        }
    }

    /// A warning if one of the two places may contain the other.
    package static func warnings(models: String, backups: String) -> [String] {
        guard mayLie(models, within: backups) || mayLie(backups, within: models) else { return [] }
        return [
            "WARNING: The models are at \(models), and the backups at \(backups). On one server, emptying the outer prefix deletes both."
        ]
    }

    /// The canonical URL. Parsing it gives the same address.
    package var description: String {
        switch self {
        case .directory(let path): "file://" + path.percentEncoded(keeping: "/:@+=,")
        case .s3(let address): address.description
        }
    }
}

/// A place in an S3 bucket, and the server that has it.
package struct S3Address: Sendable, Hashable, CustomStringConvertible {
    private static let defaultRegion = "us-east-1"
    /// The parts of AWS outside `amazonaws.com`, by how their regions begin.
    private static let domains = [
        "cn-": "amazonaws.com.cn", "eusc-": "amazonaws.eu", "us-iso-": "c2s.ic.gov", "us-isob-": "sc2s.sgov.gov",
        "eu-isoe-": "cloud.adc-e.uk", "us-isof-": "csp.hci.ic.gov",
    ]

    package let bucket: String
    /// The folder in the bucket, without `/` at its ends. It may be empty.
    package let prefix: String
    package let region: String
    /// A server other than AWS.
    let endpoint: HTTPOrigin?
    /// A PEM file with the certificate authorities to trust instead of the system's.
    let authorityPath: String?
    /// False with `as-of`.
    package var isPresent: Bool { asOf == nil }
    /// Whether the bucket stands in the path of a request, or in its host name.
    private let isPathStyle: Bool
    /// Shows a bucket with versions as it was at this time. Nothing can be changed there.
    let asOf: Moment?

    /// Whether both name one bucket at one server.
    package func sharesBucket(with other: S3Address) -> Bool { bucket == other.bucket && endpoint == other.endpoint }

    /// Whether the two prefixes are equal, or one contains the other.
    package func overlaps(_ other: S3Address) -> Bool {
        sharesBucket(with: other)
            && zip(prefix.split(separator: "/"), other.prefix.split(separator: "/")).allSatisfy { $0 == $1 }
    }

    /// Reads what follows `s3://`.
    init(parsing text: Substring) throws(Refusal) {
        let place = text.prefix { $0 != "?" }
        guard !place.contains("@"), !place.contains(":") else { throw .credentialsInAddress }
        bucket = String(place.prefix { $0 != "/" })
        guard ObjectName.isValid(bucket) else {
            throw .address("The address has no valid bucket. Write it like s3://bucket/prefix.")
        }
        prefix = place.split(separator: "/").dropFirst().joined(separator: "/")
        guard prefix.isEmpty || ObjectName.isValid(prefix) else {
            throw .address(
                "The prefix is not valid. Use letters, digits, '.', '_' and '-', with '/' between the parts.")
        }
        var values: [Substring: String] = [:]
        for parameter in text.dropFirst(place.count + 1).split(separator: "&") {
            let name = parameter.prefix { $0 != "=" }
            guard ["endpoint", "region", "ca", "style", "as-of"].contains(name) else {
                throw .address(
                    "The address has an unknown parameter. Use only endpoint, region, ca, style and as-of. "
                        + Refusal.credentialsAdvice)
            }
            guard values.updateValue(try String(addressPart: parameter.dropFirst(name.count + 1)), forKey: name) == nil
            else { throw .address("The address has the parameter \(name) twice. Remove one.") }
        }
        region = values["region"] ?? Self.defaultRegion
        guard ObjectName.isValid(region), !region.contains("/"), !region.contains(".") else {
            throw .address("The region is not valid. Write it like region=eu-central-1.")
        }
        endpoint = try values["endpoint"].map(HTTPOrigin.init(parsing:))
        authorityPath = values["ca"]
        guard authorityPath?.hasPrefix("/") ?? true else {
            throw .address("The parameter ca needs an absolute path. Write it like ca=/etc/holdfast/ca.pem.")
        }
        guard authorityPath == nil || endpoint?.usesTLS ?? true else {
            throw .address("The parameter ca has no effect with http://. Use an https:// endpoint, or remove ca.")
        }
        guard ["path", "virtual"].contains(values["style"] ?? "path") else {
            throw .address(
                "The style is not valid. Write style=path, or style=virtual for the bucket in the host name.")
        }
        isPathStyle = values["style"].map { $0 == "path" } ?? Self.prefersPath(bucket, endpoint)
        if !isPathStyle, let host = endpoint?.host, host.contains(":") || host.allSatisfy({ $0.isNumber || $0 == "." })
        {
            throw .address("With style=virtual, the endpoint needs a host name. Write one in place of the IP address.")
        }
        asOf = values["as-of"].flatMap(Moment.init)
        guard asOf != nil || values["as-of"] == nil else {
            throw .address("The time is not valid. Write it like as-of=2026-12-17T09:41:30Z, or with +01:00 for the Z.")
        }
    }

    package var description: String {
        let parameters = [
            endpoint.map { "endpoint=\($0)" }, region == Self.defaultRegion ? nil : "region=\(region)",
            authorityPath.map { "ca=" + $0.percentEncoded(keeping: "/") },
            style.map { "style=\($0)" }, asOf.map { "as-of=" + $0.text.percentEncoded(keeping: ":+") },
        ].compactMap { $0 }
        return "s3://\(bucket)" + (prefix.isEmpty ? "" : "/\(prefix)")
            + (parameters.isEmpty ? "" : "?" + parameters.joined(separator: "&"))
    }

    /// The parameter `style`; nil if the address needs none.
    package var style: String? {
        isPathStyle == Self.prefersPath(bucket, endpoint) ? nil : isPathStyle ? "path" : "virtual"
    }

    /// The server to ask.
    var origin: HTTPOrigin {
        var origin = endpoint ?? HTTPOrigin(usesTLS: true, host: "s3.\(region).\(Self.domain(of: region))", port: 443)
        if !isPathStyle { origin.host = bucket + "." + origin.host }
        return origin
    }

    /// The domain of AWS's servers in a region.
    static func domain(of region: String) -> String {
        domains.first { region.hasPrefix($0.key) }?.value ?? "amazonaws.com"
    }

    /// The path of a key in a request, or of the bucket if the key is empty.
    func path(ofKey key: String) -> String {
        isPathStyle ? "/" + bucket + (key.isEmpty ? "" : "/" + key) : "/" + key
    }

    /// The key in the bucket for the name of an object.
    func key(_ name: String) -> String { prefix.isEmpty ? name : prefix + "/" + name }

    /// The certificates of AWS do not cover a bucket with a dot as part of a host name.
    private static func prefersPath(_ bucket: String, _ endpoint: HTTPOrigin?) -> Bool {
        endpoint != nil || bucket.contains(".")
    }
}

extension S3Address {
    /// A time as the address writes it.
    struct Moment: Sendable, Hashable {
        let text: String
        let milliseconds: Int

        init?(_ text: String) {
            guard let time = UTCTime(rfc3339: text) else { return nil }
            (self.text, milliseconds) = (text, time.milliseconds)
        }
    }
}

extension HTTPOrigin {
    init(parsing text: String) throws(Refusal) {
        guard !text.contains("@") else { throw .credentialsInAddress }
        guard let origin = HTTPOrigin(text) else {
            throw .address("The endpoint is not valid. Write it like endpoint=https://host:9000.")
        }
        self = origin
    }
}

extension String {
    /// Decodes a part of an address, and refuses control characters.
    fileprivate init(addressPart text: Substring) throws(Refusal) {
        guard let bytes = Percent.decode(text.utf8) else {
            throw .address("The address has a % without two hex digits. Write % itself as %25.")
        }
        guard let decoded = String(validating: bytes, as: UTF8.self),
            !decoded.unicodeScalars.contains(where: { $0.properties.generalCategory == .control })
        else { throw .address("The address has a control character in it. Type the address again.") }
        self = decoded
    }
}

extension Refusal {
    fileprivate static let credentialsAdvice = "Put credentials into AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY."
    fileprivate static let credentialsInAddress = address(
        "An address must not hold credentials, and a server belongs in ?endpoint=https://host:port. "
            + credentialsAdvice)

    fileprivate static func address(_ message: String) -> Refusal { Refusal(.invalidArgument, message) }
}
