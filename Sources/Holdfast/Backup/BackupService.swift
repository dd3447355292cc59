internal import NIOCore
internal import ObjectStores
internal import ReplicaCore
internal import Storage
internal import Synchronization

/// The replicated settings of a repository: the document in the system key `backup/NAME`.
struct RepositorySettings: Codable, Sendable, Hashable {
    var url: String
    /// The ID in the repository's head.
    var id: Identifier
    /// Names the key and the credentials in `BackupSecrets`.
    var secrets: Identifier
    /// Only this cluster writes there. So a restored copy, which has the same settings, does not.
    var owner: Lineage
    var deletes: Bool
    var added: UInt64
    var schedule: BackupSchedule
    var succeeds: Succession?

    /// What `succeeds` is once this cluster is the owner.
    func succession(of cluster: Lineage) -> Succession? {
        guard cluster != owner else { return succeeds }
        return Succession(owners: (succeeds?.owners ?? []) + [owner], since: WallClock.milliseconds)
    }
}

/// What the leader last saw in a repository. It is replicated, so that a new leader knows the ages even if the
/// repository is away.
struct RepositoryNote: Codable, Sendable {
    var id: Identifier
    /// A copy has the same ID. Release 0.2.0 notes no address.
    var url: String?
    var timeline: Timeline
    var standing: BackupRepository.Standing
}

/// A member's part in the cluster's backups. Every member gets the secrets of every repository. The leader of the
/// primary runs the schedules and the jobs of callers.
final class BackupService: Sendable {
    private struct Entry {
        var settings: RepositorySettings
        var standing: BackupRepository.Standing
        /// Nil while this node lacks the secrets.
        var keeper: BackupKeeper?
        var askedAt = NIODeadline.distantPast
    }

    let node: NodeServices
    let rows: RowStore
    let scrub: Scrub
    let peers: Peers
    let accessLog: AccessLog
    let configuration: NodeConfiguration
    let secrets: BackupSecrets
    let jobs = BackupJobs()
    let naming = Mutex(Naming())
    /// Held while the settings change.
    let changing = ByteBudget(bytes: 1)
    /// Held while this node looks at a directory for the leader.
    let looking = ByteBudget(bytes: 1)
    private let refreshing = ByteBudget(bytes: 1)
    private let entries = Mutex<[String: Entry]>([:])
    private let hasRefreshed = Atomic(false)
    /// Metrics cannot be taken back, so those of a removed repository say "none".
    private let formerNames = Mutex<Set<String>>([])
    /// When to look for secrets that no settings name.
    let pruneAt = Mutex<NIODeadline?>(.now() + .seconds(10))
    let retentionClock = Mutex(RetentionClock(.now))

    init(
        node: NodeServices, rows: RowStore, scrub: Scrub, peers: Peers, accessLog: AccessLog,
        configuration: NodeConfiguration
    ) {
        (self.scrub, self.accessLog) = (scrub, accessLog)
        (self.node, self.rows, self.peers, self.configuration) = (node, rows, peers, configuration)
        secrets = BackupSecrets(node: node, peers: peers)
    }

    var timeline: Timeline? {
        let state = node.state
        return state.lineage.map { Timeline(site: $0, state.site, name: naming.withLock { $0.name }) }
    }

    /// The name under which this cluster may write; nil while it waits for one of its own.
    var owner: Lineage? { naming.withLock { $0.isSettled } ? timeline?.owner : nil }

    /// Whether this node is the one that writes backups now.
    var isInCharge: Bool { node.leads && node.state.site.acknowledges && !node.commands.isQuarantined }

    /// Follows the settings until the task is cancelled, and then ends all work.
    func run() async {
        await reporting { () throws(HoldfastError) in
            try await node.chunks.keeper.readers.run {
                [path = node.directory.layout.backupWork] () throws(HoldfastError) in
                try Result { try RestoreDirectory.remove(path) }.mapError(HoldfastError.init(ofBackup:)).get()
            }
        }
        while await node.sleeps(.seconds(1)) {
            jobs.review(leads: isInCharge)
            retentionClock.withLock { _ = $0.advance(to: .now) }
            await reporting { () throws(HoldfastError) in
                try await refresh()
                for keeper in keepers { try await keeper.publish() }
                try await pruneSecrets()
            }
            await reporting { () throws(HoldfastError) in
                if try await node.secretsFile.repair() {
                    node.log(.warning, "This node has repaired its file of keys.", [:])
                }
            }
        }
        let last = entries.withLock { exchange(&$0, with: [:]) }.values.compactMap(\.keeper)
        // A mount that hangs must not keep the node from stopping.
        await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
            let end = Once(continuation)
            let limit = Task { [node] in if await node.sleeps(BackupLimits.stopWait) { end.resume(()) } }
            Task { [jobs] in
                await withDiscardingTaskGroup { group in
                    group.addTask { await jobs.stop() }
                    for keeper in last { group.addTask { await keeper.stop() } }
                }
                end.resume(())
                limit.cancel()
            }
        }
    }

    /// In its first second, a leader would report no fault of the backups.
    func prepareStatus() async {
        guard isInCharge, !hasRefreshed.load(ordering: .relaxed) else { return }
        await reporting { () throws(HoldfastError) in
            try await node.replica.barrier(deadline: .now() + .milliseconds(500))
            try await refresh()
        }
    }

    /// The repositories whose secrets this node has.
    var keepers: [BackupKeeper] { entries.withLock { $0.values.compactMap(\.keeper) } }

    private func reporting(_ body: () async throws(HoldfastError) -> Void) async {
        do throws(HoldfastError) {
            try await body()
        } catch {
            node.log(.debug, "This node could not look after the backups.", ["reason": error.message])
        }
    }

    /// Makes this node follow the newest settings. It fetches missing secrets, and starts or stops schedules.
    ///
    /// - Parameter isUrgent: asks for missing secrets even if it has just done so.
    func refresh(isUrgent: Bool = false) async throws(HoldfastError) {
        try await refreshing.take(1)
        defer { refreshing.give(1) }
        // The settings that are read here may be old if this site takes over meanwhile, or if the leader still
        // replays its log.
        let currentTerm = isInCharge ? node.state.applied.term : nil
        var stored = try await readSettings()
        do throws(HoldfastError) {
            if try await settleName(owners: stored.map(\.settings.owner)) {
                stored = try await readSettings()
                naming.withLock { $0.isSettled = true }
            }
        } catch {
            node.log(.debug, "This node could not settle the name of its backups.", ["reason": error.message])
        }
        let old = entries.withLock { $0 }
        var new: [String: Entry] = [:]
        for (name, settings, noted) in stored {
            let note = noted.flatMap { try? Vault.decode(RepositoryNote.self, from: ByteBuffer(bytes: $0)) }
            // A former primary does not hear what becomes of its backups.
            let isCurrent =
                node.state.site.acknowledges && note?.id == settings.id && note?.timeline.owner == timeline?.owner
                && note?.url ?? settings.url == settings.url
            var entry = Entry(settings: settings, standing: (isCurrent ? note?.standing : nil) ?? .init())
            // The other site may have forgotten that backup meanwhile, with every right.
            if note?.timeline != timeline {
                (entry.standing.newest, entry.standing.holdings, entry.standing.ownThroughRevision) = (nil, nil, nil)
            }
            if let known = old[name], known.settings.secrets == settings.secrets {
                (entry.keeper, entry.askedAt) = (known.keeper, known.askedAt)
            }
            if entry.keeper == nil, isUrgent || NIODeadline.now() > entry.askedAt + .seconds(3) {
                entry.askedAt = .now()
                entry.keeper = try await newKeeper(name, settings)
            }
            new[name] = entry
        }
        guard !node.member.now.isStopped else { return }
        entries.withLock { [new] in $0 = new }
        for (name, entry) in old where new[name]?.settings.secrets != entry.settings.secrets {
            formerNames.withLock { _ = $0.insert(name) }
            pruneAt.withLock { $0 = $0 ?? .now() }
            Task { await entry.keeper?.stop() }
        }
        let term = isInCharge && owner != nil && currentTerm == node.ledTerm ? currentTerm : nil
        for entry in new.values {
            let duty = term.flatMap { term in timeline.map { BackupKeeper.Duty(term: term, timeline: $0) } }
            entry.keeper?.take(
                entry.settings, noted: entry.standing, duty: duty?.timeline.owner == entry.settings.owner ? duty : nil)
        }
        hasRefreshed.store(true, ordering: .relaxed)
    }

    /// Whether these are still the settings of a repository, after every change that was acknowledged so far.
    func areNewest(_ settings: RepositorySettings, of name: String) async throws(HoldfastError) -> Bool {
        try await node.replica.barrier(deadline: .now() + .seconds(10))
        return try await readSettings().contains { $0.name == name && $0.settings == settings }
    }

    /// Reads the settings of all repositories, and takes the cluster's name from the same rows.
    private func readSettings() async throws(HoldfastError) -> [(
        name: String, settings: RepositorySettings, note: [UInt8]?
    )] {
        let (documents, history) = try await node.answering { () throws(Refusal) in
            try await node.read { (try BackupCommand.documents(rows: $0), try HistoryName.read(rows: $0)) }
        }
        naming.withLock { $0.name = history }
        return try documents.map { (document) throws(HoldfastError) in
            (
                document.name, try Vault.decode(RepositorySettings.self, from: ByteBuffer(bytes: document.settings)),
                document.note
            )
        }
    }

    private func newKeeper(_ name: String, _ settings: RepositorySettings) async throws(HoldfastError) -> BackupKeeper?
    {
        var location = try await secrets.all()[settings.secrets.hex]
        if location == nil, settings.owner == timeline?.owner { location = try await secrets.fetch(settings.secrets) }
        guard var location else { return nil }
        location.url = settings.url
        let threads = await BackupThreads.gentle { [node] in node.state.applied.revision }
        let (vault, _) = try location.vault(threads: threads) { [node] in node.log(.warning, $0, ["repository": name]) }
        return BackupKeeper(name: name, Repository(vault, id: settings.id), settings, service: self)
    }

    /// Erases the secrets of repositories that were removed.
    private func pruneSecrets() async throws(HoldfastError) {
        guard let due = pruneAt.withLock({ $0 }), due <= .now() else { return }
        guard try await !secrets.all().isEmpty else { return pruneAt.withLock { if $0 == due { $0 = nil } } }
        // After a crash the rows may be older than the settings that these secrets belong to.
        try await node.replica.barrier(deadline: .now() + .seconds(1))
        try await refresh()
        let stored = try await secrets.all().keys
        let (all, bucket) = (settings.values, node.state.bucket.map { [$0.secrets.hex] } ?? [])
        // A restored cluster may never get the keys of the former one's repositories.
        let awaited = all.filter { $0.owner == timeline?.owner }.map(\.secrets.hex) + bucket
        // Until this node has every secret that is in use, another entry may be the only copy of such a key.
        guard awaited.allSatisfy(stored.contains) else {
            node.log(.debug, "This node keeps its unused keys while it lacks one.", [:])
            return pruneAt.withLock { if $0 == due { $0 = .now() + .seconds(60) } }
        }
        guard pruneAt.withLock({ $0 == due && exchange(&$0, with: nil) != nil }) else { return }
        let unused = Set(stored).subtracting(all.map(\.secrets.hex) + bucket)
        if !unused.isEmpty { try await secrets.change { for id in unused { $0[id] = nil } } }
    }

    // MARK: For callers

    /// Returns when this node is in charge, and has the newest settings.
    func prepare() async throws(HoldfastError) {
        try await node.replica.barrier(deadline: .now() + .seconds(10))
        try await refresh(isUrgent: true)
    }

    var settings: [String: RepositorySettings] { entries.withLock { $0.mapValues(\.settings) } }

    func settings(of name: String) throws(HoldfastError) -> RepositorySettings {
        guard let settings = settings[name] else {
            throw HoldfastError(
                .notFound,
                "The cluster has no repository '\(name.prefix(64))'. See its repositories with: holdfast backup schedule show"
            )
        }
        return settings
    }

    func keeper(of name: String) throws(HoldfastError) -> BackupKeeper {
        let settings = try settings(of: name)
        guard let keeper = entries.withLock({ $0[name]?.keeper }) else {
            throw HoldfastError(
                .preconditionFailed,
                "This cluster does not have the key of the repository '\(name)'. Give it the key with: holdfast backup "
                    + "init '\(settings.url)' --key FILE")
        }
        return keeper
    }

    var repositories: [BackupRepository] {
        let owner = owner
        return entries.withLock { $0 }.sorted { $0.key < $1.key }.map { name, entry in
            BackupRepository(
                name: name, url: entry.settings.url, schedule: entry.settings.schedule,
                isOwn: entry.settings.owner == owner && entry.keeper != nil, deletes: entry.settings.deletes,
                addedMilliseconds: entry.settings.added, standing: entry.keeper?.standing ?? entry.standing)
        }
    }

    var conditions: [Condition] {
        guard isInCharge else { return [] }
        let now = WallClock.milliseconds
        // After a switchover, only the repository can tell whether it has a backup. A server reads it at once.
        let keepers = entries.withLock { $0 }.compactMapValues { $0.keeper }
        let unread: [String] = configuration.isServer ? keepers.filter { $0.value.isUnread }.map { $0.key } : []
        var all: [Condition] = repositories.flatMap { (repository) -> [Condition] in
            let found = repository.conditions(at: now)
            guard unread.contains(repository.name) else { return found }
            return found.filter { $0.id != ConditionFacts.Kind.backupMissing.rawValue }
        }
        if node.state.bucket == nil, node.state.publishedRevision > 0, let lack = repositories.lackOfModels {
            all.append(lack)
        }
        // A status has one condition of each kind.
        return ConditionFacts.Kind.allCases.compactMap { kind in
            let same = all.filter { $0.id == kind.rawValue }
            return same.first.map { Condition(kind, node: nil, same.map(\.text).joined(separator: " "), $0.command) }
        }
    }

    var figures: [(name: String, standing: BackupRepository.Standing, sentBytes: UInt64)] {
        let entries = entries.withLock { $0 }
        return formerNames.withLock { $0 }.union(entries.keys).map { name in
            let keeper = entries[name]?.keeper
            return (
                name, keeper?.standing ?? entries[name]?.standing ?? .init(), keeper?.repository.vault.sentBytes ?? 0
            )
        }
    }

    /// Answers `backup.object`.
    func slice(_ payload: ByteBuffer) async throws(HoldfastError) -> ByteBuffer {
        guard payload.readableBytes <= RequestLimits.inputBytesMax,
            let asked = try? JSONForm.decode(ObjectSlice.self, from: payload),
            asked.offset >= 0, asked.object.hasPrefix("objects/") || asked.object.hasPrefix("feed/")
        else { throw HoldfastError(.invalidArgument, "The request names no object of a backup. Check the client.") }
        // Another node may know the repository, or have it mounted. So no error here says that the object is missing.
        guard let keeper = try? keeper(of: asked.repository) else {
            throw HoldfastError(.unavailable, "This node cannot read the repository. Ask another node.")
        }
        do throws(HoldfastError) {
            var bytes = try await keeper.repository.read(asked.object, bytesMax: BackupLimits.largeBytesMax)
            bytes.moveReaderIndex(forwardBy: min(asked.offset, bytes.readableBytes))
            return bytes.readSlice(length: min(bytes.readableBytes, BackupLimits.sliceBytes)) ?? bytes
        } catch {
            if error.code == .notFound { try await keeper.requireRepository() }
            throw error
        }
    }

    /// Answers `backup.nodes`, with which a client begins a backup. So a copy takes its own name first.
    func beginClientBackup() async -> MemberSettings {
        await reporting { () throws(HoldfastError) in try await refresh() }
        return MemberSettings(time: WallClock.milliseconds, nodes: await memberSettings())
    }

    /// The settings of every member that answers.
    func memberSettings() async -> [String: [String: String]] {
        let (own, deadline) = (node.commands.node, NIODeadline.now() + .seconds(1))
        return await withTaskGroup(of: (UInt64, [String: String]).self) { group in
            for member in node.state.members.everyone {
                group.addTask { [self] in
                    // A backup must not wait for a member that is down. Its address is known anyway.
                    let said =
                        member == own
                        ? configuration.settings
                        : try? await peers.ask(member, BackupRequests.node, Nothing(), deadline: deadline).settings
                    return (
                        member,
                        (said ?? [:]).merging(["listen": node.member.now.endpoint(of: member) ?? ""]) { first, _ in
                            first
                        }
                    )
                }
            }
            return await group.reduce(into: [:]) { $0[String($1.0)] = $1.1 }
        }
    }
}

extension NodeConfiguration {
    /// The settings by their names in a configuration file. Only numbers, switches and addresses, so never a token.
    var settings: [String: String] {
        var settings: [String: String] = [:]
        let hidden = ["createsStore", "foundsCluster", "flushBytes"]
        for case (let name?, let value) in Mirror(reflecting: self).children where !hidden.contains(name) {
            if let number = value as? Int { settings[name] = String(number) }
            if let truth = value as? Bool { settings[name] = String(truth) }
        }
        if case .member(let directory) = kind { settings["data"] = directory }
        switch kind {
        case .member(let directory), .local(let directory):
            settings["encrypt"] = String(DiskEncryption.isEncrypted(directory))
        case .client: break
        }
        settings["listen"] = listen
        settings["chunkForm"] = chunkForm.description
        return settings
    }
}
