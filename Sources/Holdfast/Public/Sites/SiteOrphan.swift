internal import ReplicaCore

/// A revision of this site that did not survive a failover, with everything that it changed.
public struct SiteOrphan: Sendable, Equatable {
    /// One thing that the revision did.
    public enum Change: Sendable, Equatable {
        /// A key was written.
        case put(Key, [UInt8])
        /// All existing keys in scope were deleted.
        case delete(KeyScope)
        /// A version of a model was published or undeleted. Its chunks are kept here: `Store.pull(_:into:force:progress:)` writes its files.
        case published(ModelVersion)
        /// A version was deleted.
        case deleted(name: String, version: String)
        /// An alias, a tag or `latest` was made, moved or deleted.
        case alias(AliasMove)
        /// A token was made, suspended, resumed or revoked; this is what it was afterwards.
        case token(TokenInfo)
        /// A role got these grants; nil if it was deleted.
        case role(name: String, grants: [AccessRole.Grant]?)
        /// A policy or a quota was changed, such as `policy/team-a/`.
        case rule(String)
    }

    /// What became of an alias.
    public struct AliasMove: Sendable, Equatable {
        /// The model's name.
        public var name: String
        /// The name of the alias.
        public var alias: String
        /// The version that it named afterwards; nil if the alias was deleted.
        public var version: String?
        /// Whether it was a tag afterwards.
        public var isTag = false
        /// Whether it went back to an earlier version.
        package var isRollback = false
    }

    /// Which rewind undid it; rises.
    public var rewind: UInt64
    /// The revision that it was.
    public var revision: Revision
    /// The revision before this one. The site went back at least to there.
    public var previous: Revision
    /// The epoch of this site when it was undone.
    public var epoch: UInt64
    /// When it was undone: milliseconds since 1970.
    public var undoneMilliseconds: UInt64
    /// What it did, in order. The mirror's cache is left out.
    public var changes: [Change]
    /// Those of its deleted versions that it has freed, so that nobody could undelete them.
    public var freedVersions: [ModelReference] = []
    /// The refs that its publish has moved without a record, as it did up to release 0.3.0.
    package var impliedMoves: [AliasMove] = []

    init(_ rewind: UInt64, _ orphan: Orphan) throws(DecodeError) {
        self.rewind = rewind
        revision = orphan.revision
        previous = try orphan.previous
        epoch = orphan.epoch
        undoneMilliseconds = orphan.time
        changes = []
        for effect in try orphan.entry.decoded().effects {
            switch effect {
            case .put(.user, let key, let value, _): changes.append(.put(Key(Array(key)), Array(value)))
            case .put(.system, let key, let value, _):
                if let (name, entry) = try ModelLog.entry(key: key, value: value), let alias = entry.alias {
                    let isTag = try orphan.hasTag(alias, of: name)
                    var move = AliasMove(name: name, alias: alias, version: entry.version, isTag: isTag)
                    move.isRollback = entry.kind == .aliasRolledBack
                    changes.append(.alias(move))
                }
                switch try AccessTable.Change(key: key, value: value) {
                case .token(_, let token?)?: changes.append(.token(TokenInfo(token, at: orphan.time)))
                case .role(let name, let role)?:
                    changes.append(.role(name: name, grants: role.map { AccessRole($0).grants }))
                case nil, .token?: break
                default: changes.append(.rule(String(decoding: key, as: UTF8.self)))
                }
                guard let found = ModelName.decode(key) else { continue }
                let record = try ModelRecord(decoding: value)
                let stored = StoredVersion(
                    name: found.name, version: found.version, record: record, publishedRevision: orphan.revision,
                    modRevision: orphan.revision)
                guard stored.origin.kind != .cache else { continue }
                let model = ModelVersion(stored)
                if record.state == .freed { freedVersions.append(model.reference) }
                if record.origin == nil, record.state == .published, !record.isRetired {
                    let ref = stored.origin.kind == .branch ? stored.oldTag : RefTable.latest
                    if let ref, ref != found.version {
                        impliedMoves.append(
                            AliasMove(
                                name: found.name, alias: ref, version: found.version, isTag: ref != RefTable.latest))
                    }
                }
                // A version that has arrived as retired counts as a publish and a retirement.
                if record.state == .published, record.isRetired {
                    var new = model
                    new.retired = false
                    changes.append(.published(new))
                }
                changes.append(model.isDeleted ? .deleted(name: found.name, version: found.version) : .published(model))
            case .delete(_, let keys): changes.append(.delete(KeyScope(keys)))
            }
        }
    }
}

extension SiteOrphan {
    /// Whether release 0.3.0, which made the highest version `latest`, ranked the first name below the second.
    package static func ranked(_ word: String, below other: String) -> Bool { ModelName.precedes(word, other) }
}
