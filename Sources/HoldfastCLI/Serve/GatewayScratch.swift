internal import Foundation
internal import Logging

/// The private directory of one `holdfast gateway`.
///
/// The process locks it while it lives. So a directory without a lock is that of a gateway that was killed, and the
/// next gateway of the same user removes it.
struct GatewayScratch {
    private static let prefix = "holdfast-gateway-"

    let path: String
    private let logger: Logger

    /// Makes the directory in `TMPDIR`, or else in /var/tmp: /tmp often lies in memory, and uploads are large.
    init(logger: Logger) throws(Failure) {
        let named = ProcessInfo.processInfo.environment["TMPDIR", default: ""]
        let parent = !named.isEmpty ? named : access("/var/tmp", W_OK) == 0 ? "/var/tmp" : "/tmp"
        self.logger = logger
        path = "\(parent)/\(Self.prefix)\(UUID().uuidString)"
        // It gets its name only when it is locked, so that no other gateway takes it for a dead one's.
        let first = path + ".new"
        guard mkdir(first, 0o700) == 0, Self.lock(first) != nil, rename(first, path) == 0 else {
            let reason = String(cString: strerror(errno))
            rmdir(first)
            throw .file("The gateway cannot make its directory in \(parent): \(reason). Set TMPDIR to another place.")
        }
        // If this user may not list the parent, there is nothing that the gateway could clear.
        for name in (try? FileManager.default.contentsOfDirectory(atPath: parent)) ?? []
        where name.hasPrefix(Self.prefix) && UUID(uuidString: String(name.dropFirst(Self.prefix.count))) != nil {
            guard let descriptor = Self.lock("\(parent)/\(name)") else { continue }
            remove("\(parent)/\(name)")
            close(descriptor)
        }
    }

    /// Removes the directory with all that it holds.
    func remove() { remove(path) }

    private func remove(_ path: String) {
        do {
            try FileManager.default.removeItem(atPath: path)
        } catch {
            logger.warning(
                "The gateway could not remove a directory.", metadata: ["path": "\(path)", "error": "\(error)"])
        }
    }

    /// The descriptor that holds the lock; nil if the directory is in use, or is not this user's.
    private static func lock(_ path: String) -> Int32? {
        let descriptor = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)
        guard descriptor >= 0 else { return nil }
        var facts = stat()
        if fstat(descriptor, &facts) == 0, facts.st_uid == geteuid(), flock(descriptor, LOCK_EX | LOCK_NB) == 0 {
            return descriptor
        }
        close(descriptor)
        return nil
    }
}
