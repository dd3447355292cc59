internal import Certificates
internal import Logging
internal import ReplicaCore
internal import Synchronization
internal import Transport

/// The tokens of a client, and which node may see which of them.
///
/// Invariants:
/// 1. A node sees a token only after it has shown certificates that lead to the token's authority.
/// 2. The choice depends only on the certificates. A refused token never makes way for one with more rights.
final class ClientTokens: Sendable {
    private let tokens: Mutex<[Token]>
    private let find: (@Sendable () throws -> [Token])?

    /// These tokens, and after a refusal those that `find` gives.
    init(_ tokens: [Token], later find: (@Sendable () throws -> [Token])? = nil) {
        self.tokens = Mutex(tokens)
        self.find = find
    }

    /// Looks for the tokens now and after each refusal, so that a process takes a new token without a restart.
    init(finding find: @escaping @Sendable () throws(HoldfastError) -> [Token]) throws(HoldfastError) {
        tokens = Mutex(try find())
        self.find = { try find() }
    }

    /// The node at this address, as a client reaches it.
    func remote(
        _ endpoint: Endpoint, loops: ClientLoops, settings: TransportSettings, history: ClientHistory = ClientHistory()
    ) -> RemoteNode {
        var own = settings
        own.passes = { self.tokens.withLock { $0 }.map { Pass(hash: $0.secretHash.bytes) } }
        return RemoteNode(
            endpoint, loops: loops, settings: own, check: { history.refusal(of: $0) },
            onRefusal: { self.lookAgain(settings.logger) },
            greeting: { purpose, chain in
                let now = Int64(WallClock.milliseconds / 1_000)
                return self.token(for: chain, of: "\(endpoint)", at: now, knowsCluster: history.lineage != nil).map {
                    Hello(
                        purpose: purpose, identity: PeerIdentity(role: .client, featureVersion: FeatureVersion.known),
                        token: $0.text)
                }
            })
    }

    /// The token for a node with these certificates. A token of its own site goes first. Keeps (1) and (2).
    ///
    /// - Parameter knowsCluster: a node has welcomed this client. Then a stranger at one address says nothing about the
    ///   token, and the client waits for its cluster.
    func token(
        for certificates: [[UInt8]], of name: String, at seconds: Int64, knowsCluster: Bool = false
    ) -> Result<Token, TransportError> {
        guard let chain = CertificateChain(certificates), let node = chain.node else {
            return .failure(.unreachable(endpoint: name, message: "it does not show the certificate of a node"))
        }
        guard node != 0 else { return .failure(.refused(.unavailable, "The node is starting. Try again in a moment.")) }
        let all = tokens.withLock { $0 }
        let keys = Set(chain.others.map(\.key.fingerprint))
        let named = all.filter { keys.contains($0.authority) }
        if let token = named.first(where: { chain.path(to: $0.authority, at: seconds) != nil })
            ?? named.first(where: { chain.leads(to: $0.authority, at: seconds) })
        {
            return .success(token)
        }
        let sentence =
            if named.contains(where: { chain.leads(to: $0.authority, at: nil) }) {
                "The certificate of \(name) is not valid at this time. Check the clocks of both machines."
            } else if all.isEmpty {
                "The cluster at \(name) needs a token. Set HOLDFAST_TOKEN, or save one with: "
                    + "holdfast login add --endpoint \(name)"
            } else {
                "Your token is for another cluster than the one at \(name), so it was not sent. Check the address. "
                    + "If the cluster was restored, see: holdfast access token convert --help"
            }
        return .failure(knowsCluster ? .untrusted(sentence) : .refused(.unauthenticated, sentence))
    }

    private func lookAgain(_ logger: Logger) {
        do {
            if let found = try find?(), !found.isEmpty { tokens.withLock { $0 = found } }
        } catch {
            logger.warning("This client keeps its old token.", metadata: ["reason": "\(error)"])
        }
    }
}
