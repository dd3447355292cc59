import NIOCore
import ReplicaCore
import Synchronization
import Testing

@testable import BackupFormat
@testable import HoldfastBase
@testable import ObjectStores

/// Small limits stand for those of millions of objects.
@Suite struct LargeRepositoryTests {
    /// Lists at most 20 names at once, and notes every put.
    private final class NarrowStore: ObjectStore {
        let memory = MemoryStore()
        let puts = Mutex<[(name: String, bytes: Int)]>([])

        func list(_ prefix: String) throws(Refusal) -> [StoredObject] {
            let all = memory.list(prefix)
            guard all.count <= 20 else { throw .tooManyObjects(in: "memory") }
            return all
        }

        func get(_ name: String, bytesMax: Int) -> ByteBuffer? { memory.get(name, bytesMax: bytesMax) }

        func put(_ name: String, _ bytes: ByteBuffer, replacing: Bool) {
            puts.withLock { $0.append((name, bytes.readableBytes)) }
            memory.put(name, bytes, replacing: replacing)
        }

        func delete(_ names: [String]) { memory.delete(names) }
        func close() {}
    }

    @Test(arguments: [BackupKind.incremental, .full])
    func `a backup beyond one listing and one claim is whole, sends nothing twice, and is swept`(kind: BackupKind)
        async throws
    {
        let (store, words) = (NarrowStore(), (0..<60).map { "word \($0)" })
        let repository = Repository(on: store)
        var draft = try BackupDraft.of(words, withLists: true)
        draft.claimedMax = 10
        let id = try await repository.backUp(draft, kind: kind).id
        let puts = store.puts.withLock { $0 }
        #expect(puts.count { $0.name.hasPrefix("needs/") } == 12)
        for word in words { #expect(puts.count { $0.name.contains(WordSource.id(word).hex.prefix(32)) } == 1) }
        #expect(try await repository.listed() == [id])
        #expect(store.memory.list("needs/").count == 1)

        try await repository.sweep { _ in true }
        #expect(try store.memory.objects(of: id)?.count == 121)
        #expect(store.memory.list("objects/").count == 121)
        try await repository.forget([id])
        try await repository.sweep { _ in true }
        #expect(store.memory.list("objects/").isEmpty)
    }

    @Test func `an inventory gives back every name as it was listed`() throws {
        let (content, run) = ("objects/00" + String(repeating: "ab", count: 15), "-0123456789abcdef")
        let tails = [
            run + ".9.7", run + ".10.7", run + ".01.7", run + ".0.8", run + ".99999999999.7", run.uppercased() + ".0.7",
            "-run.0.7",
        ]
        let names = tails.map { content + $0 } + ["objects/" + String(repeating: "f", count: 32) + run + ".0.7"]
        let copies = try names.sorted().map { try #require(StoredCopy($0, bytes: 7)) }
        var inventory = Inventory()
        for copy in copies.reversed() { inventory.add(copy) }
        inventory.sort()
        #expect(Array(inventory.all) == copies)
        #expect(Set(inventory.copies(like: content + "-")) == Set(copies.dropLast()))
    }

    @Test func `the parts of a bucket of chunks list each object once`() async throws {
        let bucket = ChunkBucket(Vault(MemoryStore(), key: AgeKey(), threads: .normal))
        var objects: [BucketObject] = []
        for word in (0..<40).map({ "word \($0)" }) {
            objects.append(BucketObject(chunk: WordSource.id(word), generation: 1 << 32, random: UInt64(objects.count)))
            _ = try await bucket.store(ByteBuffer(string: word), as: objects[objects.count - 1])
        }
        for (part, own) in Dictionary(grouping: objects, by: { BucketPart(of: $0.chunk) }) {
            #expect(try await bucket.list(part).map(\.random).sorted() == own.map(\.random))
        }
        #expect(try await bucket.list(nil).map(\.name) == objects.map { bucket.name(of: $0) }.sorted())
    }
}
