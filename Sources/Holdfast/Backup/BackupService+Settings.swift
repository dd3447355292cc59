internal import NIOCore
internal import ObjectStores
internal import ReplicaCore
internal import Storage
internal import Synchronization

// Adding, changing and removing repositories, on the leader.
extension BackupService {
    /// Adds a repository, or gives one that the cluster has new credentials.
    func add(_ wish: RepositoryWish, named asked: String) async throws(HoldfastError) -> BackupSetup {
        try await changing.take(1)
        defer { changing.give(1) }
        try await prepare()
        var location = wish.location
        let address = try location.vault(threads: .normal).1
        location.url = address.description
        let name = try choose(asked, for: location.url)
        let old = settings[name]
        var warnings = try compareWithBucket(address, isKnown: old?.url == location.url)
        let stored = try await secrets.all()
        let known = old.flatMap { stored[$0.secrets.hex] }
        if wish.isKeyNew, old?.url == location.url, let known { location.key = known.key }
        warnings += location.findings(replacing: known)
        let isKeyUnknown = wish.isKeyNew && location.key == wish.location.key
        let opened = try await location.withVaults { (vault, other, _) throws(HoldfastError) in
            // A proxy or a second name gives the bucket of the models another address.
            if case .s3 = address, node.state.bucket != nil, old?.url != location.url,
                try await !vault.list("owners/").isEmpty, try await !ChunkBucket(vault).holdsBackups
            {
                throw Self.sharesPrefix(with: location.url)
            }
            return try await open(
                vault, beside: other, at: address, replacing: old, as: name, isKeyUnknown: isKeyUnknown)
        }

        guard let owner = timeline?.owner else {
            throw HoldfastError(.unavailable, "The cluster is still starting. Try again.")
        }
        let isSame = old?.id == opened.id && old?.owner == owner
        var new = RepositorySettings(
            url: location.url, id: opened.id, secrets: SecretsFile.newID(for: location.key),
            owner: owner, deletes: opened.deletes, added: (isSame ? old?.added : nil) ?? WallClock.milliseconds,
            schedule: old?.schedule ?? BackupSchedule(), succeeds: old?.succession(of: owner))
        if wish.isPaused { new.schedule.isPaused = true }
        func commit() async throws(HoldfastError) {
            // The secrets are durable before any settings name them.
            pruneAt.withLock { $0 = .now() + .seconds(30) }
            do throws(HoldfastError) {
                try await secrets.change { [id = new.secrets, location] in $0[id.hex] = location }
                try await save(new, as: name, action: "backup.init")
            } catch {
                throw HoldfastError(
                    error.code, error.message, details: isKeyUnknown ? [Store.mayHaveKeyDetail: "true"] : [:])
            }
        }
        if old?.url == new.url {
            try await commit()
        } else {
            if let old, old.id == opened.id { warnings += self.warnings(leaving: old.url, for: new.url) }
            warnings += try await enter(location, as: name, id: opened.id, save: commit)
            do throws(HoldfastError) {
                // While the schedule is paused, nothing else would tell the status of its backups.
                try await keeper(of: name).catalog()
            } catch {
                warnings.append("WARNING: The leader cannot list its backups now. \(error.message)")
            }
        }
        let findings = opened.findings + warnings + (await findingsOfMembers(name))
        guard let repository = repositories.first(where: { $0.name == name }) else {
            throw HoldfastError(
                .outcomeUnknown, "The repository was added, but is not there. See: holdfast backup schedule show")
        }
        return BackupSetup(repository: repository, hasSentKey: location.key == wish.location.key, findings: findings)
    }

    /// Throws for a new repository at the prefix of the models, and warns of any other one in their bucket.
    private func compareWithBucket(_ address: StoreAddress, isKnown: Bool) throws(HoldfastError) -> [String] {
        guard case .s3(let place) = address, let url = node.state.bucket?.url else { return [] }
        let models: S3Address
        do throws(Refusal) { models = try ChunkBucket.address(url) } catch { throw HoldfastError(error) }
        guard place.sharesBucket(with: models) else {
            return StoreAddress.warnings(models: url, backups: address.description)
        }
        guard isKnown || !place.overlaps(models) else { throw Self.sharesPrefix(with: url) }
        return ["WARNING: It is in the same bucket as the cluster's models, and would be lost with them."]
    }

    /// The guides end a move by emptying the old place.
    func warnings(leaving old: String, for new: String) -> [String] {
        let models = node.state.bucket.map { [$0.url] } ?? []
        return StoreAddress.warnings(leaving: old, using: [new] + models + settings.values.map(\.url))
    }

    private static func sharesPrefix(with models: String) -> HoldfastError {
        HoldfastError(
            .invalidArgument,
            "A cluster keeps its models at \(models). Whoever empties that prefix would delete both models and backups. "
                + "Choose another bucket, or at least a separate prefix.")
    }

    private func choose(_ asked: String, for url: String) throws(HoldfastError) -> String {
        let all = settings
        let known = all.first { $0.value.url == url }?.key
        if let known, !asked.isEmpty, asked != known {
            throw HoldfastError(
                .alreadyExists, "The cluster has this repository already, as '\(known)'. Leave out --name.")
        }
        let name = known ?? (asked.isEmpty ? "main" : asked)
        if let refusal = Command.backup(.note(name: name, document: [])).refusal { throw HoldfastError(refusal) }
        guard all[name] != nil || all.count < BackupLimits.repositoriesMax else {
            throw HoldfastError(
                .resourceExhausted,
                "A cluster can have \(BackupLimits.repositoriesMax) repositories. Remove one with: holdfast backup "
                    + "schedule remove --repository NAME")
        }
        return name
    }

    /// Tries the place out, and makes a repository there if it has none.
    private func open(
        _ vault: Vault, beside other: Vault, at address: StoreAddress, replacing old: RepositorySettings?,
        as name: String,
        isKeyUnknown: Bool
    ) async throws(HoldfastError) -> (id: Identifier, deletes: Bool, findings: [String]) {
        var findings: [String] = []
        if case .directory(let path) = address { findings = try await makeDirectory(path, for: vault) }
        let found: Repository?
        do throws(HoldfastError) {
            found = try await Repository.open(vault, at: address.description)
        } catch {
            guard error.code == .unauthenticated, isKeyUnknown else { throw error }
            throw HoldfastError(
                .alreadyExists,
                "\(address) holds a repository already. To use it, name its key with --key FILE. Without that key, "
                    + "choose another place.")
        }
        if let old, old.url == address.description, old.owner == timeline?.owner, found == nil {
            throw HoldfastError(
                .preconditionFailed,
                "The repository is no longer at \(address). Mount it. If it is lost, begin with: holdfast backup schedule remove --repository \(name)"
            )
        }
        // The same repository may have moved. A restored cluster may give the name to another one.
        if let old, old.url != address.description, old.id != found?.id, old.owner == timeline?.owner {
            throw HoldfastError(
                .alreadyExists, "The cluster has a repository '\(name)' already. Name this one with --name.")
        }
        if let twin = settings.first(where: {
            $0.key != name && $0.value.id == found?.id && $0.value.owner == timeline?.owner
        }) {
            throw HoldfastError(.alreadyExists, "The cluster has this repository already. Add --name \(twin.key).")
        }
        let probe = try await vault.probe(beside: other, at: address) { (object) throws(HoldfastError) in
            if case .directory(let path) = address { try await requireShared(path, object: object, in: vault) }
        }
        let repository =
            if let found { found } else {
                try await Repository.create(vault, at: address.description, isPacked: true)
            }
        return (repository.id, probe.deletes, probe.findings + findings)
    }

    private func makeDirectory(_ path: String, for vault: Vault) async throws(HoldfastError) -> [String] {
        let (data, directory) = (node.directory.layout.root, BackupDirectory(path: path))
        try await vault.threads.compute {
            Result { () throws(HoldfastError) in try directory.requireLasting(beside: data) }
        }.get()
        try await vault.makeRoot()
        let sharesDisk = await vault.threads.compute { directory.sharesDisk(with: data) }
        return sharesDisk ? ["WARNING: It is on the same disk as the leader's data, and would be lost with it."] : []
    }

    /// Has every member fetch the secrets and look at the repository.
    private func findingsOfMembers(_ name: String) async -> [String] {
        let asked = RepositoryVisit(repository: name, index: node.state.applied.index)
        var findings: [String] = []
        for member in node.state.members.everyone where member != node.commands.node {
            do throws(HoldfastError) {
                _ = try await peers.ask(member, BackupRequests.visit, asked, deadline: .now() + .seconds(5))
            } catch {
                findings.append(
                    "WARNING: Node \(member) cannot use it now, so backups may stop when it leads. \(error.message)")
            }
        }
        return findings
    }

    /// Answers `backup.visit`.
    func visit(_ asked: RepositoryVisit, deadline: NIODeadline) async throws(HoldfastError) {
        try await node.commands.waitApplied(asked.index, deadline: deadline)
        try await refresh(isUrgent: true)
        let keeper = try self.keeper(of: asked.repository)
        try await keeper.requireRepository()
        try await keeper.repository.vault.requireWritable()
    }

    /// Replaces a schedule. Returns the backups that the new one removes and the old one keeps.
    func schedule(_ wish: ScheduleWish, of name: String) async throws(HoldfastError) -> [BackupSummary] {
        try wish.schedule.check()
        try await changing.take(1)
        defer { changing.give(1) }
        try await prepare()
        var new = try settings(of: name)
        let old = exchange(&new.schedule, with: wish.schedule)
        new.schedule.exclude = Set(new.schedule.exclude).sorted()
        guard let timeline else { throw HoldfastError(.unavailable, "The cluster is still starting. Try again.") }
        var removed: [BackupManifest] = []
        if new.schedule.keepMomentsSeconds < old.keepMomentsSeconds || new.schedule.keepDaily < old.keepDaily
            || new.schedule.keepWeekly < old.keepWeekly || new.schedule.keepMonthly < old.keepMonthly
        {
            let (catalog, now) = (try await keeper(of: name).catalog(), WallClock.milliseconds)
            let anyway = Retention(old, catalog, current: timeline, now: now).forgotten
            removed = Retention(new.schedule, catalog, current: timeline, now: now).forgotten.filter {
                !anyway.contains($0)
            }
        }
        if wish.resumes { _ = try keeper(of: name) }
        if wish.resumes, new.owner != timeline.owner {
            new.succeeds = new.succession(of: timeline.owner)
            (new.owner, new.added) = (timeline.owner, WallClock.milliseconds)
        }
        if !wish.isDryRun, removed.isEmpty || wish.removes, new != settings[name] {
            let isPause = old.isPaused != new.schedule.isPaused
            try await save(
                new, as: name, action: !isPause ? "backup.schedule" : old.isPaused ? "backup.resume" : "backup.pause")
        }
        return removed.map { BackupSummary($0) }
    }

    func remove(_ name: String) async throws(HoldfastError) {
        try await changing.take(1)
        defer { changing.give(1) }
        try await prepare()
        try await propose(
            .settings(name: name, document: [], action: "backup.remove", detail: try settings(of: name).url))
        try await refresh()
    }

    private func save(_ settings: RepositorySettings, as name: String, action: String) async throws(HoldfastError) {
        let document = Array(buffer: try JSONForm.encode(settings))
        try await propose(.settings(name: name, document: document[...], action: action, detail: settings.url))
        try await refresh(isUrgent: true)
    }

    func propose(_ command: BackupCommand) async throws(HoldfastError) {
        if case .refused(let refusal) = try await node.commands.propose(
            .backup(command), deadline: .now() + .seconds(10))
        {
            throw HoldfastError(refusal)
        }
    }
}

extension [BackupRepository] {
    /// The condition of a cluster that has models and no bucket, if its backups have none of them.
    var lackOfModels: Condition? {
        let own = filter(\.isOwn)
        guard let first = own.first,
            own.allSatisfy({ $0.schedule.exclude.contains("*") || $0.standing.isWithoutModels == true })
        else { return nil }
        return Condition(
            .backupMissing, node: nil, "The backups leave out every model, and there is no bucket that has them.",
            "holdfast backup schedule set --repository \(first.name) --exclude ''")
    }
}

extension BackupRepository {
    /// What is wrong with this repository. The texts name no model and no address, because more people may see a status
    /// than may see the backups.
    func conditions(at now: UInt64) -> [Condition] {
        var found: [Condition] = []
        func add(_ kind: ConditionFacts.Kind, _ text: String, _ command: String = "holdfast backup list") {
            found.append(Condition(kind, node: nil, text, command))
        }
        func isOlder(_ time: UInt64?, than seconds: UInt64) -> Bool {
            now - min(now, time ?? addedMilliseconds) > seconds * 1_000
        }
        func age(_ time: UInt64) -> String {
            let seconds = (now - min(now, time) + 999) / 1_000
            let (unit, word): (UInt64, String) =
                seconds < 120
                ? (1, "seconds")
                : seconds < 7_200 ? (60, "minutes") : seconds < 172_800 ? (3_600, "hours") : (86_400, "days")
            return "\((seconds + unit - 1) / unit) \(word)"
        }
        guard isOwn else {
            add(
                .backupStopped,
                "This cluster writes no backups to '\(name)'. It was restored, recovered or copied, or it lacks the key. "
                    + "See how to start them.",
                "holdfast backup schedule show")
            return found
        }
        if schedule.isPaused {
            add(.backupStopped, "The backups to '\(name)' are paused.", "holdfast backup schedule resume")
        }
        let proven = standing.provenMilliseconds[BackupLevel.existence.rawValue]
        let proof =
            proven.map { "The newest proven backup in '\(name)' is \(age($0)) old." }
            ?? "No backup in '\(name)' is proven."
        if standing.newestMilliseconds == nil {
            if !schedule.isPaused {
                add(.backupMissing, "'\(name)' has no backup yet.", "holdfast backup run --repository \(name)")
            }
        } else if let newest = standing.newestMilliseconds, schedule.everySeconds > 0,
            isOlder(newest, than: schedule.everySeconds * 3 / 2)
        {
            add(.backupOld, "The newest backup in '\(name)' is \(age(newest)) old. \(proof)")
        } else if schedule.everySeconds > 0, schedule.verifySeconds > 0,
            isOlder(proven, than: (schedule.everySeconds + schedule.verifySeconds) * 3 / 2)
        {
            add(.backupUnproven, proof, "holdfast backup verify")
        }
        if !standing.failures.isEmpty {
            add(
                .backupFailed,
                "Some work on '\(name)' has failed: \(standing.failures.keys.sorted().joined(separator: ", ")).")
        }
        if standing.lackingVersions != nil {
            add(
                .backupFailed, "The last backup in '\(name)' is incomplete, because the cluster lacked parts of models."
            )
        }
        if let rule = standing.expiringRule {
            add(
                .backupExpiring,
                "The lifecycle rule \(rule) expires the objects in '\(name)', so its server will delete parts of all "
                    + "backups. Remove that rule, and then verify them.", "holdfast backup verify")
        }
        if standing.damaged > 0 { add(.backupDamaged, "'\(name)' has damaged backups: \(standing.damaged).") }
        if standing.hasDamagedArchive { add(.backupDamaged, "The archive in '\(name)' has lost some moments.") }
        if let id = standing.vanished { add(.backupDamaged, "Backup \(id) has disappeared from '\(name)'.") }
        guard schedule.keepMomentsSeconds > 0, !schedule.isPaused else { return found }
        if standing.hasGap {
            add(
                .archiveGap,
                "The archive in '\(name)' has a gap. Newer moments can be restored only after the next backup.")
        } else if let time = standing.restorableMilliseconds, isOlder(time, than: 120 + 3 * schedule.archiveSeconds) {
            add(.archiveBehind, "'\(name)' lacks the writes of the last \(age(time)).")
        }
        return found
    }
}
