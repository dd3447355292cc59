internal import Primitives
internal import NIOCore
internal import ReplicaCore
internal import Storage
internal import Synchronization

/// How something is taken out of a backup.
public struct ExtractOptions: Sendable {
    /// Another name for the model, or for the model and the version, or another prefix for the keys.
    public var newName: String?
    /// Leaves alone what the cluster has: a model with a version of this name, or a key that exists.
    public var isIfAbsent = false
    /// Only finds out what would happen.
    public var isDryRun = false

    /// The same names, and the values of the backup in place of the present ones.
    public init() {}
}

/// What was taken out of a backup, or would be.
public struct ExtractResult: Codable, Sendable {
    /// The ID of the backup.
    public var backup: String
    /// The version in the backup.
    public var source: String?
    /// The version that it is in the cluster.
    public var target: String?
    /// True if `target` exists with different files, so that `isIfAbsent` skipped the extract. Nil otherwise.
    public var hasOtherFiles: Bool?
    /// The aliases that named the version. They are not set again.
    public var aliases: [String] = []
    /// The tags that named the version, or nil. They are not set again.
    public var tags: [String]?
    /// True if the model had no `latest`, and has got this version as that. Nil otherwise.
    public var becameLatest: Bool?
    /// The commands that would let `latest`, the aliases and the tags name it as in the backup, or give a new model
    /// this version as `latest`. Nil if none is needed.
    public var commands: [String]?
    /// How many keys or versions were added.
    public var added = 0
    /// How many keys got another value.
    public var replaced = 0
    /// How many were left as they are.
    public var unchanged = 0
    /// Up to 20 of the keys that were added or replaced, for people to read.
    public var keys: [String] = []
    /// Says that this may not be what the caller meant, such as a history that was given up. Nil otherwise.
    public var warning: String?

    fileprivate mutating func warn(_ text: String) { warning = warning.map { "\($0) \(text)" } ?? text }
}

// Taking a part of a backup into a cluster that runs.
extension Store {
    /// Publishes a version from a backup under its own name, also if that was deleted, with its time and its author. If
    /// the cluster has the version, this only brings back bytes that the cluster has lost.
    ///
    /// It moves no ref. But a model without `latest` gets this version as that, if it was `latest` in the backup, or
    /// if it is a push, the model is new here, and the backup has no other version of it.
    ///
    /// - Parameter backup: nil for the newest backup that has the version.
    /// - Throws: `alreadyExists` if the name means other content.
    public func extract(
        model: ModelReference, from backups: Backups, backup: String? = nil,
        _ options: ExtractOptions = ExtractOptions(),
        progress: Backups.Progress? = nil
    ) async throws(HoldfastError) -> ExtractResult {
        let renamed = try options.newName.map(ModelReference.init(parsing:))
        return try await backups.reading(RestorePoint(having: model, backup: backup), progress: progress) {
            (restoration) throws(HoldfastError) in
            let contents = try await restoration.contents()
            var (saved, incoming) = try await restoration.version(model, in: contents)
            let target = ModelReference(name: renamed?.name ?? saved.name, version: renamed?.version ?? saved.version)
            if target != incoming.version.reference {
                // Like a copy, it is on no branch of its source.
                incoming.placement = Placement(
                    importing: VersionOrigin(author: saved.knownOrigin.author), publishedAt: incoming.placement.time)
            }
            incoming.repairs = !options.isIfAbsent
            var result = ExtractResult(
                backup: restoration.plan.base.id, source: saved.label, target: target.description,
                aliases: saved.aliases, tags: saved.knownTags.isEmpty ? nil : saved.knownTags)
            result.warning = restoration.plan.warning(extracting: saved, as: model)
            let outcome =
                options.isDryRun
                ? try await self.outcome(of: incoming, as: target) : try await importVersion(incoming, as: target)
            switch outcome {
            case .added, nil: result.added = 1
            case .present: result.unchanged = 1
            case .taken(let other) where options.isIfAbsent && !other.isDeleted:
                (result.unchanged, result.hasOtherFiles) = (1, true)
                return result
            case .taken(let other):
                throw HoldfastError(
                    .alreadyExists,
                    "\(target) \(other.isDeleted ? "was deleted, and had" : "exists with") other content. Choose another "
                        + "name with --as NAME@VERSION.")
            }
            guard !options.isDryRun else { return result }
            let wasLatest = contents.version(ModelReference(name: saved.name))?.label == saved.label
            let hasRivals = contents.versions.contains {
                $0.name == saved.name && $0.version != saved.version && !$0.deleted
            }
            try await settle(target, of: incoming, wasLatest: wasLatest, hasRivals: hasRivals, &result)
            return result
        }
    }

    /// Gives a model without `latest` the extracted version, and says what else differs from the backup.
    private func settle(
        _ target: ModelReference, of incoming: IncomingVersion, wasLatest: Bool, hasRivals: Bool,
        _ result: inout ExtractResult
    ) async throws(HoldfastError) {
        let all = try await versions(ModelFilter(name: target.name, includesFreed: true), .linearizable)
        guard let made = all.first(where: { $0.reference == target }) else { return }
        let isNewModel = all.count == 1 && made.origin.kind == .push
        if wasLatest || isNewModel && !hasRivals, try await adoptLatest(made) { result.becameLatest = true }
        var aliases = result.aliases.filter { !made.aliases.contains($0) }
        if wasLatest || isNewModel, !made.isLatest, result.becameLatest == nil { aliases.append(RefTable.latest) }
        let tags = (result.tags ?? []).filter { !made.tags.contains($0) && $0 != made.version }
        let commands =
            aliases.map { "holdfast model alias set \(made.name) \($0) \(made.version)" }
            + tags.map { "holdfast model alias set \(made.name) \($0) \(made.version) --tag" }
        result.commands = commands.isEmpty ? nil : commands
        guard let folder = incoming.version.folder else { return }
        if !made.isIn(folder: folder) {
            result.warn("\(target) is not in the folder '\(folder)'. For that, extract with --as.")
        } else if result.added == 1, case let rivals = all.filter({ !$0.isDeleted }).inOrder(in: folder),
            rivals.count > 1, rivals.last?.version == made.version
        {
            result.warn("This is the newest version of the folder '\(folder)', so a job will load it from there.")
        }
    }

    /// Writes the keys with a prefix from a backup, one by one. It deletes nothing.
    ///
    /// - Parameter point: with nothing set, the newest backup.
    public func extract(
        keys prefix: Key, from backups: Backups, at point: RestorePoint = RestorePoint(),
        _ options: ExtractOptions = ExtractOptions(), progress: Backups.Progress? = nil
    ) async throws(HoldfastError) -> ExtractResult {
        var point = point
        point.isBackupAlone = !point.hasMoment

        return try await backups.reading(point, progress: progress) { (restoration) throws(HoldfastError) in
            if let shortfall = restoration.plan.shortfall {
                throw HoldfastError(.corrupted, shortfall + " Name it with --revision.")
            }
            return try await Backups.withScratch { (scratch) throws(HoldfastError) in
                let directory = try await restoration.threads.run { try RestoreDirectory(at: scratch) }
                return try await restoration.withRows(of: try await restoration.contents(), in: directory) {
                    (rows) throws(HoldfastError) in try await write(prefix, from: rows, restoration, options)
                }
            }
        }
    }

    private func write(
        _ prefix: Key, from rows: RowStore, _ restoration: Restoration, _ options: ExtractOptions
    ) async throws(HoldfastError) -> ExtractResult {
        let revision = try await restoration.threads.run { try AppliedState(loading: rows).revision }
        let result = Mutex(
            ExtractResult(backup: restoration.plan.base.id, warning: restoration.plan.warning(at: revision)))
        let newPrefix = options.newName.map { Array($0.utf8) } ?? prefix.bytes
        var next = prefix.bytes
        while true {
            let page = try await restoration.threads.run { [next] in
                let query = RangeQuery(.from(next[...]), limit: 1_024)
                return try History.range(query, at: ReadPoint(try AppliedState(loading: rows)), rows: rows)
            }
            let keys = page.kvs.prefix { $0.key.starts(with: prefix.bytes) }
            restoration.progress.begin(keys.count)
            try await forEach(keys, window: 64) { (kv) throws(HoldfastError) in
                let (key, value) = (Key(newPrefix + kv.key.dropFirst(prefix.bytes.count)), Array(kv.value))
                let now = try await get(key)
                var isLeft = now?.value == value || (options.isIfAbsent && now != nil)
                do throws(HoldfastError) {
                    if !isLeft, !options.isDryRun {
                        try await put(key, value, ifRevision: options.isIfAbsent ? 0 : nil)
                    }
                } catch {
                    guard error.code == .preconditionFailed else { throw error }
                    isLeft = true
                }
                result.withLock { [isLeft] in
                    if isLeft { $0.unchanged += 1 } else if now == nil { $0.added += 1 } else { $0.replaced += 1 }
                    if !isLeft { $0.keys = Array(($0.keys + [key.description]).sorted().prefix(20)) }
                }
                restoration.progress.add(value.count)
            }
            guard page.more, keys.count == page.kvs.count, let last = keys.last else { return result.withLock { $0 } }
            next = last.key + [0]
        }
    }
}
