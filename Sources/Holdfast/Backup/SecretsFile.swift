internal import NIOCore
internal import ObjectStores
internal import ReplicaCore
internal import Storage
internal import Synchronization

/// The keys and credentials of a cluster's repositories and of its bucket, in one file of mode 0600.
///
/// Invariants:
/// 1. No damaged or wrong key is given out. A key has a checksum, and a new ID has a hash of its key.
/// 2. A key that was given out stays known until `change` or a sound entry in the file replaces it.
final class SecretsFile: Sendable {
    private let path: String
    /// Take this lock only on `BackupThreads`, because its holder waits for the disk.
    private let known = Mutex<[String: BackupLocation]>([:])

    /// The upper 32 bits of an ID that has a hash of its key. The IDs of release 0.2.0 are all random.
    private static let hashedMark: UInt64 = 0x6b65_7931

    init(path: String) { self.path = path }

    /// A new ID for an entry with this key.
    static func newID(for key: String?) -> Identifier {
        let high = hashedMark << 32 | .random(in: 0..<1 << 32)
        return Identifier(high, hash(of: key, high))
    }

    /// Whether a key is undamaged, and may be the one of this ID.
    static func fits(_ key: String?, _ id: Identifier) -> Bool {
        if let key, (try? AgeKey(parsing: key)) == nil { return false }
        return id.high >> 32 != hashedMark || id.low == hash(of: key, id.high)
    }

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
                return Self.merged(known, with: stored).allSatisfy { stored[$0] != nil && stored[$0]?.key == $1.key }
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

    /// A sound entry of the file decides, so that a person can correct it. Keeps (2).
    private static func merged(_ known: [String: BackupLocation], with stored: [String: BackupLocation])
        -> [String: BackupLocation]
    {
        let lacking = known.filter { id, own in
            stored[id].map { !isSound((id, $0)) || $0.key == nil && own.key != nil } ?? true
        }
        return stored.merging(lacking) { $1 }
    }

    private static func isSound(_ entry: (key: String, value: BackupLocation)) -> Bool {
        Identifier(hex: entry.key).map { fits(entry.value.key, $0) } ?? false
    }

    private static func hash(of key: String?, _ high: UInt64) -> UInt64 {
        let text = key.flatMap { try? AgeKey(parsing: $0).text } ?? ""
        return SHA256.digest(of: Array("\(high) \(text)".utf8)).word0
    }
}
