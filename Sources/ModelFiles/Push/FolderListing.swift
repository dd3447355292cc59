internal import Glibc
internal import HoldfastBase
internal import NIOCore

/// One look at what a push is given: the files that it takes, and what it passes over. Making it blocks on the disk.
///
/// Invariants: (1) `files` are in the order of their paths' bytes, and every path passes `ModelPath`; (2) nothing
/// `Clutter.confidential` is taken, unless a pattern of `include` spells its name out; (3) no link in a directory leads
/// out of it, except into the Hub's cache or with `followsLinks`.
struct FolderListing: Sendable {
    /// A file, or a link to one.
    struct File: Sendable {
        var path: String
        var identity: FileIdentity
        /// When its content or its attributes last changed. Unlike the time in `identity`, no program can set it.
        var touched: (seconds: Int, nanoseconds: Int)
    }

    /// What the caller has named: a directory or a file.
    let path: String
    let selection: FileSelection
    /// The directory that all other paths are below.
    let root: DirectoryHandle
    /// Whether the caller has named one file.
    let isSingle: Bool
    private(set) var files: [File] = []
    /// The paths of all `Clutter.hubNotes`.
    private(set) var hubNotes: [String] = []

    private var leftOut: [String] = []
    private var emptyDirectories: [String] = []
    private var usedPatterns: Set<String> = []
    /// The files that the model's signature lists, and the directories above them.
    private var signed: Set<String> = []
    private var signedClutter: [String] = []

    init(path: String, selection: FileSelection) throws(HoldfastError) {
        (self.path, self.selection) = (path, selection)
        var status = stat()
        guard stat(path, &status) == 0 else { throw fileError("push", path, errno) }
        isSingle = DirectoryHandle.isFile(status)
        if isSingle {
            guard selection.include.isEmpty, selection.exclude.isEmpty else {
                throw HoldfastError(.invalidArgument, "'\(path)' is one file. Leave out --include and --exclude.")
            }
            let slash = path.utf8.lastIndex(of: UInt8(ascii: "/"))
            root = try DirectoryHandle(path: slash.map { $0 == path.startIndex ? "/" : String(path[..<$0]) } ?? ".")
            let name = ModelPath.parts(of: path).last ?? path
            try add(name, at: name, in: root)
            return
        }
        root = try DirectoryHandle(path: path)
        guard try !Clutter.isOwn(root) else {
            throw HoldfastError(
                .invalidArgument,
                "'\(path)' holds a store or backups of Holdfast, with their secrets. Keep the model in another directory."
            )
        }
        signed = try Self.signedPaths(in: root)
        try walk(root, Scope(include: selection.include))
        files.sort { ModelPath.precedes($0.path, $1.path) }  // Keeps (1).
    }

    /// The patterns of `include` that ask for something that is not there.
    var unusedIncludes: [String] { selection.include.map(\.text).filter { !usedPatterns.contains($0) } }

    /// Names all that is not in the version, although the caller did not ask for that.
    var warnings: [PushWarning] {
        let unused = (selection.include + selection.exclude).map(\.text).filter { !usedPatterns.contains($0) }
        let unsigned = leftOut.filter { signed.contains($0) }
        return [
            PushWarning(.leftOut, "The push leaves out what is no part of a model", leftOut),
            PushWarning(
                .signedFiles, "The push takes these only because \(SignatureBundle.path) covers them", signedClutter),
            PushWarning(
                .signedFiles, "The signature does not hold, because it covers what was left out", unsigned,
                advice: "Sign a copy without that, or add --include '*' --include NAME."),
            PushWarning(
                .emptyDirectory, "The push leaves out empty directories", emptyDirectories,
                advice: "To keep a directory, put an empty file into it."),
            PushWarning(.unusedPattern, "These patterns match nothing that a push would take", unused),
        ].compactMap { $0 }
    }

    // MARK: Walking

    /// Where a walk is, and which rules hold there.
    private struct Scope {
        var prefix = ""
        var depth = 0
        var include: [FileSelection.Pattern]
        /// Inside of clutter that the signature covers.
        var takesOnlySigned = false
    }

    /// Returns false if the directory would be missing from the version, and nothing else explains that.
    @discardableResult
    private mutating func walk(_ directory: DirectoryHandle, _ scope: Scope) throws(HoldfastError) -> Bool {
        guard scope.depth < 64 else {
            throw HoldfastError(.invalidArgument, "'\(directory.path)' lies more than 64 directories deep. Move it up.")
        }
        var isExplained = false
        for name in try directory.names() where name != ModelPath.recordName {
            if try visit(name, in: directory, scope) { isExplained = true }
        }
        return isExplained
    }

    /// Takes or leaves one entry. Returns whether it explains what becomes of `directory`.
    private mutating func visit(_ name: String, in directory: DirectoryHandle, _ scope: Scope) throws(HoldfastError)
        -> Bool
    {
        let path = scope.prefix + name
        guard let status = try directory.status(name) else { return false }
        let isDirectory = DirectoryHandle.isDirectory(status)
        let isHubNotes = isDirectory && Clutter.isHubNotes(path)
        if isHubNotes { hubNotes.append(path) }
        // A shell completes the name of a link to a directory with a slash.
        let target = DirectoryHandle.isFile(status) ? nil : try? directory.status(name, following: true)
        let leadsToDirectory = target.map { DirectoryHandle.isDirectory($0) } ?? isDirectory
        if matches(selection.exclude, path, isDirectory: leadsToDirectory) { return true }
        guard name != ModelPath.stagingName else {
            throw HoldfastError(
                .invalidArgument,
                "'\(directory.path)' holds an unfinished pull. Finish that pull, or remove '\(name)' from it.")
        }
        var clutter = Clutter(path: path, name: name)
        if clutter == nil, isDirectory, try Clutter.isOwn(Self.open(name, in: directory)) { clutter = .confidential }
        if clutter == nil, scope.takesOnlySigned { clutter = .harmless }
        var inner = scope
        if let clutter {
            // Keeps (2): a stranger's signature must not decide that a password is published.
            let spelling = scope.include.filter { $0.spells(name) }
            if !spelling.isEmpty {
                (inner.include, inner.takesOnlySigned) = (spelling, false)
            } else if clutter == .harmless, signed.contains(path), !Self.isFalseWeights(name) {
                inner.takesOnlySigned = true
            } else {
                leftOut.append(path)
                return isHubNotes
            }
        }
        let isWanted = inner.include.isEmpty || matches(inner.include, path, isDirectory: isDirectory)
        let before = files.count
        if isDirectory {
            (inner.prefix, inner.depth) = (path + "/", scope.depth + 1)
            if try !walk(Self.open(name, in: directory), inner), isWanted { emptyDirectories.append(path) }
        } else if isWanted {
            try add(name, at: path, in: directory)
            if inner.takesOnlySigned { signedClutter.append(path) }
        }
        if clutter != nil, files.count == before { leftOut.append(path) }
        return true
    }

    private mutating func matches(_ patterns: [FileSelection.Pattern], _ path: String, isDirectory: Bool) -> Bool {
        let matching = patterns.filter { $0.covers(path, isDirectory: isDirectory) }
        usedPatterns.formUnion(matching.map(\.text))
        return !matching.isEmpty
    }

    private mutating func add(_ name: String, at path: String, in directory: DirectoryHandle) throws(HoldfastError) {
        func refusal(_ text: String) -> HoldfastError {
            let error = HoldfastError(.invalidArgument, text, details: ["file": path])
            return isSingle ? error : error.offeringToExclude
        }
        if let fault = ModelPath.fault(in: path) { throw refusal("The file name '\(path)' \(fault). Rename the file.") }
        // Looked at before it is opened, because opening a device can have effects.
        guard let status = try directory.status(name, following: true) else {
            throw refusal("'\(path)' is a symbolic link to a file that does not exist. Repair or remove the link.")
        }
        guard DirectoryHandle.isFile(status) else {
            let fault =
                DirectoryHandle.isDirectory(status)
                ? "is a symbolic link to a directory, and a push follows only links to files. Copy the directory there."
                : "is neither a file nor a directory. Remove it from the model."
            throw refusal("'\(path)' \(fault)")
        }
        if !isSingle, !selection.followsLinks, let text = directory.target(ofLink: name),
            let target = try foreignTarget(ofLink: path, saying: text)
        {
            throw refusal(
                "'\(path)' is a symbolic link to '\(target)', which is no file of this model. To publish that file, "
                    + "push with --follow-links.")
        }
        guard files.count < ModelLimits.filesMax else {
            throw HoldfastError(.invalidArgument, "The model has more than \(ModelLimits.filesMax) files. Split it.")
        }
        files.append(
            File(path: path, identity: FileIdentity(status), touched: (status.st_ctim.tv_sec, status.st_ctim.tv_nsec)))
    }

    /// Where a link ends, if a push may not follow it unasked. Keeps (3).
    private func foreignTarget(ofLink link: String, saying text: String) throws(HoldfastError) -> String? {
        func parts(ofReal path: String) throws(HoldfastError) -> [String] {
            guard let real = realpath(path, nil) else { throw fileError("look at", path, errno) }
            defer { free(real) }
            return String(cString: real).split(separator: "/").map(String.init)
        }
        func isOfCache(_ name: String) -> Bool {
            ["models--", "datasets--", "spaces--"].contains(where: name.hasPrefix)
        }
        func isBlob(_ parts: [String]) -> Bool {
            parts.count > 2 && parts[parts.count - 2] == "blobs" && isOfCache(parts[parts.count - 3])
        }
        let (home, target) = (try parts(ofReal: root.path), try parts(ofReal: "\(root.path)/\(link)"))
        if target.starts(with: home), !Clutter.isAmongCredentials(target.dropFirst(home.count).joined(separator: "/")) {
            return nil
        }
        // The blobs of a snapshot may themselves be links, to another disk or to a store that all models share.
        var first = home + ModelPath.parts(of: link).dropLast()
        for part in ModelPath.parts(of: text) { first = part == ".." ? first.dropLast() : first + [part] }
        let isOfSnapshot = isBlob(first) && home.starts(with: first.dropLast(2) + ["snapshots"])
        return isOfSnapshot || isBlob(target) ? nil : "/" + target.joined(separator: "/")
    }

    private static func open(_ name: String, in directory: DirectoryHandle) throws(HoldfastError) -> DirectoryHandle {
        do throws(HoldfastError) {
            return try directory.directory(name)
        } catch {
            throw error.code == .permissionDenied ? error.offeringToExclude : error
        }
    }

    // MARK: The signature

    /// The companion that macOS writes beside a file of weights has its ending. A node would refuse it as damaged.
    private static func isFalseWeights(_ name: String) -> Bool {
        name.hasPrefix("._") && (name.hasSuffix(".safetensors") || name.hasSuffix(".gguf"))
    }

    /// `model_signing` signs all that lies in the directory, except the files of git. Whether the signature is good does
    /// not matter here, so one that cannot be read covers nothing.
    private static func signedPaths(in root: DirectoryHandle) throws(HoldfastError) -> Set<String> {
        struct Bundle: Decodable {
            struct Envelope: Decodable { var payload: Base64 }
            var dsseEnvelope: Envelope
        }
        struct Statement: Decodable {
            struct Resource: Decodable { var name: String }
            struct Predicate: Decodable { var resources: [Resource] }
            var predicate: Predicate
        }
        guard let bundle = try root.json(Bundle.self, in: SignatureBundle.path),
            let statement = try? JSONForm.decode(
                Statement.self, from: ByteBuffer(bytes: bundle.dsseEnvelope.payload.bytes))
        else { return [] }
        var paths: Set<String> = []
        for resource in statement.predicate.resources where resource.name.utf8.count <= ModelLimits.pathBytesMax {
            // A shard is called PATH:START:END.
            let pieces = resource.name.split(separator: ":", omittingEmptySubsequences: false)
            let isShard = pieces.count > 2 && pieces.suffix(2).allSatisfy { UInt64($0) != nil }
            let parts = ModelPath.parts(of: pieces.dropLast(isShard ? 2 : 0).joined(separator: ":"))
            for last in parts.indices.prefix(64) { paths.insert(parts[...last].joined(separator: "/")) }
        }
        return paths
    }
}

extension HoldfastError {
    /// The refusal of a file, with the other way out.
    var offeringToExclude: HoldfastError {
        HoldfastError(code, message + " Or leave it out with --exclude.", details: details)
    }
}

extension DirectoryHandle {
    /// The JSON document in a file; nil if there is no such file, or if it is no such document. Blocks on the disk.
    func json<Value: Decodable>(_ type: Value.Type, in name: String) throws(HoldfastError) -> Value? {
        guard let status = try status(name, following: true), Self.isFile(status),
            status.st_size <= ModelLimits.noteBytesMax
        else { return nil }
        let bytes = try file(name, flags: O_RDONLY, following: true).read(count: status.st_size, at: 0)
        return try? JSONForm.decode(type, from: ByteBuffer(bytes: bytes))
    }
}
