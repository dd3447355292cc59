internal import ModelFiles
internal import NIOCore
internal import Primitives
internal import ReplicaCore

// How an operator governs the mirror. A reference names a model, or one of its commits.
extension Store {
    /// Keeps a cached model or commit from being evicted. Returns what is pinned.
    package func pinCached(_ reference: ModelReference) async throws(HoldfastError) -> ModelReference {
        let (name, commit) = try await cached(reference)
        var files: [String] = []
        if commit == MirrorRecord.whole {
            guard try await !entries(of: name).isEmpty else { throw Self.notCached(reference) }
        } else {
            guard let listed = try await listing(of: commit, in: name, .linearizable) else {
                throw Self.notCached(reference)
            }
            files = Set(listed.map(\.entry)).sorted()
        }
        guard files.count <= MirrorChange.itemsMax else {
            throw HoldfastError(
                .invalidArgument, "This commit has too many files. Pin the whole model: holdfast model pin \(name)")
        }
        try await changeMirror(of: name, [.pin(commit: commit, files: files)])
        return Self.reference(name, commit)
    }

    /// Removes the pin of a commit, or all pins of a model.
    package func unpinCached(_ reference: ModelReference) async throws(HoldfastError) -> ModelReference {
        let (name, commit) = try await cached(reference)
        let pins = try await mirror(of: name).record.pins
        guard commit == MirrorRecord.whole || pins[MirrorRecord.whole] == nil else {
            throw HoldfastError(
                .preconditionFailed, "All of \(name) is pinned. Remove that pin with: holdfast model unpin \(name)")
        }
        if pins.isEmpty, try await entries(of: name).isEmpty { throw Self.notCached(reference) }
        try await changeMirror(of: name, [.unpin(commit: commit)])
        return Self.reference(name, commit)
    }

    /// Drops a model or a commit from the cache, and keeps it out. Versions that were imported stay.
    package func block(_ reference: ModelReference) async throws(HoldfastError) -> ModelReference {
        let (name, commit) = try await cached(reference)
        try await changeMirror(of: name, [.block(commit: commit)])
        if commit != MirrorRecord.whole { try await dropUnlistedFiles(of: name) }
        return Self.reference(name, commit)
    }

    /// Removes the block of a commit, or all blocks of a model, in every spelling of its name.
    package func unblock(_ reference: ModelReference) async throws(HoldfastError) -> ModelReference {
        let (name, commit) = try await cached(reference)
        let record = try await mirror(of: name).record
        let names = Set([reference.name, name, record.upstreamName ?? name].map { $0.lowercased() })
        let blocked = try await mirroredModels().filter { model in
            [model.name, model.upstreamName ?? model.name].contains { names.contains($0.lowercased()) }
                && (model.isBlocked || model.blockedCommits.contains { commit == MirrorRecord.whole || $0 == commit })
        }
        guard !blocked.isEmpty else {
            throw HoldfastError(.notFound, "\(reference) is not blocked. See the blocks: holdfast model list --partial")
        }
        if commit != MirrorRecord.whole, let whole = blocked.first(where: \.isBlocked) {
            throw HoldfastError(
                .preconditionFailed,
                "All of it is blocked. Remove that block with: holdfast model unblock \(whole.name)"
            )
        }
        for model in blocked { try await changeMirror(of: model.name, [.unblock(commit: commit)]) }
        return Self.reference(name, commit)
    }

    /// Frees what the cache has under exactly this name, or of one commit. The next read fetches it again.
    ///
    /// - Parameter unpins: whether its pins go too.
    /// - Returns: whether the cache had anything of it.
    @discardableResult
    package func dropCached(_ reference: ModelReference, unpins: Bool = false) async throws(HoldfastError) -> Bool {
        let (name, commit) = (reference.name, try await commit(reference.version, of: reference.name))
        let (kept, record) = (try await entries(of: name), try await mirror(of: name).record)
        let isWhole = commit == MirrorRecord.whole
        let hasAny = isWhole ? !kept.isEmpty || record.sameAs != nil : kept.contains { $0.fetchedCommit == commit }
        let unpin: [MirrorChange] = unpins && !record.pins.isEmpty ? [.unpin(commit: commit)] : []
        guard hasAny || !unpin.isEmpty else { return false }
        try await changeMirror(of: name, [.drop(commit: commit)] + unpin)
        if !isWhole { try await dropUnlistedFiles(of: name) }
        return true
    }

    /// The error for something that the cache lacks.
    package static func notCached(_ reference: ModelReference) -> HoldfastError {
        HoldfastError(.notFound, "The cache has no \(reference). See what it has with: holdfast model list --partial")
    }

    /// Commits share their files, so only those go that no listing names.
    private func dropUnlistedFiles(of name: String) async throws(HoldfastError) {
        let kept = try await entries(of: name)
        var files = Set(
            kept.map { String($0.version.prefix { $0 != "." }) }.filter {
                $0.hasPrefix(MirrorRecord.filePrefix)
            })
        for entry in kept where entry.version.hasPrefix(MirrorRecord.listingPrefix) {
            files.subtract(try await listed(in: entry).map(\.entry))
        }
        let going = files.sorted()
        for start in stride(from: 0, to: going.count, by: MirrorChange.itemsMax) {
            try await changeMirror(of: name, [.dropFiles(Array(going[start...].prefix(MirrorChange.itemsMax)))])
        }
    }

    private func entries(of name: String) async throws(HoldfastError) -> [ModelVersion] {
        try await storedVersions(of: name).filter { $0.isPartial && !$0.isDeleted }
    }

    /// Finds the model under which the cache keeps this name's files, and the commit that the reference means.
    private func cached(_ reference: ModelReference) async throws(HoldfastError) -> (name: String, commit: String) {
        let name = try await home(of: reference.name).fetched ?? reference.name
        return (name, try await commit(reference.version, of: name))
    }

    /// A branch moves, so only a commit's ID or its first digits count.
    private func commit(_ word: String?, of name: String) async throws(HoldfastError) -> String {
        guard let word else { return MirrorRecord.whole }
        let digits = word.lowercased()
        if Hex.isDigits(digits, count: 40) { return digits }
        let record = try await mirror(of: name).record
        var known = try await withListings(of: name, .linearizable).compactMap(\.fetchedCommit) + record.blocks
        known += record.pins.keys
        let found = Set(known.filter { digits.count >= 7 && $0.hasPrefix(digits) })
        if found.count == 1, let commit = found.first { return commit }
        let advice =
            record.ref(for: word).map { "It has last named \(name)@\($0.commit)" }
            ?? "See the commits with: holdfast model list --partial --wide"
        throw HoldfastError(.invalidArgument, "'\(word)' is not the ID of a commit of \(name). \(advice)")
    }

    private static func reference(_ name: String, _ commit: String) -> ModelReference {
        ModelReference(name: name, version: commit == MirrorRecord.whole ? nil : commit)
    }
}

/// The part of a listing that tells its entries.
private struct StoredListing: Decodable {
    struct File: Decodable {
        struct Large: Decodable {
            var oid: String
        }

        var path: String
        var size: UInt64
        var oid: String?
        var lfs: Large?

        var entry: String { MirrorRecord.fileEntry(path: path, bytes: size, etag: lfs?.oid ?? oid ?? "") }
    }

    var files: [File]
}

extension Store {
    /// The commit that release 0.3.0 served among these, which come newest first; nil if none of them is kept.
    func oldChoice(among commits: [String], in name: String, _ consistency: ReadConsistency)
        async throws(HoldfastError) -> String?
    {
        let stored = try await storedVersions(of: name, consistency: consistency).filter { !$0.isDeleted }
        let entries = Set(stored.map { String($0.version.prefix { $0 != "." }) })
        var holdings: [(commit: String, holding: Resolver.Holding)] = []
        for commit in commits {
            var holding = Resolver.Holding(kept: [:], unfetched: [])
            if let whole = stored.first(where: { $0.isFetched && $0.fetchedCommit == commit }) {
                for file in try await openFiles(whole).files { holding.kept[file.path] = file.bytes }
            } else {
                let files: [StoredListing.File]?
                do throws(HoldfastError) {
                    files = try await listing(of: commit, in: name, consistency)
                } catch  where commit != commits.first && error.details["nowhere"] != nil {
                    // The branch must still load if an earlier commit has lost its listing.
                    continue
                }
                guard let files else { continue }
                for file in files where entries.contains(file.entry) { holding.kept[file.path] = file.size }
                holding.unfetched = Set(files.filter { $0.size > 0 && holding.kept[$0.path] == nil }.map(\.path))
            }
            holdings.append((commit, holding))
        }
        return Resolver.servable(among: holdings.map(\.holding)).map { holdings[$0].commit }
    }

    /// Nil if the cache lacks the listing.
    private func listing(of commit: String, in name: String, _ consistency: ReadConsistency) async throws(HoldfastError)
        -> [StoredListing.File]?
    {
        let found = try await cacheEntries([MirrorRecord.listingEntry(of: commit)], of: name, consistency: consistency)
        guard let entry = found.values.first else { return nil }
        return try await listed(in: entry)
    }

    private func listed(in entry: ModelVersion) async throws(HoldfastError) -> [StoredListing.File] {
        let json = try await openFiles(entry).data(of: MirrorRecord.listingPath)
        do throws(JSONForm.Fault) {
            return try JSONForm.decode(StoredListing.self, from: ByteBuffer(bytes: json)).files
        } catch {
            let commit = ModelReference(name: entry.name, version: entry.fetchedCommit)
            throw HoldfastError(
                .corrupted, "A listing cannot be read (\(error)). Drop it with: holdfast model evict \(commit)")
        }
    }
}
