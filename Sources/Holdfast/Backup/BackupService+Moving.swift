internal import NIOCore
internal import ReplicaCore

// Giving a repository a new address. Its proofs are copied with it, and say nothing about the copy.
extension BackupService {
    /// How long the leader waits for the old place, whose server may be gone.
    private static let oldPlacePatience = TimeAmount.seconds(10)

    /// Verifies the copy, and replaces its proofs by that one. Throws if it lacks a backup that the old place has whole.
    func findingsOfMove(of name: String, to location: BackupLocation, as settings: RepositorySettings)
        async throws(HoldfastError) -> [String]
    {
        let verdict = try await location.withVaults { (vault, _, _) throws(HoldfastError) -> BackupVerdict in
            let copy = Repository(vault, id: settings.id)
            guard try await !copy.listed().isEmpty else { return BackupVerdict(level: .existence) }
            let scratch = node.directory.layout.backupWork + "/move-" + name
            return try await Verification(repository: copy, owner: settings.owner, scratch: scratch)
                .run(.existence, of: nil)
        }
        if let reason = verdict.unrecorded {
            throw HoldfastError(.unavailable, "The proof could not be stored. \(reason)")
        }
        var findings = [
            "The repository '\(name)' has moved. Keep the old place until a check of the level 'all' has passed."
        ]
        if let whole = await wholeBackups(of: name, settings.owner) {
            let lacking = whole.subtracting(verdict.passed).sorted()
            guard lacking.isEmpty else {
                throw HoldfastError(
                    .preconditionFailed,
                    "The repository stays where it is, because \(location.url) lacks parts of these backups: "
                        + "\(lacking.inWords). Pause the schedule, copy everything, and try again.")
            }
        } else {
            findings.append("WARNING: The old place cannot be read, so nobody has compared the two.")
        }
        if settings.deletes {
            try await location.withVaults { (vault, _, _) throws(HoldfastError) in
                // The newest proof is that of the copy. Damage that an older one has found still counts.
                let older = try await Repository(vault, id: settings.id).catalog().proofs.dropLast()
                try await vault.delete(
                    older.filter { $0.failed.isEmpty && $0.damagedArchive != true }.map { "proofs/" + $0.id })
            }
        } else {
            findings.append("WARNING: Its earlier proofs are those of the old place, and cannot be deleted.")
        }
        if verdict.hasFoundDamage { findings.append("WARNING: It has damaged backups. See: holdfast backup list") }
        return findings
    }

    /// The backups at the present place that are not known to be damaged; nil if that place does not tell.
    private func wholeBackups(of name: String, _ owner: Lineage) async -> Set<String>? {
        let reading = Task {
            await Result.of { () async throws(HoldfastError) in
                let keeper = try keeper(of: name)
                try await keeper.requireRepository()
                return try await keeper.repository.catalog()
            }
        }
        defer { reading.cancel() }
        guard case .success(let catalog)? = await reading.value(until: .now() + Self.oldPlacePatience) else {
            return nil
        }
        let verdicts = catalog.verdicts
        return Set(catalog.backups(of: owner).map(\.id).filter { verdicts[$0]?.damage == nil })
    }
}
