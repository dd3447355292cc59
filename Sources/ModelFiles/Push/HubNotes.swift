internal import Glibc
internal import HoldfastBase

/// What the Hugging Face client has noted about the files of a push (huggingface_hub, `_tree_cache.py`).
///
///     in its cache                         in the target of --local-dir
///     models--NAME/snapshots/COMMIT/…      …
///     models--NAME/trees/COMMIT.json       .cache/huggingface/trees/COMMIT.json
///     models--NAME/blobs/HASH              .cache/huggingface/download/…
struct HubNotes: Sendable {
    private(set) var warnings: [PushWarning] = []
    /// The Hub's weights that a download lacks, if it has none in their place.
    private(set) var missingWeights: [String] = []
    /// The large files that are shorter than on the Hub.
    private(set) var shorter: Set<String> = []
    /// The SHA-256 that a file of the cache must have, in hex, by its place in the listing. Files elsewhere have none,
    /// because their owner may have changed them on purpose.
    private(set) var digests: [Int: String] = [:]

    /// All files of a commit.
    private struct Tree: Decodable {
        struct File: Decodable {
            var size: UInt64
            var sha256: String?

            enum CodingKeys: String, CodingKey {
                case size
                case sha256 = "lfs_sha256"
            }
        }

        var files: [String: File]
    }

    /// Reads the notes. Those that cannot be read give a warning, and do not stop the push. Blocks on the disk.
    init(of listing: FolderListing) {
        do throws(HoldfastError) {
            try readCache(listing)
            for path in listing.hubNotes { try readNotes(at: path, listing) }
        } catch {
            warnings.append(
                PushWarning(.notChecked, "The notes of the Hugging Face client were not read. \(error.message)"))
        }
    }

    private mutating func readCache(_ listing: FolderListing) throws(HoldfastError) {
        guard let real = realpath(listing.root.path, nil) else { throw fileError("look at", listing.root.path, errno) }
        let parts = ModelPath.parts(of: String(cString: real))
        free(real)
        guard let place = parts.lastIndex(where: { $0.hasPrefix("models--") }), parts.count > place + 2,
            parts[place + 1] == "snapshots"
        else { return }
        for (index, file) in listing.files.enumerated() {
            digests[index] = Self.hashInLink("\(listing.root.path)/\(file.path)")
        }
        // The rest is about a whole snapshot.
        guard parts.count == place + 3, !listing.isSingle else { return }
        let model = try DirectoryHandle(path: parts[...place].joined(separator: "/"))
        let isUnfinished = try noteUnfinished(in: Self.directory("blobs", in: model), at: "")
        guard let tree = try Self.directory("trees", in: model)?.json(Tree.self, in: parts[place + 2] + ".json") else {
            return
        }
        for (index, file) in listing.files.enumerated() where digests[index] == nil {
            digests[index] = tree.files[file.path]?.sha256
        }
        compare(listing, with: tree, at: "", isCache: true, isUnfinished: isUnfinished)
    }

    private mutating func readNotes(at path: String, _ listing: FolderListing) throws(HoldfastError) {
        let notes = try DirectoryHandle(path: "\(listing.root.path)/\(path)")
        let prefix = String(path.dropLast(Clutter.hubNotes.count))
        let isUnfinished = try noteUnfinished(in: Self.directory("download", in: notes), at: prefix)
        guard let trees = try Self.directory("trees", in: notes) else { return }
        var newest: (time: (Int, Int), name: String) = ((.min, 0), "")
        for name in try trees.names() where name.hasSuffix(".json") {
            guard let time = try trees.status(name)?.st_mtim, (time.tv_sec, time.tv_nsec) > newest.time else {
                continue
            }
            newest = ((time.tv_sec, time.tv_nsec), name)
        }
        guard !newest.name.isEmpty, let tree = try trees.json(Tree.self, in: newest.name) else { return }
        compare(listing, with: tree, at: prefix, isCache: false, isUnfinished: isUnfinished)
    }

    private mutating func compare(
        _ listing: FolderListing, with tree: Tree, at prefix: String, isCache: Bool, isUnfinished: Bool
    ) {
        var (missing, resized) = ([String](), [String]())
        for (name, file) in tree.files where listing.selection.wants(prefix + name) {
            var status = stat()
            if stat("\(listing.root.path)/\(prefix)\(name)", &status) != 0 {
                missing.append(prefix + name)
            } else if case let bytes = FileIdentity(status).bytes, bytes != file.size {
                // People edit the small files of a folder.
                if isCache {
                    resized.append(prefix + name)
                } else if file.sha256 != nil, bytes < file.size {
                    shorter.insert(prefix + name)
                }
            }
        }
        // The largest come first, because they matter most and a message names only a few.
        func size(_ path: String) -> UInt64 { tree.files[String(path.dropFirst(prefix.count))]?.size ?? 0 }
        missing.sort { (size($1), $0) < (size($0), $1) }
        // Loaders fetch only one of the formats, and people fetch a tokenizer alone.
        let own = listing.files.lazy.map(\.path).filter { $0.hasPrefix(prefix) }.map(FileName.init)
        let (folders, served) = (Set(own.map(\.folder)), Set(own.filter(\.isOfWeights).map(\.folder)))
        let lacksAll = served.isEmpty && (isCache || isUnfinished || own.contains(where: \.asksForWeights))
        missingWeights += missing.map(FileName.init).filter {
            $0.isOfWeights && (lacksAll || isUnfinished && folders.contains($0.folder) && !served.contains($0.folder))
        }.map(\.path)
        warnings += [
            PushWarning(.missingFiles, "These files of the model on the Hub are missing from this version", missing),
            PushWarning(.unfinishedDownload, "These files have another size than on the Hub", resized.sorted()),
        ].compactMap { $0 }
    }

    /// Returns whether a download has left a file.
    private mutating func noteUnfinished(in directory: DirectoryHandle?, at prefix: String) throws(HoldfastError)
        -> Bool
    {
        guard let directory, let path = try Self.unfinished(in: directory, depth: 0) else { return false }
        warnings.append(
            PushWarning(
                .unfinishedDownload, "A download is unfinished, so files may be missing. It has left '\(path)'.",
                paths: prefix.isEmpty ? [] : [String(prefix.dropLast())]))
        return true
    }

    private static func unfinished(in directory: DirectoryHandle, depth: Int) throws(HoldfastError) -> String? {
        for name in try directory.names() {
            if name.hasSuffix(".incomplete") { return "\(directory.path)/\(name)" }
            if depth < 64, let below = try Self.directory(name, in: directory),
                let found = try unfinished(in: below, depth: depth + 1)
            {
                return found
            }
        }
        return nil
    }

    private static func directory(_ name: String, in parent: DirectoryHandle) throws(HoldfastError) -> DirectoryHandle?
    {
        try parent.status(name).map(DirectoryHandle.isDirectory) == true ? try parent.directory(name) : nil
    }

    /// A large file of a snapshot is a link to a blob whose name is its SHA-256.
    private static func hashInLink(_ path: String) -> String? {
        var target = [CChar](repeating: 0, count: ModelLimits.pathBytesMax)
        let count = readlink(path, &target, target.count)
        guard count > 0 else { return nil }
        let text = String(decoding: target[..<count].map { UInt8(bitPattern: $0) }, as: UTF8.self)
        let parts = ModelPath.parts(of: text)
        guard parts.dropLast().last == "blobs", let name = parts.last, name.utf8.count == 64,
            name.allSatisfy(\.isHexDigit)
        else { return nil }
        return name
    }
}
