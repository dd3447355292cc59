internal import Primitives
internal import Holdfast

/// A branch of a model: an alias. Without such an alias, `main` is `latest`.
///
/// A commit to `main` makes no alias, so Hub clients go on seeing what `holdfast model push` publishes. A commit to
/// an alias gets a label, and `latest` skips versions with that label.
struct Branch: Sendable {
    static let main = Resolver.main

    /// Where a branch stands.
    struct Head: Sendable {
        /// Nil before the first commit.
        var version: ModelVersion?
        var isAlias: Bool
        var latest: ModelVersion?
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
        name = revision == "HEAD" ? Self.main : String(revision.trimmingPrefix(Resolver.branchPrefix))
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

    /// The version that has the branch's name, as an alias or as its own.
    func named() async throws -> ModelVersion? { try await version(name) }

    private func version(_ word: String?) async throws -> ModelVersion? {
        try await catalog.version(of: author.name, word, as: author.store).flatMap { $0.name == author.name ? $0 : nil }
    }

    func head() async throws -> Head {
        let latest = try await version(nil)
        guard let version = try await named() else {
            return Head(version: isMain ? latest : nil, isAlias: false, latest: latest)
        }
        guard version.version != name else {
            throw Refusal(.badRequest, "\(version.reference) is a tag, which never changes. Name a branch.")
        }
        return Head(version: version, isAlias: true, latest: latest)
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

    /// Moves the branch to a version that was just published. Returns false if it no longer stands at `head`.
    func move(from head: Head, to version: ModelVersion) async throws -> Bool {
        // The publish has moved `latest`. But somebody may have made `main` an alias just before.
        if isMain, !head.isAlias, try await named()?.root ?? version.root == version.root { return true }
        do throws(HoldfastError) {
            let condition = head.version.map { ModelAlias.Condition.names($0.version) } ?? .absent
            try await author.store.setAlias(
                name, of: author.name, to: version.version, if: condition, allowIncomplete: true)
            return true
        } catch {
            // A policy refuses with the same code.
            guard error.code == .preconditionFailed, try await named()?.version != head.version?.version else {
                throw error
            }
            return false
        }
    }

    /// Whether a version is a whole number: at most 18 digits, without leading zeros.
    static func isNumber(_ word: String) -> Bool { word.count <= 18 && UInt64(word).map { "\($0)" } == word }

    /// A name for a version that sorts just behind this one; nil if it would be too long.
    static func freeWord(after word: String, of author: Author) async throws -> String? {
        let (stem, last) = Resolver.numbered(word) ?? (word, 0)
        // The other site may have taken over since the request began.
        let leap: UInt64 = try await author.store.home(of: author.name).leap ?? 0
        for number in max(last + 1, leap)... {
            let next = "\(stem)\(Resolver.versionInfix)\(number)"
            guard Names.isWord(next) else { break }
            if try await author.store.version(next, of: author.name) == nil { return next }
        }
        return nil
    }
}
