internal import Glibc
internal import HoldfastBase
internal import NIOCore
internal import Primitives
internal import ReplicaCore
internal import Storage

/// The temporary files of one pull. Other pulls may work in the same directory, because locks can be missing or can
/// hold only on one machine.
///
/// Invariants:
/// 1. Only this pull makes a name with its token, and only once. So a file that it has filled is whole while it has
///    that name. If another pull takes or removes the file, this pull fails.
/// 2. A name includes the file's hash, and keeps it. So all pulls that ever write to a file write the same bytes.
struct Staging: Sendable {
    let directory: DirectoryHandle
    private let token = String(UInt64.random(in: 0...UInt64.max), radix: 16)

    /// Takes over what other pulls have fetched of `files`. With `tidying`, it removes their other files. Blocks on the
    /// disk.
    init(in root: DirectoryHandle, for files: [Manifest.File], tidying: Bool) throws(HoldfastError) {
        directory = try Self.undisturbed(root.path) { () throws(HoldfastError) in
            try root.directory(ModelPath.stagingName, creating: true)
        }
        var stems = Set(files.map(Self.stem))
        for name in try directory.names() where Digest(hex: String(name.prefix(64))) != nil {
            if let stem = stems.remove(String(name.prefix { $0 != "." })) {
                do throws(HoldfastError) {
                    try directory.move(name, to: "\(stem).\(token)", in: directory, replacing: true)
                } catch {
                    guard error.code == .notFound else { throw error }
                }
            } else if tidying {
                try directory.unlink(name)
            }
        }
    }

    /// Throws unless the disk has room for what is still missing of `files`. The error names `place`. Blocks on the disk.
    func requireRoom(for files: [Manifest.File], in place: String) throws(HoldfastError) {
        var disk = statvfs()
        // Some file systems tell no size. A write then reports the full disk.
        guard fstatvfs(directory.descriptor, &disk) == 0, disk.f_blocks > 0 else { return }
        var needed: UInt64 = 0
        for file in files {
            let blocks = try directory.status(name(of: file))?.st_blocks ?? 0
            needed += file.bytes - min(file.bytes, UInt64(blocks) * 512)
        }
        let free = UInt64(disk.f_bavail) * UInt64(disk.f_frsize)
        guard needed > free else { return }
        throw HoldfastError(
            .resourceExhausted,
            "The disk of '\(place)' is too full: the version needs \(ByteSize.text(needed)) "
                + "more, and \(ByteSize.roundedDown(free)) are free. Make room.", details: ["file": place])
    }

    /// The name of a temporary file.
    func name(of file: Manifest.File) -> String { "\(Self.stem(of: file)).\(token)" }

    /// The name under which this pull writes its record.
    var recordName: String { "\(Self.prefix(of: ModelPath.recordName)).\(token)" }

    /// Opens a temporary file. Blocks on the disk.
    func open(_ name: String, flags: Int32) throws(HoldfastError) -> OpenModelFile {
        try Self.undisturbed(directory.path) { () throws(HoldfastError) in try directory.file(name, flags: flags) }
    }

    /// Fsyncs a temporary file, and returns its status. Blocks on the disk.
    func sync(_ file: Manifest.File) throws(HoldfastError) -> stat {
        let opened = try open(name(of: file), flags: O_RDONLY)
        try removingAfterFailure(name(of: file)) { () throws(HoldfastError) in try opened.sync() }
        return try opened.status()
    }

    /// Removes a temporary file if its fsync or a read fails, so that no later pull trusts it. Blocks on the disk.
    func removingAfterFailure<Value>(_ name: String, _ work: () throws(HoldfastError) -> Value) throws(HoldfastError)
        -> Value
    {
        do throws(HoldfastError) {
            return try work()
        } catch {
            try? directory.unlink(name)  // The first error names the cause.
            throw error
        }
    }

    /// Moves a temporary file to its place. Blocks on the disk.
    func move(_ name: String, to place: String, in target: DirectoryHandle, replacing: Bool) throws(HoldfastError) {
        do throws(HoldfastError) {
            try directory.move(name, to: place, in: target, replacing: replacing)
        } catch {
            var error = error.code == .notFound ? Self.disturbed("\(target.path)/\(place)") : error
            if error.code == .alreadyExists {
                error.message += " Another pull or program has just made it, or the file system ignores letter case."
            }
            throw error
        }
    }

    /// How the temporary names of a path begin.
    static func prefix(of path: String) -> String { SHA256.digest(of: ByteBuffer(string: path)).hex }

    /// The error of a pull that was not alone.
    static func disturbed(_ path: String) -> HoldfastError {
        HoldfastError(
            .preconditionFailed,
            "Another pull or program changed '\(path)' during this pull. Pull again when it has ended. If the file "
                + "system has no locks that hold across machines, let only one machine pull into a directory.",
            details: ["file": path])
    }

    /// Another pull that ends removes the temporary files and their directory.
    private static func undisturbed<Value>(_ path: String, _ work: () throws(HoldfastError) -> Value)
        throws(HoldfastError) -> Value
    {
        do throws(HoldfastError) {
            return try work()
        } catch {
            throw error.code == .notFound ? disturbed(path) : error
        }
    }

    /// Half of the hash, because some file systems allow only 143 bytes in a name.
    private static func stem(of file: Manifest.File) -> String {
        "\(prefix(of: file.path))-\(file.sha256.hex.prefix(32))"
    }
}
