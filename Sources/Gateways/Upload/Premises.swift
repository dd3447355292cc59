internal import Primitives
internal import Holdfast
internal import NIOHTTP1

extension Limits {
    /// A process remembers the uploads, and a standby's answers, for at most this many branches each.
    static let premisesMax = 4_096
    /// The paths of all remembered uploads, at about 16 bytes each.
    static let premisePathsMax = 1_048_576
    /// An upload's premise counts for so long after its last request. No upload lasts longer.
    static let uploadPremiseTime = Duration.seconds(86_400)
    /// A standby's answer counts for so long as the premise of a commit.
    static let standbyPremiseTime = Duration.seconds(600)
}

/// What clients have heard of a branch before their commits.
///
/// A commit names only its changes, so the client relies on the branch's other files. That goes wrong in two cases.
/// The branch may have lost files that the client has skipped or has committed earlier. Or the client may have read
/// old files from a standby.
///
/// Invariants:
/// 1. The request that finds a premise false is refused.
/// 2. So is every later commit of a path that was announced by then, until a `preupload` announces that path again.
///    A client repeats a refused commit in smaller parts, without looking again.
struct Premises: Sendable {
    /// The uploads of one token to one branch.
    private struct Uploads: Sendable {
        /// The head whose files the client counts on.
        var base: Sight?
        /// Whether the client has heard since its last commit that it may leave files out.
        var isSkipping = false
        /// Hashes of the paths that are announced and not committed.
        var announced: Set<Int> = []
        /// Those of invariant 2.
        var refused: Set<Int> = []
        var until = ContinuousClock.now

        mutating func endPremise() {
            refused.formUnion(announced)
            (base, isSkipping, announced) = (nil, false, [])
        }
    }

    private let uploads = Watched<[Branch.ID: Uploads]>([:])
    private let standbyAnswers = Watched<[Branch.ID: (commit: String, until: ContinuousClock.Instant)]>([:])

    /// Notes that a standby has said which commit a branch names.
    func noteStandby(answering commit: String, for branch: Branch.ID) {
        standbyAnswers.update { all in
            if all.count >= Limits.premisesMax, all[branch] == nil { all.remove(at: all.startIndex) }
            all[branch] = (commit, .now + Limits.standbyPremiseTime)
        }
    }

    /// Notes a `preupload`, and the head whose files its client may leave out.
    func noteAnnounced(_ paths: [String], skipping head: ModelVersion?, on branch: Branch) {
        let hashes = Set(paths.map(\.hashValue))
        uploads.update { all in
            var own = all.removeValue(forKey: branch.id).flatMap { .now < $0.until ? $0 : nil } ?? Uploads()
            if own.announced.count + own.refused.count < Limits.premisePathsMax { own.announced.formUnion(hashes) }
            own.refused.subtract(hashes)
            own.until = .now + Limits.uploadPremiseTime
            if let head { (own.base, own.isSkipping) = (branch.sight(of: head), true) }
            while all.count >= Limits.premisesMax
                || all.values.reduce(0, { $0 + $1.announced.count + $1.refused.count }) > Limits.premisePathsMax,
                let oldest = all.min(by: { $0.value.until < $1.value.until })
            {
                all[oldest.key] = nil
            }
            all[branch.id] = own
        }
    }

    /// Records the head that a commit has made. Later commits of the same upload build on that head.
    func note(_ commit: Commit, leaving version: ModelVersion, on branch: Branch) {
        uploads.update { all in
            guard var own = all.removeValue(forKey: branch.id), .now < own.until else { return }
            (own.base, own.isSkipping) = (branch.sight(of: version), false)
            own.until = .now + Limits.uploadPremiseTime
            own.announced.subtract(commit.addedPaths.map(\.hashValue))
            all[branch.id] = own
        }
    }

    /// Notes that a token begins a model anew. Its new upload counts on no earlier files.
    func noteNewRepository(of author: Author) {
        uploads.update { all in
            for id in all.keys where id.isOf(author) && all[id]?.base != nil { all[id]?.endPremise() }
        }
    }

    /// Throws if the branch may have lost files that the client counts on.
    func requireBase(of branch: Branch, at head: ModelVersion?, for commit: Commit? = nil) async throws {
        guard let own = uploads.value[branch.id], .now < own.until else { return }
        if commit?.addedPaths.contains(where: { own.refused.contains($0.hashValue) }) == true {
            throw head == nil ? branch.vanished : Self.hasChanged(branch)
        }
        guard let base = own.base, base.root != head?.root else { return }
        let mayHaveLost = try await base.mayBeLost(in: branch.catalog, as: branch.author.store)
        guard mayHaveLost || head == nil && own.isSkipping else { return }
        uploads.update { $0[branch.id]?.endPremise() }
        throw mayHaveLost ? Self.hasChanged(branch) : branch.vanished
    }

    /// The same for a tag or a branch that begins at a revision. It would keep the old files, whatever is uploaded again.
    func requireBase(startingAt revision: String, of author: Author, in catalog: Catalog) async throws {
        let id = Branch.ID(
            token: author.id.token, model: author.name.lowercased(), branch: HubRevision.word(of: revision))
        guard uploads.value[id]?.base != nil else { return }
        let branch = try Branch(id.branch, of: author, in: catalog)
        try await requireBase(of: branch, at: try await branch.head().version)
    }

    /// Throws if a standby has lately named other commits for branches of this model than the primary does.
    func requireCurrentReads(before branch: Branch) async throws {
        let (author, catalog) = (branch.author, branch.catalog)
        var isStale = false
        let answers = standbyAnswers.value.filter { $0.key.isOf(author) && .now < $0.value.until }
        guard !answers.isEmpty else { return }
        let history = try await catalog.history(of: author.name, as: author.store)
        for (read, heard) in answers {
            let present = history?.version(at: read.branch)?.commit ?? HubUploads.emptyCommit
            standbyAnswers.update { $0[read] = nil }
            if present != heard.commit { isStale = true }
        }
        guard isStale else { return }
        uploads.update { $0[branch.id]?.endPremise() }
        throw Self.hasChanged(branch)
    }

    private static func hasChanged(_ branch: Branch) -> Refusal {
        Refusal(
            .preconditionFailed,
            "\(branch.author.name) has other files than this client has seen, such as after a failover. Nothing was "
                + "committed. Check the model, and upload again.")
    }
}

extension Branch {
    fileprivate func sight(of version: ModelVersion) -> Sight { Sight(of: version, as: name, when: author.home) }
}

extension Branch.ID {
    fileprivate func isOf(_ author: Author) -> Bool { token == author.id.token && model == author.name.lowercased() }
}

extension Commit {
    /// The paths that a client announces. It does not announce a copy, which states no size.
    fileprivate var addedPaths: [String] {
        changes.compactMap { if case .put(let file) = $0, file.bytes != nil { file.path } else { nil } }
    }
}
