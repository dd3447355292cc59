internal import Holdfast
internal import NIOCore
internal import NIOHTTP1

/// The routes of the Hub API that write.
///
/// A client asks how to send its files (`preupload`), sends them to the `Spool` by Git LFS or by Xet, and then commits.
struct HubUploads: Sendable {
    /// The commit ID of a repository without a version.
    static let emptyCommit = String(repeating: "0", count: 40)

    let catalog = Catalog(acceptsStandby: false)
    let spool: Spool
    let newRepositories = NewRepositories()
    let queue = CommitQueue()
    let premises = Premises()

    init(directory: String) { spool = Spool(directory: directory) }

    /// Nil if the request is for no such route.
    func answer(_ visit: Visit) async throws -> WebResponse? {
        let (path, method) = (visit.path, visit.method)
        switch (method, path) {
        case (.POST, ["api", "repos", "create"]): return try await createRepository(visit)
        case (.DELETE, ["api", "repos", "delete"]), (.POST, ["api", "repos", "delete"]):
            return try await deleteRepository(visit)
        case (.POST, ["api", "repos", "move"]): return try await moveRepository(visit)
        case (.POST, ["api", "validate-yaml"]): return try await checkCard(visit)
        default: break
        }
        if method == .POST, path.suffix(4) == ["info", "lfs", "objects", "batch"] {
            let repository = path.dropLast(4).joined(separator: "/")
            guard repository.hasSuffix(".git") else { return nil }
            return try await batch(visit, of: Self.name(of: String(repository.dropLast(4))))
        }
        if method == .PUT, path.count == 4, path.starts(with: ["api", "lfs"]) {
            return try await receiveObject(path[3], in: path[2], visit)
        }
        if path.count > 3, path.starts(with: ["api", "xet"]) { return try await answerXet(Array(path[3...]), visit) }

        guard let address = HubAddress(api: path), let action = address.rest.first else { return nil }
        let (name, word) = (address.name, address.rest.dropFirst().joined(separator: "/"))
        switch (method, action) {
        case (.POST, "preupload"): return try await preupload(visit, to: try await branch(word, of: name, visit))
        case (.GET, "xet-write-token"): return try await beginXet(visit, to: try await branch(word, of: name, visit))
        case (.POST, "commit"): return try await commit(visit, to: try await branch(word, of: name, visit))
        case (.PUT, "settings"): return try await changeSettings(of: name, visit)
        case (.POST, "branch"): return try await createBranch(word, of: name, visit)
        case (.DELETE, "branch"): return try await deleteBranch(word, of: name, visit)
        case (.POST, "tag"): return try await createTag(at: word, of: name, visit)
        case (.DELETE, "tag"): return try await deleteTag(word, of: name, visit)
        default: return nil
        }
    }

    /// The branches that the caller has made, and to which nobody has committed here. `main` stands for the repository.
    ///
    /// - Parameter catalog: that of the readers, which may ask a standby.
    func newBranches(of name: String, in catalog: Catalog, for visit: Visit, as caller: Store) async throws -> Set<
        String
    > {
        // The door refuses a mistyped token before it asks.
        guard let token = try? visit.token(),
            let made = await newRepositories.spelling(of: Author.ID(token: token.id, name: name))
        else { return [] }
        // A standby may not have heard of the first version.
        guard let (home, isCurrent) = try await catalog.find(name, as: caller), isCurrent else { return [] }
        // Somebody may have fetched the name since. Then it is the upstream's, and takes no commit.
        if !home.wasPushed, home.fetched != nil { return [] }
        let id = Author.ID(token: token.id, name: made)
        await newRepositories.forget(lostBefore: home, for: id)
        // A branch may have got its first version in another way. If it has lost that since, it is not empty.
        if let pushed = home.name {
            await newRepositories.note(try await catalog.log(of: pushed, as: caller), for: id)
        }
        return await newRepositories.branches(of: id)
    }

    /// The address of a repository. Clients of version 2 refuse one without an organisation, so `_` stands for none.
    static func url(of name: String, _ visit: Visit) -> String {
        // Those of version 0 take the last part of a proxy's prefix for the type of the repository.
        let needsType =
            !visit.pathPrefix.isEmpty && visit.headers.first(name: "User-Agent")?.contains("hf_hub/0.") == true
        return "\(visit.origin)/\(needsType ? "models/" : "")\(name.contains("/") ? "" : "_/")\(name)"
    }

    /// The model that a repository's ID means.
    static func name(of repository: String) -> String {
        repository.hasPrefix("_/") ? String(repository.dropFirst(2)) : repository
    }

    /// A branch to which the caller may commit, and its head.
    func branch(_ revision: String, of name: String, _ visit: Visit) async throws -> (Branch, Branch.Head) {
        let author = try await Author(of: visit, to: name, in: self)
        guard !visit.query.isOn("create_pr") else {
            // `hf upload` has made the repository first, which would hide the upstream's model from this token.
            await newRepositories.remove([Branch.main], for: author.id)
            throw Refusal(.badRequest, "Holdfast has no pull requests. Commit to a branch instead.")
        }
        let branch = try Branch(revision, of: author, in: catalog)
        return try await visit.inTime {
            // A commit keeps the files that it does not name, so it must be able to read them.
            try await author.require("push", "pull")
            if revision == "HEAD", try await catalog.version(of: author.name, revision, as: author.store) != nil {
                throw Refusal(
                    .badRequest, "\(author.name) has an alias or a version HEAD. Name main or refs/heads/HEAD.")
            }
            let head = try await branch.head()
            try await author.requireNotFetched(head: head.version)
            if head.version == nil { try await author.requireOrganisationIfNew(in: catalog) }
            if head.version == nil, !branch.isMain,
                try await !newBranches(of: author.name, in: catalog, for: visit, as: author.store).contains(
                    branch.name),
                try await catalog.hasVersions(author.name, as: author.store), try await branch.named() == nil
            {
                throw Refusal.noRevision(branch.name, of: name)
            }
            if head.isAlias || !branch.isMain { try await author.require("alias") }
            return (branch, head)
        }
    }

    /// Checks the little that needs no schema. A push takes any card.
    private func checkCard(_ visit: Visit) async throws -> WebResponse {
        struct Question: Decodable { var content: String? }
        _ = try await visit.inTime { try await Caller(of: visit) }
        let card = try await visit.json(Question.self).content ?? ""
        let (error, warning) = try await offThePool { () -> (String?, String?) in
            guard let matter = FrontMatter(Array(card.utf8)), matter.isClosed else {
                return (nil, "The card has no metadata between two lines of '---'.")
            }
            do throws(YAMLDocument.Fault) {
                let hasText = try !matter.fields().texts(of: "model-index").isEmpty
                return (hasText ? "'model-index' must be a list of models and their results." : nil, nil)
            } catch {
                return ("The metadata of the card is not valid YAML: \(error.reason).", nil)
            }
        }
        let found = ["errors": error, "warnings": warning].mapValues { $0.map { [["message": $0]] } ?? [] }
        return try .json(found, status: error == nil ? .ok : .badRequest)
    }

    private func commit(_ visit: Visit, to target: (branch: Branch, head: Branch.Head)) async throws -> WebResponse {
        let (branch, name) = (target.branch, target.branch.author.name)
        let stated = visit.headers.first(name: "Content-Length").flatMap { Int($0) } ?? Limits.commitBytesMax
        let version = try await queue.holding(min(max(stated, Limits.commitBytesMin), Limits.commitBytesMax)) {
            let commit = try await queue.parse(try await visit.request.body.collect(upTo: Limits.commitBytesMax))
            return try await queue.holding(commit.changes.count * Limits.commitChangeBytes) {
                try await premises.requireCurrentReads(before: branch)
                let committer = Committer(
                    commit: commit, branch: branch, hadHead: target.head.version != nil, premises: premises,
                    spool: spool)
                return try await queue.inTurn(of: name) { try await committer.run() }
            }
        }
        await newRepositories.remove([branch.name, Branch.main], of: name)
        return try .json(
            ["commitOid": version.commit, "commitUrl": "\(Self.url(of: name, visit))/commit/\(version.commit)"])
    }
}
