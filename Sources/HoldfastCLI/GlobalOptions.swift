internal import ArgumentParser
internal import Foundation
internal import Holdfast
internal import Logging

/// The options that every verb takes, before or after it. `Help` explains them once, and not under each verb.
struct GlobalOptions: ParsableArguments {
    /// The options below that take a value, and all of them.
    static let namesWithValue = ["--endpoint", "--local", "--login", "--token-file", "--timeout", "--log-level"]
    static let names = namesWithValue + ["--json", "--wide"]

    @Option(help: .hidden)
    var endpoint: [String] = []

    @Option(help: .hidden)
    var local: String?

    @Option(help: .hidden)
    var login: String?

    @Option(help: .hidden)
    var tokenFile: String?

    @Flag(help: .hidden)
    var json = false

    /// Tables read it as `Screen.isWide`.
    @Flag(help: .hidden)
    var wide = false

    @Option(
        help: .hidden,
        transform: { text in
            guard let seconds = Units.secondsOrSpan(in: text) else {
                throw ValidationError("Write a number of seconds, or a time like 90s or 5m.")
            }
            return seconds
        })
    var timeout: Double?

    @Option(
        help: .hidden,
        transform: { text in
            guard let level = Logger.Level(rawValue: text) else {
                throw ValidationError("Use trace, debug, info, notice, warning, error or critical.")
            }
            return level
        })
    var logLevel: Logger.Level?
}

extension GlobalOptions {
    /// The place that the flags, `environment` or the current login name.
    func place(_ environment: [String: String] = ProcessInfo.processInfo.environment) throws -> Place {
        if let login = try placeLogin(environment) { return .endpoints(login.allEndpoints) }
        return try Place(endpoints: endpoint, local: local, environment: environment)
    }

    /// How long one request may take, in milliseconds: flag, then environment, then 30 s.
    func timeoutMilliseconds(
        _ environment: [String: String] = ProcessInfo.processInfo.environment
    ) throws(Failure) -> Int {
        var seconds = timeout ?? 30
        if timeout == nil, let text = environment["HOLDFAST_TIMEOUT"], !text.isEmpty {
            guard let number = Units.secondsOrSpan(in: text) else {
                throw .usage("HOLDFAST_TIMEOUT is '\(text)'. Set it to a number of seconds.")
            }
            seconds = number
        }
        guard seconds > 0, seconds <= 1e9 else {
            throw .usage("The timeout must be more than 0 seconds, and at most 30 years.")
        }
        return max(1, Int(seconds * 1000))
    }

    /// A logger to standard error; `level` is where neither the flag nor the environment says.
    func logger(
        default level: Logger.Level, _ environment: [String: String] = ProcessInfo.processInfo.environment
    ) throws(Failure) -> Logger {
        var chosen = logLevel ?? level
        if logLevel == nil, let text = environment["HOLDFAST_LOG_LEVEL"], !text.isEmpty {
            guard let named = Logger.Level(rawValue: text) else {
                throw .usage(
                    "HOLDFAST_LOG_LEVEL is '\(text)'. Use trace, debug, info, notice, warning, error or critical.")
            }
            chosen = named
        }
        var logger = Logger(label: "holdfast") { _ in LineLog.standardError }
        logger.logLevel = chosen
        return logger
    }

    /// Whether a verb ends at once if nodes are down. Whoever names a timeout wants to wait for them.
    var failsFast: Bool {
        timeout == nil && ProcessInfo.processInfo.environment["HOLDFAST_TIMEOUT", default: ""].isEmpty
    }

    /// Runs `body`, and shows why it waits.
    private func observing<Result>(_ store: Store, _ body: (Store) async throws -> Result) async throws -> Result {
        let failsFast = failsFast
        let line = json ? nil : WaitingLine()
        return try await withThrowingDiscardingTaskGroup { group in
            defer { group.cancelAll() }
            group.addTask { await store.observeWaiting(failsFast: failsFast) { line?.update($0) } }
            return try await body(store)
        }
    }

    /// The words of a command line that name a cluster or a directory, and who uses it.
    static func placeWords(in arguments: [String]) -> [String] {
        words(of: ["--endpoint", "--local", "--login", "--token-file"], in: arguments)
    }

    /// Those options of a command line that have these names, with their values.
    static func words(of names: [String], in arguments: [String]) -> [String] {
        let words = Array(arguments.prefix { $0 != "--" })
        return zip([""] + words, words).filter { before, word in
            names.contains(before) || names.contains(String(word.prefix { $0 != "=" }))
        }.map(\.1)
    }

    /// The configuration of a verb that uses the store at `place`. `creating` makes a local store if there is none.
    func configuration(opening place: Place, creating: Bool) throws -> NodeConfiguration {
        var configuration = try configuration(for: place)
        configuration.createsStore = creating
        // The Python package sets this for its children.
        let learnt = ProcessInfo.processInfo.environment["HOLDFAST_LEARNT_ENDPOINTS"] ?? ""
        configuration.learntEndpoints = learnt.split(separator: ",").map(String.init)
        configuration.program = BackupCommand.program
        // A command that opens a directory by itself compacts it when it ends.
        let settings = try ServeSettings(flags: [:], environment: ProcessInfo.processInfo.environment)
        configuration.historyMilliseconds = try settings.number(.historyMilliseconds)
        configuration.auditMilliseconds = try settings.number(.auditMilliseconds)
        configuration.chunkForm = try settings.chunkForm() ?? .raw
        configuration.convertsChunks = try settings.chunkForm() != nil
        return configuration
    }

    /// Opens the place, hands its store to `body`, and closes it again.
    ///
    /// - Parameters:
    ///   - creating: makes a local store if there is none. Only verbs that add something do so.
    ///   - tokens: replace those that the options name.
    func withStore<Result>(creating: Bool = false, as tokens: [Token]? = nil, _ body: (Store) async throws -> Result)
        async throws -> Result
    {
        let place = try place()
        var configuration = try configuration(opening: place, creating: creating)
        if let tokens { configuration.tokens = tokens }
        let logger = try logger(default: .error)
        // With --json, an error must be all that standard error has. So the news waits for the outcome.
        let made = json && creating ? place.absentStore : nil
        let node = try await place.open(configuration, logger: logger, isQuiet: json)
        do {
            let result = try await observing(node.store, body)
            await SiteNote.take(from: node.store)
            await refreshLogin(using: configuration.tokens, at: node.store, logger: logger)
            await node.stop()
            if let made { Place.announce(made) }
            return result
        } catch {
            await SiteNote.take(from: node.store)
            await node.stop()
            guard let made, var failure = error as? HoldfastError else { throw error }
            failure.details["newStore"] = made
            throw failure
        }
    }
}
