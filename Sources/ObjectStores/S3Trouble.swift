internal import Dialling
internal import NIOHTTP1
internal import ReplicaCore

/// What a failed attempt means: the sentence for a person, and whether another attempt may help.
struct S3Trouble {
    /// Each provider has its own code for a lock: `ObjectLockedByBucketPolicy`, `RetentionPolicyNotMet`, `FileImmutable`.
    private static let lockWords = ["objectlocked", "retention", "immutable", "activehold"]

    var refusal: Refusal
    var isTransient = false
    /// False only if the server certainly has not changed anything.
    var mayHaveHappened = false
    /// Whether the server asks for patience, or fails in a way that often passes.
    var isBusy = false
    /// Whether a server that has lost the bytes of an object would do this.
    var mayBlameObject = false
    /// Whether other credentials may help.
    var blamesCredentials = false
    /// Whether the server refuses the form of the request, and the code says no more.
    var mayBlameHeaders = false

    /// The server has answered with an error.
    ///
    /// - Parameter reason: the server's own message, from `S3Session.quoted`.
    init(status: UInt, code: String, reason: String = "", region: String? = nil, at address: S3Address) {
        let (isWord, detail) = (Self.isWord(code), Self.detail(status: status, code: code))
        isBusy = [429, 500, 502, 503, 504].contains(status)
        mayBlameObject = status == 500
        let server = "The S3 server \(address.origin)"
        switch (status, code) {
        case (507, _), (_, "QuotaExceeded"), (_, "XMinioStorageFull"), (_, "XMinioAdminBucketQuotaExceeded"):
            refusal = Refusal(.resourceExhausted, "\(server) is full \(detail). Free some space, or raise the quota.")
        case (_, "RequestTimeTooSkewed"):
            refusal = Refusal(.unavailable, "\(server) has another time than this machine \(detail). Set both clocks.")
            isTransient = true
        case (_, "ExpiredToken"), (_, "TokenRefreshRequired"):
            refusal = Refusal(.permissionDenied, "\(server) says that the credentials have expired. Use new ones.")
            blamesCredentials = true
        case (_, "InvalidAccessKeyId"), (_, "SignatureDoesNotMatch"), (_, "InvalidToken"), (401, _):
            refusal = Refusal(
                .permissionDenied, "\(server) refuses the credentials \(detail). Check the access key and the secret.")
            blamesCredentials = true
        case (_, "InvalidObjectState"):
            refusal = Refusal(
                .preconditionFailed,
                "\(server) has archived an object \(detail). Thaw it, as with 'aws s3api restore-object', and remove "
                    + "the rule that archives objects in the bucket \(address.bucket).")
        case (_, "SecondLevelDomainForbidden"), (_, "PathStyleDomainForbidden"), (_, "PathStyleRequestNotAllowed"):
            refusal = Refusal(
                .unavailable, "\(server) wants the bucket in the host name \(detail). Put style=virtual in the address."
            )
        case _ where isWord && Self.lockWords.contains(where: { code.lowercased().contains($0) }):
            refusal = Refusal(
                .permissionDenied, "\(server) keeps the object under a lock \(detail). Wait until the lock ends.")
        case (_, "NoSuchBucket"):
            refusal = Refusal(
                .unavailable, "\(server) has no bucket \(address.bucket). Create the bucket, or check its name.")
        case (403, _), (_, "AccessDenied"):
            refusal = Refusal(
                .permissionDenied,
                "\(server) denies access \(detail). Check what the credentials may do in the bucket \(address.bucket).")
        case (301, _), (307, _), (_, "AuthorizationHeaderMalformed"), (_, "IllegalLocationConstraintException"):
            let region = region.flatMap { ObjectName.isValid($0) && $0.utf8.count < 32 ? $0 : nil } ?? "REGION"
            refusal = Refusal(
                .unavailable,
                "\(server) has the bucket in another region \(detail). Put region=\(region) in the address."
            )
        case (409, _), (429, _), (503, "SlowDown"), (400, "RequestTimeout"), (400, "BadDigest"):
            refusal = Refusal(.unavailable, "\(server) cannot take the request now \(detail). Try again later.")
            isTransient = true
        case (408, _):
            refusal = Refusal(
                .unavailable, "\(server) has waited too long \(detail). Check the network, and try again.")
            (isTransient, mayHaveHappened) = (true, true)
        case (300..<500, _), (501, _):
            let advice = reason.isEmpty ? " Check the address." : ""
            refusal = Refusal(.unavailable, "\(server) refuses the request \(detail)." + advice)
            mayBlameHeaders = status == 400 || status == 501
        default:
            refusal = Refusal(.unavailable, "\(server) has failed \(detail). Check the server, and try again.")
            (isTransient, mayHaveHappened) = (true, true)
        }
        if !reason.isEmpty { refusal = Refusal(refusal.code, refusal.message + " The server says: \(reason).") }
    }

    /// The status of an error in parentheses, with its code if that is a plain word.
    static func detail(status: UInt, code: String) -> String {
        !isWord(code) ? "(status \(status))" : status == 200 ? "(\(code))" : "(\(status) \(code))"
    }

    private static func isWord(_ code: String) -> Bool {
        (1...48).contains(code.utf8.count) && code.allSatisfy { $0.isASCII && $0.isLetter }
    }

    /// No whole answer has come.
    init(_ failure: HTTPFailure, at address: S3Address, by route: Route) {
        let server =
            "The S3 server \(address.origin)" + (route.proxy.map { ", behind the proxy \($0.origin)," } ?? "")
        let message =
            switch failure.cause {
            case .cancelled: Refusal.cancelled.message
            case .silent: "\(server) does not answer. Check the server and the network."
            case .broken: "\(server) has broken off its answer. Check the server and the network."
            case .tooLarge: "\(server) sends an answer that is too large. Check the server."
            case .unreachable(let reason): "\(server) cannot be reached: \(reason). Check the address and the network."
            case .noTunnel(status: 407):
                "\(server) cannot be reached: the proxy wants a password (407). Put USER:PASSWORD@ into HTTPS_PROXY."
            case .noTunnel(let status):
                "\(server) cannot be reached: the proxy answers \(status). Check the proxy, or name the server in NO_PROXY."
            case .untrusted where route.lacksAuthorities:
                "\(server) cannot be trusted, because this machine knows no certificate authority. Install the package "
                    + "ca-certificates, or add ca=/path/to/ca.pem to the address."
            case .untrusted:
                "\(server) has no certificate for its name that this machine trusts. Add ca=/path/to/ca.pem to the "
                    + "address. If the server does not speak TLS, write http:// in the endpoint."
            }
        refusal = Refusal(.unavailable, message)
        isTransient = ![.cancelled, .tooLarge, .untrusted].contains(failure.cause)
        if case .noTunnel(let status) = failure.cause { isTransient = status >= 500 }
        mayBlameObject = failure.cause == .broken
        mayHaveHappened = failure.mayHaveArrived
    }
}
