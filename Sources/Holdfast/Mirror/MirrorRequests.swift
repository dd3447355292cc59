internal import Primitives
internal import ReplicaCore

/// Requests that read the mirror's records and entries.
enum MirrorRequests {
    struct EntryQuestion: Codable, Sendable {
        var name: String
        var entries: [String]
    }

    struct Entries: Codable, Sendable {
        var entries: [String: ModelVersion]
    }

    struct ListQuestion: Codable, Sendable {
        /// The last name of the page before.
        var after: String
    }

    struct Page: Codable, Sendable {
        var models: [MirroredModel]
    }

    /// So many names fit into the input of a request.
    static let entriesMax = 128
    /// A shorter page is the last one.
    static let modelsMax = 256

    /// The record of one name.
    static let state = Request(
        "mirror.state", ModelQuestion.self, answers: MirrorState.self, for: .somewhere(.pull),
        on: { .model(.pull, $0.name) }, isOfPrimary: true)
    /// Those of some entries that the cache has.
    static let entries = Request(
        "mirror.entries", EntryQuestion.self, answers: Entries.self, for: .somewhere(.pull),
        on: { .model(.pull, $0.name) }, isOfPrimary: true)
    /// One page of the mirrored and the blocked models.
    static let list = Request(
        "mirror.list", ListQuestion.self, answers: Page.self, for: .somewhere(.pull), isOfPrimary: true)

    static var handlers: [Handler] {
        [
            .read(state) { (asked, view) throws(HoldfastError) in
                try NameRules.check(asked.name)
                if view.isShared { return nil }
                return try RequestService.rows { () throws(RowError) in try view.mirror(of: asked.name) }
            },
            .read(entries) { (asked, view) throws(HoldfastError) in
                try NameRules.check(asked.name)
                guard asked.entries.count <= entriesMax, asked.entries.allSatisfy(Names.isWord) else {
                    throw HoldfastError(.invalidArgument, "Ask for at most \(entriesMax) entries, by their names.")
                }
                if view.isShared { return nil }
                return try RequestService.rows { () throws(RowError) in
                    var found: [String: ModelVersion] = [:]
                    for entry in asked.entries {
                        let kept = try MirrorReader.entry(entry, of: asked.name, at: view.point, rows: view.rows)
                        found[entry] = kept.map { ModelVersion($0) }
                    }
                    return Entries(entries: found)
                }
            },
            .read(list) { (asked, view, call) throws(HoldfastError) in
                if view.isShared { return nil }
                let rights = call.rights
                return try RequestService.rows { () throws(RowError) in
                    var models: [MirroredModel] = []
                    for name in try MirrorReader.names(at: view.point, rows: view.rows)
                    where name > asked.after && models.count < modelsMax && rights.allows(.model(.pull, name)) {
                        if let model = try view.mirrored(name) { models.append(model) }
                    }
                    return Page(models: models)
                }
            },
        ]
    }
}

extension ReadView {
    fileprivate func mirror(of name: String) throws(RowError) -> MirrorState {
        var record = try MirrorReader.record(of: name, at: point, rows: rows)
        record.blocks = try MirrorReader.blocks(of: name, at: point, rows: rows)
        // Only the state machine needs the thousands of names.
        record.pins = record.pins.mapValues { _ in [] }
        let imported = record.isPublic ? [] : try MirrorReader.importedCommits(of: name, at: point, rows: rows) ?? []
        return MirrorState(
            record: record, unprovenCommits: imported.filter { !record.publicCommits.contains($0) },
            revision: point.revision)
    }

    /// Nil for a model that has no listing, no file, no pin and no block.
    fileprivate func mirrored(_ name: String) throws(RowError) -> MirroredModel? {
        let entries = try MirrorReader.entries(of: name, at: point, rows: rows)
        let record = try MirrorReader.record(of: name, at: point, rows: rows)
        let files = entries.count { $0.version.hasPrefix(MirrorRecord.filePrefix) }
        let commits = Set(entries.filter(\.isListing).compactMap(\.origin.commit))
        guard files + commits.count + record.pins.count + record.blocks.count > 0 else { return nil }
        var (bytes, lastUse) = (UInt64(0), UInt64?.none)
        for entry in entries {
            bytes += min(entry.record.bytes, .max - bytes)
            lastUse = max(lastUse ?? 0, try MirrorReader.lastUse(of: entry, rows: rows))
        }
        return MirroredModel(
            name: name, upstreamName: record.upstreamName, bytes: bytes, files: files, commits: commits.sorted(),
            lastUsedMilliseconds: lastUse, isPublic: record.isPublic, isPinned: record.pins[MirrorRecord.whole] != nil,
            pinnedCommits: record.pins.keys.filter { $0 != MirrorRecord.whole }.sorted(), isBlocked: record.isBlocked(),
            blockedCommits: record.blocks.filter { $0 != MirrorRecord.whole }.sorted())
    }
}
