internal import ReplicaCore

/// One thing that happened to a version or a ref of a model. The refs are the aliases, the tags and `latest`.
public struct ModelEvent: Codable, Sendable, Hashable {
    /// What can happen.
    public enum Kind: String, Codable, Sendable {
        /// A version was pushed or copied.
        case published
        /// A version was deleted.
        case deleted
        /// A deleted version was brought back.
        case undeleted
        /// An alias was made or moved.
        case aliasSet
        /// An alias went back to an earlier version.
        case aliasRolledBack
        /// An alias was deleted.
        case aliasDeleted
    }

    /// Why it happened.
    public enum Cause: String, Codable, Sendable {
        /// Somebody has changed a ref, or a rollout has.
        case command
        /// A push, or a commit of parts.
        case push
        /// A Hub client's commit. Followers skip the moves that it makes.
        case hubCommit
        /// An extract, an import, a replay, a copy or a move.
        case `import`
        /// A deletion or a retirement.
        case deletion
        /// An undelete.
        case undelete
    }

    /// What happened.
    public var kind: Kind
    /// The model's name.
    public var name: String
    /// The revision in which it happened.
    public var revision: Revision
    /// The time of that revision, in milliseconds since 1970.
    public var timeMilliseconds: UInt64
    /// The version, or what the alias names afterwards; nil if the alias was deleted.
    public var version: String?
    /// The alias; nil for the events of a version.
    public var alias: String?
    /// What the alias named before; nil if it is new.
    public var previous: String?
    /// `version` as it is now. Only `Store.log` and `Store.watch` fill this in.
    public var model: ModelVersion?
    /// The name of the token that has done it, or else `owner` or `cluster`. Only `Store.log` and `Store.watch` fill this
    /// in, and only for what has happened since feature version 6.
    public var author: String?
    /// Why it happened; filled in like `author`.
    public var cause: Cause?

    init(_ entry: ModelLogEntry, of name: String, by change: ModelChange? = nil) {
        author = change?.author
        cause =
            switch change?.cause {
            case nil: nil
            case .command: .command
            case .push: .push
            case .hubCommit: .hubCommit
            case .import: .import
            case .deletion: .deletion
            case .undelete: .undelete
            }
        kind =
            switch entry.kind {
            case .published: .published
            case .deleted: .deleted
            case .undeleted: .undeleted
            case .aliasSet: .aliasSet
            case .aliasRolledBack: .aliasRolledBack
            case .aliasDeleted: .aliasDeleted
            }
        self.name = name
        revision = entry.revision
        timeMilliseconds = entry.time
        version = entry.version
        alias = entry.alias
        previous = entry.previous
    }
}
