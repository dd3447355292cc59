internal import Primitives
internal import Holdfast

/// A branch of a model: an alias. Without such an alias, `main` is `latest`.
///
/// A commit to `main` makes no alias, so Hub clients go on seeing what `holdfast model push` publishes.
struct Branch: Sendable {
    static let main = HubRevision.main

    /// Where a branch stands.
    struct Head: Sendable {
        /// Nil before the first commit.
        var version: ModelVersion?
        var isAlias: Bool
    }

    /// One token's branch of one model, in any letter case.
    struct ID: Sendable, Hashable {
        let token, model, branch: String
    }

    let name: String
    let author: Author
    let catalog: Catalog

    /// Throws if no alias can have this name.
    init(_ revision: String, of author: Author, in catalog: Catalog) throws {
        name = revision == "HEAD" ? Self.main : String(revision.trimmingPrefix(HubRevision.branchPrefix))
        guard Names.isWord(name), name != "latest", UInt64(name) == nil, !Catalog.isCommit(name.lowercased()) else {
            throw Refusal(
                .badRequest,
                "That cannot be a branch, and a version or a commit never changes. The name of a branch has up to 64 "
                    + "letters, digits, '.', '_' and '-'. It is no number, no commit ID, and not 'latest'.")
        }
        (self.author, self.catalog) = (author, catalog)
    }

    var id: ID { ID(token: author.id.token, model: author.name.lowercased(), branch: name) }

    var isMain: Bool { name == Self.main }

    /// The refusal of an upload that has counted on the branch's files.
    var vanished: Refusal {
        Refusal(
            .notFound, code: "RevisionNotFound",
            "The branch \(name) of \(author.name) was deleted or moved during this upload. Nothing was committed.")
    }

    /// The version that the branch's name means: as an alias, as a tag, or as its own name.
    func named() async throws -> ModelVersion? { try await version(name) }

    private func version(_ word: String?) async throws -> ModelVersion? {
        try await catalog.version(of: author.name, word, as: author.store).flatMap { $0.name == author.name ? $0 : nil }
    }

    func head() async throws -> Head {
        guard let version = try await named() else {
            return Head(version: isMain ? try await version(nil) : nil, isAlias: false)
        }
        guard !version.isCalled(name) else {
            throw Refusal(.badRequest, "\(author.name)@\(name) is a tag, which never changes. Name a branch.")
        }
        return Head(version: version, isAlias: version.aliases.contains(name))
    }

    /// The files at a head, without their tensors.
    func open(_ head: Head) async throws -> Model? {
        guard let version = head.version else { return nil }
        return try await catalog.open(version, as: author.store)
    }

    /// Whether a client may skip the files of a head. If no disk has them, the client may have their last copy.
    ///
    /// - Parameter isFinal: no publish follows that would find a wrong bit, so one disk is not enough.
    func vouches(for head: Head, isFinal: Bool = false) async throws -> Bool {
        guard let version = head.version else { return false }
        do throws(HoldfastError) {
            let copies = try await author.store.copies(of: version)
            return isFinal ? copies.places.count { $0.kind == "node" && $0.state == "whole" } > 1 : copies.isOnDisk
        } catch {
            // This node does not know the version yet.
            guard error.code == .notFound else { throw error }
            return false
        }
    }
}

extension ModelVersion {
    /// Whether Hub clients know it by this tag. Its own name counts as one.
    func isCalled(_ tag: String) -> Bool { version == tag || tags.contains(tag) }

    /// Whether it is the copy that an earlier release has made for a tag.
    var isCopyForTag: Bool { tags.contains(version) }
}
