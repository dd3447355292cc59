internal import Foundation

/// The cache of the Hugging Face client: `models--ORG--NAME/snapshots/COMMIT/` holds links to a model's files.
struct HubCache {
    /// One model of the cache.
    struct Entry: Encodable {
        var name: String
        var commit: String
        /// The directory that is pushed.
        var path: String
        var files = 0
        var bytes: UInt64 = 0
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
        ].compactMap { name, rest in environment[name].flatMap { $0.isEmpty ? nil : $0 + rest } }
        let chosen = path ?? places.first ?? "~/.cache/huggingface/hub"
        self.path = chosen.hasPrefix("~/") ? home + chosen.dropFirst() : chosen
    }

    /// The models that have files, in order of their names; only those in `names` unless that is empty.
    func models(named names: [String] = []) throws(Failure) -> [Entry] {
        var place = path
        do {
            return try Self.names(in: path).filter { $0.hasPrefix("models--") }.compactMap { folder in
                let name = folder.dropFirst("models--".count).replacing("--", with: "/")
                place = "\(path)/\(folder)"
                return names.isEmpty || names.contains(String(name)) ? try Self.entry(String(name), in: place) : nil
            }
        } catch {
            throw .file("'\(place)' cannot be read. \(error.localizedDescription)")
        }
    }

    /// The snapshot of the branch main, or else the one that was downloaded last.
    private static func entry(_ name: String, in folder: String) throws -> Entry? {
        let main = FileManager.default.contents(atPath: "\(folder)/refs/main")
            .map { String(decoding: $0, as: UTF8.self).filter { !$0.isWhitespace } }
        func time(_ commit: String) -> Int { status("\(folder)/snapshots/\(commit)")?.st_mtim.tv_sec ?? 0 }
        let commits = try names(in: "\(folder)/snapshots").filter { !$0.hasPrefix(".") }
        guard let commit = commits.first(where: { $0 == main }) ?? commits.max(by: { time($0) < time($1) }) else {
            return nil
        }
        var entry = Entry(
            name: name, commit: commit, path: "\(folder)/snapshots/\(commit)",
            unfinished: try names(in: "\(folder)/blobs").contains { $0.hasSuffix(".incomplete") })
        for file in try FileManager.default.subpathsOfDirectory(atPath: entry.path) {
            // The push reports a link that leads nowhere.
            guard let status = status("\(entry.path)/\(file)"), status.st_mode & S_IFMT == S_IFREG else { continue }
            entry.files += 1
            entry.bytes &+= UInt64(clamping: status.st_size)
        }
        return entry.files > 0 ? entry : nil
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
