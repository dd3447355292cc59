internal import Primitives
internal import Dialling
internal import Glibc
internal import Holdfast
internal import NIOCore
internal import NIOHTTP1

extension Upstream {
    /// What the Hub says about a revision.
    struct Commit: Decodable, Sendable {
        var sha: String
        var lastModified: String?
    }

    /// Whether a branch, a tag or a commit of the upstream can have this name.
    static func isRevision(_ text: String) -> Bool {
        text.utf8.count <= Limits.upstreamRevisionBytesMax && text.utf8.allSatisfy { $0 > 0x20 }
            && text.utf8.split(separator: .slash, omittingEmptySubsequences: false).allSatisfy {
                !"..".utf8.starts(with: $0)
            }
    }

    /// The commit that a branch, a tag or a commit names now.
    func commit(of name: String, at revision: String) async throws -> Commit {
        let answer = try await get(address("/api/models/\(name)/revision/\(revision.percentEncoded())"))
        guard answer.head.status == .ok else { throw refusal(answer.head, of: name, at: revision) }
        var room = Limits.listingBytesMax
        let commit = try await read(Commit.self, from: answer, &room)
        guard Catalog.isCommit(commit.sha), !Catalog.isCommit(revision) || commit.sha == revision else {
            throw fault("names no commit of \(name), or a wrong one")
        }
        return commit
    }

    /// All files of a commit.
    func listing(of name: String, at commit: Commit) async throws -> Listing {
        let tree = "/api/models/\(name)/tree/\(commit.sha)"
        var (page, room) = (address(tree + "?recursive=true&expand=false"), Limits.listingBytesMax)
        var entries: [Listing.Entry] = []
        var seen: Set<UpstreamAddress> = []
        while true {
            guard seen.insert(page).inserted, seen.count <= Limits.listingPagesMax else {
                throw fault("lists the files of \(name) on pages that do not end")
            }
            let answer = try await get(page)
            guard answer.head.status == .ok else { throw refusal(answer.head, of: name) }
            entries += try await read([Listing.Entry].self, from: answer, &room)
            guard let link = UpstreamAddress.nextLink(in: answer.head.headers["Link"]) else { break }
            guard let next = page.following(link) else { throw fault("links to a page that is not valid") }
            // Mirrors pass on the links of the public Hub, which this machine may not reach. The query is the cursor.
            page = next.origin == base.origin ? next : address(tree + next.target.drop { $0 != "?" })
        }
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
        var json = ByteBuffer()
        while let piece = try await answer.next() {
            room -= piece.readableBytes
            guard room >= 0 else { throw fault("sends a list of more than \(Limits.listingBytesMax >> 20) MiB") }
            json.writeImmutableBuffer(piece)
        }
        let value = try await offThePool { [json] in try? Visit.decode(type, from: json) }
        guard let value else { throw fault("does not send the JSON of a model") }
        return value
    }
}
