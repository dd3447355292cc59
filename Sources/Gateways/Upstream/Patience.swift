internal import Primitives
internal import Glibc
internal import Holdfast
internal import NIOHTTP1

/// How long a caller waits for the upstream.
struct Patience: Sendable {
    /// One request may make no progress for so long.
    var silence: Duration
    /// Requests that fail are repeated for so long.
    var retries: Duration
    /// The same if the upstream says how long to wait.
    var namedWait: Duration
    /// Whether every outage is worth another attempt. Otherwise only the statuses 429 and 503 are.
    var outlastsOutages: Bool

    /// For a client that waits, and must learn of an outage in time.
    static func brief(_ timeout: Duration?) -> Patience {
        let silence = max(timeout ?? .zero, Limits.upstreamSilence)
        return Patience(
            silence: silence, retries: silence - .seconds(2), namedWait: silence - .seconds(2), outlastsOutages: false)
    }

    /// For an import, and for a download that has begun.
    static func long(_ timeout: Duration?) -> Patience {
        let silence = timeout ?? Limits.longSilence
        return Patience(
            silence: silence, retries: silence, namedWait: timeout ?? Limits.namedWait, outlastsOutages: true)
    }
}

/// Decides whether to retry a failed request, and waits before the retry.
struct Retries: Sendable {
    /// Details of an error: the upstream's status if it is busy, the seconds that it has named, and that it may pass.
    static let (busyDetail, waitDetail, passingDetail) = ("upstreamBusy", "retryAfter", "passing")

    private var failingSince: ContinuousClock.Instant? = .now
    private var pause = RetryPause(.milliseconds(500) ... .seconds(10))

    /// The next failure is the first one again.
    mutating func noteProgress() {
        failingSince = nil
        pause.reset()
    }

    /// Returns when the request should be sent again. Throws the error if it should not.
    mutating func wait(after error: HoldfastError, with patience: Patience) async throws {
        let isPassing = patience.outlastsOutages && error.details[Self.passingDetail] != nil
        guard isPassing || error.details[Self.busyDetail] != nil else { throw error }
        let named = error.details[Self.waitDetail].flatMap { Int($0) }
        let (since, delay) = (failingSince ?? .now, max(.seconds(named ?? 0), pause.next()))
        failingSince = since
        guard .now + delay <= since + (named == nil ? patience.retries : patience.namedWait) else { throw error }
        try await Task.sleep(for: delay)
    }

    /// The seconds that an answer asks us to wait: in `Retry-After` (RFC 9110), or as `t` in the Hub's `RateLimit`.
    static func seconds(namedIn head: HTTPResponseHead) -> Int? {
        let after = head.headers.first(name: "Retry-After")
        let now = head.headers.first(name: "Date").flatMap(UTCTime.init(httpDate:))?.seconds ?? time(nil)
        let reset = head.headers["RateLimit"].flatMap { $0.split { "; ,".contains($0) } }.compactMap {
            $0.hasPrefix("t=") ? Int($0.dropFirst(2)) : nil
        }
        // The Hub sends `RateLimit` with every answer, so it means a wait only with 429.
        let named =
            after.flatMap { Int($0) ?? UTCTime(httpDate: $0).map { $0.seconds - now } }
            ?? (head.status == .tooManyRequests ? reset.min() : nil)
        return named.map { min(max($0, 1), Limits.namedWaitSecondsMax) }
    }
}
