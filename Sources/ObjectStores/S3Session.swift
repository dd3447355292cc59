internal import Primitives
internal import Dialling
internal import Glibc
internal import NIOCore
internal import NIOHTTP1
internal import NIOPosix
internal import ReplicaCore
internal import Synchronization

/// Signs and sends the requests of one S3 store, and decides which ones are repeated.
///
/// 1. A PUT is repeated only if it certainly has not happened.
/// 2. If the server may have made a change, the error is never `unavailable`.
/// 3. The deadline never forbids the second attempt. The first one may have timed out only because this process or its
///    machine was paused.
final class S3Session: Sendable {
    /// A request before it is signed.
    struct Request {
        var method: HTTPMethod
        /// The name of an object; nil asks the bucket.
        var name: String?
        var query: [String: String] = [:]
        var headers: [String: String] = [:]
        var body = ByteBuffer()
        var bodyHash = [UInt8]().sha256
        var answerBytesMax = StoreLimits.pageBytesMax
        /// Whether an object that keeps failing, while the server answers for its neighbour, is `corrupted`.
        var judgesObject = false

        var isTransfer: Bool {
            body.readableBytes > StoreLimits.smallBytesMax || judgesObject && headers["range"] == nil
        }
    }

    /// What the latest requests have shown.
    struct News {
        var serverSeconds: Int?
        var isBusy = false
        /// When the first request after the last final answer began.
        var unansweredSince: ContinuousClock.Instant?
    }

    private let address: S3Address
    private let source: any S3CredentialSource
    private let threads: NIOThreadPool
    private let patience: S3Patience
    /// Small requests have their own connections, so that they never wait behind transfers.
    private let clients = (small: HTTPClient(), transfers: HTTPClient())
    let news = Mutex(News())
    /// The credentials that were used last.
    private let secrets = Mutex<[String]>([])
    private let knownRoute = Mutex<Route?>(nil)
    /// Whether the server has ever given a final answer.
    private let hasServed = Atomic(false)
    /// How far the server's clock is ahead of ours.
    private let skewSeconds = Atomic(0)

    init(_ address: S3Address, credentials: any S3CredentialSource, threads: NIOThreadPool, patience: S3Patience) {
        self.address = address
        self.threads = threads
        self.patience = patience
        source = credentials
    }

    /// The first answer that `isFinal` accepts, given its status and its error code. Other answers are errors.
    func send(_ request: Request, isFinal: (UInt, String) -> Bool) async throws(Refusal) -> HTTPAnswer {
        guard request.method == .GET || address.asOf == nil else {
            throw Refusal(.permissionDenied, "An address with as-of can only be read. Leave as-of out to write.")
        }
        var credentials = try await self.credentials(insteadOf: nil)
        let route = try await self.route()
        let begun = ContinuousClock.now
        var (mayHaveChanged, hasRenewed) = (false, false)
        var (attempts, strikes, firstStrike) = (0, 0, begun)
        var pauses = RetryPause(patience.firstPause...patience.firstPause * 128)
        let client = request.isTransfer ? clients.transfers : clients.small
        news.withLock { $0.unansweredSince = $0.unansweredSince ?? begun }
        while true {
            attempts += 1
            var attemptsMax = StoreLimits.attemptsMax
            var trouble: S3Trouble
            do throws(HTTPFailure) {
                let answer = try await client.send(signed(request, with: credentials), by: route)
                let status = answer.head.status.code
                news.withLock { $0.serverSeconds = answer.head.seconds ?? $0.serverSeconds }
                let isContent = (status == 200 || status == 206) && request.method != .PUT
                let code = isContent ? "" : S3Document(answer.body)["Code"]?.text ?? ""
                if isFinal(status, code) && (answer.followsRequest || status >= 300) {
                    hasServed.store(true, ordering: .relaxed)
                    news.withLock { $0.unansweredSince = nil }
                    return answer
                }
                if status == 403 { source.doubt(credentials) }
                if code == "RequestTimeTooSkewed" { adoptTime(of: answer) }
                let region = answer.head.headers.first(name: "x-amz-bucket-region")
                let reason = quoted(S3Document(answer.body)["Message"]?.text ?? "")
                trouble = S3Trouble(status: status, code: code, reason: reason, region: region, at: address)
            } catch {
                if error.cause == .tooLarge, request.method == .GET, let name = request.name {
                    throw .tooLarge(name, in: address.description, bytesMax: request.answerBytesMax)
                }
                if case .unreachable = error.cause { attemptsMax = StoreLimits.connectAttemptsMax }
                trouble = S3Trouble(error, at: address, by: route)
            }
            if trouble.blamesCredentials, !hasRenewed {
                let refused = credentials
                hasRenewed = true
                do throws(Refusal) {
                    credentials = try await self.credentials(insteadOf: refused)
                } catch {
                    trouble.refusal = error  // Keeps (2).
                }
                if credentials != refused { continue }
            }
            if trouble.mayHaveHappened && request.method != .GET { mayHaveChanged = true }
            if mayHaveChanged && trouble.refusal.code == .unavailable {
                trouble.refusal = Refusal(
                    .outcomeUnknown, "A write may or may not have happened. " + trouble.refusal.message)
            }
            if !Task.isCancelled { news.withLock { [trouble] in $0.isBusy = trouble.isBusy } }
            if request.judgesObject, trouble.mayBlameObject, await answers(beside: request, credentials, route) {
                if strikes == 0 { firstStrike = .now }
                let isLong = trouble.isBusy && .now > firstStrike + StoreLimits.strikesTimeMax
                guard strikes < StoreLimits.strikesMax, !isLong else {
                    throw Refusal(.corrupted, trouble.refusal.message)
                }
                strikes += 1
            } else {
                strikes = 0
            }
            let waitsLong = trouble.isBusy && hasServed.load(ordering: .relaxed)
            let deadline = begun + (waitsLong ? patience.busy : patience.retries)
            let pause = pauses.next()
            guard trouble.isTransient, !(mayHaveChanged && request.method == .PUT),
                waitsLong || attempts < attemptsMax,
                attempts == 1 || strikes > 0 || .now + pause < deadline, (try? await Task.sleep(for: pause)) != nil
            else { throw trouble.refusal }
        }
    }

    func close() { for client in [clients.small, clients.transfers] { client.closeIdle() } }

    /// Text of the server in quotes, fit for a terminal and a log. It may repeat credentials or a signature, so these
    /// and all long runs of base64 are left out. Empty text stays empty.
    func quoted(_ text: String) -> String {
        var bytes = Array(text.utf8.prefix(StoreLimits.reasonBytesMax * 40))
        for secret in secrets.withLock({ $0 }) where !secret.isEmpty { bytes.replace(secret.utf8, with: "***".utf8) }
        let words = bytes.split { $0 <= 0x20 || $0 >= 0x7f }.map { word in
            let runs = word.split { !$0.isLetterOrDigit && !"+/=%".utf8.contains($0) }
            return runs.contains { $0.count >= 32 } ? "***" : String(decoding: word, as: UTF8.self)
        }
        return words.isEmpty ? "" : "\"\(words.joined(separator: " ").prefix(StoreLimits.reasonBytesMax))\""
    }

    /// Whether the server says at the first attempt that a name beside that of the request does not exist. Some servers
    /// say so with a denial.
    private func answers(beside request: Request, _ credentials: S3Credentials, _ route: Route) async -> Bool {
        // A fault of the object may also hit names that begin like its own.
        let name = request.name.map { ($0.split(separator: "/").dropLast() + ["none"]).joined(separator: "/") }
        let other = signed(Request(method: .GET, name: name), with: credentials)
        guard let answer = try? await clients.small.send(other, by: route) else { return false }
        return ["NoSuchKey", "AccessDenied"].contains(S3Document(answer.body)["Code"]?.text)
    }

    private func credentials(insteadOf refused: S3Credentials?) async throws(Refusal) -> S3Credentials {
        let credentials = try await source.credentials(insteadOf: refused)
        try credentials.requireFitForHeaders()
        secrets.withLock { $0 = [credentials.sessionToken ?? "", credentials.secretKey, credentials.accessKey] }
        return credentials
    }

    private func signed(_ request: Request, with credentials: S3Credentials) -> HTTPRequest {
        let path = address.path(ofKey: request.name.map(address.key) ?? "")
        let query = S3Signer.query(request.query)
        var headers = request.headers
        headers["host"] = address.origin.authority
        headers = S3Signer(credentials: credentials, region: address.region).sign(
            method: request.method.rawValue, path: path, query: query, headers: headers, bodyHash: request.bodyHash,
            seconds: time(nil) + skewSeconds.load(ordering: .relaxed))
        headers["user-agent"] = "holdfast"
        if request.method != .GET { headers["content-length"] = String(request.body.readableBytes) }
        let head = HTTPRequestHead(
            version: .http1_1, method: request.method, uri: query.isEmpty ? path : path + "?" + query,
            headers: HTTPHeaders(headers.map { ($0.key, $0.value) }))
        return HTTPRequest(
            head: head, body: request.body, patience: patience.http, answerBytesMax: request.answerBytesMax)
    }

    private func adoptTime(of answer: HTTPAnswer) {
        guard let seconds = answer.head.seconds else { return }
        skewSeconds.store(seconds - time(nil), ordering: .relaxed)
    }

    /// Finds the route once, on a thread that may block.
    private func route() async throws(Refusal) -> Route {
        if let route = knownRoute.withLock({ $0 }) { return route }
        let route = try await threads.perform { [address] in
            try Route(to: address.origin, trusting: address.authorityPath, in: .process)
        }
        knownRoute.withLock { $0 = route }
        return route
    }
}

extension HTTPResponseHead {
    /// The server's time, in seconds since 1970. Any zone counts as GMT: a time that is hours off still shows that our
    /// clock has jumped by days.
    var seconds: Int? {
        guard let words = headers.first(name: "date")?.split(separator: " ") else { return nil }
        return UTCTime(httpDate: words.dropLast().joined(separator: " ") + " GMT")?.seconds
    }
}
