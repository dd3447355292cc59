internal import Glibc
internal import ReplicaCore

/// Signs requests with AWS Signature Version 4.
struct S3Signer: Sendable {
    var credentials: S3Credentials
    var region: String

    /// The query in the one form that is both sent and signed.
    static func query(_ parameters: [String: String]) -> String {
        parameters.sorted { $0.key < $1.key }.map { "\($0.key)=\(Percent.encode($0.value))" }.joined(separator: "&")
    }

    /// The headers with those that sign them. Their names are in small letters, and `path` is encoded already.
    func sign(
        method: String, path: String, query: String, headers: [String: String], bodyHash: [UInt8], seconds: Int
    ) -> [String: String] {
        let (stamp, hash) = (Self.stamp(seconds), Hex.encode(bodyHash))
        var headers = headers
        headers["x-amz-date"] = stamp
        headers["x-amz-content-sha256"] = hash
        if let token = credentials.sessionToken, !token.isEmpty { headers["x-amz-security-token"] = token }
        let sorted = headers.sorted { $0.key < $1.key }
        let names = sorted.map(\.key).joined(separator: ";")
        let request = [method, path, query, sorted.map { "\($0.key):\($0.value)\n" }.joined(), names, hash]
        let requestHash = Hex.encode(Array(request.joined(separator: "\n").utf8).sha256)
        let parts = [String(stamp.prefix(8)), region, "s3", "aws4_request"]
        let scope = parts.joined(separator: "/")
        let key = parts.reduce(Array("AWS4\(credentials.secretKey)".utf8)) { HMAC.bytes(key: $0, Array($1.utf8)) }
        let signature = HMAC.bytes(key: key, Array("AWS4-HMAC-SHA256\n\(stamp)\n\(scope)\n\(requestHash)".utf8))
        headers["authorization"] =
            "AWS4-HMAC-SHA256 Credential=\(credentials.accessKey)/\(scope), SignedHeaders=\(names), "
            + "Signature=\(Hex.encode(signature))"
        return headers
    }

    /// The seconds since 1970 of a header like `Fri, 24 May 2013 00:00:00 GMT`; nil for anything else.
    static func seconds(ofDate text: String) -> Int? {
        let words = text.split { $0 == " " || $0 == ":" }
        let months: [Substring] = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"]
        let numbers = words.compactMap { UInt16($0).map(Int32.init) }
        guard words.count == 8, numbers.count == 5, let month = months.firstIndex(of: words[2]) else { return nil }
        var date = tm()
        (date.tm_mday, date.tm_mon, date.tm_year) = (numbers[0], Int32(month), numbers[1] - 1900)
        (date.tm_hour, date.tm_min, date.tm_sec) = (numbers[2], numbers[3], numbers[4])
        return timegm(&date)
    }

    /// A time like `20130524T000000Z`.
    private static func stamp(_ seconds: Int) -> String {
        var (seconds, date) = (seconds, tm())
        gmtime_r(&seconds, &date)
        func digits(_ numbers: Int32...) -> String { numbers.map { String($0).padded(to: 2) }.joined() }
        return digits(date.tm_year + 1900, date.tm_mon + 1, date.tm_mday) + "T"
            + digits(date.tm_hour, date.tm_min, date.tm_sec) + "Z"
    }
}
