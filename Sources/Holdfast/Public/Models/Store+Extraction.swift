internal import Primitives
internal import NIOCore
internal import ReplicaCore
internal import Storage
internal import Synchronization

/// How something is taken out of a backup.
public struct ExtractOptions: Sendable {
    /// Another name for the model, with or without a version, or another prefix for the keys.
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
    /// The version that it is in the cluster. In a dry run, a new version has no number.
    public var target: String?
    /// True if `target` exists with different files, so that `isIfAbsent` skipped the extract. Nil otherwise.
    public var hasOtherFiles: Bool?
    /// The aliases that named the version. They are not set again.
    public var aliases: [String] = []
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
    /// Publishes a version from a backup. It keeps its name, unless that was deleted: it then gets the next number. If the
    /// cluster has the version, this only brings back bytes that the cluster has lost.
    ///
    /// - Parameter backup: nil for the newest backup that has the version.
    public func extract(
        model: ModelReference, from backups: Backups, backup: String? = nil,
        _ options: ExtractOptions = ExtractOptions(),
        progress: Backups.Progress? = nil
    ) async throws(HoldfastError) -> ExtractResult {
        var point = RestorePoint(backup: backup)
        (point.isBackupAlone, point.model) = (true, model.description)
        let renamed = try options.newName.map(ModelReference.init(parsing:))
        return try await backups.reading(point, progress: progress) { (restoration) throws(HoldfastError) in
            let id = restoration.plan.base.id
            let contents = try await restoration.contents()
            guard var version = contents.version(model), let list = version.list else {
                throw HoldfastError(
                    .notFound, "Backup \(id) does not have \(model). See what it has with: holdfast backup show \(id)")
            }
            var target = renamed ?? ModelReference(name: version.name, version: version.version)
            let staysFetched =
                FetchedVersion(name: target.name, version: target.version ?? "", labels: version.notes.labels) != nil
            if renamed != nil, !staysFetched {
                // Like a copy, it is on no branch of its source.
                (version.notes.labels[Resolver.refLabel], version.notes.labels[Resolver.parentLabel]) = (nil, nil)
            } else if let fetched = version.fetched {
                let left = contents.versions.filter { $0.name == version.name }
                    .compactMap { each in
                        each.fetched.map { (order: each.order, version: $0, isDeleted: each.deleted) }
                    }
                version.notes.labels.merge(fetched.labels(leaving: left, joining: [])) { $1 }
            }
            let ref = version.notes.labels[Resolver.refLabel]
            var result = ExtractResult(backup: id, source: version.label, aliases: version.aliases)
            result.warning = restoration.plan.warning(extracting: version, as: model)
            let present = try await versions(of: target.name)
            if let main = contents.version(ModelReference(name: version.name, version: Resolver.main)),
                main.root != version.root,
                !present.contains(where: { ($0.aliases + [$0.version]).contains(Resolver.main) })
            {
                result.warn(
                    "In this backup, Hub clients get \(main.label) as main. Extract that, and set the alias main.")
            }
            let same = try await standIn(for: version, of: contents, among: present, renamed: renamed)
            // A tag that has moved stays where it is.
            let named =
                present.last { (target.version ?? $0.version) == $0.version }
                ?? present.last { $0.resolvable.tag != nil && $0.resolvable.ref == ref }
            let folder = version.notes.labels[Part.label]
            if let folder, let kept = same ?? (target.version == nil ? nil : named), !kept.isIn(folder: folder) {
                result.warn("\(kept.reference) is not in the folder '\(folder)'. For that, extract with --as.")
            }
            if same == nil, let named, named.resolvable.ref == ref, target.version != nil || named.isIn(folder: folder),
                try await isTwin(named, of: version, restoration)
            {
                if !options.isIfAbsent, try await !isWhole(named) {
                    throw HoldfastError(
                        .corrupted,
                        "\(named.reference) lacks some bytes, and the backup has its files in other chunks. Extract "
                            + "the files under a new name with --as. Then pull them, and push them as \(named.reference)."
                    )
                }
                (result.target, result.unchanged) = (named.reference.description, 1)
                return result
            }
            if let kept = options.isIfAbsent ? named ?? same : options.isDryRun ? same : nil {
                (result.target, result.unchanged) = (kept.reference.description, 1)
                if kept.root != version.root.hex { result.hasOtherFiles = true }
                return result
            }
            if let same { target = named?.root == same.root ? named?.reference ?? target : same.reference }
            if same == nil, let named, target.version != nil {
                throw HoldfastError(
                    .alreadyExists, "\(named.reference) exists with other content. Choose another name with --as.")
            }
            (result.target, result.added, result.unchanged) = (target.name, same == nil ? 1 : 0, same == nil ? 0 : 1)
            let home = try await home(of: target.name)
            // S3, followers and the command line take the exact name first.
            if staysFetched, present.isEmpty, home.wasPushed, !home.pushed.contains(target.name) {
                throw HoldfastError(
                    .alreadyExists,
                    "Somebody has pushed \(target.name) in another letter case, and this fetched commit would hide "
                        + "that model. Choose another name with --as.")
            }
            if !home.wasPushed, home.fetched != nil, !staysFetched, same == nil {
                result.warn("This counts as a push, so \(target.name) no longer follows its upstream.")
            }
            if same == nil, let folder, present.contains(where: { $0.isIn(folder: folder) }) {
                result.warn(
                    "This becomes the newest version of the folder '\(folder)', so a job will load it from there.")
            }
            if options.isDryRun { return result }
            let chunks = try await restoration.reader.chunks(in: list)
            let before = try await self.version(RefTable.latest, of: target.name)
            // Hub clients read a model that was fetched in part, although it has no latest version.
            let wasPartial = before == nil && home.fetched != nil
            let made = try await publish(version, chunks, as: target, mayRenumber: renamed?.version == nil, restoration)
            result.target = made.reference.description
            let wantsLatest = (model.version ?? RefTable.latest) == RefTable.latest && renamed?.version == nil
            if let text = await warning(extracting: made, asLatest: wantsLatest, after: before, wasPartial: wasPartial)
            {
                result.warn(text)
            }
            return result
        }
    }

    /// Whether a version of the cluster has the files of one in a backup, with other cuts.
    private func isTwin(
        _ own: ModelVersion, of version: BackupContents.Version, _ restoration: Restoration
    ) async throws(HoldfastError) -> Bool {
        var other = own
        (other.root, other.bytes, other.files) = (version.root.hex, version.bytes, Int(clamping: version.files))
        guard own.mayBeTwin(of: other), let list = version.list else { return false }
        let chunks = BackupChunks(reader: restoration.reader, references: try await restoration.reader.chunks(in: list))
        return await isTwin(own, of: other, from: chunks)
    }

    /// The version of the cluster that makes a new one needless: the same one, or what an earlier extract has made of it.
    private func standIn(
        for version: BackupContents.Version, of contents: BackupContents, among present: [ModelVersion],
        renamed: ModelReference?
    ) async throws(HoldfastError) -> ModelVersion? {
        let (root, ref) = (version.root.hex, version.notes.labels[Resolver.refLabel])
        let taken = renamed == nil ? try await self.version(version.version, of: version.name) : nil
        // A revert has the files of an earlier version. If that stood in, the version between them would stay `latest`.
        let earlier = Set(
            contents.versions.filter { $0.name == version.name && $0.order < version.order }.map(\.root.hex))
        let overtaken = present.filter { $0.resolvable.ref == ref && $0.root != root && earlier.contains($0.root) }
        let floor: Revision = earlier.contains(root) ? overtaken.map(\.revision).max() ?? 0 : 0
        return present.last { other in
            guard other.root == root else { return false }
            if other.version == (renamed == nil ? version.version : renamed?.version) { return true }
            guard other.isIn(folder: version.notes.labels[Part.label]) else { return false }
            // A tag does not stand in for the commit with its content, nor the other way round.
            guard renamed?.version == nil, other.resolvable.ref == ref || other.isFetched else { return false }
            if other.resolvable.tag != nil { return true }
            if renamed != nil { return other.revision > floor }
            if other.isFetched || version.fetched != nil { return other.fetchedCommit == version.fetched?.commit }
            return other.revision > floor && taken.map { !$0.isDeleted || $0.revision < other.revision } == true
        }
    }

    /// Says so if an extract has given `latest` other files, or if it was meant to and has not.
    private func warning(extracting made: ModelVersion, asLatest: Bool, after before: ModelVersion?, wasPartial: Bool)
        async -> String?
    {
        let latest: ModelVersion?
        do throws(HoldfastError) {
            latest = try await version(RefTable.latest, of: made.name)
        } catch {
            return "It is not known which version is the latest now. \(error.message)"
        }
        if asLatest, latest?.root != made.root {
            return "\(made.reference) is not the latest version in this cluster, so readers must name it."
        }
        if wasPartial, latest?.version == made.version {
            return
                "The latest version is now \(made.reference). Hub clients may get it in place of a partly fetched commit."
        }
        guard let before, before.root != made.root, latest?.version == made.version else { return nil }
        return "The latest version is now \(made.reference), and was \(before.reference)."
    }

    private func versions(of name: String) async throws(HoldfastError) -> [ModelVersion] {
        try NameRules.check(name)
        return try await models(named: name)
    }

    private func publish(
        _ version: BackupContents.Version, _ chunks: [ObjectReference], as target: ModelReference, mayRenumber: Bool,
        _ restoration: Restoration
    ) async throws(HoldfastError) -> ModelVersion {
        let totals = UploadTotals(bytes: version.bytes, files: Int(clamping: version.files), chunks: chunks.count)
        let unnumbered = ModelReference(name: target.name)
        return try await uploading(
            chunks.map(\.hash), to: unnumbered, bytes: version.bytes, notes: version.notes,
            placement: Placement(importing: VersionOrigin(), publishedAt: nil)
        ) {
            (plane, upload) throws(HoldfastError) in
            let lacking = try await plane.lacking(in: upload, count: chunks.count, checksFiles: true).map {
                (chunks[$0], $0)
            }
            try await restoration.copy(lacking) { (chunk, bytes) throws(HoldfastError) in
                try await plane.send(upload, ordinal: chunk.place, id: chunk.reference.hash, bytes: bytes)
            }
            var (word, number) = (target.version, UInt64(1))
            while true {
                do throws(HoldfastError) {
                    return try await plane.publish(
                        upload, name: target.name, version: word, root: version.root, totals: totals)
                } catch {
                    // The name of a deleted version is never used again.
                    guard error.code == .alreadyExists, mayRenumber, let taken = word,
                        try await self.version(taken, of: target.name) != nil
                    else { throw error }
                    // With a plain number, a fetched version would count as pushed, and gateways would fetch no more.
                    number += 1
                    let isTag = version.notes.labels[Resolver.refLabel]?.hasPrefix(Resolver.tagPrefix) == true
                    if isTag { number = max(number, try await self.home(of: target.name).leap ?? 0) }
                    word =
                        version.fetched.map { "\($0.commit).\(number)" }
                        ?? (isTag ? "\(version.version)\(Resolver.versionInfix)\(number)" : nil)
                }
            }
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
