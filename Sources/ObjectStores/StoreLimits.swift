internal import Dialling

/// The limits of all stores.
enum StoreLimits {
    static let nameBytesMax = 512
    /// A listing ends with an error at the first of these three limits.
    static let listedNamesMax = 5_000_000
    static let listedBytesMax = 512 << 20
    static let listedPagesMax = 20_000
    /// A directory store remembers for this many folders that they are durable.
    static let durableFoldersMax = 8192

    /// A longer upload is a transfer.
    static let smallBytesMax = 64 << 10
    /// An object is unreadable once so many attempts in a row have failed just after the server had answered another.
    static let strikesMax = 5
    /// Or once it has had the status 500 for so long. SeaweedFS takes 2.6 seconds for each such answer.
    static let strikesTimeMax = Duration.seconds(5)
    /// The size of a page of a listing, or of the answer to a deletion.
    static let pageBytesMax = 8 << 20
    /// So much of a server's own message is shown.
    static let reasonBytesMax = 300
    /// How often a store reads the lifecycle rules. No rule expires an object in less than a day, so this is soon enough.
    static let rulesPause = Duration.seconds(600)
    static let deletionsPerRequest = 1000
    /// See `HTTPPatience`.
    static let progressBytesMin = 4 << 10
    static let attemptsMax = 7
    /// Fewer attempts are made while no connection can be opened.
    static let connectAttemptsMax = 4

    static let ageHeaderBytesMax = 16 << 10
    static let agePlainBytesMax = 1 << 30
}

/// How long an S3 store waits. Tests shorten these times.
struct S3Patience: Sendable {
    /// A request fails after this time without progress.
    var silence = Duration.seconds(30)
    /// The pause before the second attempt is at most this long. It doubles with each attempt, seven times.
    var firstPause = Duration.milliseconds(150)
    /// Only the second attempt may start later than this after the first one.
    var retries = Duration.seconds(10)
    /// The same for a server that is busy or fails, once it has served this store: a long job is worth the wait.
    var busy = Duration.seconds(300)
    /// An upload waits this long for `100 Continue`, and then sends its body anyway.
    var invitation = Duration.seconds(1)
    /// An unused connection is closed after this time.
    var idle = Duration.seconds(15)

    static let short = S3Patience(retries: .seconds(1), busy: .seconds(3))

    /// The times of one attempt.
    var http: HTTPPatience {
        var http = HTTPPatience(
            connecting: min(silence, retries), silence: silence, progressBytesMin: StoreLimits.progressBytesMin)
        (http.invitation, http.idle) = (invitation, idle)
        return http
    }
}
