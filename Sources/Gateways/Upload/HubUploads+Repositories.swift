internal import Primitives
internal import Holdfast
internal import Logging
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
            return try await !catalog.versions(of: author.name, as: author.store).isEmpty
        }
        let url = Self.url(of: author.name, visit)
        if !hasVersions, await newRepositories.add(author.id) { return try .json(["url": url, "name": author.name]) }
        return try .json(["url": url, "error": "The repository \(author.name) exists already."], status: .conflict)
    }

    /// The versions can be undeleted for a day.
    func deleteRepository(_ visit: Visit) async throws -> WebResponse {
        let asked = try await read(Repository.self, visit)
        let author = try await author(of: visit, to: asked.id, type: asked.type)
        if try await !versions(of: author, visit).isEmpty {
            try await author.store.deleteModel(ModelReference(name: author.name), force: true)
        }
        await newRepositories.remove(of: author.name)
        return WebResponse(.ok)
    }

    /// Copies all versions and aliases, and only then deletes the old ones. It moves no bytes.
    func moveRepository(_ visit: Visit) async throws -> WebResponse {
        struct Move: Decodable {
            var fromRepo, toRepo: String
            var type: String?
        }
        let asked = try await read(Move.self, visit)
        let old = try await author(of: visit, to: asked.fromRepo, type: asked.type)
        let new = try await author(of: visit, to: asked.toRepo, type: asked.type)
        try await queue.inTurn(of: old.name) { try await move(old, to: new, visit.renewed()) }
        return WebResponse(.ok)
    }

    /// Another process may make the same move. So neither side is deleted unless the other was just seen whole.
    private func move(_ old: Author, to new: Author, _ visit: Visit) async throws {
        let versions = try await versions(of: old, visit).sorted { $0.revision < $1.revision }
        try await old.require("delete")
        try await new.require("push", "pull")
        guard try await catalog.versions(of: new.name, as: new.store).isEmpty else { throw Self.exists(new.name) }
        if versions.contains(where: { !$0.aliases.isEmpty }) {
            try await old.require("alias")
            try await new.require("alias")
        }
        // A task of its own, so that a lost connection does not leave half of the model under each name.
        try await Task {
            try await copy(versions, of: old, to: new)
            guard try await hasAll(versions, new) else {
                throw Refusal(.conflict, "\(new.name) has changed during the move, so \(old.name) stays.")
            }
            // A version that was committed meanwhile stays under the old name.
            for version in versions { try await old.store.deleteModel(version.reference, force: true) }
        }.value
        await newRepositories.remove(of: old.name)
        if versions.isEmpty { _ = await newRepositories.add(new.id) }
    }

    // MARK: Branches

    func createBranch(_ word: String, of name: String, _ visit: Visit) async throws -> WebResponse {
        struct Question: Decodable { var startingPoint: String? }
        let author = try await Author(of: visit, to: name)
        let branch = try Branch(word, of: author, in: catalog)
        let isEmpty = try await versions(of: author, visit).isEmpty
        let body = try await visit.request.body.collect(upTo: Limits.jsonBytesMax)
        let start = body.readableBytes == 0 ? nil : try Visit.decode(Question.self, from: body).startingPoint
        if isEmpty {
            try await author.require("alias")
            guard try await newRepositories.add(branch.name, to: author.id) else { throw Self.exists(branch.name) }
            return WebResponse(.ok)
        }
        guard !branch.isMain, try await branch.named() == nil else { throw Self.exists(branch.name) }
        let version = try await version(at: start ?? Branch.main, of: author)
        guard try await branch.move(from: Branch.Head(isAlias: false), to: version) else {
            throw Self.exists(branch.name)
        }
        return WebResponse(.ok)
    }

    /// Its versions stay.
    func deleteBranch(_ word: String, of name: String, _ visit: Visit) async throws -> WebResponse {
        let author = try await Author(of: visit, to: name)
        let branch = try Branch(word, of: author, in: catalog)
        _ = try await versions(of: author, visit)
        guard !branch.isMain else { throw Refusal(.badRequest, "The branch main cannot be deleted.") }
        if try await branch.head().isAlias {
            try await author.store.deleteAlias(branch.name, of: name)
        } else if await !newRepositories.has(branch.name, of: author.id) {
            throw Refusal.noRevision(branch.name, of: name)
        }
        await newRepositories.remove([branch.name], of: name)
        return WebResponse(.ok)
    }

    // MARK: Tags

    /// Publishes the content of a revision again, as a version with the tag's name.
    func createTag(at revision: String, of name: String, _ visit: Visit) async throws -> WebResponse {
        struct Question: Decodable {
            var tag: String
            var message: String?
        }
        let author = try await Author(of: visit, to: name)
        let asked = try await visit.json(Question.self)
        guard Names.isWord(asked.tag), !Catalog.isCommit(asked.tag), ![Branch.main, "latest"].contains(asked.tag)
        else {
            throw Refusal(
                .badRequest,
                "That cannot be the name of a tag. Use up to 64 letters, digits, '.', '_' and '-', but no commit ID, "
                    + "and neither 'main' nor 'latest'.")
        }
        let versions = try await versions(of: author, visit)
        let source = try await version(at: revision, of: author)
        guard !versions.contains(where: { $0.version == asked.tag || $0.aliases.contains(asked.tag) }) else {
            throw Self.exists(asked.tag)
        }
        try await author.require("push")
        // The tag may become `latest`, unless that is a whole number and the tag is none.
        if let latest = versions.newest, latest.root != source.root,
            Self.isNumber(asked.tag) || !Self.isNumber(latest.version)
        {
            try await Branch.pinMain(of: author, in: catalog)
        }
        let message = asked.message.map { Commit.message($0) } ?? source.message
        try await copy(source, as: asked.tag, message: message, to: author)
        return WebResponse(.ok)
    }

    /// Deletes the version, unless that would change a branch. It can be undeleted for a day.
    func deleteTag(_ tag: String, of name: String, _ visit: Visit) async throws -> WebResponse {
        let author = try await Author(of: visit, to: name)
        let versions = try await versions(of: author, visit)
        guard let version = versions.first(where: { $0.version == tag }) else {
            throw Refusal.noRevision(tag, of: name)
        }
        try await author.require("delete")
        let others = versions.filter { $0.version != tag }
        let isMain = !versions.contains { $0.aliases.contains(Branch.main) } && versions.newest?.version == tag
        let branches = version.aliases + (isMain && others.newest?.root != version.root ? [Branch.main] : [])
        if let branch = branches.first {
            // A branch that began at the tag can stand at the commit that was tagged.
            guard let twin = others.first(where: { $0.root == version.root }) else {
                throw Refusal(
                    .conflict,
                    "The tag \(tag) is the version that the branch \(branch) reads. To delete its files too, use: "
                        + "holdfast model delete \(version.reference)")
            }
            for branch in branches {
                let condition: ModelAlias.Condition = version.aliases.contains(branch) ? .names(tag) : .absent
                try await author.store.setAlias(branch, of: name, to: twin.version, if: condition)
            }
        }
        try await author.store.deleteModel(version.reference)
        return WebResponse(.ok)
    }

    // MARK: Within

    /// The body of a request that names its model there. The token is checked first.
    private func read<Question: Decodable & Sendable>(_ type: Question.Type, _ visit: Visit) async throws -> Question {
        _ = try await visit.inTime { try await visit.writer() }
        return try await visit.json(type)
    }

    private func author(of visit: Visit, to repository: String, type: String?) async throws -> Author {
        guard type ?? "model" == "model" else {
            throw Refusal(.badRequest, "Holdfast has repositories of models only. Leave the repository's type out.")
        }
        return try await Author(of: visit, to: Self.name(of: repository))
    }

    /// Empty for a new repository. Throws for one that is missing or hidden.
    private func versions(of author: Author, _ visit: Visit) async throws -> [ModelVersion] {
        let versions = try await visit.inTime { try await catalog.versions(of: author.name, as: author.store) }
        if versions.isEmpty, await !newRepositories.has(Branch.main, of: author.id) {
            throw Refusal.noModel(author.name)
        }
        return versions
    }

    private func version(at revision: String, of author: Author) async throws -> ModelVersion {
        guard let version = try await catalog.version(of: author.name, atHub: revision, as: author.store) else {
            throw Refusal.noRevision(revision, of: author.name)
        }
        return version
    }

    /// Whether a model has versions of all these names.
    private func hasAll(_ versions: [ModelVersion], _ author: Author) async throws(HoldfastError) -> Bool {
        Set(try await author.store.models(named: author.name).map(\.version)).isSuperset(of: versions.map(\.version))
    }

    /// Copies a whole model. If that fails, it deletes the copies, unless they may be all that is left.
    private func copy(_ versions: [ModelVersion], of source: Author, to target: Author) async throws {
        var copies: [ModelReference] = []
        do {
            for version in versions {
                let reference = ModelReference(name: target.name, version: version.version)
                try await copy(version, as: version.version, message: version.message, to: target)
                copies.append(reference)
                if version.retired { try await target.store.retire(reference) }
                for alias in version.aliases {
                    try await target.store.setAlias(alias, of: target.name, to: version.version, if: .absent)
                }
            }
        } catch let failure {
            do throws(HoldfastError) {
                if try await hasAll(versions, source) {
                    for reference in copies { try await target.store.deleteModel(reference, force: true) }
                }
            } catch {
                logger.warning("A move has left a part of \(target.name).", metadata: ["error": "\(error)"])
            }
            throw failure
        }
    }

    /// The name of a deleted version can be used again only for the same content, by undeleting it.
    private func copy(_ source: ModelVersion, as word: String, message: String, to target: Author) async throws {
        let reference = ModelReference(name: target.name, version: word)
        let store = target.store.withTimeout(milliseconds: 30_000)
        do throws(HoldfastError) {
            _ = try await store.copy(source.reference, to: reference, message: message)
        } catch {
            guard error.code == .alreadyExists else { throw error }
            let taken = try await store.models(named: target.name, includingDeleted: true).first { $0.version == word }
            if taken?.isDeleted == false { throw Self.exists("\(reference)") }
            // Not 409, which `exist_ok` takes for success.
            guard taken?.root == source.root else {
                throw Refusal(
                    .badRequest, "\(reference) was deleted, and its name cannot be used again. Choose another.")
            }
            try await store.undeleteModel(reference)
        }
    }

    /// Whether a version is a whole number: at most 18 digits, without leading zeros.
    private static func isNumber(_ word: String) -> Bool { word.count <= 18 && UInt64(word).map { "\($0)" } == word }

    private static func exists(_ what: String) -> Refusal { Refusal(.conflict, "\(what) exists already.") }
}
