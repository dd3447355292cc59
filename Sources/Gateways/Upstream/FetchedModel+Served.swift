internal import Primitives
internal import Holdfast

// Without the upstream, a ref serves one commit. It goes on to the upstream's newer commit once the cluster has all
// files of that one, or has it for every path that the served commit has here. So whatever loads goes on loading.
extension FetchedModel {
    /// Finds the version or the listing that a revision serves without the upstream; nil if there is none.
    /// If the cache lacks the commit of `main`, this returns `latest`.
    func served(at revision: String, by record: MirrorRecord) async throws -> ModelVersion? {
        var commits: [String] = []
        if let ref = record.ref(for: revision) { commits = [try await servedCommit(of: ref), ref.commit] }
        if revision == HubRevision.main { commits += imports.filter(\.isLatest).map(\.commit) }
        for commit in commits where !record.isBlocked(commit) {
            if let found = try await holder(of: commit) { return found }
        }
        return nil
    }

    func servedCommit(of ref: MirrorRecord.Ref) async throws -> String {
        try await catalog.read(as: store) { try await $0.servedCommit(of: ref, in: name, consistency: $1) }
    }

    /// Lets the refs that name this commit serve it, if the cluster has enough of it.
    func advanceRefs(to listing: Listing) async throws {
        let commit = listing.commit
        let behind = try await state().record.refs.filter { $0.commit == commit && $0.served != [commit] }
        guard !behind.isEmpty else { return }
        let new = try await keptFiles(of: listing)
        let isWhole = new.count == listing.files.count
        var changes: [MirrorChange] = []
        for ref in behind {
            let served = try await servedCommit(of: ref)
            let old = isWhole ? [] : try await keptFiles(ofCommit: served)
            let next = old.allSatisfy { $0.bytes == 0 || new.file(at: $0.path) != nil } ? commit : served
            if ref.served != [next] { changes.append(.serve(revision: ref.revision, commit: next)) }
        }
        if !changes.isEmpty { try await store.changeMirror(of: name, changes) }
    }

    private func keptFiles(of listing: Listing) async throws -> [HubSnapshot.File] {
        zip(listing.files, try await places(of: listing.files, in: listing.commit))
            .filter { $0.bytes == 0 || $1 != nil }.map(\.0)
    }

    private func keptFiles(ofCommit commit: String) async throws -> [HubSnapshot.File] {
        do {
            if let whole = whole(commit) { return try await catalog.snapshot(of: whole, as: store).files }
            guard let entry = try await listing(of: commit) else { return [] }
            return try await keptFiles(of: try await read(entry))
        } catch  where Refusal(error).isLoss {
            // A commit that has lost its list of files cannot be served.
            return []
        }
    }
}
