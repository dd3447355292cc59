package import HoldfastBase
internal import Primitives
internal import ReplicaCore

// Which backup and which version an extract of a model takes.
extension Repository {
    /// Chooses the newest backup that has the wanted model, unless the caller has named a backup.
    func withModel(
        _ point: RestorePoint, in catalog: Catalog, owner: Lineage?
    ) async throws(HoldfastError) -> RestorePoint {
        guard point.backup == nil, point.isBackupAlone else { return point }
        let own = try catalog.candidates(owner: owner)
        guard let name = point.model else { return RestorePoint(backup: own[own.count - 1].id) }
        let reference = try ModelReference(parsing: name)
        let ancestors = own.compactMap(\.succeeds).first?.owners ?? []
        var (isOnlyListed, hasOtherVersions) = (false, false)
        var sibling: String?
        // In an older backup, an alias or `latest` may mean another version.
        var meant: BackupContents.Version?
        let all = ancestors.flatMap(catalog.backups(of:)) + own
        // Other clusters may have been restored from this one, or from the same ones. Only an ID chooses their backups.
        let family = Set(all.map(\.timeline.owner) + ancestors)
        let siblings = catalog.backups.filter {
            !family.contains($0.timeline.owner) && $0.succeeds?.owners.contains(where: family.contains) == true
        }
        for backup in (siblings + all).reversed() {
            do throws(HoldfastError) {
                let contents = try await contents(of: backup)
                let found = contents.version(reference)
                if !siblings.contains(backup) { meant = meant ?? found }
                if let version = found, version.list != nil,
                    meant.map({ $0.label == version.label || $0.root == version.root }) != false
                {
                    guard !siblings.contains(backup) else {
                        sibling = sibling ?? backup.id
                        continue
                    }
                    try await requireOneMeaning(of: version, in: backup, among: siblings + all, catalog)
                    return RestorePoint(backup: backup.id)
                }
                for version in contents.versions where version.name == reference.name && version.isListed {
                    if version.list == nil { isOnlyListed = true } else { hasOtherVersions = true }
                }
            } catch {
                guard error.isDamage else { throw error }
            }
        }
        if let sibling {
            throw HoldfastError(
                .notFound,
                "Only another cluster has saved \(reference). To extract it, give the ID of its backup: \(sibling)")
        }
        let advice = "If a bucket has the model, run 'holdfast bucket import' at an empty cluster. Then pull the model."
        if let meant = meant?.label, meant != reference.description, hasOtherVersions {
            throw HoldfastError(
                .notFound,
                "No backup has \(reference), which last meant \(meant). Try that name, or an older version. \(advice)")
        }
        let hint = isOnlyListed ? " Some leave that model out. \(advice)" : ""
        throw HoldfastError(
            .notFound,
            "No backup has \(reference).\(hint) See what a backup has with: holdfast backup show \(own[own.count - 1].id)"
        )
    }

    /// Throws if a history that was given up in a failover, a recovery or a restore has other files under this name.
    private func requireOneMeaning(
        of version: BackupContents.Version, in chosen: BackupManifest, among backups: [BackupManifest],
        _ catalog: Catalog
    ) async throws(HoldfastError) {
        for backup in backups.reversed() where backup.timeline != chosen.timeline {
            let isGivenUp = catalog.givenUp(backup.revision, in: backup.timeline) != nil
            guard isGivenUp || backup.timeline.owner != chosen.timeline.owner else { continue }
            do throws(HoldfastError) {
                let versions = try await contents(of: backup).versions
                guard versions.contains(where: { $0.label == version.label && $0.root != version.root }) else {
                    continue
                }
            } catch {
                guard error.isDamage else { throw error }
                continue
            }
            throw HoldfastError(
                .preconditionFailed,
                "Two histories have different files under the name \(version.label), because of a failover, a recovery "
                    + "or a restore. Give the ID of a backup: \(backup.id) or \(chosen.id). See both with: "
                    + "holdfast backup list"
            )
        }
    }
}

extension BackupContents {
    /// The version that a reference means, even if the backup lacks its bytes. Deleted versions count last.
    package func version(_ reference: ModelReference) -> Version? {
        guard versions.allSatisfy({ $0.origin != nil }) else {
            return EarlySavedVersion.find(reference.name, reference.version, among: versions.map(\.early))
                .map { versions[$0] }
        }
        let own = versions.filter { $0.name == reference.name && $0.isListed }
        let word = reference.version ?? RefTable.latest
        let named = own.filter { $0.version == word || ($0.aliases + $0.knownTags).contains(word) }
        guard named.isEmpty, [RefTable.latest, RefTable.main].contains(word) else {
            return named.first { !$0.deleted } ?? named.last { $0.version == word }
        }
        guard own.allSatisfy(\.deleted) else { return own.first { $0.latest == true } }
        return own.filter { $0.knownOrigin.kind != .branch }.max { $0.order < $1.order }
    }
}
