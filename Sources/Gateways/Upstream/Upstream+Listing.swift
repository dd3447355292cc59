internal import Primitives
internal import Dialling
internal import Glibc
internal import Holdfast
internal import NIOCore
internal import NIOHTTP1

extension Upstream {
    /// What the Hub says about a revision.
    struct Commit: Sendable {
        /// What the Hub calls the model.
        var name: String
        var sha: String
        var lastModified: String?
        var card = ModelCard()
        /// How many files the commit has at least.
        var files = 0
        /// Whether the Hub says that the model is private or gated.
        var isRestricted = false
    }

    /// Whether a repository of the Hub can have this name. The rules are those of `huggingface_hub`.
    static func isRepository(_ name: String) -> Bool {
        let parts = name.utf8.split(separator: .slash, omittingEmptySubsequences: false)
        return parts.count <= 2
            && parts.allSatisfy { part in
                (1...96).contains(part.count) && part.allSatisfy { $0.isLetterOrDigit || "._-".utf8.contains($0) }
                    && !".-".utf8.contains { $0 == part.first }
            }
    }

    /// Whether a branch, a tag or a commit of the upstream can have this name.
    static func isRevision(_ text: String) -> Bool {
        // The short spelling must not have a shorter one.
        let word = HubRevision.word(of: text)
        return HubRevision.word(of: word) == word && text.utf8.count <= Limits.labelBytesMax
            && text.utf8.allSatisfy { $0 > 0x20 }
            && text.utf8.split(separator: .slash, omittingEmptySubsequences: false).allSatisfy {
                !"..".utf8.starts(with: $0)
            }
    }

    /// The commit that a branch, a tag or a commit names now.
    func commit(of name: String, at revision: String) async throws -> Commit {
        struct Answer: Decodable {
            struct Sibling: Decodable {}

            /// `false`, or anything else, such as `"manual"`.
            struct Switch: Decodable {
                let isOn: Bool

                init(from decoder: any Decoder) {
                    isOn = (try? decoder.singleValueContainer().decode(Bool.self)) ?? true
                }
            }

            var sha: String
            var id, lastModified, pipelineTag, libraryName: String?
            var tags: [String]?
            var siblings: [Sibling]?
            var gated, `private`: Switch?

            enum CodingKeys: String, CodingKey {
                case sha, id, lastModified, pipelineTag = "pipeline_tag", libraryName = "library_name", tags, siblings
                case gated, `private`
            }
        }
        let found = try await read(Answer.self, of: name, "revision/\(revision.percentEncoded())", at: revision)
        guard Catalog.isCommit(found.sha), !Catalog.isCommit(revision) || found.sha == revision else {
            throw fault("names no commit of \(name), or a wrong one")
        }
        let own = found.id.flatMap { Self.isRepository($0) && $0.utf8.count <= Limits.labelBytesMax ? $0 : nil } ?? name
        try requireAllowed(own)
        return Commit(
            name: own, sha: found.sha, lastModified: found.lastModified,
            card: ModelCard(task: found.pipelineTag, library: found.libraryName, tags: found.tags ?? []),
            files: found.siblings?.count ?? 0, isRestricted: found.gated?.isOn == true || found.private?.isOn == true)
    }

    /// The branches and tags of a model.
    func refs(of name: String, withPullRequests: Bool) async throws -> HubRefs {
        try await read(HubRefs.self, of: name, withPullRequests ? "refs?include_prs=1" : "refs", at: HubRevision.main)
    }

    private func read<Value: Decodable & Sendable>(
        _ type: Value.Type, of name: String, _ route: String, at revision: String
    ) async throws -> Value {
        try requireAllowed(name)
        let answer = try await ask(at: address("/api/models/\(name)/\(route)"))
        guard answer.head.status == .ok else { throw refusal(answer.head, of: name, at: revision) }
        var room = Limits.listingBytesMax
        return try await read(type, from: answer, &room)
    }

    /// All files of a commit.
    func listing(of commit: Commit) async throws -> Listing {
        let name = commit.name
        try requireAllowed(name)
        let tree = "/api/models/\(name)/tree/\(commit.sha)"
        var (page, room) = (address(tree + "?recursive=true&expand=false"), Limits.listingBytesMax)
        var entries: [Listing.Entry] = []
        var seen: Set<UpstreamAddress> = []
        while true {
            guard seen.insert(page).inserted, seen.count <= Limits.listingPagesMax else {
                throw fault("lists the files of \(name) on pages that do not end")
            }
            let answer = try await ask(at: page)
            guard answer.head.status == .ok else { throw refusal(answer.head, of: name) }
            entries += try await read([Listing.Entry].self, from: answer, &room)
            guard let link = UpstreamAddress.nextLink(in: answer.head.headers["Link"]) else { break }
            guard let next = page.following(link) else { throw fault("links to a page that is not valid") }
            // Mirrors pass on the links of the public Hub, which this machine may not reach. The query is the cursor.
            page = next.origin == base.origin ? next : address(tree + next.target.drop { $0 != "?" })
        }
        let files = entries.count { $0.type == "file" }
        guard files >= commit.files else { throw fault("lists only \(files) of the \(commit.files) files of \(name)") }
        // The Hub shows stars for the hashes that an account may not see.
        if entries.contains(where: { $0.lfs?.oid.hasPrefix("*") == true }) { throw gated(name) }
        let modified = commit.lastModified.flatMap { UTCTime(rfc3339: $0.prefix(19) + "Z") }?.milliseconds
        let milliseconds = min(UInt64(clamping: modified ?? time(nil) * 1_000), UInt64(Listing.millisecondsMax))
        do {
            return try await offThePool { [entries] in
                try Listing(commit: commit.sha, milliseconds: milliseconds, entries: entries)
            }
        } catch let error as Listing.Fault {
            throw fault("\(error.what) in \(name)")
        }
    }

    /// Reads a body of JSON, and takes its bytes from `room`.
    private func read<Value: Decodable & Sendable>(
        _ type: Value.Type, from answer: UpstreamAnswer, _ room: inout Int
    ) async throws -> Value {
        guard let json = try await answer.collect(upTo: room) else {
            throw fault("sends a list of more than \(Limits.listingBytesMax >> 20) MiB")
        }
        room -= json.readableBytes
        let value = try await offThePool { try? Visit.decode(type, from: json, valuesMax: Limits.listingValuesMax) }
        guard let value else { throw fault("does not send the JSON of a model") }
        return value
    }
}
