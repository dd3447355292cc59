internal import Primitives

/// Signs requests with AWS Signature Version 4.
struct S3Signer: Sendable {
    var credentials: S3Credentials
    var region: String
    var service = "s3"

    /// The query in the one form that is both sent and signed.
    static func query(_ parameters: [String: String]) -> String {
        parameters.sorted { $0.key < $1.key }.map { "\($0.key)=\($0.value.percentEncoded())" }.joined(separator: "&")
    }

    /// The headers with those that sign them. Their names are in small letters, and `path` is encoded already.
    func sign(
        method: String, path: String, query: String, headers: [String: String], bodyHash: [UInt8], seconds: Int
    ) -> [String: String] {
        let (stamp, hash) = (UTCTime(seconds: seconds).stamp, Hex.encode(bodyHash))
        var headers = headers
        headers["x-amz-date"] = stamp
        headers["x-amz-content-sha256"] = hash
        if let token = credentials.sessionToken, !token.isEmpty { headers["x-amz-security-token"] = token }
        let sorted = headers.sorted { $0.key < $1.key }
        let names = sorted.map(\.key).joined(separator: ";")
        let request = [method, path, query, sorted.map { "\($0.key):\($0.value)\n" }.joined(), names, hash]
        let requestHash = Hex.encode(Array(request.joined(separator: "\n").utf8).sha256)
        let scope = "\(stamp.prefix(8))/\(region)/\(service)/aws4_request"
        let signature = HMAC.signatureV4(
            of: "AWS4-HMAC-SHA256\n\(stamp)\n\(scope)\n\(requestHash)", scope: scope, secretKey: credentials.secretKey)
        headers["authorization"] =
            "AWS4-HMAC-SHA256 Credential=\(credentials.accessKey)/\(scope), SignedHeaders=\(names), "
            + "Signature=\(Hex.encode(signature))"
        return headers
    }
}
