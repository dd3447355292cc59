internal import ReplicaCore

/// A name that can move from version to version, such as `prod` in `llama@prod`.
public struct ModelAlias: Codable, Sendable, Hashable {
    /// A condition for changing an alias. The cluster checks it and changes the alias in one step.
    public enum Condition: Sendable, Hashable {
        /// The alias does not exist.
        case absent
        /// The alias names this version.
        case names(String)
    }

    /// The model's name.
    public var name: String
    /// The name of the alias.
    public var alias: String
    /// The version that it names.
    public var version: String
    /// Whether it is a tag, which never moves.
    public var isTag = false
}

extension Store {
    /// Makes an alias, or moves it or `latest`. If `version` is an alias itself, the version that it names now is meant.
    ///
    /// - Returns: the move. If its `previous` equals its `version`, nothing was changed.
    /// - Throws: `preconditionFailed` if the condition is false, `invalidArgument` if the version is `incomplete`
    ///   and that is not allowed, `notFound` if the version does not exist or is deleted, `alreadyExists` if a version
    ///   has the name of the alias.
    @discardableResult
    public func setAlias(
        _ alias: String, of name: String, to version: String, if condition: ModelAlias.Condition? = nil,
        allowIncomplete: Bool = false
    ) async throws(HoldfastError) -> ModelEvent {
        try await change(alias, of: name, .set(version), condition, allowIncomplete: allowIncomplete)
    }

    /// Undoes the last move of an alias. Each further call goes one move further back, 16 at most.
    ///
    /// During a rollout, it undoes that rollout instead, and the condition may also name the rollout's version.
    ///
    /// - Returns: the move. If its `previous` equals its `version`, a rollout was undone and the alias has stayed.
    /// - Throws: `preconditionFailed` if the condition is false or no move is left, `notFound` if the alias does not
    ///   exist or its earlier version is deleted, `invalidArgument` if that version is `incomplete` and this is not
    ///   allowed.
    @discardableResult
    public func rollBack(
        _ alias: String, of name: String, if condition: ModelAlias.Condition? = nil, allowIncomplete: Bool = false
    ) async throws(HoldfastError) -> ModelEvent {
        try await change(alias, of: name, .rollBack, condition, allowIncomplete: allowIncomplete)
    }

    /// Makes a tag: a name for a version that never moves. It needs feature version 6.
    ///
    /// - Throws: `alreadyExists` if a ref or a version has that name, `notFound` if the version does not exist.
    @discardableResult
    public func tag(_ version: String, of name: String, as tag: String) async throws(HoldfastError) -> ModelEvent {
        try await change(tag, of: name, .tag(version), nil)
    }

    /// Deletes an alias or a tag. Its version stays.
    ///
    /// - Throws: `preconditionFailed` if the condition is false, `notFound` if the alias does not exist.
    @discardableResult
    public func deleteAlias(
        _ alias: String, of name: String, if condition: ModelAlias.Condition? = nil
    ) async throws(HoldfastError) -> ModelEvent {
        try await change(alias, of: name, .delete, condition)
    }

    /// The aliases, the tags and `latest` of one model or of all, sorted by model and alias.
    public func aliases(
        of name: String? = nil, consistency: ReadConsistency = .linearizable
    ) async throws(HoldfastError) -> [ModelAlias] {
        var aliases: [ModelAlias] = []
        for model in try await models(named: name, consistency: consistency) {
            let words = model.aliases + (model.isLatest ? [RefTable.latest] : [])
            aliases += words.map { ModelAlias(name: model.name, alias: $0, version: model.version) }
            aliases += model.tags.map { ModelAlias(name: model.name, alias: $0, version: model.version, isTag: true) }
        }
        return aliases.sorted { ($0.name, $0.alias) < ($1.name, $1.alias) }
    }

    private func change(
        _ alias: String, of name: String, _ step: AliasChange.Step, _ condition: ModelAlias.Condition?,
        allowIncomplete: Bool = false
    ) async throws(HoldfastError) -> ModelEvent {
        let condition: AliasChange.Condition =
            switch condition {
            case nil: .always
            case .absent: .absent
            case .names(let version): .names(version)
            }
        var change = AliasChange(name: name, alias: alias, step, if: condition)
        var outcome: Outcome
        do throws(HoldfastError) {
            outcome = try await router.command(.alias(change), deadline: deadline)
        } catch {
            // This is the only such refusal of a valid command. A cluster that never gives it cannot read the other one.
            let isValid = Command.alias(change).refusal == nil
            guard allowIncomplete, isValid, error.code == .invalidArgument else { throw error }
            change.allowsIncomplete = true
            outcome = try await router.command(.alias(change), deadline: deadline)
        }
        guard case .alias(let entry) = outcome else { throw HoldfastError.unexpected(outcome) }
        return ModelEvent(entry, of: name)
    }
}
