internal import ReplicaCore

/// Requests about the history of a model.
enum ModelLogRequests {
    /// One page of the history.
    static let log = Request(
        "model.log", ModelLogQuestion.self, answers: ModelLogPage.self, for: .somewhere(.pull),
        on: { .model(.pull, $0.name) }, isOfPrimary: true)
    /// Which chunks of an open upload no version has. From them a push knows the new bytes that the history shows.
    static let newChunks = Request(
        "model.newChunks", UploadPage.self, answers: Ordinals.self, for: .somewhere(.push), isOfPrimary: true)

    static var handlers: [Handler] {
        [
            .read(log) { (asked, view) throws(HoldfastError) in
                try NameRules.check(asked.name)
                if let version = asked.resolving { try NameRules.check(version: version) }
                return try RequestService.rows { () throws(RowError) in try page(asked, view) }
            },
            .read(newChunks) { (asked, view, call) throws(HoldfastError) in
                if view.isShared { return nil }
                var rights = call.gate.rights
                return try RequestService.rows { () throws(RowError) in
                    Ordinals(
                        ordinals: try rights.newChunks(
                            of: asked.upload, from: asked.first, limit: RequestLimits.newChunksPage, at: view.point,
                            rows: view.rows))
                }
            },
        ]
    }

    /// Nil if the page is too long for a thread that others share.
    private static func page(_ asked: ModelLogQuestion, _ view: borrowing ReadView) throws(RowError) -> ModelLogPage? {
        var page = ModelLogPage(revision: view.point.revision, events: [])
        if let after = asked.after {
            let found = try ModelLog.entries(
                of: asked.name, after: after, asked.isNewestFirst ? .descending : .ascending,
                limit: view.isShared ? RequestLimits.sharedVersionsMax : RequestLimits.versionsPage, at: view.point,
                rows: view.rows)
            if view.isShared, found.more { return nil }
            page.next = found.more ? found.entries.last?.place : nil
            // In one revision, a version comes before the moves that it causes.
            let entries = found.entries.sorted {
                let (left, right) = asked.isNewestFirst ? ($1, $0) : ($0, $1)
                return (left.revision, left.alias == nil ? 0 : 1) < (right.revision, right.alias == nil ? 0 : 1)
            }
            for entry in entries where !entry.isWakeUp {
                let change = try ModelChange.read(of: asked.name, in: entry.revision, rows: view.rows)
                var event = ModelEvent(entry, of: asked.name, by: change)
                // A tag may have taken the name of a deleted version, so this looks up no ref.
                if let word = entry.version,
                    let version = try ModelReader.version(asked.name, word, at: view.point.revision, rows: view.rows)
                {
                    event.model = try view.withAliases([version], at: view.point.revision).first
                }
                if event.model?.isPartial != true { page.events.append(event) }
            }
        }
        if let version = asked.resolving { page.resolved = try view.model(asked.name, version) }
        guard asked.withRollout == true, let alias = asked.resolving else { return page }
        let (ref, table) = try ModelReader.followedRef(alias, of: asked.name, at: view.point.revision, rows: view.rows)
        (page.ref, page.hubMove) = (ref, ref.flatMap { table.hubMove(of: $0, in: asked.name) })
        if let move = page.hubMove {
            page.resolved = nil
            if let served = move.served { page.resolved = try view.model(asked.name, served) }
        } else if let ref, ref != RefTable.latest || table.since != nil, table[ref]?.isTag != true {
            page.isRolledBack = try lastMove(of: ref, in: asked.name, view)?.kind == .aliasRolledBack ? true : nil
        }
        if let prepared = table.prepared[alias] { page.rolledOut = try view.model(asked.name, prepared) }
        if let rollout = try Rollout.list(.key(Rollout.key(asked.name, alias)), at: view.point, rows: view.rows).first,
            rollout.progress.state.isActive, try rollout.staleness(at: view.point, rows: view.rows) == nil
        {
            page.rollout = RolloutReach(
                id: rollout.id, reach: rollout.progress.reach, isUndoing: rollout.progress.state == .undoing)
            page.rolledOut = try view.model(asked.name, rollout.to)
        }
        return page
    }

    /// Nil if it is not among the newest entries. Usually it is among the first few.
    private static func lastMove(of alias: String, in name: String, _ view: borrowing ReadView) throws(RowError)
        -> ModelLogEntry?
    {
        for limit in [8, RequestLimits.versionsPage] {
            let found = try ModelLog.entries(
                of: name, after: ModelLog.Place(revision: .max), .descending, limit: limit, at: view.point,
                rows: view.rows)
            if let move = found.entries.first(where: { $0.alias == alias }) { return move }
        }
        return nil
    }
}

extension ReadView {
    /// The version with this name or alias, as callers see it; nil stands for `latest`.
    func model(_ name: String, _ version: String?) throws(RowError) -> ModelVersion? {
        guard let found = try ModelReader.resolve(name: name, version: version, at: point, rows: rows) else {
            return nil
        }
        return try withAliases([found], at: point.revision).first
    }

    /// These versions as callers see them.
    ///
    /// - Parameter findsLatest: fills in `isLatest`. For a model of an earlier release, that may read all its versions.
    func withAliases(_ versions: [StoredVersion], at revision: Revision, findsLatest: Bool = false) throws(RowError)
        -> [ModelVersion]
    {
        var (tables, point) = ([String: (table: RefTable, latest: String?)](), point)
        point.revision = revision
        return try versions.map { found throws(RowError) in
            var version = ModelVersion(found)
            guard !version.isPartial else { return version }
            if tables[found.name] == nil {
                tables[found.name] = (
                    try ModelReader.refs(of: found.name, at: revision, rows: rows),
                    findsLatest ? try ModelReader.latest(of: found.name, at: point, rows: rows)?.version : nil
                )
            }
            let (table, latest) = tables[found.name] ?? (RefTable(), nil)
            let refs = table.naming(found.version)
            version.aliases = refs.filter { !$0.isTag }.map(\.name)
            var tags = refs.filter(\.isTag).map(\.name)
            if table.since == nil, !version.isDeleted, let tag = found.oldTag { tags = [tag] }
            var served = table.refs.filter { $0.isByHub && $0.served == found.version }.map(\.name)
            if table.latest.served == found.version, table.latest.version != found.version {
                served.append(RefTable.latest)
            }
            (version.tagNames, version.servedAs) = (tags.isEmpty ? nil : tags, served.isEmpty ? nil : served)
            if latest == found.version { version.hasLatest = true }
            if !served.isEmpty || table.prepared.values.contains(found.version)
                || table.refs.contains(where: { $0.earlier.last == found.version })
            {
                version.isRollbackTarget = true
            }
            return version
        }
    }
}

struct ModelLogQuestion: Codable, Sendable {
    var name: String
    /// The page begins after this place; nil asks for no events.
    var after: ModelLog.Place?
    var isNewestFirst: Bool
    /// A version or alias to look up at the same revision.
    var resolving: String?
    /// Asks as a follower. The answer then has the version that followers serve, and the fields that only they need.
    var withRollout: Bool?
}

struct ModelLogPage: Codable, Sendable {
    /// The newest revision of the node that answered.
    var revision: Revision
    var events: [ModelEvent]
    /// The `after` of the next page; nil at the end.
    var next: ModelLog.Place?
    var resolved: ModelVersion?
    /// The ref that was resolved, which is `latest` for `main`; nil for a version.
    var ref: String?
    /// Why `resolved` is not what that ref names.
    var hubMove: HubMove?
    /// The active rollout.
    var rollout: RolloutReach?
    /// The version of that rollout, or of a prepared move.
    var rolledOut: ModelVersion?
    /// The last move of the alias was a rollback.
    var isRolledBack: Bool?
}

/// What a follower needs to know of an active rollout.
struct RolloutReach: Codable, Sendable, Equatable {
    var id: UInt64
    var reach: UInt64?
    /// It then only lets followers keep the version, until their turn to go back.
    var isUndoing = false

    func admits(_ place: UInt64) -> Bool { reach.map { place <= $0 } ?? false }
}

struct UploadPage: Codable, Sendable {
    var upload: UploadID
    /// The first of `RequestLimits.newChunksPage` ordinals.
    var first: UInt64
}

struct Ordinals: Codable, Sendable {
    var ordinals: [UInt64]
}
