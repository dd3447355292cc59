internal import Foundation
internal import Holdfast
internal import Logging
internal import Synchronization

// Who the user is: options go before the environment, and the environment before the current login.
extension GlobalOptions {
    /// A pipe can be read only once, and some verbs connect several times.
    private static let tokenFiles = Mutex<[String: [Token]]>([:])

    /// The login that names the cluster; nil if an option or the environment names the store.
    func placeLogin(_ environment: [String: String] = ProcessInfo.processInfo.environment) throws -> Login? {
        guard endpoint.isEmpty, local == nil else { return nil }
        if let login { return try Self.saved(login) }
        let variables = environment.filter { !$0.value.isEmpty }
        guard variables["HOLDFAST_ENDPOINT"] == nil, variables["HOLDFAST_LOCAL"] == nil else { return nil }
        return try variables["HOLDFAST_LOGIN"].map(Self.saved) ?? Logins.read().current
    }

    /// The tokens for a client's configuration. If there are none, the library looks for them.
    func tokens() throws -> [Token] {
        if let tokenFile { return try Self.tokens(inFile: tokenFile) }
        if let login { return [try Self.saved(login).token] }
        guard try Token.fromEnvironment() == nil else { return [] }
        let name = ProcessInfo.processInfo.environment["HOLDFAST_LOGIN", default: ""]
        return try (name.isEmpty ? placeLogin() : Self.saved(name)).map { [$0.token] } ?? []
    }

    /// The configuration of a node that works at `place`.
    func configuration(for place: Place) throws -> NodeConfiguration {
        var configuration = NodeConfiguration(place.kind)
        configuration.timeoutMilliseconds = try timeoutMilliseconds()
        if case .endpoints = place {
            configuration.tokens = try tokens()
        } else if tokenFile != nil || login != nil {
            throw Failure.usage("The owner of a directory may do everything. To use a token, give --endpoint HOST.")
        }
        return configuration
    }

    /// Keeps the login that named the cluster up to date. The verb has succeeded, so a failure here is only logged.
    func refreshLogin(using tokens: [Token], at store: Store, logger: Logger) async {
        do {
            guard let old = try login.map(Self.saved) ?? placeLogin(), tokens == [old.token] else { return }
            let new = try await store.withTimeout(milliseconds: 500).refreshed(old)
            guard new != old else { return }
            try Logins.change { if $0.all.contains(old) { $0.set(new) } }
        } catch {
            logger.info("The login could not be brought up to date.", metadata: ["reason": "\(error)"])
        }
    }

    /// A script must not take a missing login for a missing key, so the status is that of a wrong option.
    private static func saved(_ name: String) throws -> Login {
        let logins = try Logins.read()
        do throws(HoldfastError) {
            return try logins.named(name)
        } catch {
            throw Failure.usage(error.message)
        }
    }

    /// The tokens that a file has now. Nil if it is gone, or is a pipe, which can be read only once.
    static func tokens(rereading path: String) throws -> [Token]? {
        var file = stat()
        guard stat(TypedPath.expanded(path), &file) == 0, file.st_mode & S_IFMT == S_IFREG else { return nil }
        let bytes = try Input.file(path, limit: 64 << 10, what: "the token")
        return try Token.list(String(decoding: bytes, as: UTF8.self), from: path)
    }

    /// The tokens in a file, or on standard input for `-`.
    static func tokens(inFile path: String) throws -> [Token] {
        if let known = tokenFiles.withLock({ $0[path] }) { return known }
        let bytes = try Input.file(path, limit: 64 << 10, what: "the token")
        let tokens = try Token.list(String(decoding: bytes, as: UTF8.self), from: path == "-" ? "the input" : path)
        tokenFiles.withLock { $0[path] = tokens }
        return tokens
    }
}
