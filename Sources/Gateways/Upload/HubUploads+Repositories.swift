internal import Holdfast
internal import NIOHTTP1

// Repositories, which are models.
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
            try await catalog.hasVersions(other, as: author.store)
        {
            // Not 404, which `missing_ok` takes for success.
            throw Refusal(.badRequest, "\(author.name) means the model \(other). To delete it, type that name exactly.")
        }
        if try await !versions(of: author, visit).isEmpty {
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

    /// Empty for a new repository. Throws for one that is missing, hidden or only mirrored.
    func versions(of author: Author, _ visit: Visit) async throws -> [ModelVersion] {
        let versions = try await visit.inTime { try await catalog.versions(of: author.name, as: author.store) }
        guard versions.isEmpty else { return versions }
        // Not 404, because readers get the model.
        try await author.requireNotFetched()
        // Since the repository was made, a push or a fetch may have given its name to another model.
        guard !author.isShadowed, try await isNew(author, visit) else {
            throw Refusal.noModel(author.name)
        }
        return []
    }

    /// Not 409, which `exist_ok` takes for success.
    static func usedUp(_ deleted: ModelVersion) -> Refusal {
        Refusal(.badRequest, "\(deleted.reference) was deleted, and its name cannot be used again. Choose another.")
    }

    static func exists(_ what: String) -> Refusal { Refusal(.conflict, "\(what) already exists.") }
}
