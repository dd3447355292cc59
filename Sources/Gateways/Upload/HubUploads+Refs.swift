internal import Primitives
internal import Holdfast
internal import NIOHTTP1

// Branches and tags, which are refs of the model. A name that is taken by another kind of thing gets 400, because
// `exist_ok` takes 409 for success.
extension HubUploads {
    // MARK: Branches

    func createBranch(_ word: String, of name: String, _ visit: Visit) async throws -> WebResponse {
        struct Question: Decodable { var startingPoint: String? }
        let author = try await Author(of: visit, to: name, in: self)
        let branch = try Branch(word, of: author, in: catalog)
        guard word != "HEAD", branch.name != "HEAD" else {
            throw Refusal(.badRequest, "HEAD means main. Choose another name for the branch.")
        }
        let versions = try await versions(of: author, visit)
        let body = try await visit.request.body.collect(upTo: Limits.jsonBytesMax)
        let asked = body.readableBytes == 0 ? nil : try Visit.decode(Question.self, from: body).startingPoint
        let start = asked ?? Branch.main
        let exists = Self.exists("Reference \(HubRevision.branchPrefix)\(branch.name)")
        func requireFreeName() async throws {
            guard let taken = try await author.store.version(branch.name, of: author.name) else { return }
            if taken.aliases.contains(branch.name) { throw exists }
            throw Refusal(.badRequest, "\(branch.name) is the name of a tag or a version. Choose another name.")
        }
        guard !branch.isMain else { throw exists }
        try await requireFreeName()
        let empty = try await newBranches(of: author.name, in: catalog, for: visit, as: author.store)
        guard !empty.contains(branch.name) else { throw exists }
        if let version = try await version(at: start, among: versions, of: author) {
            do throws(HoldfastError) {
                try await author.store.setAlias(
                    branch.name, of: author.name, to: version.version, if: .absent, allowIncomplete: true)
            } catch {
                // A policy refuses with the same code as a condition.
                if [.preconditionFailed, .alreadyExists].contains(error.code) { try await requireFreeName() }
                throw error
            }
            return WebResponse(.ok)
        }
        let from = HubRevision.word(of: start)
        var beginsEmpty = from == Self.emptyCommit || empty.contains(from)
        if !beginsEmpty, from == Branch.main, let history = try await catalog.history(of: author.name, as: author.store)
        {
            beginsEmpty = try await catalog.hasEmptyMain(history, as: author.store)
        }
        guard beginsEmpty else { throw Refusal.noRevision(start, of: author.name) }
        try await author.requireNotFetched()
        try await author.require("alias")
        guard try await newRepositories.add(branch.name, for: author) else { throw exists }
        return WebResponse(.ok)
    }

    /// Its versions stay.
    func deleteBranch(_ word: String, of name: String, _ visit: Visit) async throws -> WebResponse {
        let author = try await Author(of: visit, to: name, in: self)
        let branch = try Branch(word, of: author, in: catalog)
        let versions = try await versions(of: author, visit)
        guard !branch.isMain else {
            throw Refusal(.badRequest, "Cannot delete refs/heads/main: every model has that branch.")
        }
        if versions.contains(where: { $0.aliases.contains(branch.name) }) {
            try await author.store.deleteAlias(branch.name, of: author.name)
        } else if await !newRepositories.has(branch.name, of: author.id) {
            // Readers may get such a branch from the upstream.
            try await author.requireNotFetched()
            throw Refusal(
                .notFound, code: "RevisionNotFound", "Invalid rev id: \(author.name) has no branch '\(branch.name)'.")
        }
        await newRepositories.remove([branch.name], of: author.name)
        return WebResponse(.ok)
    }

    // MARK: Tags

    /// A tag has no message of its own.
    func createTag(at revision: String, of name: String, _ visit: Visit) async throws -> WebResponse {
        struct Question: Decodable { var tag: String }
        let author = try await Author(of: visit, to: name, in: self)
        let tag = try await visit.json(Question.self).tag
        try await author.requireNotFetched()
        let versions = try await versions(of: author, visit)
        guard let source = try await version(at: revision, among: versions, of: author) else {
            throw Refusal.noRevision(revision, of: author.name)
        }
        guard Names.isWord(tag), !Catalog.isCommit(tag.lowercased()),
            ![Branch.main, "latest"].contains(HubRevision.word(of: tag))
        else {
            throw Refusal(
                .badRequest,
                "That cannot be the name of a tag. Use up to 64 letters, digits, '.', '_' and '-', but no commit ID, "
                    + "and not 'main', 'HEAD' or 'latest'.")
        }
        let isBranch = Refusal(.badRequest, "\(tag) is the name of a branch. Choose another name.")
        guard await !newRepositories.has(tag, of: author.id) else { throw isBranch }
        do throws(HoldfastError) {
            try await author.store.tag(source.version, of: author.name, as: tag)
        } catch {
            guard error.code == .alreadyExists, let taken = try await author.store.version(tag, of: author.name) else {
                throw error
            }
            if taken.aliases.contains(tag) { throw isBranch }
            if taken.isDeleted { throw Self.usedUp(taken) }
            // Nobody has chosen a number as a name, so the caller cannot have meant that version.
            guard UInt64(tag) != nil, !taken.tags.contains(tag), taken.root != source.root else {
                throw Self.exists(tag)
            }
            throw Refusal(
                .badRequest, "\(taken.reference) is a version with other files. Choose another name, such as v\(tag).")
        }
        return WebResponse(.ok)
    }

    /// The version stays, unless an earlier release has made it for this tag. Then it can be undeleted for a day.
    func deleteTag(_ tag: String, of name: String, _ visit: Visit) async throws -> WebResponse {
        let author = try await Author(of: visit, to: name, in: self)
        guard let version = try await versions(of: author, visit).first(where: { $0.isCalled(tag) }) else {
            // Readers may get such a tag from the upstream.
            try await author.requireNotFetched()
            throw Refusal.noRevision(tag, of: author.name)
        }
        guard version.version == tag else {
            try await author.store.deleteAlias(tag, of: author.name, if: .names(version.version))
            return WebResponse(.ok)
        }
        try await author.require("delete")
        try await author.requireNotFetched(head: version)
        // Deleting a tag at the Hub never deletes a commit, and moves no branch.
        let isNeeded = version.isLatest || version.isRollbackTarget == true || version.aliases + version.tags != [tag]
        guard version.isCopyForTag, !isNeeded else {
            let reason = version.isCopyForTag ? "another ref needs it" : "no tag that a Hub client has made"
            throw Refusal(
                .conflict,
                "\(tag) is a version, and \(reason). To delete that version, use: holdfast model delete "
                    + "\(version.reference)")
        }
        try await author.store.deleteModel(version.reference)
        return WebResponse(.ok)
    }

    /// The version at which a new branch or tag begins. The upstream has no say in it.
    private func version(at revision: String, among versions: [ModelVersion], of author: Author) async throws
        -> ModelVersion?
    {
        try await premises.requireBase(startingAt: revision, of: author, in: catalog)
        let history = try await catalog.history(of: author.name, as: author.store)
        guard let found = history?.version(at: revision), found.name == author.name else { return nil }
        // A ref at the copy would keep its tag from being deleted.
        return versions.first { found.isCopyForTag && $0.version == found.origin.parent && $0.root == found.root }
            ?? found
    }
}
