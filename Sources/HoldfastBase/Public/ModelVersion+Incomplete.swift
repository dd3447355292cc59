internal import ReplicaCore

extension ModelVersion {
    /// The label that holds `incomplete`.
    package static let incompleteLabel = VersionNotes.incompleteLabel

    /// Why it may not load, as the cluster has found at its push; nil if nothing was found. Followers, aliases and
    /// rollouts take such a version only with `allowIncomplete`.
    public var incomplete: String? { labels[Self.incompleteLabel] }

    /// The same for whoever has pushed it.
    package var warningsIfIncomplete: [PushWarning] { incomplete.map { [PushWarning(.incomplete, $0)] } ?? [] }

    /// Throws `invalidArgument` if it is incomplete.
    package func requireWhole() throws(HoldfastError) {
        if let incomplete { throw HoldfastError(Refusal.isIncomplete(name, version, incomplete)) }
    }
}
