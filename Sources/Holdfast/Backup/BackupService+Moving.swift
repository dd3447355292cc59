internal import NIOCore
internal import ReplicaCore

// A repository at an address that the cluster does not know may be a copy. Its proofs then say nothing about it.
extension BackupService {
    /// How long the leader waits for the old place, whose server may be gone.
    private static let oldPlacePatience = TimeAmount.seconds(10)

    /// Verifies all backups at a new address, and records that the earlier proofs no longer count. If the repository
    /// moves, it throws unless the copy has all that the old place has whole.
    func findingsOfNewPlace(_ location: BackupLocation, of name: String, id: Identifier)
        async throws(HoldfastError) -> [String]
    {
        let moves = settings[name]?.id == id
        // First, because both addresses may lead to one place, which grows meanwhile.
        let old = moves ? await presentCatalog(of: name) : nil
        let (verdict, new) = try await location.withVaults {
            (vault, _, _) throws(HoldfastError) -> (BackupVerdict?, Catalog) in
            let copy = Repository(vault, id: id)
            guard try await !copy.listed().isEmpty else { return (nil, try await copy.catalog()) }
            let scratch = node.directory.layout.backupWork + "/move-" + name
            let verification = Verification(repository: copy, scratch: scratch, isFirstAtPlace: true)
            return (try await verification.run(.existence, of: nil), try await copy.catalog())
        }
        if let reason = verdict?.unrecorded {
            throw HoldfastError(.unavailable, "The proof could not be stored. \(reason)")
        }
        if let lacking = old?.losses(in: new, passed: verdict?.passed ?? []), !lacking.isEmpty {
            throw HoldfastError(
                .preconditionFailed,
                "The repository stays where it is, because \(location.url) lacks parts of \(lacking.inWords). Pause the "
                    + "schedule, copy everything, and try again.")
        }
        var findings: [String] = []
        if moves { findings.append("It has moved. Keep the old place until a check of the level 'all' has passed.") }
        if moves, old == nil {
            findings.append("WARNING: The old place cannot be read, so nobody has compared the two.")
        }
        if verdict?.hasFoundDamage == true {
            findings.append("WARNING: It has damaged backups. See: holdfast backup list")
        }
        return findings
    }

    /// Nil if the present place does not tell.
    private func presentCatalog(of name: String) async -> Catalog? {
        let reading = Task {
            await Result.of { () async throws(HoldfastError) in
                let keeper = try keeper(of: name)
                try await keeper.requireRepository()
                return try await keeper.repository.catalog()
            }
        }
        defer { reading.cancel() }
        switch await reading.value(until: .now() + Self.oldPlacePatience) {
        case .success(let catalog): return catalog
        case .failure(let error):
            node.log(.notice, "The leader cannot read the repository's old place.", ["reason": error.message])
            return nil
        case nil: return nil
        }
    }
}

extension Catalog {
    /// Names the backups and archives that the copy lacks. `passed` has the backups that are whole in the copy.
    fileprivate func losses(in copy: Catalog, passed: [String]) -> [String] {
        let (verdicts, passed) = (verdicts, Set(passed))
        return backups.filter { verdicts[$0.id]?.damage == nil }.compactMap { backup in
            guard passed.contains(backup.id) else { return "the backup \(backup.id)" }
            let isShorter = copy.range(from: backup).throughRevision < range(from: backup).throughRevision
            return isShorter ? "the archive after the backup \(backup.id)" : nil
        }
    }
}
