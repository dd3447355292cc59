internal import NIOCore
internal import ObjectStores
internal import ReplicaCore
internal import Storage
internal import Synchronization

/// The keys and credentials of a cluster's repositories and of its bucket, in one file of mode 0600.
///
/// Invariants:
/// 1. No damaged key is given out. A key has a checksum.
/// 2. A key that was given out stays known until `change` removes it, whatever happens to the file.
final class SecretsFile: Sendable {
    private let path: String
    /// The lock is held while the file is read or written, so only `BackupThreads` take it.
    private let known = Mutex<[String: BackupLocation]>([:])

    init(path: String) { self.path = path }

    /// The sound entries, by the IDs that the settings name.
    func all() async throws(HoldfastError) -> [String: BackupLocation] {
        try await BackupThreads.normal.run { [self] in
            try known.withLock { known in
                known = Self.merged(known, with: try Self.read(path)).filter(Self.isSound)
                return known
            }
        }
    }

    /// Changes the file, durably. A damaged entry stays in it, because a person may still correct it.
    func change(_ body: @escaping @Sendable (inout [String: BackupLocation]) -> Void) async throws(HoldfastError) {
        try await BackupThreads.normal.run { [self] in
            try known.withLock { known in
                var all = known
                try PrivateFile.replace(path) {
                    all = Self.merged(all, with: try Self.read(path))
                    body(&all)
                    return Array(buffer: try JSONForm.encode(all))
                }
                known = all.filter(Self.isSound)
            }
        }
    }

    /// Writes the file again if it has lost a key, which the next restart would lose for good. Returns whether it had.
    func repair() async throws(HoldfastError) -> Bool {
        let isWhole = try await BackupThreads.normal.run { [self] in
            try known.withLock { known in
                let stored = known.isEmpty ? [:] : try Self.read(path)
                return known.allSatisfy { stored[$0] != nil && stored[$0]?.key == $1.key }
            }
        }
        if !isWhole { try await change { _ in } }
        return !isWhole
    }

    /// A damaged file counts as empty: the other members have the same. Blocks.
    static func read(_ path: String) throws -> [String: BackupLocation] {
        guard let bytes = try PrivateFile.read(path) else { return [:] }
        return (try? JSONForm.decode([String: BackupLocation].self, from: ByteBuffer(bytes: bytes))) ?? [:]
    }

    /// The file decides, so that a person can correct it. Only a known key counts for more. Keeps (2).
    private static func merged(_ known: [String: BackupLocation], with stored: [String: BackupLocation])
        -> [String: BackupLocation]
    {
        known.merging(stored) { known, stored in known.key == nil || known.key == stored.key ? stored : known }
    }

    private static func isSound(_ entry: (key: String, value: BackupLocation)) -> Bool {
        entry.value.key.map { (try? AgeKey(parsing: $0)) != nil } ?? true
    }
}
