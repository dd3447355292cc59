internal import Primitives
internal import Holdfast
internal import NIOHTTP1

/// Why a request gets no success. Each door writes it in the form that its clients read.
struct Refusal: Error {
    var status: HTTPResponseStatus
    /// What clients tell errors of one status apart by, such as the Hub's `RepoNotFound`.
    var code: String?
    var message: String
    var headers: HTTPHeaders
    /// Whether the cause is that the cluster has lost bytes of a version.
    var isLoss = false

    /// The message may have a client's line breaks, and an embedder's log may not escape them.
    var loggedMessage: String { message.percentEncoded(keeping: " !\"#$&'()*+,/:;=?@[]") }

    init(_ status: HTTPResponseStatus, code: String? = nil, _ message: String, headers: HTTPHeaders = [:]) {
        (self.status, self.code, self.message, self.headers) = (status, code, message, headers)
    }

    /// The refusal for any error.
    init(_ error: any Error) {
        switch error {
        case let refusal as Refusal: self = refusal
        case let error as HoldfastError:
            self.init(Self.status(of: error.code), error.message)
            isLoss = error.details["nowhere"] != nil
        case is WebBody.TooLarge: self.init(.payloadTooLarge, "The body of the request is too large for this route.")
        case is CancellationError: self.init(.serviceUnavailable, "The request was cancelled. Try again.")
        default: self.init(.internalServerError, "The request failed: \(error)")
        }
    }

    /// The refusal for an error in reading a version that exists. Clients remember a 404, so a lost chunk is a 503.
    init(reading error: any Error) {
        self.init(error)
        if (error as? HoldfastError)?.code == .notFound { status = .serviceUnavailable }
    }

    /// The one answer for a model that is missing, and for one that the caller may not see.
    static func noModel(_ name: String) -> Refusal {
        Refusal(
            .notFound, code: "RepoNotFound",
            "There is no model \(name), or the token may not read it. List the models with: holdfast model list")
    }

    /// The model exists, and has no such branch, tag or commit.
    static func noRevision(_ revision: String, of name: String) -> Refusal {
        Refusal(
            .notFound, code: "RevisionNotFound",
            "\(name) has no version, alias or commit '\(revision)'. List its versions with: holdfast model list \(name)"
        )
    }

    private static func status(of code: HoldfastError.Code) -> HTTPResponseStatus {
        switch code {
        case .invalidArgument: .badRequest
        case .unauthenticated: .unauthorized
        case .permissionDenied: .forbidden
        case .notFound: .notFound
        case .alreadyExists: .conflict
        case .preconditionFailed: .preconditionFailed
        case .resourceExhausted: .insufficientStorage
        case .corrupted, .incompatible: .badGateway
        case .notLeader, .unavailable, .overloaded, .sessionExpired, .compacted, .fenced, .reseedRequired:
            .serviceUnavailable
        case .deadlineExceeded, .outcomeUnknown: .gatewayTimeout
        }
    }
}

extension Refusal: CustomStringConvertible {
    var description: String { message }
}
