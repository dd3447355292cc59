package import Primitives
internal import NIOCore
internal import ReplicaCore
internal import Storage

/// The record of one name, as a gateway reads it.
package struct MirrorState: Codable, Sendable, Hashable {
    /// Its `blocks` include those of the name's other spellings, and of the upstream's name.
    package var record: MirrorRecord
    /// The imported commits that keep the model from being public until `MirrorChange.markPublic` names them.
    package var unprovenCommits: [String]
    /// The cluster's revision of this answer.
    package var revision: UInt64
}

/// What the cache holds of one model.
package struct MirroredModel: Codable, Sendable, Hashable {
    package var name: String
    package var upstreamName: String?
    /// The bytes of all entries.
    package var bytes: UInt64
    /// The number of kept files, without the listings.
    package var files: Int
    /// The commits that have a listing.
    package var commits: [String]
    /// Since 1970; nil if nothing is kept. Gateways report reads about once an hour.
    package var lastUsedMilliseconds: UInt64?
    package var isPublic: Bool
    /// Whether the whole model is pinned.
    package var isPinned: Bool
    package var pinnedCommits: [String]
    /// Whether the whole model is blocked.
    package var isBlocked: Bool
    package var blockedCommits: [String]
}

extension MirrorRecord {
    /// The name of the entry that keeps a file for all commits. The ending counts, because policies go by it too.
    ///
    /// - Parameter etag: the file's SHA-256 if it is in Git LFS, and else git's ID.
    package static func fileEntry(path: String, bytes: UInt64, etag: String) -> String {
        let ending = path.lastIndex(of: ".").map { path[$0...].lowercased() } ?? ""
        return filePrefix + SHA256.digest(of: Array("\(etag) \(bytes) \(ending)".utf8)).hex.prefix(40)
    }
}

extension PushOptions {
    /// The options with which `Store.push` writes an entry of the cache, also one that was evicted.
    package init(entry: String, of name: String, commit: String, message: String) {
        // Gateways of release 0.3.0 would take an entry without these labels for a push.
        var labels = [FetchedVersion.nameLabel: name, FetchedVersion.commitLabel: commit]
        if entry.hasPrefix(MirrorRecord.listingPrefix) { labels[FetchedVersion.revisionLabel] = commit }
        self.init(version: entry, message: message, labels: labels)
        placement = Placement(adding: VersionOrigin(.cache, commit: commit))
        // The upstream has published these files already.
        (allowsCredentials, isStored) = (true, true)
    }
}

// The calls of a gateway.
extension Store {
    /// The record of exactly this name; an empty one if nothing was fetched. `home(of:)` finds the name.
    package func mirror(of name: String, consistency: ReadConsistency = .linearizable) async throws(HoldfastError)
        -> MirrorState
    {
        try await router.call(MirrorRequests.state, ModelQuestion(name: name), consistency, deadline: deadline)
    }

    /// Makes all these changes, or none.
    package func changeMirror(of name: String, _ changes: [MirrorChange]) async throws(HoldfastError) {
        _ = try await router.command(.mirror(.change(name, changes)), deadline: deadline)
    }

    /// Those of these entries that the cache has, by the names that were asked for. Read them with `open`.
    package func cacheEntries(_ entries: [String], of name: String, consistency: ReadConsistency = .linearizable)
        async throws(HoldfastError) -> [String: ModelVersion]
    {
        var found: [String: ModelVersion] = [:]
        for start in stride(from: 0, to: entries.count, by: MirrorRequests.entriesMax) {
            let page = Array(entries[start...].prefix(MirrorRequests.entriesMax))
            let answer = try await router.call(
                MirrorRequests.entries, MirrorRequests.EntryQuestion(name: name, entries: page), consistency,
                deadline: deadline)
            found.merge(answer.entries) { $1 }
        }
        return found
    }

    /// The commit that a ref serves without the upstream.
    package func servedCommit(of ref: MirrorRecord.Ref, in name: String, consistency: ReadConsistency = .linearizable)
        async throws(HoldfastError) -> String
    {
        guard ref.served.count > 1 else { return ref.served.first ?? ref.commit }
        return try await oldChoice(among: ref.served, in: name, consistency) ?? ref.commit
    }

    /// Lets `status` say that an upstream is down, for two minutes. It makes no revision.
    ///
    /// - Parameter reason: nil ends the outage at once.
    package func reportOutage(of upstream: String, reason: String?) async throws(HoldfastError) {
        func short(_ text: String) -> String {
            String(
                decoding: text.utf8.filter(UpstreamOutage.isPrintable).prefix(UpstreamOutage.bytesMax), as: UTF8.self)
        }
        _ = try await router.command(.mirror(.outage(short(upstream), reason.map(short))), deadline: deadline)
    }

    /// The mirrored and the blocked models that the caller may pull, by name.
    package func mirroredModels(consistency: ReadConsistency = .linearizable) async throws(HoldfastError)
        -> [MirroredModel]
    {
        var (models, asked) = ([MirroredModel](), MirrorRequests.ListQuestion(after: ""))
        while true {
            let page = try await router.call(MirrorRequests.list, asked, consistency, deadline: deadline).models
            models += page
            guard page.count == MirrorRequests.modelsMax, let last = page.last else { return models }
            asked.after = last.name
        }
    }
}
