import Foundation
import NIOCore
import ObjectStores
import ReplicaCore
import Storage
import Synchronization
import TestSupport

@testable import BackupFormat
@testable import HoldfastBase

extension SeededRandom {
    mutating func below(_ bound: Int) -> Int { Int(next() % UInt64(bound)) }
}

/// `HOLDFAST_BACKUP_ORDERS=all` tries the large models and 30 times as many orders. That takes minutes.
let triesAllOrders = ProcessInfo.processInfo.environment["HOLDFAST_BACKUP_ORDERS"] == "all"

/// Calls `body` with a new directory, and removes the directory afterwards.
func withScratch(_ body: (String) async throws -> Void) async throws {
    let scratch = try ScratchDirectory()
    defer { withExtendedLifetime(scratch) {} }
    try await body(scratch.path)
}

/// Objects in memory. Every request is answered at once.
final class MemoryStore: ObjectStore {
    let objects: Mutex<[String: ByteBuffer]>

    init(_ objects: [String: ByteBuffer] = [:]) { self.objects = Mutex(objects) }

    var all: [String: ByteBuffer] { objects.withLock { $0 } }

    func list(_ prefix: String) -> [StoredObject] {
        all.filter { $0.key.utf8.starts(with: prefix.utf8) }
            .map { StoredObject(name: $0, bytes: UInt64($1.readableBytes)) }.sorted { $0.name < $1.name }
    }

    func get(_ name: String, bytesMax: Int) -> ByteBuffer? { objects.withLock { $0[name] } }

    func put(_ name: String, _ bytes: ByteBuffer, replacing: Bool) { objects.withLock { $0[name] = bytes } }

    func delete(_ names: [String]) { objects.withLock { for name in names { $0[name] = nil } } }

    func close() {}

    /// The names of all objects that a backup leads to, found without its claim; nil if one of them is missing.
    func objects(of id: String) throws -> Set<String>? {
        let all = all
        var stored: [String: ByteBuffer] = [:]
        for (name, bytes) in all { if let copy = StoredCopy(name, bytes: 0) { stored[copy.name] = bytes } }
        guard let sealed = all["backups/" + id] else { return nil }
        let body = ByteBuffer(bytes: sealed.readableBytesView.dropLast(66))
        let table = try Vault.decode(BackupManifest.self, from: body).contents.name
        guard let bytes = stored[table] else { return nil }
        let contents = try Vault.decode(BackupContents.self, from: bytes)
        var names = [table] + contents.program.map(\.name)
        for list in contents.versions.compactMap(\.list) {
            guard let bytes = stored[list.name] else { return nil }
            names += [list.name] + (try ObjectReference.references(in: bytes).map(\.name))
        }
        return names.allSatisfy { stored[$0] != nil } ? Set(names) : nil
    }
}

extension Repository {
    /// A repository without encryption, so that a test can read what lies in the store.
    convenience init(on store: any ObjectStore) {
        self.init(Vault(store, key: nil, threads: .normal), id: Identifier(1, 1), isPacked: false)
    }
}

/// Chunks whose bytes are short words.
struct WordSource: ChunkSource {
    var words: [String] = []

    static func id(_ word: String) -> ChunkID { SHA256.digest(of: Array(word.utf8)) }

    func readChunk(_ id: ChunkID) throws(HoldfastError) -> ByteBuffer {
        guard let word = words.first(where: { Self.id($0) == id }) else {
            throw HoldfastError(.notFound, "No member has the chunk.", details: ["chunk": id.hex])
        }
        return ByteBuffer(string: word)
    }

    func localFile(of id: ChunkID) -> String? { nil }

    func source(for model: ModelVersion) -> any ChunkSource { self }
}

extension BackupDraft {
    private static let empty = Result<BackupDraft, any Error> {
        let path = NSTemporaryDirectory() + "/holdfast-backup-tests-" + Repository.newRun()
        defer { try? FileManager.default.removeItem(atPath: path) }
        let rows = try RowStore(path: path)
        var batch = WriteBatch()
        Applier.format(members: Members(voters: [1]), into: &batch)
        try NewLineage.begin(Lineage(1, 1), member: 1, leaps: false, rows: rows, into: &batch)
        try rows.write(batch)
        return try BackupDraft(
            SnapshotManifest(cluster: "demo", head: try SnapshotHead(loading: rows), files: []), rows: rows,
            path: \.name, time: 1, options: BackupOptions(), source: WordSource(), threads: .normal)
    }

    /// A draft whose chunks are these words.
    ///
    /// - Parameters:
    ///   - author: drafts of different authors have different tables of contents.
    ///   - withLists: makes a version of each word. Otherwise the claim names the chunks directly.
    static func of(_ words: [String], by author: String = "", withLists: Bool = false) throws -> BackupDraft {
        var draft = try empty.get()
        (draft.source, draft.nodes) = (WordSource(words: words), [author: [:]])
        for (place, id) in words.map(WordSource.id).enumerated() {
            guard withLists else {
                draft.program.append(id)
                continue
            }
            let version = BackupContents.Version(
                name: words[place], version: "1", aliases: [], notes: VersionNotes(), deleted: false, root: id,
                upload: UInt64(place), bytes: 1, files: 1, chunks: 1)
            draft.versions.append((version, [id]))
        }
        return draft
    }
}
