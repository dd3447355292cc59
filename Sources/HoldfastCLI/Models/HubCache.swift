internal import Gateways
internal import Foundation
internal import Holdfast

/// The cache of the Hugging Face client: `models--ORG--NAME/snapshots/COMMIT/` holds links to a model's files.
struct HubCache {
    /// One model of the cache.
    struct Entry: Encodable {
        var name: String
        var commit: String
        /// The directory that is pushed.
        var path: String
        var files: Int
        var bytes: UInt64
        /// Whether a download has begun and not ended, so that a file may be missing.
        var unfinished: Bool
    }

    let path: String

    /// The cache at `path`, or else where the Hugging Face client looks for it.
    init(_ path: String?, environment: [String: String] = ProcessInfo.processInfo.environment) {
        let home = environment["HOME"] ?? NSHomeDirectory()
        let places = [
            ("HF_HUB_CACHE", ""), ("HUGGINGFACE_HUB_CACHE", ""), ("HF_HOME", "/hub"),
            ("XDG_CACHE_HOME", "/huggingface/hub"),
        ].compactMap { name, rest in
            environment[name].flatMap { $0.isEmpty ? nil : Self.expand($0, in: environment) + rest }
        }
        let chosen = path ?? places.first ?? "~/.cache/huggingface/hub"
        self.path = chosen.hasPrefix("~/") ? home + chosen.dropFirst() : TypedPath.expanded(chosen)
    }

    /// The client replaces `$NAME` and `${NAME}` in its variables, and leaves those that are not set.
    private static func expand(_ text: String, in environment: [String: String]) -> String {
        let pieces = text.split(separator: "$", omittingEmptySubsequences: false)
        return pieces.dropFirst().reduce(String(pieces[0])) { done, piece in
            let hasBraces = piece.hasPrefix("{") && piece.contains("}")
            let name =
                hasBraces
                ? piece.dropFirst().prefix { $0 != "}" } : piece.prefix { $0.isLetter || $0.isNumber || $0 == "_" }
            guard let value = environment[String(name)] else { return "\(done)$\(piece)" }
            return "\(done)\(value)\(piece.dropFirst(name.count + (hasBraces ? 2 : 0)))"
        }
    }

    /// The models that have files, in order of their names; only those in `names` unless that is empty.
    ///
    /// - Parameter revision: a branch, a tag or the beginning of a commit.
    func models(named names: [String] = [], revision: String? = nil) throws -> [Entry] {
        var place = path
        do {
            return try Self.names(in: path).filter { $0.hasPrefix("models--") }.compactMap { folder in
                let name = folder.dropFirst("models--".count).replacing("--", with: "/")
                place = "\(path)/\(folder)"
                guard names.isEmpty || names.contains(String(name)) else { return nil }
                return try Self.entry(String(name), in: place, revision: revision)
            }
        } catch  where !(error is HoldfastError) {
            throw Failure.file("'\(place)' cannot be read. \(systemReason(for: error)).")
        }
    }

    /// Throws unless the snapshot is what people mean by the model's name alone: that of the branch main, with weights.
    static func requireMain(_ entry: Entry, allowIncomplete: Bool) throws {
        let folder = String(entry.path.dropLast("/snapshots/\(entry.commit)".count))
        guard commit(of: "main", in: folder) == entry.commit else {
            throw HoldfastError(
                .invalidArgument,
                "The cache lacks its branch main. It has the commit \(entry.commit), which may be that of a stranger's "
                    + "pull request. To import it, name the model and add --revision \(entry.commit)")
        }
        // With a list of the commit's files, the push knows what is missing.
        guard !allowIncomplete, status("\(folder)/trees/\(entry.commit).json") == nil else { return }
        let texts = ["json", "txt", "md", "py", "jinja", "yaml", "yml", "model", "tiktoken", "gitattributes"]
        let (own, fuller) = (try sizes(in: entry.path).keys.map(FileName.init), try fullerSnapshot(than: entry))
        let other = fuller?.paths.first { FileName($0).isOfWeights }
        guard own.allSatisfy({ texts.contains($0.ending) }), other != nil || own.contains(where: \.asksForWeights)
        else { return }
        let elsewhere = other.map { " The commit \(fuller?.commit ?? "") has '\($0)', and --revision takes that one." }
        throw HoldfastError(
            .invalidArgument,
            "The cache has no weights of its branch main.\(elsewhere ?? "") Download them with 'hf download', or add "
                + "--allow-incomplete.")
    }

    /// The files of another snapshot that `entry` lacks, the largest first. Fetching a single file of a new commit
    /// makes a snapshot with only that file, and moves the branch to it.
    ///
    /// - Returns: also whether the cache has a list of all files of the entry's commit.
    static func fullerSnapshot(than entry: Entry) throws(Failure) -> (commit: String, paths: [String], isListed: Bool)?
    {
        let folder = String(entry.path.dropLast("/snapshots/\(entry.commit)".count))
        do {
            let own = try sizes(in: entry.path)
            let others = try commits(in: folder).map { commit in
                (commit: commit, files: try sizes(in: "\(folder)/snapshots/\(commit)").filter { own[$0.key] == nil })
            }
            let fullest = others.filter { !$0.files.isEmpty }
                .max { $0.files.values.reduce(0, &+) < $1.files.values.reduce(0, &+) }
            guard let fullest else { return nil }
            return (
                fullest.commit, fullest.files.sorted { ($1.value, $0.key) < ($0.value, $1.key) }.map(\.key),
                status("\(folder)/trees/\(entry.commit).json") != nil
            )
        } catch {
            throw .file("'\(folder)' cannot be read. \(systemReason(for: error)).")
        }
    }

    /// The small files of a snapshot that are not what was downloaded. Each is a link to a blob that has git's ID for its name.
    static func changedFiles(of entry: Entry, where isWanted: (String) -> Bool) throws(Failure) -> [String] {
        do {
            return try sizes(in: entry.path).keys.sorted().filter { path in
                let blob = URL(fileURLWithPath: "\(entry.path)/\(path)").resolvingSymlinksInPath()
                guard isWanted(path), blob.deletingLastPathComponent().lastPathComponent == "blobs",
                    blob.lastPathComponent.utf8.count == 40
                else { return false }
                return Upstream.gitID(of: Array(try Data(contentsOf: blob))) != blob.lastPathComponent
            }
        } catch {
            throw .file("'\(entry.path)' cannot be read. \(systemReason(for: error)).")
        }
    }

    /// Without a revision, it is the snapshot of the branch main, or else the one that was downloaded last.
    private static func entry(_ name: String, in folder: String, revision: String?) throws -> Entry? {
        let named = commit(of: revision ?? "main", in: folder)
        func time(_ commit: String) -> Int { status("\(folder)/snapshots/\(commit)")?.st_mtim.tv_sec ?? 0 }
        let commits = try commits(in: folder)
        var fitting = commits.filter { $0 == named }
        if let revision {
            if named == nil, !revision.isEmpty { fitting = commits.filter { $0.hasPrefix(revision) } }
            guard fitting.count == 1 else {
                throw HoldfastError(
                    .notFound,
                    "'\(revision)' does not name exactly one commit of \(name). The cache has these: "
                        + commits.joined(separator: ", "))
            }
        }
        guard let commit = fitting.first ?? commits.max(by: { time($0) < time($1) }) else { return nil }
        let path = "\(folder)/snapshots/\(commit)"
        let files = try sizes(in: path)
        guard !files.isEmpty else { return nil }
        return Entry(
            name: name, commit: commit, path: path, files: files.count, bytes: files.values.reduce(0, &+),
            unfinished: try names(in: "\(folder)/blobs").contains { $0.hasSuffix(".incomplete") })
    }

    private static func commit(of ref: String, in folder: String) -> String? {
        FileManager.default.contents(atPath: "\(folder)/refs/\(ref)")
            .map { String(decoding: $0, as: UTF8.self).filter { !$0.isWhitespace } }
    }

    private static func commits(in folder: String) throws -> [String] {
        try names(in: "\(folder)/snapshots").filter {
            !$0.hasPrefix(".") && (status("\(folder)/snapshots/\($0)")?.st_mode ?? 0) & S_IFMT == S_IFDIR
        }
    }

    /// The bytes of each file of a snapshot, by its path.
    private static func sizes(in snapshot: String) throws -> [String: UInt64] {
        var sizes: [String: UInt64] = [:]
        for file in try FileManager.default.subpathsOfDirectory(atPath: snapshot) {
            // The push reports a link that leads nowhere.
            guard let status = status("\(snapshot)/\(file)"), status.st_mode & S_IFMT == S_IFREG else { continue }
            sizes[file] = UInt64(clamping: status.st_size)
        }
        return sizes
    }

    private static func names(in directory: String) throws -> [String] {
        if access(directory, F_OK) != 0, errno == ENOENT || errno == ENOTDIR { return [] }
        return try FileManager.default.contentsOfDirectory(atPath: directory).sorted()
    }

    private static func status(_ path: String) -> stat? {
        var status = stat()
        return stat(path, &status) == 0 ? status : nil
    }
}
