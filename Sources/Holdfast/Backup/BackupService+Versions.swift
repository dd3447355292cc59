internal import ReplicaCore

// What the backups mean for the versions of this cluster.
extension BackupService {
    /// For each freed version, the backups whose restore would list it without having its bytes, as `ID in 'NAME'`.
    /// It reads every repository, and throws if one of them does not tell.
    func backups(lacking versions: [StoredVersion]) async throws(HoldfastError) -> [[String]] {
        try await refresh()
        guard let owner = timeline?.owner, !node.member.now.isStopped else {
            throw HoldfastError(.unavailable, "This node is starting or stopping. Try again.")
        }
        let leaps = try await node.answering { () throws(Refusal) in
            try await node.read { try Leaps.newest(at: ReadPoint(AppliedState(loading: $0)), rows: $0) }
        }
        var labels = versions.map { _ in [String]() }
        for (name, settings) in settings.sorted(by: { $0.key < $1.key }) {
            let keeper = try keeper(of: name)
            try await keeper.requireRepository()
            let listed = try await keeper.repository.listed()
            let catalog = try await keeper.repository.catalog()
            // The fault may pass, and nobody knows which versions such a backup lists.
            let unreadable = Set(listed).subtracting(catalog.backups.map(\.id)).sorted()
            let archives = settings.schedule.keepMomentsSeconds > 0 && settings.owner == owner
            let (lacking, foreign) = await keeper.repository.vault.threads.compute {
                (
                    catalog.backups(lacking: versions.map(VersionLife.init), growing: archives ? owner : nil),
                    versions.map { catalog.backups(mayLack: $0, besideHistoryOf: owner, leaps: leaps).map(\.id) }
                )
            }
            let counted = zip(lacking, foreign).map { $0.filter { $0.timeline.owner == owner }.map(\.id) + $1 }
            let listing = try await backups(listing: versions, besides: counted, in: catalog, owner, keeper)
            let kin = [owner, settings.owner] + (settings.succeeds?.owners ?? [])
            for (place, version) in versions.enumerated() {
                // Clusters that no settings name may share the history before a restore.
                let isInherited = version.publishedRevision <= leaps.first?.after ?? 0
                var known = lacking[place].filter { isInherited || kin.contains($0.timeline.owner) }.map(\.id)
                known += listing[place].filter { !known.contains($0) }
                labels[place] += known.map { "\($0) in '\(name)'" }
                labels[place] += Set(foreign[place]).subtracting(known).sorted().map { "perhaps \($0) in '\(name)'" }
                labels[place] += unreadable.map { "perhaps \($0) in '\(name)', which cannot be read" }
            }
        }
        return labels
    }

    /// Finds the backups that list each version but lack its bytes. Comparing times or revisions is not enough:
    /// another cluster has its own clock and revisions, and a disk that was set back reuses revisions.
    ///
    /// - Parameter known: for each version, the backups that count already.
    private func backups(
        listing versions: [StoredVersion], besides known: [[String]], in catalog: Catalog, _ owner: Lineage,
        _ keeper: BackupKeeper
    ) async throws(HoldfastError) -> [[String]] {
        var found = versions.map { _ in [String]() }
        for backup in catalog.backups {
            var places = versions.indices.filter { backup.leavesOut(versions[$0]) && !known[$0].contains(backup.id) }
            guard !places.isEmpty else { continue }
            do throws(HoldfastError) {
                let listed = Dictionary(grouping: try await keeper.repository.contents(of: backup).versions, by: \.root)
                // This cluster's own backups must match by name too, because a copied version has its own record.
                places.removeAll { place in
                    let version = versions[place]
                    return listed[version.record.root]?.contains {
                        backup.timeline.owner != owner || ($0.name, $0.version) == (version.name, version.version)
                    } != true
                }
            } catch {
                // The fault may pass, so such a backup counts for all.
                guard error.isDamage else { throw error }
            }
            for place in places { found[place].append(backup.id) }
        }
        return found
    }

    /// Answers `backup.list`.
    func summary(of keeper: BackupKeeper) async throws(HoldfastError) -> BackupCatalog {
        let catalog = try await compared(try await keeper.catalog())
        let freed = try await node.answering { () throws(Refusal) in
            try await node.read { rows in
                try ModelReader.list(at: ReadPoint(AppliedState(loading: rows)), rows: rows)
                    .filter { $0.record.state == .freed }.map(VersionLife.init)
            }
        }
        var summary = catalog.summary(for: timeline?.owner, exclude: keeper.settings.schedule.exclude, freed: freed)
        summary.bucketGraceMillisecondsMax = bucket?.graceMillisecondsMax
        return summary
    }

    /// What a backup notes of the cluster's bucket.
    var bucket: BackupManifest.Bucket? {
        let settings = BucketSettings(configuration).following(node.state)
        return node.state.bucket.map {
            .init(url: $0.url, graceMillisecondsMax: max(settings.graceMillisecondsMax, settings.graceMilliseconds))
        }
    }
}
