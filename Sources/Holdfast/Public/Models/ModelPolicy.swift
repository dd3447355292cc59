internal import ReplicaCore

/// What the models of one prefix must satisfy. All policies that cover a model apply to it.
public struct ModelPolicy: Sendable, Hashable {
    /// What happens to files that run code when they are loaded, or may do so.
    public enum CodeRule: String, Sendable, CaseIterable {
        case allow, mark, refuse
        /// Chat templates are marked, and all other code is refused.
        case templatesOnly = "templates-only"

        fileprivate var stored: ReplicaCore.ModelPolicy.CodeRule {
            switch self {
            case .allow: .allow
            case .mark: .mark
            case .refuse: .refuse
            case .templatesOnly: .templatesOnly
            }
        }
    }

    /// One model's name, or a prefix such as `team-a/*`.
    public let models: String
    /// Whose signatures count.
    public var signers: [ModelSigner]
    /// The `keyID`s of keys that do not count, whatever certificate they have.
    public var withdrawnKeys: [String]
    /// Whether only signed versions may be published.
    public var requiresSignature: Bool
    /// The aliases that only signed versions may carry.
    public var signedAliases: [String]
    /// Nil for the rule of a wider policy, or else `mark`. No policy lifts what a wider one refuses.
    public var code: CodeRule?
    /// Whether the nodes log who reads these models.
    public var isProtected: Bool

    init(_ stored: ReplicaCore.ModelPolicy) {
        models = stored.models
        signers = stored.signers.map(ModelSigner.init)
        withdrawnKeys = stored.withdrawn.map(\.hex)
        requiresSignature = stored.requiresSignature
        signedAliases = stored.signedAliases
        code = CodeRule.allCases.first { $0.stored == stored.code }
        isProtected = stored.isProtected
    }

    func stored() throws(HoldfastError) -> ReplicaCore.ModelPolicy {
        var stored = ReplicaCore.ModelPolicy(models: models)
        stored.signers = signers.map(\.stored)
        stored.withdrawn = try Set(withdrawnKeys).sorted().map { key throws(HoldfastError) in
            guard let id = Digest(hex: key) else {
                throw HoldfastError(.invalidArgument, "'\(key)' is not the ID of a key. Give 64 hex digits.")
            }
            return id
        }
        stored.requiresSignature = requiresSignature
        stored.signedAliases = Set(signedAliases).sorted()
        stored.code = code?.stored
        stored.isProtected = isProtected
        if let refusal = stored.refusal { throw HoldfastError(refusal) }
        return stored
    }
}
