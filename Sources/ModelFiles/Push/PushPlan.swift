internal import Glibc
package import HoldfastBase

/// What a push will read: the files of a directory in a fixed order, what each one was when it was looked at, and where
/// it will be cut. Making it reads directories and headers only.
///
/// Invariants: (1) `files` are in the order of their paths' bytes and every path passes `ModelPath`; (2) a file's chunk
/// lengths add up to its bytes.
package struct PushPlan: Sendable {
    /// One file to be read.
    package struct File: Sendable {
        /// The path below the model's directory.
        package var path: String
        /// What the file was when the plan was made.
        package var identity: FileIdentity
        package var kind = Manifest.Kind.plain
        /// Its tensors; their index of the file is set when the manifest is made.
        package var tensors: [Manifest.Tensor] = []
        package var notes: [SafetensorsHeader.Note] = []
        /// The lengths of its chunks.
        package var chunks: [UInt32]
    }

    /// The directory that the paths are below.
    package let root: DirectoryHandle
    /// The files.
    package private(set) var files: [File] = []
    /// The bytes of all files.
    package private(set) var totalBytes: UInt64 = 0

    /// Plans the push of a directory, or of one file. Blocks on the disk.
    package init(path: String) throws(HoldfastError) {
        var status = stat()
        guard stat(path, &status) == 0 else { throw fileError("push", path, errno) }
        if DirectoryHandle.isFile(status) {
            let slash = path.utf8.lastIndex(of: UInt8(ascii: "/"))
            let parent = slash.map { $0 == path.startIndex ? "/" : String(path[..<$0]) } ?? "."
            root = try DirectoryHandle(path: parent)
            try add(slash.map { String(path[path.utf8.index(after: $0)...]) } ?? path, in: root)
            return
        }
        root = try DirectoryHandle(path: path)
        try walk(root, prefix: "", depth: 0)
        files.sort { ModelPath.precedes($0.path, $1.path) }  // Keeps (1).
        guard !files.isEmpty else {
            throw HoldfastError(.invalidArgument, "There is nothing to push: '\(path)' holds no files.")
        }
    }

    /// Opens a planned file and checks that it is still the one that was planned. Blocks on the disk.
    package func open(_ file: File) throws(HoldfastError) -> OpenModelFile {
        let (directory, name) = try root.parent(of: file.path)
        let opened = try directory.file(name, flags: O_RDONLY, following: true)
        guard FileIdentity(try opened.status()) == file.identity else { throw Self.changed(file) }
        return opened
    }

    /// Checks after reading that neither the open file nor its name has changed.
    package func checkUnchanged(_ file: File, _ opened: OpenModelFile) throws(HoldfastError) {
        guard FileIdentity(try opened.status()) == file.identity else { throw Self.changed(file) }
        let (directory, name) = try root.parent(of: file.path)
        guard let status = try directory.status(name, following: true) else {
            throw HoldfastError(
                .notFound, "'\(file.path)' vanished while it was pushed. Push again when no program writes to it.",
                details: ["file": file.path])
        }
        guard FileIdentity(status) == file.identity else { throw Self.changed(file) }
    }

    /// The error of a file that is not the one that was planned.
    package static func changed(_ file: File) -> HoldfastError {
        HoldfastError(
            .preconditionFailed, "'\(file.path)' changed while it was pushed. Push again when no program writes to it.",
            details: ["file": file.path])
    }

    private mutating func walk(_ directory: DirectoryHandle, prefix: String, depth: Int) throws(HoldfastError) {
        guard depth < 64 else {
            throw HoldfastError(.invalidArgument, "'\(directory.path)' lies more than 64 directories deep. Move it up.")
        }
        for name in try directory.names() where name != ModelPath.recordName {
            guard name != ModelPath.stagingName else {
                throw HoldfastError(
                    .invalidArgument,
                    "'\(directory.path)' holds an unfinished pull. Finish that pull, or remove '\(name)' from it.")
            }
            guard let status = try directory.status(name) else { continue }
            if DirectoryHandle.isDirectory(status) {
                try walk(try directory.directory(name), prefix: "\(prefix)\(name)/", depth: depth + 1)
            } else {
                try add(name, in: directory, prefix: prefix)
            }
        }
    }

    private mutating func add(
        _ name: String, in directory: DirectoryHandle, prefix: String = ""
    ) throws(HoldfastError) {
        let path = prefix + name
        if let fault = ModelPath.fault(in: path) {
            throw HoldfastError(
                .invalidArgument, "The file name '\(path)' \(fault). Rename the file.", details: ["file": path])
        }
        // Looked at before it is opened, because opening a device can have effects.
        guard let status = try directory.status(name, following: true) else {
            throw HoldfastError(
                .invalidArgument,
                "'\(path)' is a symbolic link to a file that does not exist. Repair or remove the link.",
                details: ["file": path])
        }
        guard DirectoryHandle.isFile(status) else {
            let fault =
                DirectoryHandle.isDirectory(status)
                ? "is a symbolic link to a directory, and a push follows only links to files. Copy the directory there."
                : "is neither a file nor a directory. Remove it from the model."
            throw HoldfastError(.invalidArgument, "'\(path)' \(fault)", details: ["file": path])
        }
        let opened = try directory.file(name, flags: O_RDONLY, following: true)
        guard files.count < ModelLimits.filesMax else {
            throw HoldfastError(.invalidArgument, "The model has more than \(ModelLimits.filesMax) files. Split it.")
        }
        let identity = FileIdentity(status)
        files.append(try Self.file(opened, path, identity))
        totalBytes += identity.bytes
    }

    private static func file(_ opened: OpenModelFile, _ path: String, _ identity: FileIdentity) throws(HoldfastError)
        -> File
    {
        let table = try TensorTable(path: path, fileBytes: identity.bytes, from: opened.read(count:at:))
        return File(
            path: path, identity: identity, kind: table.kind, tensors: table.tensors, notes: table.notes,
            chunks: table.cuts())
    }
}
