internal import Foundation

/// Another user's directory that holds no store yet. Root may make one there, as it does in the volume of a container.
/// But the store is then root's, and that user cannot open it.
struct ForeignDirectory {
    private let path: String
    private let owner: uid_t

    /// The directories of this kind that a command of root names.
    static func all(in arguments: [String]) -> [ForeignDirectory] {
        guard geteuid() == 0 else { return [] }
        let words = GlobalOptions.words(of: ["--data", "--local"], in: arguments).map {
            String($0.trimmingPrefix("--data=").trimmingPrefix("--local="))
        }
        let variable = ProcessInfo.processInfo.environment["HOLDFAST_LOCAL"].map { [$0] } ?? []
        return (words.isEmpty ? variable : words).map(TypedPath.expanded).compactMap { path in
            guard let owner = owner(of: path), owner != 0, Self.owner(of: path + "/identity") == nil else { return nil }
            return ForeignDirectory(path: path, owner: owner)
        }
    }

    /// Warns if the command has made a store there.
    func warnIfTaken() {
        guard Self.owner(of: path + "/identity") == 0 else { return }
        let name = getpwuid(owner).map { String(cString: $0.pointee.pw_name) } ?? String(owner)
        StandardError.text(
            "Warning: \(path) belongs to the user \(name), but only root can open the new store in it. To give it to "
                + "\(name):\n  chown -R \(name) \(Shell.word(path + "/"))")
    }

    private static func owner(of path: String) -> uid_t? {
        var facts = stat()
        return stat(path, &facts) == 0 ? facts.st_uid : nil
    }
}
