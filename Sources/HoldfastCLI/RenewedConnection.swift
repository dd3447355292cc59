internal import Foundation
internal import Holdfast
internal import Logging

/// The store of a verb that runs for months. Its token file or its login may get new tokens and addresses meanwhile.
actor RenewedConnection {
    private let global: GlobalOptions
    /// The login that named the cluster at the start. Another current login must not lead the verb to another cluster.
    private let login: String?
    private let logger: Logger
    private var place: Place
    private var tokens: [Token]
    private var node: HoldfastNode

    var store: Store { node.store }

    init(_ global: GlobalOptions) async throws {
        let (place, logger) = (try global.place(), try global.logger(default: .error))
        var configuration = try global.configuration(opening: place, creating: false)
        if case .endpoints = place, configuration.tokens.isEmpty { configuration.tokens = try Token.find() }
        (self.global, self.place, self.logger, tokens) = (global, place, logger, configuration.tokens)
        login = try global.placeLogin()?.name
        node = try await place.open(configuration, logger: logger)
    }

    /// A new store if the tokens or the addresses have changed. The old one is closed then.
    func renewed() async throws -> Store? {
        guard case .endpoints = place else { return nil }
        let saved = try login.map { try Logins.read().named($0) }
        let (newPlace, newTokens) = (saved.map { Place.endpoints($0.allEndpoints) } ?? place, try tokens(beside: saved))
        guard newPlace != place || newTokens != tokens else { return nil }
        var configuration = NodeConfiguration(newPlace.kind)
        (configuration.tokens, configuration.timeoutMilliseconds) = (newTokens, try global.timeoutMilliseconds())
        let old = node
        (node, place, tokens) = (try await newPlace.open(configuration, logger: logger), newPlace, newTokens)
        await old.stop()
        return node.store
    }

    func stop() async { await node.stop() }

    /// The tokens that the options, the environment or the login name now.
    private func tokens(beside saved: Login?) throws -> [Token] {
        let variables = ProcessInfo.processInfo.environment
        let isInEnvironment = global.login == nil && variables["HOLDFAST_TOKEN"] == nil
        guard let path = global.tokenFile ?? (isInEnvironment ? variables["HOLDFAST_TOKEN_FILE"] : nil) else {
            if let saved, variables["HOLDFAST_TOKEN"] == nil { return [saved.token] }
            let named = try global.tokens()
            return named.isEmpty ? try Token.find() : named
        }
        return try GlobalOptions.tokens(rereading: path) ?? tokens
    }
}
