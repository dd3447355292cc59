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
        var (isPartlyFetched, isOnlyListed, hasOtherVersions) = (false, false, false)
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
                let saved = contents.versions.filter { $0.name == reference.name && $0.list != nil }
                if !saved.isEmpty { hasOtherVersions = true }
                if !saved.isEmpty, saved.allSatisfy({ $0.fetched?.isPartial == true }) { isPartlyFetched = true }
                if contents.versions.contains(where: { $0.name == reference.name && $0.list == nil }) {
                    isOnlyListed = true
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
        if isPartlyFetched {
            throw HoldfastError(
                .notFound,
                "The backups have only single files that were fetched for \(reference), and these are no version. "
                    + "Fetch the model again: holdfast model import hf://\(reference.name)")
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
    /// The version that a reference means, even if the backup lacks its bytes. Retired and deleted versions count last.
    package func version(_ reference: ModelReference) -> Version? {
        let own = versions.filter { $0.name == reference.name && $0.fetched?.isPartial != true }
        if own.isEmpty,
            let home = versions.last(where: { $0.name == reference.name && $0.fetched?.sameAs != nil })?.fetched?.sameAs
        {
            var fetched = self
            fetched.versions.removeAll { $0.name != home || $0.fetched == nil || $0.fetched?.sameAs != nil }
            return fetched.version(ModelReference(name: home, version: reference.version))
        }
        guard let word = reference.version, word != RefTable.latest else {
            let main = own.filter { $0.notes.labels[Resolver.refLabel] == nil || $0.fetched != nil }
            let partial = versions.filter { $0.name == reference.name && $0.fetched?.isPartial == true }
            func latest(among some: [Version]) -> Version? {
                let all = (some.allSatisfy(\.deleted) ? some : some.filter { !$0.deleted }) + partial
                let known = all.map {
                    Resolver.Version(
                        name: $0.name, word: $0.version, labels: $0.notes.labels, order: $0.order,
                        isDeleted: $0.deleted && $0.fetched?.isPartial == true,
                        isRetired: false)
                }
                // A backup lists the versions in their order.
                return Resolver.latest(among: known) { _, _ in true }.map { all[$0] }
            }
            // A fetched commit is retired with all its copies.
            let retired = Set(main.filter { $0.retired == true && !$0.deleted }.compactMap(\.fetched?.commit))
            return latest(among: main.filter { $0.retired != true && !retired.contains($0.fetched?.commit ?? "") })
                ?? latest(among: main)
        }
        // Moving a Hub tag creates a new version. A backup does not record which of these was deleted last.
        let named = own.filter {
            $0.version == word || $0.aliases.contains(word)
                || $0.fetched == nil && $0.notes.labels[Resolver.refLabel] == Resolver.tagPrefix + word
        }
        return named.first { !$0.deleted } ?? (named.allSatisfy { $0.root == named[0].root } ? named.first : nil)
    }
}
