internal import Glibc
internal import HoldfastBase

/// What stands at a path of a directory that is pulled into.
enum StandingFile: Sendable, Equatable {
    /// Nothing.
    case absent
    /// A plain file.
    case file(FileIdentity)
    /// A directory.
    case directory
    /// The path, or this beginning of it, is a symbolic link.
    case link(at: String)
    /// The path is a pipe or a device, or this beginning of it is not a directory.
    case other(at: String)

    /// Looks without following links. Blocks on the disk.
    init(_ path: String, below root: DirectoryHandle) throws(HoldfastError) {
        var directory = root
        let parts = ModelPath.parts(of: path)
        for (index, part) in parts.enumerated() {
            guard let status = try directory.status(part) else {
                self = .absent
                return
            }
            guard DirectoryHandle.isDirectory(status) else {
                let place = parts[...index].joined(separator: "/")
                if DirectoryHandle.isFile(status), index == parts.count - 1 {
                    self = .file(FileIdentity(status))
                } else {
                    self = DirectoryHandle.isLink(status) ? .link(at: place) : .other(at: place)
                }
                return
            }
            directory = try directory.directory(part)
        }
        self = .directory
    }

    /// The refusal of something that no pull removes, not even with force.
    static func inTheWay(_ path: String) -> HoldfastError {
        HoldfastError(
            .alreadyExists, "'\(path)' is in the way. Move it away, or pull into another directory.",
            details: ["file": path])
    }
}
