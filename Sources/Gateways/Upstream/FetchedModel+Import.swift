internal import Primitives
internal import Holdfast
internal import NIOCore

// An import ends with two steps. It publishes the version, and then it sets a ref to that version.
extension FetchedModel {
    /// Publishes these files of a commit as a version. That moves no ref.
    func publish(_ files: [FileSource], of listing: Listing, allowIncomplete: Bool) async throws -> PushResult {
        let commit = listing.commit
        // S3 and the command line take the exact name first, so this version would hide a model in another letter case.
        if case let home = try await store.home(of: name), home.wasPushed {
            throw HoldfastError(
                .preconditionFailed,
                "Somebody has pushed \(home.pushed.first ?? name) meanwhile, so it is not imported.")
        }
        let record = try await state().record
        var options = PushOptions(
            message: Upstream.message, labels: ModelCard(labels: record.card).labels(importing: commit))
        if files.count == listing.files.count {
            options.version = whole(commit)?.version ?? commit
            // Gateways of release 0.3.0 take a version with these labels for the whole commit, and any other for a push.
            let date = UTCTime(milliseconds: listing.milliseconds).rfc3339
            options.labels.merge(ModelVersion.labels(fetching: name, commit: commit, date: date)) { $1 }
        } else {
            let paths = ByteBuffer(string: files.map(\.path).joined(separator: "\n")).sha256
            options.version = "\(commit.prefix(12))-part-\(paths.prefix(8))"
        }
        // A deleted version comes back, because its name can only mean these files.
        let isDeleted = try await store.version(options.version ?? commit, of: name)?.isDeleted == true
        options.placement =
            isDeleted
            ? .init(importing: .init(.upstream, commit: commit), publishedAt: nil)
            : .init(adding: .init(.upstream, commit: commit))
        // The upstream has published these files already.
        (options.allowsCredentials, options.allowIncomplete) = (true, allowIncomplete)
        // All that the cache has of a public model is public.
        if record.isPublic { try await store.changeMirror(of: name, [.markPublic(commits: [commit])]) }
        do {
            return try await store.push(files, as: name, options: options)
        } catch {
            guard let fault = error.details["fault"], let path = error.details["file"] else { throw error }
            throw HoldfastError(
                error.code,
                "The upstream's '\(path)' is not valid (\(fault)), so it cannot be part of a version of \(name). Hub "
                    + "clients get it anyway. For other clients, import the model without it, with --exclude.",
                details: error.details)
        }
    }
}

extension Store {
    /// Lets the revision that was imported name the version. Returns the ref if it has moved.
    func setRef(for revision: String, to version: ModelVersion) async throws(HoldfastError) -> String? {
        let (name, word) = (version.name, HubRevision.word(of: revision))
        if revision == HubRevision.main {
            let move = try await setAlias("latest", of: name, to: version.version, allowIncomplete: true)
            return move.previous == move.version ? nil : "latest"
        }
        guard Names.isWord(word), UInt64(word) == nil, !["latest", HubRevision.main].contains(word),
            version.fetchedCommit?.hasPrefix(word.lowercased()) == false,
            try await self.version(word, of: name)?.version != version.version
        else { return nil }
        if revision.hasPrefix(HubRevision.tagPrefix) {
            try await tag(version.version, of: name, as: word)
        } else {
            try await setAlias(word, of: name, to: version.version, if: .absent, allowIncomplete: true)
        }
        return word
    }
}
