internal import NIOCore
internal import ReplicaCore
internal import Storage
internal import Synchronization

// The name under which the cluster writes its backups. A recovered or copied cluster takes a new one. Its settings
// still have the old name as their owner, so it writes nothing until somebody resumes the schedule.
extension BackupService {
    /// What this node knows about the name.
    struct Naming {
        var name: HistoryName?
        /// Whether the node's directory is a copy; nil until the cluster has a repository.
        var isCopy: Bool?
        /// The revision at which this site was last seen as a standby.
        var followed: UInt64?
        /// A timeline of this cluster in which a repository has another history, and the name to take instead.
        var taken: (timeline: Timeline, instead: Lineage)?
        /// Whether the cluster may write under its present name.
        var isSettled = true
    }

    /// Has the cluster take a name of its own if it needs one. Returns whether it has just done so.
    ///
    /// - Parameter owners: those that the settings of the repositories name.
    func settleName(owners: [Lineage]) async throws(HoldfastError) -> Bool {
        let state = node.state
        guard let site = state.lineage, let timeline else { return false }
        var isCopy = owners.isEmpty ? false : try await isCopy(of: site)
        if state.site.role == .standby { naming.withLock { $0.followed = state.applied.revision } }
        // A primary hands over only to its real standby, and then no revision leaps. So that standby has only moved.
        if isCopy, state.site.role == .primary, let followed = naming.withLock({ $0.followed }),
            !Leaps.isFar(state.applied.revision, above: followed)
        {
            isCopy = try await self.isCopy(of: site, adopting: true)
        }
        var copies = [node.commands.node]
        for member in state.members.everyone where isCopy && member != node.commands.node {
            // A member that does not answer tells nothing, so this node asks again in a second.
            let said = try? await peers.ask(member, BackupRequests.node, Nothing(), deadline: .now() + .seconds(1))
            guard let said, let isCopyToo = said.isCopy else { continue }
            copies.append(member)
            // Only this node has moved.
            if !isCopyToo { isCopy = try await self.isCopy(of: site, adopting: true) }
        }
        let known = naming.withLock { $0 }
        var wanted = known.taken?.timeline == timeline ? known.taken?.instead : nil
        if isCopy, owners.contains(timeline.owner) { wanted = .randomName }
        if HistoryName.isDue(known.name, site: site, state.site) { wanted = site }
        naming.withLock { [wanted] in $0.isSettled = wanted == nil || wanted == timeline.owner }
        guard isInCharge, !isCopy || state.members.isQuorum(copies) else { return false }
        if let wanted {
            // Detached, so that the command does not carry the name of a caller who waits for the settings.
            try await Task.detached { [self] in try await propose(.rename(wanted)) }.result
                .mapError(HoldfastError.init(wrapping:)).get()
            node.log(
                .notice, "This cluster was recovered or copied, so its backups get a new name.", ["name": wanted.hex])
        }
        if isCopy { _ = try await self.isCopy(of: site, adopting: true) }
        return wanted != nil
    }

    /// Throws while the cluster waits for its name. A repository that it took over now would not stay its own.
    func requireName() async throws(HoldfastError) {
        // The first leader names a new cluster a moment after its election.
        let end = NIODeadline.now() + .seconds(10)
        while node.state.lineage == nil, node.leads, .now() < end, await node.sleeps(.milliseconds(10)) {}
        try await prepare()
        guard owner == nil else { return }
        throw HoldfastError(
            .unavailable,
            "This cluster is a copy, and has no name of its own for backups yet. Start all its nodes with this "
                + "release, and try again.")
    }

    /// Whether the node's directory was copied or recovered since the cluster got its first repository.
    ///
    /// - Parameter adopting: makes this directory the original.
    private func isCopy(of site: Lineage, adopting: Bool = false) async throws(HoldfastError) -> Bool {
        if !adopting, let known = naming.withLock({ $0.isCopy }) { return known }
        let isCopy = try await DirectoryOrigin(path: node.directory.layout.root + "/backup-origin", owner: site)
            .isCopy(adopting: adopting)
        naming.withLock { $0.isCopy = isCopy }
        return isCopy
    }

    /// Whether this cluster has another history at a revision that it has reached.
    func differs(at revision: UInt64, from hash: Digest) async throws(HoldfastError) -> Bool {
        try await ownHash(after: revision).map { $0 != hash } ?? false
    }

    /// Nil if this cluster no longer knows the chain hash after that revision.
    fileprivate func ownHash(after revision: UInt64) async throws(HoldfastError) -> Digest? {
        guard revision > 0 else { return nil }
        return try await node.answering { () throws(Refusal) in
            try await node.read { try FeedReader.hash(after: revision, rows: $0) }
        }
    }

    fileprivate func hasParted(from catalog: Catalog, as timeline: Timeline) async throws(HoldfastError) -> Bool {
        try await node.answering { () throws(Refusal) in
            try await node.read { try catalog.hasParted(from: timeline, rows: $0) }
        }
    }

    /// The catalog, compared with this cluster's history.
    func compared(_ catalog: Catalog) async throws(HoldfastError) -> Catalog {
        guard let timeline else { return catalog }
        return try await node.answering { () throws(Refusal) in
            try await node.read { try catalog.seen(from: timeline, rows: $0) }
        }
    }

    /// See `Catalog.unshared`.
    func unsharedBackups(in catalog: Catalog) async throws(HoldfastError) -> Set<String> {
        guard let timeline else { return [] }
        return try await node.answering { () throws(Refusal) in
            try await node.read { try catalog.unshared(with: timeline, rows: $0) }
        }
    }
}

extension BackupKeeper {
    /// Gives up the duty if a reading shows another history under this cluster's name. That finds a copy of whole
    /// disks, a disk that was set back, and a cluster that release 0.1.0 has recovered.
    func compareHistory(with catalog: Catalog) async throws(HoldfastError) {
        guard let timeline = state.withLock({ $0.duty?.timeline }) else { return }
        var instead = catalog.separated[timeline]
        for (revision, hash) in catalog.statedPositions(in: timeline) where instead == nil {
            if revision > node.state.applied.revision { _ = try await confirmedTime() }
            var isForeign = revision > node.state.applied.revision
            if !isForeign, let hash { isForeign = try await service.differs(at: revision, from: hash) }
            if isForeign { instead = .randomName }
        }
        // A busy clone may have expired the hash. What this cluster neither wrote nor compared is then not its own.
        let last = catalog.statedPositions(in: timeline).map(\.revision).max() ?? 0
        if instead == nil, last > standing.ownThroughRevision ?? .max, try await service.ownHash(after: last) == nil {
            instead = .randomName
        }
        if instead == nil, try await service.hasParted(from: catalog, as: timeline) {
            // A primary that has just handed over must not take its successor for another history.
            _ = try await confirmedTime()
            if service.timeline == timeline, try await service.hasParted(from: catalog, as: timeline) {
                instead = .randomName
            }
        }
        guard let instead else { return noteOwn(through: last) }
        service.naming.withLock { ($0.taken, $0.isSettled) = ((timeline, instead), false) }
        state.withLock { state in
            state.duty = nil
            state.tasks?.cancel()
        }
    }

    /// Notes that a backup or a mark at this revision is of this cluster's history.
    func noteOwn(through revision: UInt64) {
        state.withLock { $0.standing.ownThroughRevision = max($0.standing.ownThroughRevision ?? 0, revision) }
    }
}

extension Identifier {
    fileprivate static var randomName: Identifier { Identifier(.random(in: 1 ... .max), .random(in: 0 ... .max)) }
}
