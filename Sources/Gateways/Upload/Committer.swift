internal import Primitives
internal import Holdfast

/// Publishes one commit, which moves its branch.
///
/// ```
/// read the head ── apply the changes ── publish
///      ▲                                   │
///      └──────── the head has moved ───────┘
/// ```
/// The cluster checks the head, publishes and moves the branch in one command. So commits through several gateways keep
/// each other's files.
struct Committer {
    let commit: Commit
    let branch: Branch
    /// Whether the branch pointed at a version when the upload began.
    let hadHead: Bool
    let premises: Premises
    let spool: Spool

    private var author: Author { branch.author }

    /// Returns the version at which the branch points, and which has all changes of the commit.
    func run() async throws -> ModelVersion {
        do {
            for _ in 0..<Limits.commitAttemptsMax {
                guard let version = try await attempt() else { continue }
                premises.note(commit, leaving: version, on: branch)
                return version
            }
            throw Refusal(.conflict, "Other commits keep moving the branch \(branch.name). Try again later.")
        } catch let error as HoldfastError where error.code == .notFound {
            // A failover may have taken the head while its files were copied.
            try await premises.requireBase(of: branch, at: try await branch.head().version)
            throw error
        }
    }

    /// Nil if another commit came first.
    private func attempt() async throws -> ModelVersion? {
        let head = try await branch.head()
        try await premises.requireBase(of: branch, at: head.version, for: commit)
        // The commit would make a deleted branch again, without its other files.
        if hadHead, head.version == nil { throw branch.vanished }
        try await author.requireNotFetched(head: head.version)
        let base = try await branch.open(head)
        let outcome = try await offThePool { [commit] in commit.applied(to: base?.files ?? []) }
        if let refusal = refusal(of: outcome, after: head.version) {
            guard outcome.isUnchanged, try await hasMade(head.version) else { throw refusal }
        }
        var result = head.version
        if !outcome.isUnchanged || result == nil {
            result = try await publish(outcome.files, at: head, after: base)
        } else if let version = result, try await needsRepair(head, outcome.files) {
            guard try await repair(version, from: try await sources(of: outcome.files, in: base)) else { return nil }
        }
        if result != nil { await spool.release(Set(outcome.files.map(\.sha256)), of: author, now: true) }
        return result
    }

    /// Whether this commit has made the version. A client that has lost the answer sends the same commit again, and its
    /// parent and its deleted files are gone then.
    private func hasMade(_ version: ModelVersion?) async throws -> Bool {
        guard let version, let parent = version.origin.parent, version.message == commit.message,
            try await author.store.ownToken()?.name == version.author
        else { return false }
        let previous = try await branch.catalog.version(of: author.name, parent, as: author.store)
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

    /// Nil if the branch has moved.
    private func publish(_ files: [Commit.File], at head: Branch.Head, after base: Model?) async throws -> ModelVersion?
    {
        var options = PushOptions(message: commit.message)
        // A client splits a large upload into several commits, and only the last one is whole.
        options.allowIncomplete = true
        let hadWeights =
            head.version?.incomplete == Wholeness.lostWeights
            || (base?.files ?? []).contains { FileName($0.path).isOfWeights }
        if hadWeights, !files.contains(where: { FileName($0.path).isOfWeights }) {
            options.labels[ModelVersion.incompleteLabel] = Wholeness.lostWeights
        }
        options.placement = .init(committingTo: branch.name, parent: head.version?.version)
        options.ifLatest = head.version.map { .names($0.version) } ?? .absent
        let bytes = files.reduce(0) { $0 + min($1.bytes ?? 0, Limits.uploadedFileBytesMax) }
        let sources = try await sources(of: files, in: base)
        let made: ModelVersion
        do throws(HoldfastError) {
            made = try await store(for: bytes).push(sources, as: author.name, options: options).model
        } catch {
            // A policy refuses with the same code.
            if error.code == .preconditionFailed, try await branch.head().version?.version != head.version?.version {
                return nil
            }
            if [.invalidArgument, .preconditionFailed, .permissionDenied, .resourceExhausted].contains(error.code) {
                await spool.giveUp(commit.hashes, of: author)
            }
            throw error
        }
        // During a rolling upgrade, the cluster takes a commit to `main` for a push, which moves no alias.
        if head.isAlias, made.origin.parent == nil {
            try await author.store.setAlias(
                branch.name, of: author.name, to: made.version, if: options.ifLatest, allowIncomplete: true)
        }
        return made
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
}
