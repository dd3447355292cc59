internal import Primitives
internal import Certificates
internal import ReplicaCore

/// The secret from which the first members of a cluster know each other. Use a new one for each cluster.
///
/// Whoever has the secret also has the first administrator's token. No node stores the secret. Once the leader has met
/// all first members, the secret cannot make a member any more.
public struct FoundingSecret: Sendable, CustomStringConvertible, CustomReflectable {
    /// The secret itself, as it stands in a file.
    public let text: String

    /// Makes a random secret.
    public init() { text = Hex.encode(PrivateKey().secret) }

    /// Takes a random text of at least 32 characters. White space around it does not matter.
    ///
    /// - Throws: `invalidArgument` for any other text.
    public init(_ text: String) throws(HoldfastError) {
        let words = text.split(whereSeparator: SecretText.isBlank)
        guard words.count == 1, (32...1_024).contains(words[0].utf8.count) else {
            throw HoldfastError(
                .invalidArgument,
                "The secret must be one random word of 32 to 1,024 characters. Make one: holdfast node secret FILE")
        }
        self.text = String(words[0])
    }

    /// The token of the cluster's first administrator.
    public var administratorToken: Token {
        Token(
            .client, authority: authority.publicKey.fingerprint,
            seed: PrivateKey.derive(from: Array(text.utf8), for: "holdfast administrator"))
    }

    /// The key of the cluster's first authority.
    var authority: PrivateKey { PrivateKey(derivedFrom: Array(text.utf8), for: "holdfast authority") }

    /// Hides the secret.
    public var description: String { "a founding secret" }

    /// Keeps the secret from `dump` and from debuggers.
    public var customMirror: Mirror { Mirror(self, children: [:]) }
}
