internal import Primitives
internal import Holdfast
internal import NIOCore
internal import NIOHTTP1

// The JSON that the Hub's reads answer with. The names of the fields are the Hub's.

/// A model at one commit.
struct HubModel: Encodable {
    var id: String
    var modelId: String
    var author: String?
    var sha: String
    var lastModified: String
    var `private` = true
    var gated = false
    var disabled = false
    var downloads = 0
    var likes = 0
    var tags: [String]
    var task: String?
    var library: String?

    enum CodingKeys: String, CodingKey {
        case id, modelId, author, sha, lastModified, `private`, gated, disabled, downloads, likes, tags
        case task = "pipeline_tag", library = "library_name"
    }

    init(_ name: String, commit: String, milliseconds: UInt64, card: ModelCard) {
        (task, library, tags) = (card.task, card.library, card.tags)
        (id, modelId, sha, lastModified) = (name, name, commit, UTCTime(milliseconds: milliseconds).rfc3339)
        author = name.firstIndex(of: "/").map { String(name[..<$0]) }
    }

    /// The model as JSON, with these files as its `siblings`. `withBlobs` adds their sizes and hashes.
    func encoded(with files: [HubSnapshot.File], withBlobs: Bool) async throws -> ByteBuffer {
        struct Sibling: Encodable {
            var rfilename: String
            var size: UInt64?
            var blobId: String?
            var lfs: HubPointer?
        }
        var json = try ByteBuffer(json: self)
        // The list may be long, so it is encoded by itself. It takes the place of the closing brace.
        json.moveWriterIndex(to: json.writerIndex - 1)
        json.writeString(",\"siblings\":")
        json.writeImmutableBuffer(
            try await ByteBuffer(json: files) { file in
                guard withBlobs else { return Sibling(rfilename: file.path) }
                // The Hub keeps an empty file in git itself.
                let lfs = (file.bytes > 0 ? file.sha256 : nil).map {
                    HubPointer(sha256: $0, size: file.bytes, pointerSize: file.pointerBytes)
                }
                return Sibling(rfilename: file.path, size: file.bytes, blobId: file.blobID, lfs: lfs)
            })
        json.writeString("}")
        return json
    }
}

/// What git would store for a file of Git LFS. A tree calls the hash `oid`, and a model calls it `sha256`.
struct HubPointer: Encodable {
    var oid: String?
    var sha256: String?
    var size: UInt64
    var pointerSize: Int
}

/// A file or a folder in a tree.
struct HubEntry: Encodable {
    var type = "directory"
    var path: String
    var oid: String
    var size: UInt64 = 0
    var lfs: HubPointer?
    var lastCommit: HubCommit?

    /// A folder has the ID of the commit, which changes whenever the folder does.
    init(_ node: HubSnapshot.Node, commit: String, lastCommit: HubCommit?) {
        self.lastCommit = lastCommit
        switch node {
        case .folder(let folder): (path, oid) = (folder, commit)
        case .file(let file):
            (type, path, oid, size) = ("file", file.path, file.blobID, file.bytes)
            lfs = file.sha256.map { HubPointer(oid: $0, size: file.bytes, pointerSize: file.pointerBytes) }
        }
    }
}

/// One commit of a history.
struct HubCommit: Encodable {
    var id: String
    var title: String
    var message: String
    var date: String
    /// Empty if an earlier release has not recorded the author.
    var authors: [[String: String]] = []
    /// The title and the message as HTML.
    var formatted: [String: String]?

    init(_ version: ModelVersion) {
        let message = version.message.isEmpty ? "Version \(version.version)" : version.message
        self.init(version.commit, message: message, milliseconds: version.publishedMilliseconds)
        authors = version.author.map { [["user": $0]] } ?? []
    }

    /// The same with `formatted`.
    var withHTML: HubCommit {
        var commit = self
        commit.formatted = ["title": title, "message": message].mapValues {
            $0.replacing("&", with: "&amp;").replacing("<", with: "&lt;").replacing(">", with: "&gt;").replacing(
                "\"", with: "&quot;")
        }
        return commit
    }

    init(_ commit: String, message: String, milliseconds: UInt64) {
        (id, date) = (commit, UTCTime(milliseconds: milliseconds).rfc3339)
        title = String(message.prefix { !$0.isNewline })
        self.message = String(message.dropFirst(title.count).drop(while: \.isNewline))
    }
}

/// The branches and tags of a model.
struct HubRefs: Codable, Sendable {
    struct Ref: Codable, Sendable {
        var name: String
        var ref: String
        var targetCommit: String
    }

    var branches: [Ref]
    var tags: [Ref]
    var converts: [Ref]?
    var pullRequests: [Ref]?

    /// - Parameter kept: without the upstream, the refs that were fetched.
    init(
        main: String?, _ history: History, empty: Set<String>, upstream: HubRefs?,
        kept: [(name: String, commit: String)]
    ) {
        func refs(_ prefix: String, _ all: [(name: String, commit: String)]) -> [Ref] {
            var seen: Set<String> = []
            return all.filter { seen.insert($0.name).inserted }.map {
                Ref(name: $0.name, ref: prefix + $0.name, targetCommit: $0.commit)
            }
        }
        let versions = history.visible
        let aliases = versions.flatMap { version in version.aliases.map { (name: $0, commit: version.commit) } }
        func fetched(_ prefix: String) -> [(name: String, commit: String)] {
            kept.filter { $0.name.hasPrefix(prefix) }.map { (String($0.name.trimmingPrefix(prefix)), $0.commit) }
        }
        let theirTags =
            upstream?.tags.map { (name: $0.name, commit: $0.targetCommit) } ?? fetched(HubRevision.tagPrefix)
        let others =
            empty.sorted().map { (name: $0, commit: HubUploads.emptyCommit) }
            + (upstream?.branches.map { (name: $0.name, commit: $0.targetCommit) } ?? fetched(HubRevision.branchPrefix))
        let first: [(name: String, commit: String)] = main.map { [(HubRevision.main, $0)] } ?? []
        branches = refs(HubRevision.branchPrefix, first + aliases.sorted { $0.name < $1.name } + others)
        let ownTags = versions.flatMap { version in
            ([version.version] + version.tags).map { (name: $0, commit: version.commit) }
        }
        tags = refs(HubRevision.tagPrefix, ownTags + theirTags)
        converts = upstream?.converts ?? refs("refs/convert/", fetched("refs/convert/"))
        pullRequests = upstream?.pullRequests ?? refs("refs/pr/", fetched("refs/pr/"))
    }
}

/// Who the caller is.
struct HubUser: Encodable {
    struct Auth: Encodable {
        var type = "access_token"
        var accessToken: [String: String]
    }

    var type = "user"
    var name: String
    var fullname: String
    var orgs: [String] = []
    var auth: Auth

    init(_ name: String, mayWrite: Bool) {
        (self.name, fullname) = (name, name)
        auth = Auth(accessToken: ["displayName": name, "role": mayWrite ? "write" : "read"])
    }
}

extension HubSnapshot.File {
    /// Clients only compare the IDs of git, so any 40 digits that change with the content will do.
    fileprivate var blobID: String { gitID ?? String(etag.prefix(40)) }

    /// A pointer has 125 bytes and the digits of the size.
    fileprivate var pointerBytes: Int { 125 + String(bytes).utf8.count }
}

extension Refusal {
    /// The refusal as Hub clients read it. An answer to HEAD has no body, so a header has the message too.
    var hubResponse: WebResponse {
        var headers = headers
        if let code { headers.replaceOrAdd(name: "X-Error-Code", value: code) }
        var line = message.percentEncoded(keeping: " !\"#$&'()*+,/:;=?@[]")
        if status == .unauthorized, code == nil {
            // With any other words, clients report that the model does not exist.
            line = "Invalid credentials in Authorization header"
            headers.replaceOrAdd(name: "WWW-Authenticate", value: "Bearer realm=\"Holdfast\"")
        }
        headers.replaceOrAdd(name: "X-Error-Message", value: String(line.prefix(Limits.headerMessageBytesMax)))
        do {
            return try .json(["error": message], status: status, headers: headers)
        } catch {
            preconditionFailure("JSON cannot hold a text: \(error)")
        }
    }
}
