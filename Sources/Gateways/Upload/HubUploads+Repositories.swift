internal import Primitives
internal import Holdfast
internal import NIOHTTP1

// Repositories, branches and tags: models, aliases and versions.
extension HubUploads {
    private struct Repository: Decodable {
        var name: String
        var organization, type: String?

        var id: String { (organization.map { $0 + "/" } ?? "") + name }
    }

    /// Stores nothing. The model begins with its first commit.
    func createRepository(_ visit: Visit) async throws -> WebResponse {
        let asked = try await read(Repository.self, visit)
        let author = try await author(of: visit, to: asked.id, type: asked.type)
        let hasVersions = try await visit.inTime {
            try await author.require("push", "pull")
            try await author.requireNotFetched()
            try await author.requireOrganisationIfNew(in: catalog)
            return try await !catalog.versions(of: author.name, as: author.store).isEmpty
        }
        let url = Self.url(of: author.name, visit)
        if !hasVersions, try await !isNew(author, visit),
            await newRepositories.add(for: author)
        {
            premises.noteNewRepository(of: author)
            return try .json(["url": url, "name": author.name])
        }
        return try .json(["url": url, "error": "The repository \(author.name) exists already."], status: .conflict)
    }

    /// The versions can be undeleted for a day.
    func deleteRepository(_ visit: Visit) async throws -> WebResponse {
        let asked = try await read(Repository.self, visit)
        let author = try await author(of: visit, to: asked.id, type: asked.type, isExact: true)
        let fetched = author.home?.wasPushed == false ? author.home?.fetched : nil
        if author.isShadowed, let other = fetched ?? author.home?.pushed.first, other != author.name,
            try await fetched == nil ? true : !catalog.hasVersions(author.name, as: author.store),
            try await author.store.storedVersions(of: other).contains(where: { !$0.isDeleted })
        {
            // Not 404, which `missing_ok` takes for success.
            throw Refusal(.badRequest, "\(author.name) means the model \(other). To delete it, type that name exactly.")
        }
        // A model that was fetched in part has no visible version.
        if try await author.home?.fetched == author.name ? true : !versions(of: author, visit).isEmpty {
            try await author.store.deleteModel(ModelReference(name: author.name), all: true, force: true)
        }
        await newRepositories.remove(of: author.name)
        return WebResponse(.ok)
    }

    /// Every model is private, and has no other setting.
    func changeSettings(of name: String, _ visit: Visit) async throws -> WebResponse {
        enum Value: Decodable, Equatable {
            case flag(Bool), text(String)

            init(from decoder: any Decoder) throws {
                let value = try decoder.singleValueContainer()
                self = try (try? value.decode(Bool.self)).map(Self.flag) ?? .text(value.decode(String.self))
            }
        }
        let author = try await Author(of: visit, to: name, in: self)
        _ = try await versions(of: author, visit)
        try await author.require("push")
        let fixed: [String: Value] = ["private": .flag(true), "visibility": .text("private"), "gated": .flag(false)]
        guard try await visit.json([String: Value].self).allSatisfy({ fixed[$0] == $1 }) else {
            throw Refusal(
                .badRequest,
                "Every model in Holdfast is private, and has no other setting. Tokens decide who may read it: holdfast access --help"
            )
        }
        return try .json(["private": true])
    }

    // MARK: Branches

    func createBranch(_ word: String, of name: String, _ visit: Visit, look: Look) async throws -> WebResponse {
        struct Question: Decodable { var startingPoint: String? }
        let author = try await Author(of: visit, to: name, in: self)
        let branch = try Branch(word, of: author, in: catalog)
        // Not 409, which `exist_ok` takes for success.
        guard word != "HEAD", branch.name != "HEAD" else {
            throw Refusal(.badRequest, "HEAD means main. Choose another name for the branch.")
        }
        let isEmpty = try await versions(of: author, visit).isEmpty
        let body = try await visit.request.body.collect(upTo: Limits.jsonBytesMax)
        let start = body.readableBytes == 0 ? nil : try Visit.decode(Question.self, from: body).startingPoint
        let exists = Self.exists("Reference \(Resolver.branchPrefix)\(branch.name)")
        // Not 409, which `exist_ok` takes for success.
        let isTag = Refusal(
            .badRequest, "\(branch.name) is or was the name of a tag or a version. Choose another name.")
        guard !branch.isMain else { throw exists }
        if let named = try await branch.named() { throw named.version == branch.name ? isTag : exists }
        if author.home?.wasPushed == false, !isEmpty {
            try await author.require("alias")
            try await look(start ?? Branch.main, author)
            if try await upstreamHas(branch, look) { throw exists }
        }
        let from = Resolver.word(of: start ?? Branch.main)
        let empty = try await newBranches(of: author.name, in: catalog, for: visit, as: author.store)
        guard !empty.contains(branch.name) else { throw exists }
        var beginsEmpty = from == Self.emptyCommit
        if empty.contains(from), isEmpty || from != Branch.main {
            // A push may have taken the name of a branch that had no commit.
            beginsEmpty = try await author.store.version(from, of: author.name) == nil
        }
        if start ?? Branch.main == Branch.main,
            let history = try await catalog.history(of: author.name, as: author.store),
            case .empty = history.meaning(of: Branch.main),
            try await catalog.vouchesForEmptyMain(of: history, as: author.store)
        {
            beginsEmpty = true
        }
        if beginsEmpty {
            try await author.requireNotFetched()
            if try await author.store.version(branch.name, of: author.name) != nil { throw isTag }
            if case .version = try await meaning(of: Resolver.tagPrefix + branch.name, to: author) { throw isTag }
            try await author.require("alias")
            guard try await newRepositories.add(branch.name, for: author) else {
                throw exists
            }
            return WebResponse(.ok)
        }
        let version = try await version(at: start ?? Branch.main, of: author)
        do {
            guard try await branch.move(from: Branch.Head(isAlias: false), to: version) else { throw exists }
        } catch let error as HoldfastError where error.code == .alreadyExists {
            throw isTag
        }
        return WebResponse(.ok)
    }

    /// Whether a fetched model has this branch. Throws if the name may be a tag of the upstream, which an alias would hide.
    private func upstreamHas(_ branch: Branch, _ look: Look) async throws -> Bool {
        let spellings = [Resolver.branchPrefix + branch.name, Resolver.tagPrefix + branch.name]
        for spelling in spellings {
            do {
                try await look(spelling, branch.author)
            } catch let refusal as Refusal where refusal.leavesChoiceToCluster {
                // The upstream lacks that name, or does not tell. An outage must not prevent a promotion.
            }
        }
        let listed =
            try await catalog.history(of: branch.author.name, as: branch.author.store)?.versions
            .filter { !$0.isDeleted }.compactMap(\.fetched?.revision) ?? []
        if listed.contains(spellings[0]) { return true }
        guard listed.contains(spellings[1]) || listed.contains(branch.name) else { return false }
        throw Refusal(.badRequest, "The upstream has a tag or a branch called \(branch.name). Choose another name.")
    }

    /// Its versions stay.
    func deleteBranch(_ word: String, of name: String, _ visit: Visit) async throws -> WebResponse {
        let author = try await Author(of: visit, to: name, in: self)
        let branch = try Branch(word, of: author, in: catalog)
        _ = try await versions(of: author, visit)
        guard !branch.isMain else {
            throw Refusal(.badRequest, "Cannot delete refs/heads/main: every model has that branch.")
        }
        if try await branch.named()?.aliases.contains(branch.name) == true {
            try await author.store.deleteAlias(branch.name, of: author.name)
        } else if await !newRepositories.has(branch.name, of: author.id) {
            try await refuseIfFetched(Resolver.branchPrefix + branch.name, of: author)
            throw Refusal(
                .notFound, code: "RevisionNotFound", "Invalid rev id: \(author.name) has no branch '\(branch.name)'.")
        }
        await newRepositories.remove([branch.name], of: author.name)
        return WebResponse(.ok)
    }

    // MARK: Tags

    /// Publishes the content of a revision again, as a version with the tag's name.
    func createTag(at revision: String, of name: String, _ visit: Visit) async throws -> WebResponse {
        struct Question: Decodable {
            var tag: String
            var message: String?
        }
        let author = try await Author(of: visit, to: name, in: self)
        let asked = try await visit.json(Question.self)
        try await author.requireNotFetched()
        let versions = try await versions(of: author, visit)
        let source = try await version(at: revision, of: author)
        guard Names.isWord(asked.tag), !Catalog.isCommit(asked.tag.lowercased()),
            ![Branch.main, "latest"].contains(Resolver.word(of: asked.tag))
        else {
            throw Refusal(
                .badRequest,
                "That cannot be the name of a tag. Use up to 64 letters, digits, '.', '_' and '-', but no commit ID, "
                    + "and not 'main', 'HEAD' or 'latest'.")
        }
        // Not 409, which `exist_ok` takes for success: nobody has made this tag, and it would name other files.
        if Branch.isNumber(asked.tag), let taken = versions.first(where: { $0.version == asked.tag }),
            taken.resolvable.tag == nil, taken.root != source.root
        {
            throw Refusal(
                .badRequest,
                "\(taken.reference) is a version with other files. Choose another name, such as v\(asked.tag).")
        }
        guard !versions.contains(where: { [$0.version, $0.tag].contains(asked.tag) }) else {
            throw Self.exists(asked.tag)
        }
        guard !versions.contains(where: { $0.aliases.contains(asked.tag) }),
            await !newRepositories.has(asked.tag, of: author.id)
        else { throw Self.isBranch(asked.tag) }
        try await author.require("push")
        let message = asked.message.map { Commit.message($0) } ?? source.message
        // A version never changes. So a tag that moves gets a version of another name, which only Hub clients know by the tag.
        var word = asked.tag
        if let old = try await author.store.version(word, of: author.name), old.isDeleted,
            old.root != source.root || old.message != message || old.freedAfterMilliseconds == nil
                || old.resolvable.ref != Resolver.tagPrefix + word
        {
            word = try await Branch.freeWord(after: word + Resolver.versionInfix + "0", of: author) ?? word
        }
        let labels = [Resolver.refLabel: Resolver.tagPrefix + asked.tag, Resolver.parentLabel: source.version]
        try await copy(source, as: word, message: message, labels: labels, to: author)
        return WebResponse(.ok)
    }

    /// Deletes the version that `createTag` has made, unless that would change a branch or `latest`. It can be undeleted for a day.
    func deleteTag(_ tag: String, of asked: String, _ visit: Visit) async throws -> WebResponse {
        let author = try await Author(of: visit, to: asked, in: self)
        let (name, versions) = (author.name, try await versions(of: author, visit))
        guard let version = versions.first(where: { [$0.version, $0.tag].contains(tag) }) else {
            try await refuseIfFetched(Resolver.tagPrefix + tag, of: author)
            throw Refusal.noRevision(tag, of: name)
        }
        try await author.require("delete")
        try await author.requireNotFetched(head: version)
        // Deleting a tag at the Hub never deletes a commit.
        guard version.resolvable.tag != nil else {
            throw Refusal(
                .conflict,
                "\(tag) is no tag that a Hub client has made, but a version with its own files. To delete that version, "
                    + "use: holdfast model delete \(version.reference)")
        }
        // Only a name that leaves room for an ending can be used again.
        guard Names.isWord(tag + Resolver.versionInfix + "\(max(author.home?.leap ?? 0, 999))") else {
            throw Refusal(
                .badRequest,
                "A tag with such a long name could not be created again. To delete it anyway, use: holdfast model delete "
                    + "\(version.reference)")
        }
        // `latest` cannot rely on another version with the same files. Somebody may delete that version.
        let isLatest = versions.latest == version
        if let branch = isLatest ? "latest" : version.aliases.first {
            // A branch that began at the tag can stand at the commit that was tagged.
            let twins = versions.filter { $0.root == version.root && $0 != version }
            guard !isLatest, let twin = twins.first(where: { !$0.retired }) ?? twins.first else {
                throw Refusal(
                    .conflict,
                    "The tag \(tag) is the version that '\(branch)' names. To delete it anyway, use: "
                        + "holdfast model delete \(version.reference)")
            }
            for branch in version.aliases {
                try await author.store.setAlias(
                    branch, of: name, to: twin.version, if: .names(version.version), allowIncomplete: true)
            }
        }
        try await author.store.deleteModel(version.reference)
        return WebResponse(.ok)
    }

    // MARK: Within

    /// The body of a request that names its model there. The token is checked first.
    func read<Question: Decodable & Sendable>(_ type: Question.Type, _ visit: Visit) async throws -> Question {
        _ = try await visit.inTime { try await visit.writer() }
        return try await visit.json(type)
    }

    func author(of visit: Visit, to repository: String, type: String?, isExact: Bool = false) async throws
        -> Author
    {
        guard type ?? "model" == "model" else {
            throw Refusal(.badRequest, "Holdfast has repositories of models only. Leave the repository's type out.")
        }
        return try await Author(of: visit, to: Self.name(of: repository), in: self, isExact: isExact)
    }

    /// Whether this token has made the repository under exactly this name, and it has had no version since.
    func isNew(_ author: Author, _ visit: Visit) async throws -> Bool {
        guard await newRepositories.has(Branch.main, of: author.id) else { return false }
        return try await newBranches(of: author.name, in: catalog, for: visit, as: author.store).contains(Branch.main)
    }

    /// Empty for a new repository. Throws for one that is missing or hidden.
    func versions(of author: Author, _ visit: Visit) async throws -> [ModelVersion] {
        let versions = try await visit.inTime { try await catalog.versions(of: author.name, as: author.store) }
        guard versions.isEmpty else { return versions }
        // Since the repository was made, a push or a fetch may have given its name to another model.
        guard !author.isShadowed, try await isNew(author, visit) else {
            throw Refusal.noModel(author.name)
        }
        return []
    }

    private func version(at revision: String, of author: Author) async throws -> ModelVersion {
        try await premises.requireBase(startingAt: revision, of: author, in: catalog)
        let commit: String?
        switch try await meaning(of: revision, to: author) {
        case .version(let found) where !found.isPartial: return found
        case .version(let listing): commit = listing.fetchedCommit
        case .upstream(let kept): commit = kept.first?.fetchedCommit
        case .empty, .nothing: commit = nil
        }
        guard let commit else { throw Refusal.noRevision(revision, of: author.name) }
        guard let whole = try await FetchedModel(name: author.name, store: author.store, catalog: catalog).whole(commit)
        else {
            throw Refusal(
                .notFound, code: "RevisionNotFound",
                "The cluster lacks files of \(author.name) at \(revision). Fetch them with: holdfast model import "
                    + "hf://\(author.name)@\(commit)")
        }
        return whole
    }

    /// Refuses to delete a branch or a tag that came from the upstream. A 404 would be wrong: readers still get it.
    private func refuseIfFetched(_ revision: String, of author: Author) async throws {
        guard case .upstream(let kept) = try await meaning(of: revision, to: author), !kept.isEmpty else { return }
        try await author.requireNotFetched()
    }

    private func meaning(of revision: String, to author: Author) async throws -> History.Meaning {
        try await catalog.history(of: author.name, as: author.store)?.meaning(of: revision) ?? .nothing
    }

    /// The name of a deleted version can be used again only for the same content on the same branch, by undeleting it.
    func copy(
        _ source: ModelVersion, as word: String, message: String, labels: [String: String], to target: Author,
        ifLatest: ModelAlias.Condition? = nil, isRetired: Bool = false
    ) async throws {
        let reference = ModelReference(name: target.name, version: word)
        let store = target.store.withTimeout(milliseconds: 30_000)
        do throws(HoldfastError) {
            _ = try await store.copy(
                source.reference, to: reference, message: message, labels: labels, ifLatest: ifLatest,
                isRetired: isRetired)
        } catch {
            guard error.code == .alreadyExists else { throw error }
            // If the name is free, a tag is in the way.
            guard let taken = try await store.version(word, of: target.name) else { throw error }
            guard taken.version == word else { throw Self.isBranch(word) }
            guard taken.isDeleted else { throw Self.exists("\(reference)") }
            try Self.requireUndeletable(taken, as: source, ref: labels[Resolver.refLabel])
            try await store.undelete(taken, ifLatest: ifLatest)
        }
    }

    static func requireUndeletable(_ taken: ModelVersion, as source: ModelVersion, ref: String?) throws {
        guard taken.freedAfterMilliseconds != nil, taken.root == source.root, taken.resolvable.ref == ref,
            !taken.isFetched, !taken.retired || source.retired || taken.resolvable.tag != nil
        else { throw usedUp(taken) }
    }

    /// This and `usedUp` are not 409, which `exist_ok` takes for success.
    private static func isBranch(_ word: String) -> Refusal {
        Refusal(.badRequest, "\(word) is the name of a branch. Choose another name.")
    }

    static func usedUp(_ deleted: ModelVersion) -> Refusal {
        Refusal(.badRequest, "\(deleted.reference) was deleted, and its name cannot be used again. Choose another.")
    }

    static func exists(_ what: String) -> Refusal { Refusal(.conflict, "\(what) already exists.") }
}
