internal import Primitives
internal import NIOCore
internal import ReplicaCore

/// Where an undelete has found the bytes of a version that was deleted for good.
public enum UndeleteSource: Sendable, Hashable, CustomStringConvertible {
    /// The cluster's bucket.
    case bucket
    /// The nodes had not removed them yet, or other versions have them too.
    case nodes
    /// The other site still had them, or one of its orphans did.
    case otherSite
    /// A backup in the cluster's repository of this name.
    case backup(repository: String)

    /// The place, for a sentence.
    public var description: String {
        switch self {
        case .nodes: "the nodes' storage"
        case .otherSite: "the other site"
        case .bucket: "the bucket"
        case .backup(let repository): "the backups in '\(repository)'"
        }
    }
}

extension Store {
    /// Brings a deleted version back under its own name, with the aliases, tags and `latest` that nobody has moved since.
    ///
    /// If its bytes were freed, they come from the first `UndeleteSource` that has them. That needs the rights to push,
    /// to pull and to read that source: the verb `snapshot`, or for the bucket an administrator.
    ///
    /// - Parameters:
    ///   - reference: without a version, all that are not freed yet. If there are none, those of the last deletion.
    ///   - found: hears of each version whose bytes were freed, and where they came from.
    /// - Returns: the versions. A version that is named and was not deleted counts too.
    /// - Throws: `notFound` if there is nothing to bring back, or no source has the bytes. The other versions are back then.
    @discardableResult
    public func undeleteModel(
        _ reference: ModelReference, found: (_ version: String, UndeleteSource) -> Void = { _, _ in }
    ) async throws(HoldfastError) -> [String] {
        let name = reference.name
        var wanted: [ModelVersion]
        if let word = reference.version {
            do throws(HoldfastError) {
                _ = try await change([word], of: name, to: .undeleted)
                return [word]
            } catch  where error.code == .notFound {
                guard let freed = try await version(word, of: name), freed.version == word, freed.isFreed,
                    !freed.isPartial
                else { throw error }
                wanted = [freed]
            }
        } else {
            wanted = try await models(named: name, includingDeleted: true).filter(\.isDeleted)
            if wanted.isEmpty { wanted = try await lastDeleted(of: name) }
        }
        guard !wanted.isEmpty else {
            throw HoldfastError(.notFound, "No version of \(name) is deleted. See: holdfast model log \(name)")
        }
        var (back, failures) = ([ModelVersion](), [HoldfastError]())
        for version in wanted {
            do throws(HoldfastError) {
                if version.isFreed { found(version.version, try await recover(version)) }
                back.append(version)
            } catch {
                failures.append(error)
                if error.code != .notFound { break }
            }
        }
        _ = try await change(try await inOrderOfUndelete(back), of: name, to: .undeleted)
        guard var failure = failures.last else { return back.map(\.version) }
        if wanted.count > 1 {
            failure.message = "\(back.count) of \(wanted.count) versions are back. \(failure.message)"
        }
        throw failure
    }

    /// The versions that the last deletion has taken, and that are still deleted.
    private func lastDeleted(of name: String) async throws(HoldfastError) -> [ModelVersion] {
        var seen: Set<String> = []
        return try await log(of: name).lastDeletion.compactMap(\.model)
            .filter { $0.isDeleted && seen.insert($0.version).inserted }.sorted { $0.revision < $1.revision }
    }

    /// The version that `latest` returns to is in the first step, so that followers do not pass through older ones.
    private func inOrderOfUndelete(_ versions: [ModelVersion]) async throws(HoldfastError) -> [String] {
        let newestFirst = versions.inOrderOfPushes.reversed().map(\.version)
        guard versions.count > Limits.deletionVersionsMax else { return newestFirst }
        let moves = try await log(of: versions[0].name).filter { $0.alias == RefTable.latest && $0.cause == .deletion }
        let left = Set(moves.compactMap(\.previous))
        return newestFirst.filter(left.contains) + newestFirst.filter { !left.contains($0) }
    }

    /// Makes a freed version visible again, without its refs.
    private func recover(_ freed: ModelVersion) async throws(HoldfastError) -> UndeleteSource {
        let setup = try await router.call(
            SpaceRequests.cost, CostQuestion(groups: [], isNow: false), deadline: deadline)
        // The bucket comes first, because no bytes have to move for it.
        var sources: [UndeleteSource] = setup.hasBucket == true ? [.bucket, .nodes] : [.nodes]
        if setup.hasSecondSite { sources.append(.otherSite) }
        var (findings, lastFinding) = ([String](), [String]())
        do throws(HoldfastError) {
            sources += try await backupRepositories().map { .backup(repository: $0.name) }
        } catch  where error.code == .permissionDenied {
            lastFinding = ["This token may not read freed bytes or backups. Ask an administrator."]
        }
        for source in sources {
            do throws(HoldfastError) {
                try await recover(freed, from: source)
                return source
            } catch {
                // No other source would help against these.
                let isFinal = [.resourceExhausted, .alreadyExists, .outcomeUnknown].contains(error.code)
                if isFinal || error.details[Self.policyDetail] != nil || Task.isCancelled { throw error }
                let isLacking = error.code == .notFound && source != .bucket
                findings.append(
                    isLacking ? "They are not in \(source)." : "Looking in \(source) failed: \(error.message)")
            }
        }
        throw HoldfastError(
            .notFound,
            (["\(freed.reference) was deleted for good, and its bytes were not found."] + findings + lastFinding)
                .joined(separator: " "))
    }

    /// The cluster takes only the root that the version had, whatever the source says.
    private func recover(_ freed: ModelVersion, from source: UndeleteSource) async throws(HoldfastError) {
        func take(from chunks: any ChunkSource) async throws(HoldfastError) {
            var incoming = IncomingVersion(freed, from: chunks)
            incoming.revives = true
            guard case .taken(let other) = try await importVersion(incoming, as: freed.reference) else { return }
            throw other.refusal(as: freed.reference)
        }
        switch source {
        case .nodes: try await take(from: chunkSource)
        case .otherSite: try await take(from: OtherSiteChunks(store: self))
        case .bucket:
            let result = try await importFromBucket([freed.reference.description])
            guard try await version(freed.version, of: freed.name)?.isDeleted != false else { return }
            throw HoldfastError(.notFound, result.failed.first?.reason ?? "It has no record of this version.")
        case .backup(let repository):
            try await backups(named: repository).reading(RestorePoint(having: freed.reference)) {
                (restoration) throws(HoldfastError) in
                let (saved, incoming) = try await restoration.version(
                    freed.reference, in: try await restoration.contents())
                guard saved.root.hex == freed.root else {
                    throw HoldfastError(
                        .preconditionFailed, "Backup \(restoration.plan.base.id) has other files under this name.")
                }
                try await take(from: incoming.chunks)
            }
        }
    }
}

/// A client knows only its own site. So the leader fetches each chunk from the other one, and the client reads it here.
private struct OtherSiteChunks: ChunkSource {
    let store: Store

    func readChunk(_ id: ChunkID) async throws(HoldfastError) -> ByteBuffer {
        let patience = max(store.timeout, .seconds(60))
        _ = try await store.router.call(
            CopiesRequests.fetch, ChunkName(id: id), deadline: .now() + patience, attempt: patience)
        return try await store.chunkSource.readChunk(id)
    }

    func localFile(of id: ChunkID) -> String? { nil }
}

extension ModelVersion {
    fileprivate var isFreed: Bool { isDeleted && freedAfterMilliseconds == nil }
}

extension [ModelEvent] {
    /// Of a log that has the newest first, the versions' events in the last deletion. An earlier one may have erased a
    /// version on purpose.
    var lastDeletion: [ModelEvent] {
        let run = drop { $0.kind != .deleted }.prefix { $0.kind != .published }.filter { $0.kind == .deleted }
        let steps = Dictionary(grouping: run, by: \.revision).sorted { $0.key > $1.key }.map(\.value)
        // A large deletion takes full steps, then one for the rest, and one for what `latest` names.
        let full = steps.dropFirst(2).prefix { $0.count == Limits.deletionVersionsMax }
        let large = steps.prefix(2 + full.count).flatMap { $0 }
        return large.count > Limits.deletionVersionsMax ? large : steps.first ?? []
    }
}
