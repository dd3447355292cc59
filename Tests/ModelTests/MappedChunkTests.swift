import ReplicaCore
import Storage
import TestSupport
import Testing

@testable import ModelFiles

@Suite struct MappedChunkTests {
    @Test func `a chunk leaves the cache only when nobody maps it`() throws {
        let scratch = try ScratchDirectory()
        defer { withExtendedLifetime(scratch) {} }
        let store = try ChunkStore(path: scratch.path + "/chunks", quarantine: scratch.path + "/quarantine")
        let bytes = [UInt8](repeating: 7, count: 10_000)
        let id = SHA256.digest(of: bytes)
        _ = try bytes.withUnsafeBytes { try store.write(id, $0) }
        do {
            let path = try #require(ChunkStore.file(of: id, in: store.path))
            let mapped = try #require(MappedBytes.files([(path, bytes.count)]))
            #expect(try !store.removeUnlessMapped(id) && store.contains(id))
            #expect(mapped.withBytes(from: 0, count: bytes.count) { Array($0) } == bytes)
        }
        #expect(try store.removeUnlessMapped(id) && !store.contains(id))
    }
}
