/// The repositories and branches that were made before their first commit.
///
/// The cluster has no place for a model without a version. But clients make a repository, look into it, and only then
/// commit. So this process remembers it, for the token that made it.
actor NewRepositories {
    private struct Repository {
        let made = ContinuousClock.now
        /// The cluster's revision at that time.
        let revision: UInt64
        /// Those without a commit. `main` is among them until the model has a version.
        var branches: Set<String> = [Branch.main]
    }

    private var repositories: [Author.ID: Repository] = [:]

    /// The branches that were made and have no commit.
    func branches(of id: Author.ID) -> Set<String> {
        repositories[id].flatMap { $0.made.duration(to: .now) < Limits.spoolAgeMax ? $0.branches : nil } ?? []
    }

    func has(_ branch: String, of id: Author.ID) -> Bool { branches(of: id).contains(branch) }

    /// The name under which this token has made the repository, in any letter case.
    func spelling(of id: Author.ID) -> String? {
        repositories[id] != nil
            ? id.name
            : repositories.keys.first { $0.token == id.token && $0.name.lowercased() == id.name.lowercased() }?.name
    }

    /// Returns false if the repository is there already.
    func add(_ id: Author.ID, at revision: UInt64?) -> Bool {
        guard !has(Branch.main, of: id) else { return false }
        if repositories.count >= Limits.newRepositoriesMax,
            let oldest = repositories.min(by: { $0.value.made < $1.value.made })
        {
            repositories[oldest.key] = nil
        }
        repositories[id] = Repository(revision: revision ?? .max)
        return true
    }

    /// Returns false if the branch is there already.
    func add(_ branch: String, to id: Author.ID) throws -> Bool {
        if branches(of: id).isEmpty, add(id, at: nil) { repositories[id]?.branches = [] }
        guard repositories[id]?.branches.count ?? 0 < Limits.newBranchesMax else {
            throw Refusal(.badRequest, "A repository can have \(Limits.newBranchesMax) branches at most.")
        }
        return repositories[id]?.branches.insert(branch).inserted ?? false
    }

    /// The model has a version of this revision.
    func notePublish(at revision: UInt64, to id: Author.ID) {
        if let made = repositories[id]?.revision, made < revision { remove([Branch.main], for: id) }
    }

    /// Forgets branches of a model, or all of them, for every token.
    func remove(_ branches: Set<String>? = nil, of name: String) {
        for (id, repository) in repositories where id.name == name { remove(branches ?? repository.branches, for: id) }
    }

    func remove(_ branches: Set<String>, for id: Author.ID) {
        repositories[id]?.branches.subtract(branches)
        if repositories[id]?.branches.isEmpty == true { repositories[id] = nil }
    }
}
