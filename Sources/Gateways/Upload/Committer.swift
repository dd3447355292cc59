internal import Primitives
internal import Holdfast
internal import Logging

/// Publishes one commit, and moves its branch.
///
/// ```
/// read the head ── apply the changes ── publish ── move the alias
///      ▲                                   │             │
///      └──────── the head has moved ───────┴─────────────┘
/// ```
/// The cluster checks the head in the step that moves it: the publish for `latest`, and the move for an alias. So commits
/// through several gateways keep each other's files.
struct Committer {
    let commit: Commit
    let branch: Branch
    let spool: Spool
    let logger: Logger
    /// Versions of earlier attempts, at which the alias never pointed.
    private var leftovers: [ModelVersion] = []
    private var hasPublished = false
    /// Whether the branch pointed at a version when the upload began.
    private let hadHead: Bool
    private let premises: Premises

    private var author: Author { branch.author }

    init(_ commit: Commit, to branch: Branch, hadHead: Bool, premises: Premises, spool: Spool, logger: Logger) {
        (self.commit, self.branch, self.spool, self.logger) = (commit, branch, spool, logger)
        (self.hadHead, self.premises) = (hadHead, premises)
    }

    /// Returns the version at which the branch points, and which has all changes of the commit.
    mutating func run() async throws -> ModelVersion {
        do {
            for _ in 0..<Limits.commitAttemptsMax {
                guard let version = try await attempt() else { continue }
                premises.note(commit, leaving: version, on: branch)
                await deleteLeftovers()
                return version
            }
            throw Refusal(.conflict, "Other commits keep moving the branch \(branch.name). Try again later.")
        } catch {
            await deleteLeftovers()
            // A failover may have taken the head while its files were copied.
            if (error as? HoldfastError)?.code == .notFound, !hasPublished {
                try await premises.requireBase(of: branch, at: try await branch.head().version)
            }
            throw error
        }
    }

    /// Nil if another commit came first.
    private mutating func attempt() async throws -> ModelVersion? {
        let head = try await branch.head()
        try await premises.requireBase(of: branch, at: head.version, for: commit)
        // The commit would make a deleted branch again, without its other files.
        if hadHead, head.version == nil { throw branch.vanished }
        try await author.requireNotFetched(head: head.version)
        let base = try await branch.open(head)
        let outcome = try await offThePool { [commit] in commit.applied(to: base?.files ?? []) }
        let hashes = Set(outcome.files.map(\.sha256))
        if let refusal = refusal(of: outcome, after: head.version) {
            guard outcome.isUnchanged, try await hasMade(head.version) else { throw refusal }
        }
        if outcome.isUnchanged, let version = head.version {
            if !hasPublished, try await needsRepair(head, outcome.files) {
                guard try await repair(version, from: try await sources(of: outcome.files, in: base)) else {
                    return nil
                }
            }
            await spool.release(hashes, of: author, now: true)
            return version
        }

        let sources = try await sources(of: outcome.files, in: base)
        // A commit to an alias must not become `latest` yet, because moving the alias may fail.
        let isApart = head.isAlias || !branch.isMain
        let bytes = outcome.files.reduce(0) { $0 + min($1.bytes ?? 0, Limits.uploadedFileBytesMax) }
        let lacksWeights =
            !outcome.files.contains { FileName($0.path).isOfWeights }
            && (head.version?.incomplete == Wholeness.lostWeights
                || (base?.files ?? []).contains { FileName($0.path).isOfWeights })
        guard
            let result = try await publish(
                sources, at: head, bytes: bytes, isApart: isApart, lacksWeights: lacksWeights)
        else { return nil }
        hasPublished = true
        // Without an alias, readers of `main` may have seen the version.
        let isLeftover = !result.isUnchanged && isApart
        // A separate task moves the names, so that it finishes even if the client disconnects.
        let moving = Task { [self] in
            guard try await branch.move(from: head, to: result.model) else { return false }
            if isApart, branch.isMain { await advanceLatest(to: result.model, from: head) }
            return true
        }
        do {
            guard try await moving.value else {
                if isLeftover { leftovers.append(result.model) }
                return nil
            }
        } catch let error as HoldfastError where [.preconditionFailed, .permissionDenied].contains(error.code) {
            // After any other failure, the branch may have named the version, and somebody may have pinned it.
            if isLeftover { leftovers.append(result.model) }
            throw error
        }
        leftovers.removeAll { $0.version == result.model.version }
        await spool.release(hashes, of: author, now: true)
        return result.model
    }

    /// Copies a commit to `latest` if that had the same files as the alias `main` before. Stores of release 0.2.0 need
    /// this, because that release made `main` an alias at the first commit to another branch.
    private func advanceLatest(to version: ModelVersion, from head: Branch.Head) async {
        guard head.latest?.root == head.version?.root else { return }
        do {
            let model = try await author.store.open(version)
            let files = model.files.map { FileSource(path: $0.path, copying: $0.path, of: model) }
            let lacksWeights = version.incomplete == Wholeness.lostWeights
            _ = try await publish(files, at: head, bytes: version.bytes, isApart: false, lacksWeights: lacksWeights)
        } catch {
            logger.warning(
                "A commit has moved main to \(version.reference), but not latest.", metadata: ["error": "\(error)"])
        }
    }

    /// Whether this commit has made the version. A client that has lost the answer sends the same commit again, and its
    /// parent and its deleted files are gone then.
    private func hasMade(_ version: ModelVersion?) async throws -> Bool {
        guard !hasPublished, let version, version.message == commit.message else { return hasPublished }
        guard try await author.store.ownToken()?.name == version.labels[Resolver.authorLabel] else { return false }
        let all = try await branch.catalog.versions(of: author.name, as: author.store)
        let parent = version.labels[Resolver.parentLabel]
        let previous =
            parent == nil ? all.filter { $0.revision < version.revision }.latest : all.first { $0.version == parent }
        let files = try await branch.open(Branch.Head(version: previous, isAlias: false))?.files ?? []
        let made = try await offThePool { [commit] in commit.applied(to: files) }
        let held = try await branch.catalog.open(version, as: author.store).files
        return refusal(of: made, after: previous) == nil && made.files.count == held.count
            && made.files.allSatisfy { held.file(at: $0.path)?.sha256 == $0.sha256 }
    }

    private func refusal(of outcome: Commit.Outcome, after version: ModelVersion?) -> Refusal? {
        let present = version?.commit ?? HubUploads.emptyCommit
        if let parent = commit.parent, !present.hasPrefix(parent) {
            return Refusal(
                .preconditionFailed,
                // Clients look for the first two sentences.
                "The branch was updated since you opened this page. Please refresh and try again. A commit has happened "
                    + "since \(parent). The branch \(branch.name) is at \(present).")
        }
        if let path = outcome.missing {
            // Clients look for these words.
            return Refusal(.notFound, code: "EntryNotFound", "A file with this name doesn't exist: \(path)")
        }
        guard outcome.files.isEmpty else { return nil }
        return Refusal(.badRequest, "A version needs at least one file. To remove all, delete the repository.")
    }

    /// A publish waits until a quorum has the bytes. It gets a millisecond for each 10 kB.
    private func store(for bytes: UInt64) -> Store {
        author.store.withTimeout(milliseconds: Limits.pushMilliseconds + Int(min(bytes / 10_000, 3_600_000)))
    }

    /// Bytes that the client has sent are always pushed, because they replace chunks whose damage nobody has noticed.
    private func needsRepair(_ head: Branch.Head, _ files: [Commit.File]) async throws -> Bool {
        let spooled = await spool.files(commit.hashes, of: author)
        if !spooled.isEmpty || files.contains(where: { $0.content != nil }) { return true }
        return try await !branch.vouches(for: head, isFinal: true)
    }

    /// Pushes the version again to replace its lost chunks.
    ///
    /// - Returns: false if the branch no longer points at the version, for example after a failover.
    private func repair(_ version: ModelVersion, from files: [FileSource]) async throws -> Bool {
        var options = PushOptions(version: version.version)
        (options.isRepair, options.isStored) = (true, true)
        var isHead: Bool { get async throws { try await branch.head().version?.version == version.version } }
        do throws(HoldfastError) {
            _ = try await store(for: version.bytes).push(files, as: author.name, options: options)
        } catch {
            if error.code == .preconditionFailed, try await !isHead { return false }
            // The version may have another manifest for the same files.
            guard error.code == .alreadyExists else { throw error }
            _ = try await author.store.verify(version.reference)
        }
        return try await isHead
    }

    /// The name of the version that follows `latest`; nil for the next number.
    private func word(after head: Branch.Head) async throws -> String? {
        // A whole number would sort above every later push with a name such as v1.1.
        guard let latest = head.latest, !Branch.isNumber(latest.version) else { return nil }
        if let free = try await Branch.freeWord(after: latest.version, of: author) { return free }
        await spool.giveUp(commit.hashes, of: author)
        throw Refusal(
            .badRequest,
            "A commit is named after the latest version, and the name of \(latest.reference) is too long for that. "
                + "Publish a later version with a shorter name first, with 'holdfast model push'.")
    }

    /// Nil if `latest` has moved.
    private func publish(
        _ files: [FileSource], at head: Branch.Head, bytes: UInt64, isApart: Bool, lacksWeights: Bool
    ) async throws -> PushResult? {
        var options = PushOptions(message: commit.message)
        // A client splits a large upload into several commits, and only the last one is whole.
        options.allowIncomplete = true
        if lacksWeights { options.labels[ModelVersion.incompleteLabel] = Wholeness.lostWeights }
        options.labels[Resolver.authorLabel] = try await author.store.ownToken()?.name
        if isApart { options.labels[Resolver.refLabel] = Resolver.branchPrefix + branch.name }
        // The parent `/` means that this branch starts empty, but `main` already has a commit.
        options.labels[Resolver.parentLabel] = head.version?.version ?? (head.latest == nil ? "" : "/")
        if head.latest == nil || !isApart && branch.isMain {
            options.ifLatest = head.latest.map { .names($0.version) } ?? .absent
        }
        if !isApart { options.version = try await word(after: head) }
        do throws(HoldfastError) {
            return try await store(for: bytes).push(files, as: author.name, options: options)
        } catch {
            // Another commit has taken the name.
            if error.code == .alreadyExists, options.version != nil { return nil }
            if error.code == .preconditionFailed, options.ifLatest != nil,
                try await branch.head().latest?.version != head.latest?.version
            {
                return nil
            }
            if [.invalidArgument, .preconditionFailed, .permissionDenied, .resourceExhausted].contains(error.code) {
                await spool.giveUp(commit.hashes, of: author)
            }
            throw error
        }
    }

    /// Finds the bytes of each file: in the commit, in the spool, in the head, or in another version of this model.
    private func sources(of files: [Commit.File], in base: Model?) async throws -> [FileSource] {
        var wanted = Set(files.filter { $0.content == nil }.map(\.sha256))
        var stored: [String: (model: Model, file: ModelFile)] = [:]
        func search(_ model: Model) {
            for file in model.files where wanted.remove(file.sha256) != nil { stored[file.sha256] = (model, file) }
        }
        // What the client has sent comes first, because it repairs chunks that the cluster has lost.
        let spooled = await spool.files(wanted.intersection(commit.hashes), of: author)
        wanted.subtract(spooled.keys)
        if let base { search(base) }
        if let last = leftovers.last { search(try await branch.catalog.open(last, as: author.store)) }
        if !wanted.isEmpty {
            var roots: Set<String> = []
            let versions = try await branch.catalog.versions(of: author.name, as: author.store)
                .sorted { ($0.aliases.count, $0.revision) > ($1.aliases.count, $1.revision) }
                .filter { roots.insert($0.root).inserted }
            for version in versions.prefix(Limits.versionsSearchedMax) where !wanted.isEmpty {
                search(try await branch.catalog.open(version, as: author.store))
            }
        }
        // Without its tensors, a copy would read all bytes of a file.
        var holders: [String: Model] = [:]
        for (model, _) in stored.values where holders[model.version.version] == nil {
            holders[model.version.version] = try await author.store.open(model.version)
        }
        return try files.map { file in
            if let content = file.content { return FileSource(path: file.path, content: content) }
            if let (model, old) = stored[file.sha256], old.bytes == file.bytes ?? old.bytes {
                return FileSource(path: file.path, copying: old.path, of: holders[model.version.version] ?? model)
            }
            guard let sent = spooled[file.sha256], sent.bytes == file.bytes ?? sent.bytes else {
                throw Refusal(
                    .badRequest,
                    "The commit names '\(file.path)', but this token has uploaded no file of that hash and size for "
                        + "\(author.name) here. Upload it again.")
            }
            return FileSource(path: file.path, bytes: sent.bytes, sha256: file.sha256) { sent }
        }
    }

    private func deleteLeftovers() async {
        await Task { [leftovers, author, logger] in
            for version in leftovers {
                do throws(HoldfastError) {
                    try await author.store.deleteModel(version.reference)
                } catch {
                    logger.warning(
                        "A commit has left \(version.reference), which is on no branch.",
                        metadata: ["error": "\(error)"])
                }
            }
        }.value
    }
}
