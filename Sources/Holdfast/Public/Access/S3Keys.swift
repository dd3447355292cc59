internal import ReplicaCore

/// What an S3 client needs to sign its requests for a token: see `Store.s3Keys()`. Printing it shows only the access key.
public struct S3Keys: Sendable, Hashable, CustomStringConvertible, CustomReflectable {
    /// `HOLD` and the token's ID. It is no secret.
    public let accessKey: String
    /// 40 hex digits. The token cannot be computed from them.
    public let secretKey: String

    /// A bare ID would look like the made-up keys that people give to local servers, such as `anything`.
    static let prefix = "HOLD"

    /// Whether a text has the form of an access key of Holdfast. One of AWS has not.
    public static func isAccessKey(_ text: String) -> Bool { tokenID(of: text) != nil }

    static func tokenID(of accessKey: String) -> TokenID? {
        accessKey.hasPrefix(prefix) ? TokenID(accessKey.dropFirst(prefix.count)) : nil
    }

    /// The access key.
    public var description: String { accessKey }

    /// Keeps the secret key from `dump` and from debuggers.
    public var customMirror: Mirror { Mirror(self, children: ["accessKey": accessKey]) }
}

/// The proof that an S3 request carries by AWS Signature Version 4: see `Store.acting(signedWith:from:)`.
public struct S3Signature: Sendable, Hashable {
    /// Who has signed.
    public var accessKey: String
    /// Such as `20261226/us-east-1/s3/aws4_request`. Any region will do.
    public var scope: String
    /// The four lines that begin with `AWS4-HMAC-SHA256`, computed from the request as it has arrived.
    public var stringToSign: String
    /// 64 hex digits.
    public var signature: String

    /// Holds the parts, and checks nothing.
    public init(accessKey: String, scope: String, stringToSign: String, signature: String) {
        self.accessKey = accessKey
        self.scope = scope
        self.stringToSign = stringToSign
        self.signature = signature
    }
}
