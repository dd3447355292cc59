/// What the cluster knows of one model of an upstream hub, beside the entries of its cache.
///
/// The entries are hidden rows of the model's versions: one listing for each commit, and one entry for each file.
package struct MirrorRecord: Sendable, Hashable, Codable {
    /// A branch, a tag or a pull request of the upstream.
    package struct Ref: Sendable, Hashable, Codable {
        /// As `HubRevision.spelling(of:)` spells it.
        package var revision: String
        /// What the upstream has last named.
        package var commit: String
        /// The one commit that is served without the upstream. Release 0.3.0 chose by the listings' content, so a ref of
        /// that time has its candidates here, newest first. Ask `Store.servedCommit`.
        package var served: [String]
        /// What it served before. It goes back there if the served commit is blocked or dropped.
        package var earlier: String?
        /// The cluster's revision that has set `commit`; 0 for a ref of release 0.3.0.
        package var movedAt: UInt64

        package init(revision: String, commit: String, served: [String], movedAt: UInt64) {
            (self.revision, self.commit, self.served, self.movedAt) = (revision, commit, served, movedAt)
        }
    }

    /// In the place of a commit, this stands for the whole model.
    package static let whole = ""
    /// How the name of every entry begins.
    package static let entryPrefix = "partial-"
    package static let listingPrefix = entryPrefix + "list-"
    package static let filePrefix = entryPrefix + "file-"
    /// The one file in the entry of a listing.
    package static let listingPath = "listing.json"

    /// What the upstream calls the model.
    package var upstreamName: String?
    /// The model that keeps the files, if this name is only another name of it.
    package var sameAs: String?
    package var refs: [Ref] = []
    /// Whether every client token may pull the model.
    package var isPublic = false
    /// Commits that a public upstream has named without a token. Only their imports may be public.
    package var publicCommits: [String] = []
    /// The commits that no quota evicts, each with the names of its files' entries.
    package var pins: [String: [String]] = [:]
    /// The commits that are kept out.
    package var blocks: [String] = []
    /// What the upstream says of the model, such as its task.
    package var card: [String: String] = [:]
    /// By a key of the file: the last day since 1970 on which the upstream has sent wrong bytes of it.
    package var wrongBytes: [String: UInt64] = [:]

    package init() {}

    /// Whether the whole model is blocked, or this commit.
    package func isBlocked(_ commit: String? = nil) -> Bool {
        blocks.contains(Self.whole) || commit.map(blocks.contains) == true
    }

    /// The ref that a revision means. A short name goes with the branch, unless only a tag has it.
    package func ref(for revision: String) -> Ref? {
        let (spelling, word) = (HubRevision.spelling(of: revision), HubRevision.word(of: revision))
        let (branch, tag) = (HubRevision.branchPrefix + word, HubRevision.tagPrefix + word)
        func find(_ name: String) -> Ref? { refs.first { $0.revision == name } }
        guard spelling != tag else { return find(tag) ?? (word == HubRevision.main ? nil : find(word)) }
        let (own, other) = (find(spelling), find(spelling == word ? branch : word))
        if let own, let other, find(tag) == nil { return other.movedAt > own.movedAt ? other : own }
        if spelling == word { return own ?? other ?? (word == HubRevision.main ? nil : find(tag)) }
        return own ?? (find(tag) == nil ? other : nil)
    }

    /// The name of the entry that keeps a commit's listing.
    package static func listingEntry(of commit: String) -> String { listingPrefix + commit }
}

/// One change of a `MirrorRecord`. A change that changes nothing makes no revision.
package enum MirrorChange: Sendable, Hashable {
    /// The upstream has named this commit. `askedAt` is the cluster's revision before the question: a ref that has moved
    /// since then stays, so that an old answer cannot move it back. A new ref also serves the commit.
    case point(revision: String, commit: String, askedAt: UInt64)
    /// From now on the ref serves this commit without the upstream.
    case serve(revision: String, commit: String)
    case describe(upstreamName: String, card: [String: String])
    /// Makes the name another name of this model. A name that was pushed, or has fetched content, refuses that.
    case sameAs(String)
    /// A public upstream has answered without a token, also for these commits. The model becomes public unless it was
    /// ever pushed, or has an import of a commit that is not proven like this.
    case markPublic(commits: [String])
    case markPrivate
    case wrongBytes(key: String, day: UInt64)
    /// These entries were read. It makes no revision.
    case use(entries: [String])
    case pin(commit: String, files: [String])
    /// `MirrorRecord.whole` removes all pins.
    case unpin(commit: String)
    /// Also drops the commit.
    case block(commit: String)
    /// `MirrorRecord.whole` removes all blocks.
    case unblock(commit: String)
    /// Frees a commit's listing, and takes the commit from the refs. `MirrorRecord.whole` frees all entries.
    case drop(commit: String)
    /// Frees these entries.
    case dropFiles([String])

    /// One command has no more changes, and a change names no more entries or commits.
    package static let itemsMax = 4_096
}
