internal import NIOCore
internal import ReplicaCore

// A repository at an address that the cluster does not know may be a copy. Its proofs then say nothing about it.
extension BackupService {
    /// Verifies all backups at a new address, records that the earlier proofs no longer count, and calls `save`. If the
    /// repository moves, it throws unless the copy has all that is sound at the old place. Returns the findings.
    func enter(
        _ location: BackupLocation, as name: String, id: Identifier, save: () async throws(HoldfastError) -> Void
    ) async throws(HoldfastError) -> [String] {
        try await location.withVaults { (vault, _, _) throws(HoldfastError) in
            let copy = Repository(vault, id: id)
            var verdict = BackupVerdict(level: .existence)
            if try await !copy.listed().isEmpty {
                let scratch = node.directory.layout.backupWork + "/move-" + name
                verdict = try await Verification(repository: copy, scratch: scratch, isFirstAtPlace: true)
                    .run(.existence, of: nil)
            }
            if let reason = verdict.unrecorded {
                throw HoldfastError(.unavailable, "The proof could not be stored. \(reason)")
            }
            let damage = verdict.hasFoundDamage ? ["WARNING: It has damaged backups. See: holdfast backup list"] : []
            guard settings[name]?.id == id else {
                try await save()
                return damage
            }
            let moved = ["It has moved. Keep the old place until a check of the level 'all' has passed."]
            guard let old = keepers.first(where: { $0.name == name }),
                await node.canRead("the repository's old place", within: .seconds(10), old.requireRepository)
            else {
                try await save()
                return moved + ["WARNING: The old place cannot be read, so nobody has compared the two."] + damage
            }
            try await old.moving.run(BackupMeter()) { () throws(HoldfastError) in
                let lacking: [String]
                do throws(HoldfastError) {
                    lacking = try await old.repository.losses(in: copy, failed: Set(verdict.failed.keys))
                } catch {
                    throw HoldfastError(
                        error.code,
                        "The repository stays where it is, because the two places cannot be compared. \(error.message) "
                            + "If the old one is lost, begin with: holdfast backup schedule remove --repository \(name)"
                    )
                }
                guard lacking.isEmpty else {
                    throw HoldfastError(
                        .preconditionFailed,
                        "The repository stays where it is, because \(location.url) lacks \(lacking.inWords). Pause the "
                            + "schedule, copy everything, and try again. If the old place is damaged too, first "
                            + "run: holdfast backup verify --repository \(name)")
                }
                try await save()
            }
            return moved + damage
        }
    }
}

extension Repository {
    /// Names what is sound here, and missing in the copy. `failed` has the backups that are not whole in the copy.
    ///
    /// It reads this place first, because both addresses may lead to one place, which grows meanwhile.
    fileprivate func losses(in copy: Repository, failed: Set<String>) async throws(HoldfastError) -> [String] {
        forgetManifests()
        let (old, new) = (try await catalog(), try await copy.catalog())
        let (verdicts, copied) = (old.verdicts, Set(new.backups.map(\.id)))
        // The fault that hides a manifest may pass.
        if let id = old.unreadable.first(where: { !copied.contains($0) && !new.unreadable.contains($0) }) {
            return ["the backup \(id)"]
        }
        let lacking = old.backups.compactMap { backup -> String? in
            guard copied.contains(backup.id) else { return "the backup \(backup.id)" }
            if failed.contains(backup.id), verdicts[backup.id]?.damage == nil {
                return "parts of the backup \(backup.id)"
            }
            let (here, there) = (old.range(from: backup), new.range(from: backup))
            let isShorter =
                there.throughRevision < here.throughRevision || there.keysUntilMilliseconds < here.keysUntilMilliseconds
            return isShorter ? "parts of the archive after the backup \(backup.id)" : nil
        }
        guard lacking.isEmpty else { return lacking }
        // A damaged backup may still have the last copy of a version.
        let (here, there) = (try await inventory(), try await copy.inventory())
        let count = await vault.threads.compute {
            here.all.count { $0.isSound && !there.copies(like: $0.name).contains(where: \.isSound) }
        }
        return count == 0 ? [] : [Wording.count(count, "object")]
    }
}
