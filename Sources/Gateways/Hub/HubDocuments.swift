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
    var tags: [String] = []

    init(_ name: String, commit: String, milliseconds: UInt64) {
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
                let lfs = file.sha256.map { HubPointer(sha256: $0, size: file.bytes, pointerSize: file.pointerBytes) }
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
    /// Only the audit trail knows who has pushed a version.
    var authors: [String] = []

    init(_ commit: String, message: String, milliseconds: UInt64) {
        (id, date) = (commit, UTCTime(milliseconds: milliseconds).rfc3339)
        title = String(message.prefix { !$0.isNewline })
        self.message = String(message.dropFirst(title.count).drop(while: \.isNewline))
    }
}

/// The branches and tags of a model.
struct HubRefs: Encodable {
    struct Ref: Encodable {
        var name: String
        var ref: String
        var targetCommit: String
    }

    var branches: [Ref]
    var tags: [Ref]
    var converts: [Ref] = []
    var pullRequests: [Ref] = []

    init(main: String, versions: [ModelVersion]) {
        let aliases = versions.flatMap { version in version.aliases.map { (name: $0, commit: version.commit) } }
        let heads = [(name: "main", commit: main)] + aliases.filter { $0.name != "main" }.sorted { $0.name < $1.name }
        branches = heads.map { Ref(name: $0.name, ref: "refs/heads/\($0.name)", targetCommit: $0.commit) }
        tags = versions.map { Ref(name: $0.version, ref: "refs/tags/\($0.version)", targetCommit: $0.commit) }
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
        if status == .unauthorized {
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
