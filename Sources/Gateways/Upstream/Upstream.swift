internal import Primitives
internal import Dialling
internal import FoundationEssentials
public import Holdfast
internal import NIOCore
internal import NIOHTTP1

/// A Hugging Face Hub, or a mirror of it, from which models are fetched that nobody has pushed.
///
/// ```swift
/// let hub = try Upstream(url: "https://huggingface.co", token: nil)
/// let options = Gateway.Options(directory: directory, upstream: hub)
/// ```
/// Its token goes only to the origin of its URL, wherever a redirect leads. It may be used from any task.
public struct Upstream: Sendable, CustomStringConvertible {
    /// The detail of an error that holds the Hub's `X-Error-Code`.
    static let codeDetail = "hubCode"
    /// The detail of an error that holds a status below 500, which shows that the upstream is up.
    static let statusDetail = "hubStatus"

    /// How long it may be silent or busy before a request fails. Nil takes 7 s in a gateway, and a minute in an import.
    /// A gateway takes no less than 7 s, and a minute once a download has begun.
    public var timeout: Duration?
    /// If there are any, only names that match one of these patterns are asked for. `*` matches any text, and letter
    /// case is ignored. A gateway asks for no name of an organisation that has a pushed model, unless a pattern that
    /// begins with `ORG/` matches it.
    public var allowedNames: [String] = []
    /// A gateway remembers for so long what a branch names.
    public var refreshInterval = Duration.seconds(60)
    /// Whether every token of the cluster may read the models that this hub gives without a token. At first it is true
    /// only for https://huggingface.co. Leave it off for a hub that only its network protects.
    public var isPublic: Bool
    /// Where an import keeps what has arrived of a large file, so that the next one goes on there. Nil for nowhere.
    public var spoolDirectory: String?

    /// The URL, without a slash at its end.
    let base: UpstreamAddress
    /// Nil for that of a client that waits.
    var chosenPatience: Patience?
    /// Whether a person has named the upstream's model, which no client of a gateway does.
    var isForImport = false
    private let client = HTTPClient()
    private var token: String?
    /// Until when the upstream wants to be left alone, and the status with which it has said so.
    private var pause = Watched((until: ContinuousClock.now, status: HTTPResponseStatus.ok))
    /// The same for requests without the token.
    private let anonymousPause = Watched((until: ContinuousClock.now, status: HTTPResponseStatus.ok))
    private let lastFailure = Watched<String?>(nil)
    private let trust: Authorities
    private let environment: [String: String]

    /// Makes no connection yet. It reads `HTTPS_PROXY`, `NO_PROXY` and the certificates of the system and of
    /// `SSL_CERT_FILE`, so it may block.
    ///
    /// - Parameters:
    ///   - url: `https://HOST[:PORT][/PATH]`. On loopback it may be `http://`.
    ///   - token: for gated and private models. An empty one counts as none.
    /// - Throws: `invalidArgument` if one of these cannot be used.
    public init(url: String, token: String? = nil) throws(HoldfastError) {
        guard var base = UpstreamAddress(url), !url.contains("?"), !url.contains("#") else {
            throw HoldfastError(
                .invalidArgument,
                "The upstream's URL is not valid. Write it like https://huggingface.co, and put a token into "
                    + "HOLDFAST_UPSTREAM_TOKEN.")
        }
        guard base.origin.usesTLS || base.isLoopback else {
            throw HoldfastError(.invalidArgument, "Only an upstream on loopback may use http://. Write https://.")
        }
        while base.target.hasSuffix("/") { base.target.removeLast() }
        let words = token?.split(whereSeparator: \.isWhitespace) ?? []
        guard words.count <= 1, words.joined().utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7f }) else {
            throw HoldfastError(.invalidArgument, "HOLDFAST_UPSTREAM_TOKEN must be one word of ASCII. Copy it again.")
        }
        let environment = ProcessInfo.processInfo.environment
        let bundle = ["SSL_CERT_FILE", "REQUESTS_CA_BUNDLE"].compactMap { environment[$0] }.first { !$0.isEmpty }
        do {
            trust = try Authorities(adding: bundle)
        } catch {
            throw HoldfastError(
                .invalidArgument,
                "Cannot read the certificates of \(bundle ?? "the system"). Let SSL_CERT_FILE name a PEM file.")
        }
        (self.base, self.token, self.environment) = (base, words.first.map(String.init), environment)
        isPublic = "\(base.origin)\(base.target)".lowercased() == "https://huggingface.co"
        _ = try route(to: base.origin)
    }

    /// Its URL.
    public var description: String { "\(base.origin)\(base.target)" }

    /// The address of a path below the URL.
    func address(_ path: String) -> UpstreamAddress { UpstreamAddress(origin: base.origin, target: base.target + path) }

    var patience: Patience { chosenPatience ?? .brief(timeout) }

    /// The same with the patience for a download that has begun.
    var havingBegun: Upstream {
        guard !patience.outlastsOutages else { return self }
        var patient = self
        patient.chosenPatience = .long(timeout.flatMap { $0 > Limits.longSilence ? $0 : nil })
        return patient
    }

    /// The same for a caller that has another answer at hand.
    var withoutRetries: Upstream {
        var hasty = self
        hasty.chosenPatience = Patience(
            silence: patience.silence, retries: .zero, namedWait: .zero, outlastsOutages: false)
        return hasty
    }

    /// The same without its token. The Hub counts such requests apart.
    var anonymous: Upstream {
        var anonymous = self
        (anonymous.token, anonymous.pause) = (nil, anonymousPause)
        return anonymous
    }

    /// The same for the requests of a model.
    var withoutToken: Upstream { token == nil ? self : anonymous }

    /// Why the last request has got no answer, or a status from 500 on; nil if it has got another one.
    var outage: String? { lastFailure.value }

    /// Whether it is down, or has asked for a pause.
    var isAway: Bool { outage != nil || .now < pause.value.until }

    /// Throws unless `allowedNames` has this name.
    func requireAllowed(_ name: String) throws(HoldfastError) {
        guard !allowedNames.isEmpty, !NamePatterns(allowedNames).matches(name, ignoringCase: true) else { return }
        throw HoldfastError(
            .notFound, "This gateway does not fetch \(name). Its operator can add the name to --upstream-allow.",
            details: [Self.codeDetail: "RepoNotFound"])
    }

    /// Throws if a gateway must keep this name from the upstream: its organisation has a pushed model, so the name
    /// may be that of our next one, and anybody could publish files under it there.
    ///
    /// - Parameter ifHidden: whether a name passes that the store may not pull, and so cannot judge.
    func requireForeign(_ name: String, to store: Store, ifHidden: Bool = false) async throws(HoldfastError) {
        guard !isForImport, let slash = name.firstIndex(of: "/"), case let organisation = name[..<slash],
            !NamePatterns(allowedNames).naming(organisation).matches(name, ignoringCase: true)
        else { return }
        // A data set may have a name that no model can have.
        let model = Names.isModel(name) ? name : organisation + "/m"
        guard Names.isModel(model) else { return }
        var isOurs = try await store.organisationWasPushed(of: model)
        // `HfFileSystem` first takes NAME/folder for a model. Only the exact spelling counts, so `qwen` spares `Qwen/*`.
        if isOurs == false, Names.isModel(String(organisation)) {
            do throws(HoldfastError) {
                isOurs = try await store.home(of: String(organisation)).pushed.contains(String(organisation))
            } catch {
                guard error.code == .permissionDenied else { throw error }
            }
        }
        guard isOurs ?? !ifHidden else { return }
        let reason =
            isOurs == nil
            ? "its own token may not pull that name."
            : "\(organisation) is a name of models that were pushed here. If the upstream's \(organisation) can be trusted, start the "
                + "gateway with: --upstream-allow '\(organisation)/*'. To go on fetching all else, add: --upstream-allow '*'"
        throw HoldfastError(
            .notFound, "This gateway does not fetch \(name), because \(reason)",
            details: [Self.codeDetail: "RepoNotFound"])
    }

    /// Sends a request once, and follows redirects. Throws if the upstream is busy, or has asked for a pause.
    func send(
        _ method: HTTPMethod = .GET, to address: UpstreamAddress, headers extra: HTTPHeaders = [:],
        body: ByteBuffer = ByteBuffer(), followsRedirects: Bool = true
    ) async throws(HoldfastError) -> UpstreamAnswer {
        let (until, status) = pause.value
        if case let left = until - .now, left > .zero { throw busy(status, for: Int(left.components.seconds) + 1) }
        var (address, redirects) = (address, HTTPHeaders())
        for _ in 0...Limits.redirectsMax {
            var headers: HTTPHeaders = [
                "Host": address.origin.authority, "User-Agent": "holdfast", "Accept-Encoding": "identity",
            ]
            if let token, address.origin == base.origin { headers.add(name: "Authorization", value: "Bearer \(token)") }
            headers.add(contentsOf: extra)
            var answer: UpstreamAnswer
            do throws(HoldfastError) {
                answer = try await UpstreamAnswer(
                    method, to: address, headers: headers, body: body, by: try route(to: address.origin), of: client,
                    patience: patience.silence)
            } catch {
                if !Task.isCancelled { lastFailure.update { $0 = error.message } }
                throw error
            }
            let code = answer.head.status.code
            lastFailure.update { $0 = code >= 500 && code != 501 ? "It answers \(code)." : nil }
            if case let status = answer.head.status, status == .tooManyRequests || status == .serviceUnavailable {
                let seconds = Retries.seconds(namedIn: answer.head)
                if let seconds { pause.update { $0 = (max($0.until, .now + .seconds(seconds)), status) } }
                throw busy(status, for: seconds)
            }
            answer.redirects = redirects
            // Some mirrors, such as olah, send a range with the status 200.
            if answer.head.status == .ok, let part = answer.part, part.range != 0..<(part.total ?? 0) {
                answer.head.status = .partialContent
            }
            guard followsRedirects, [301, 302, 303, 307, 308].contains(answer.head.status.code) else { return answer }
            guard let next = answer.head.headers.first(name: "Location").flatMap(address.following),
                next.origin.usesTLS || next.isLoopback && base.isLoopback
            else { throw fault("redirects to an address that is not valid, or not https://") }
            redirects.add(contentsOf: answer.head.headers)
            address = next
        }
        throw fault("redirects more than \(Limits.redirectsMax) times")
    }

    /// Sends a request until the upstream is not busy, as far as the patience goes.
    func ask(
        _ method: HTTPMethod = .GET, at address: UpstreamAddress, headers: HTTPHeaders = [:],
        body: ByteBuffer = ByteBuffer()
    ) async throws -> UpstreamAnswer {
        var (retries, patience) = (Retries(), patience)
        // A wrong address must fail at once.
        patience.outlastsOutages = false
        // Whatever the timeout, a client's request ends before a long wait does. So that wait is passed on.
        if chosenPatience == nil { patience.namedWait = Patience.brief(nil).namedWait }
        while true {
            do throws(HoldfastError) {
                return try await send(method, to: address, headers: headers, body: body)
            } catch {
                try await retries.wait(after: error, with: patience)
            }
        }
    }

    private func busy(_ status: HTTPResponseStatus, for seconds: Int?) -> HoldfastError {
        var details = [Retries.busyDetail: "\(status.code)"]
        details[Retries.waitDetail] = seconds.map { "\($0)" }
        let advice = seconds.map { "Try again in \($0) s." } ?? "Try again later."
        return HoldfastError(
            .unavailable, "The upstream \(self) is busy, and answers \(status.code). \(advice)", details: details)
    }

    /// The error for an answer that a Hub must not give.
    func fault(_ what: String) -> HoldfastError {
        HoldfastError(.incompatible, "The upstream \(self) \(what). Check that it is a Hugging Face Hub.")
    }

    /// The error for a model that the upstream gives only to some accounts.
    func gated(_ name: String) -> HoldfastError {
        HoldfastError(
            .permissionDenied,
            "\(name) is gated at \(self). Ask for access there, and put that account's token into "
                + "HOLDFAST_UPSTREAM_TOKEN.", details: [Self.codeDetail: "GatedRepo"])
    }

    /// The error for a status that is no success.
    ///
    /// - Parameter revision: what was looked up. Nil where the upstream has said that the thing exists.
    func refusal(_ head: HTTPResponseHead, of name: String, at revision: String? = nil) -> HoldfastError {
        let (status, code) = (head.status.code, head.headers.first(name: "X-Error-Code"))
        if code == "GatedRepo" { return gated(name) }
        if status == 401, head.headers.first(name: "X-Error-Message")?.hasPrefix("Invalid credentials") == true {
            return HoldfastError(
                .incompatible, "The upstream \(self) refuses its token. Check HOLDFAST_UPSTREAM_TOKEN.")
        }
        if let revision, status == 404, code == "RevisionNotFound" {
            return HoldfastError(
                .notFound, "\(name) has no branch, tag or commit '\(revision)' at \(self).",
                details: [Self.codeDetail: "RevisionNotFound"])
        }
        // The Hub does not tell a missing model from a private one, and answers 401 for both.
        if revision != nil, status == 401 || status == 404 {
            return HoldfastError(
                .notFound, "There is no model \(name) at \(self). A private one needs HOLDFAST_UPSTREAM_TOKEN.",
                details: [Self.codeDetail: "RepoNotFound"])
        }
        let isDenied = status == 401 || status == 403
        let advice = isDenied ? "Check what HOLDFAST_UPSTREAM_TOKEN may read." : "Try again later."
        var details = status >= 500 || status == 408 ? [Retries.passingDetail: "true"] : [:]
        if status < 500 { details[Self.statusDetail] = "\(status)" }
        return HoldfastError(
            isDenied ? .permissionDenied : .unavailable,
            "The upstream \(self) answers \(status) for \(name). \(advice)", details: details)
    }

    private func route(to origin: HTTPOrigin) throws(HoldfastError) -> Route {
        do {
            return Route(to: origin, trust: trust, proxy: try HTTPProxy(for: origin) { environment[$0] })
        } catch {
            throw HoldfastError(.invalidArgument, error.message)
        }
    }
}
