internal import Glibc
internal import ReplicaCore

/// Looks at the directory of a repository as this node sees it. Every function may block.
struct BackupDirectory: Sendable {
    let path: String

    /// Throws if backups there would be lost with the node's data, or with its next stop.
    func requireLasting(beside data: String) throws(HoldfastError) {
        let place = Self.resolved(path) + "/"
        guard !place.hasPrefix(Self.resolved(data) + "/") else {
            throw HoldfastError(
                .invalidArgument, "\(path) lies inside the node's own directory. Choose a place on another disk.")
        }
        guard !Self.isPrivate(place, mounts: Self.mounts()) else {
            throw HoldfastError(
                .invalidArgument,
                "systemd erases \(path) when the node stops, because of PrivateTmp. Choose a place on another disk.")
        }
    }

    func sharesDisk(with data: String) -> Bool {
        var (ofData, ofBackups) = (stat(), stat())
        return stat(data, &ofData) == 0 && stat(path, &ofBackups) == 0 && ofData.st_dev == ofBackups.st_dev
    }

    /// Whether the innermost mount above a place is one that systemd has made for this service alone.
    ///
    /// - Parameter mounts: the lines of `/proc/self/mountinfo`. Their fourth word is the source, and the fifth the place.
    static func isPrivate(_ place: String, mounts: [String]) -> Bool {
        let above = mounts.map { $0.split(separator: " ") }.filter { $0.count > 4 && place.hasPrefix($0[4] + "/") }
        return above.reversed().max { $0[4].count < $1[4].count }?[3].contains("/systemd-private-") ?? false
    }

    /// Empty without `/proc`, and then there is no systemd either.
    private static func mounts() -> [String] {
        guard let file = fopen("/proc/self/mountinfo", "re") else { return [] }
        var (line, capacity, lines): (UnsafeMutablePointer<CChar>?, Int, [String]) = (nil, 0, [])
        while getline(&line, &capacity, file) > 0, let line { lines.append(String(cString: line)) }
        free(line)
        fclose(file)
        return lines
    }

    private static func resolved(_ path: String) -> String {
        guard let real = realpath(path, nil) else {
            let slash = path.lastIndex(of: "/") ?? path.startIndex
            return slash == path.startIndex ? path : resolved(String(path[..<slash])) + path[slash...]
        }
        defer { free(real) }
        return String(cString: real)
    }
}
