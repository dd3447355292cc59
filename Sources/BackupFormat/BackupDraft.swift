package import HoldfastBase
internal import NIOCore
package import ReplicaCore
package import Storage
internal import Synchronization

/// What one backup is to hold: a state of the rows, and every chunk that this state names. It is computed from the
/// state alone, and never from what has changed since another backup.
package struct BackupDraft: Sendable {
    /// Collects the chunks that no member has.
    private final class Losses: Sendable {
        let chunks = Mutex<Set<ChunkID>>([])
    }

    /// The detail of an error that says that versions lack chunks.
    static let lostDetail = "lost"

    package var manifest: BackupManifest
    var state: SnapshotManifest
    /// The pieces of each file of the rows, and of the program.
    var rows: [String: [ChunkID]] = [:]
    var program: [ChunkID] = []
    package var nodes: [String: [String: String]] = [:]
    /// The chunks of a version are nil if it is left out.
    package var versions: [(version: BackupContents.Version, chunks: [ChunkID]?)] = []
    /// A backup with more new objects is sent in rounds.
    var claimedMax = BackupLimits.namedMax
    var source: any ChunkSource
    private var pieces: [ChunkID: FilePiece] = [:]
    private var lives: [VersionLife] = []
    private var threads: BackupThreads
    private var losses = Losses()

    /// Reads a state whose files do not change. Blocks.
    ///
    /// - Parameter time: the state has every write that was acknowledged before.
    package init(
        _ state: SnapshotManifest, rows: RowStore, path: (SnapshotManifest.File) -> String, time: UInt64,
        options: BackupOptions, source: any ChunkSource, threads: BackupThreads
    ) throws {
        // The files are saved as they are, and no later check of the repository looks inside them.
        try rows.verifyChecksums()
        let applied = state.head.state
        guard let timeline = try Timeline(rows: rows) else {
            throw HoldfastError(.unavailable, "The cluster is still starting. Try again.")
        }
        (self.state, self.source, self.threads) = (state, source, threads)
        manifest = BackupManifest(
            cluster: state.cluster, timeline: timeline, time: time,
            lastWrite: try FeedReader.time(of: applied.revision, rows: rows) ?? 0, revision: applied.revision,
            hash: applied.feedHash, exclude: Set(options.exclude).sorted())
        manifest.leaps = try HistoryTip(of: timeline, rows: rows).leaps
        manifest.localTokens = try AccessTable(at: ReadPoint(applied), rows: rows).localTokenStates
        lives = try ModelReader.list(at: ReadPoint(applied), rows: rows).map(VersionLife.init)
        manifest.freed = lives.filter { $0.freed != nil }
        for file in state.files { self.rows[file.name] = try add(path(file)) }
        program = try options.program.map { try add($0) } ?? []
        let excluded = try options.exclude.map { try NamePattern($0) }
        for (version, record) in try Self.versions(at: applied, rows: rows) {
            let isLeftOut = excluded.contains { $0.covers(NamePattern(exactly: version.name)) }
            versions.append((version, isLeftOut ? nil : try ModelReader.chunks(of: record, rows: rows)))
        }
        countVersions()
    }

    /// Notes which backups of the draft's owner have, or may have, a history that its rows do not have. Blocks.
    ///
    /// - Parameter earlier: what the repository had before the rows were read.
    package mutating func compare(with earlier: Catalog, rows: RowStore) throws {
        let timeline = manifest.timeline
        let own = earlier.backups(of: timeline.owner)
        var unconfirmed = Set(own.flatMap { $0.unconfirmed ?? [] })
        // A standby may only be behind its primary.
        let isPrimary = try SiteView(loading: rows).record.acknowledges
        for last in Dictionary(own.map { ($0.timeline, $0) }, uniquingKeysWith: { $1 }).values
            .sorted(by: { $0.precedes($1) }) where isPrimary || last.timeline == timeline
        {
            let kinship = try earlier.kinship(of: last, to: timeline, rows: rows)
            // No revision is ever given up within a timeline.
            if kinship == .foreign || kinship == .givenUp && last.timeline == timeline {
                manifest.contradicts = last.id
            }
            // The first backup of a timeline has already judged those before it.
            if kinship == .unknown, last.timeline != timeline, last.id == own.last?.id { unconfirmed.insert(last.id) }
        }
        let kept = own.map(\.id).filter(unconfirmed.contains)
        manifest.unconfirmed = kept.isEmpty ? nil : kept
    }

    /// The versions whose chunks a cluster needs: those that are not freed, and those of orphans.
    package static func versions(at state: AppliedState, rows: RowStore) throws -> [(
        BackupContents.Version, ModelRecord
    )] {
        let all = try ModelReader.list(at: ReadPoint(state), rows: rows)
        let named = Set(all.map(\.record.uploadNumber))
        let orphans = try ModelReader.kept(at: state, rows: rows).map(\.record).filter {
            !named.contains($0.uploadNumber)
        }
        var refs: [String: (table: RefTable, latest: String?)] = [:]
        for name in Set(all.map(\.name)) {
            refs[name] = (
                try ModelReader.refs(of: name, at: state.revision, rows: rows),
                try ModelReader.latest(of: name, at: ReadPoint(state), rows: rows)?.version
            )
        }
        func describe(_ record: ModelRecord, as stored: StoredVersion?) -> (BackupContents.Version, ModelRecord) {
            let own = refs[stored?.name ?? ""]
            let naming = own?.table.naming(stored?.version ?? "") ?? []
            var described = BackupContents.Version(
                name: stored?.name ?? "", version: stored?.version ?? "",
                aliases: naming.filter { !$0.isTag }.map(\.name), notes: record.notes,
                deleted: record.isDeleted || stored == nil, root: record.root, upload: record.uploadNumber,
                bytes: record.bytes, files: record.files, chunks: record.chunks)
            (described.origin, described.time) = (stored?.origin ?? VersionOrigin(), record.time)
            described.published = stored?.publishedRevision
            var tags = naming.filter(\.isTag).map(\.name)
            if own?.table.since == nil, let tag = stored?.oldTag { tags = [tag] }
            if !tags.isEmpty { described.tags = tags }
            if let stored, own?.latest == stored.version { described.latest = true }
            if record.isRetired { described.retired = true }
            return (described, record)
        }
        return all.filter { $0.record.state != .freed }.map { describe($0.record, as: $0) }
            + orphans.map { describe($0, as: nil) }
    }

    /// The chunks of the versions that an earlier backup of the same timeline does not have.
    package func chunks(beyond earlier: BackupManifest?) -> [ChunkID] {
        let saved = Set(lives.filter { earlier?.holds($0) == true }.map(\.label))
        return versions.filter { !saved.contains($0.version.label) }.flatMap { $0.chunks ?? [] }
    }

    private mutating func add(_ file: String) throws(SnapshotError) -> [ChunkID] {
        let all = try FilePiece.all(of: file)
        for piece in all { pieces[piece.id] = piece }
        return all.map(\.id)
    }

    private mutating func countVersions() {
        manifest.versions = versions.count { $0.version.isListed && !$0.version.deleted && $0.chunks != nil }
    }

    /// The bytes of a chunk or a piece, not checked.
    func read(_ id: ChunkID) async throws(HoldfastError) -> ByteBuffer {
        guard let piece = pieces[id] else { return try await source.readChunk(id) }
        return try await threads.run { ByteBuffer(bytes: try piece.read()) }
    }

    // MARK: Chunks that are gone

    /// Notes a chunk that no member has, so that all others are still sent. Throws every other error.
    func failed(_ id: ChunkID, _ error: HoldfastError) throws(HoldfastError) {
        guard ChunkFault.isGone(error) || (error.details["chunk"] != nil && pieces[id] == nil) else { throw error }
        losses.chunks.withLock { _ = $0.insert(id) }
    }

    private var lacking: [Int] {
        let lost = losses.chunks.withLock { $0 }
        return versions.indices.filter { place in
            guard let chunks = versions[place].chunks else { return false }
            // A restore may have brought a version without its list of chunks.
            if chunks.isEmpty { return versions[place].version.chunks > 0 }
            return !lost.isEmpty && chunks.contains(where: lost.contains)
        }
    }

    /// Throws if a version lacks a chunk. A backup has the whole version, or leaves it out.
    func requireWhole() throws(HoldfastError) {
        let names = lacking.map { versions[$0].version.label }
        guard !names.isEmpty else { return }
        throw HoldfastError(
            .corrupted,
            "The cluster lacks parts of \(names.inWords).", details: [Self.lostDetail: "\(names.count)"])
    }

    /// Leaves out versions that lack chunks. Returns false if nothing has changed.
    ///
    /// - Parameter naming: makes the backup incomplete, unless they are all deleted and may have been freed meanwhile.
    mutating func leaveOutLost(naming: Bool) -> Bool {
        let places = lacking
        guard !places.isEmpty else { return false }
        let labels =
            manifest.lacking + places.map { versions[$0].version }.filter { naming && !$0.deleted }.map(\.label)
        manifest.exclude = manifest.patterns + labels.prefix(BackupLimits.patternsMax)
        if labels.count > BackupLimits.patternsMax { manifest.exclude.append(BackupManifest.moreLacking) }
        let dropped =
            (manifest.dropped ?? []) + places.map { versions[$0].version }.filter { !naming || $0.deleted }.map(\.label)
        if !dropped.isEmpty {
            let orphan = dropped.filter { $0 == BackupContents.Version.orphanLabel }.prefix(1)
            manifest.dropped =
                dropped.count > BackupLimits.patternsMax ? [BackupManifest.moreLacking] + orphan : dropped
        }
        for place in places { versions[place].chunks = nil }
        countVersions()
        return true
    }
}

extension Repository {
    /// Writes a backup. A version that has lost chunks is left out. Unless `toleratesLoss`, the backup is then incomplete.
    package func backUp(
        _ draft: BackupDraft, _ options: BackupOptions, toleratesLoss: Bool = false, progress: BackupMeter
    ) async throws(HoldfastError) -> BackupManifest {
        var draft = draft
        let rate = options.bytesPerSecond > 0 ? SendRate(bytesPerSecond: options.bytesPerSecond) : nil
        while true {
            do throws(HoldfastError) {
                return try await backUp(draft, kind: options.kind, rate: rate, progress: progress)
            } catch {
                guard error.details[BackupDraft.lostDetail] != nil, draft.leaveOutLost(naming: !toleratesLoss)
                else { throw error }
            }
        }
    }
}

extension [String] {
    /// The first of these names, for a sentence.
    package var inWords: String { prefix(5).joined(separator: ", ") + (count > 5 ? " and \(count - 5) more" : "") }
}
