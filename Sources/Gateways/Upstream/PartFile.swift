internal import FoundationEssentials
internal import Glibc
internal import NIOCore
internal import Synchronization

/// What has arrived of one file of the upstream. It stays on disk after a failure, so that the next attempt goes on there.
///
/// Nothing is synced, so the next attempt hashes these bytes too. Two imports may share one, because each uses only the
/// bytes that it has hashed. The readers of a gateway read the file, so there it must have one writer.
final class PartFile: Sendable {
    private static let prefix = "fetch-"

    private let spool: SpoolFile
    private let directory: String
    let path: String
    private let fileBytes: UInt64
    /// Whether readers need it. Otherwise it is given up if the disk has little room.
    private let isNeeded: Bool
    private let isDropped = Atomic(false)

    /// Opens it, and removes those that nobody has gone on with for a day.
    ///
    /// - Parameter key: tells it from the others.
    init(_ key: String, of file: HubSnapshot.File, in directory: String, isNeeded: Bool) async throws {
        let name = Self.prefix + ByteBuffer(string: key).sha256
        path = "\(directory)/\(name)"
        (self.directory, fileBytes, self.isNeeded) = (directory, file.bytes, isNeeded)
        spool = try await offThePool {
            Self.removeAll(in: directory, olderThan: Limits.partFileSecondsMax)
            return try SpoolFile(in: directory, keptAs: name)
        }
    }

    /// How many bytes it has.
    func size() async throws -> UInt64 { try await offThePool { min(try self.spool.size(), self.fileBytes) } }

    /// The same for one that may be gone.
    static func size(at path: String) async throws -> UInt64 {
        try await offThePool {
            var facts = stat()
            return stat(path, &facts) == 0 ? UInt64(facts.st_size) : 0
        }
    }

    /// The first bytes of a range that was written.
    func piece(of range: Range<UInt64>) async throws -> ByteBuffer {
        try await offThePool { try self.spool.read(min(range.count, Limits.upstreamPieceBytes), at: range.lowerBound) }
    }

    /// Adds the next bytes. Throws a 507 if readers need them and the disk has no room.
    func append(_ piece: ByteBuffer, at offset: UInt64) async throws {
        guard !isDropped.load(ordering: .relaxed) else { return }
        try await offThePool { [self] in
            // The store may be on the same disk, and it needs the room more.
            let wanted = isNeeded ? fileBytes - offset : UInt64(Limits.importFetchesMax) * fileBytes * 2
            do {
                do {
                    try spool.require(free: wanted)
                } catch  where isNeeded {
                    Self.removeAll(in: directory, olderThan: Limits.partFileIdleSeconds)
                    try spool.require(free: wanted)
                }
                try spool.write(piece, at: offset)
            } catch  where !isNeeded {
                isDropped.store(true, ordering: .relaxed)
                remove()
                try spool.truncate(to: 0)
            }
        }
    }

    /// Takes its name away. Its bytes go when the last reader is done.
    func remove() { unlink(path) }

    private static func removeAll(in directory: String, olderThan seconds: Int) {
        // The directory is made with the first file.
        for name in (try? FileManager.default.contentsOfDirectory(atPath: directory)) ?? [] where name.hasPrefix(prefix)
        {
            var facts = stat()
            if lstat("\(directory)/\(name)", &facts) == 0, facts.st_mtim.tv_sec < time(nil) - seconds {
                unlink("\(directory)/\(name)")
            }
        }
    }
}
