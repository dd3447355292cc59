import NIOCore
import ReplicaCore
import Storage
import Testing

@testable import ChunkReplication
@testable import HoldfastBase

@Suite struct FreshChunksTests {
    private let chunks = (0..<40).map { ByteBuffer(integer: $0) }.map { (id: SHA256.digest(of: $0), bytes: $0) }

    @Test func `a push waits only for the quickest member`() async throws {
        let fresh = FreshChunks(life: .seconds(3_600))
        for (id, bytes) in chunks {
            try await fresh.keep(id, bytes, readers: 2)
            #expect(fresh.take(id) == bytes)
        }
        #expect(chunks.compactMap { fresh.take($0.id) } == chunks.suffix(FreshChunks.readMax).map(\.bytes))
        #expect(chunks.allSatisfy { fresh.take($0.id) == nil })
    }

    @Test func `a push does without memory that no member reads`() async throws {
        let (fresh, now) = (FreshChunks(life: .milliseconds(1)), NIODeadline.now())
        #expect((0..<6).map { _ in fresh.wants(4 << 20, now: now) } == [false, false, false, false, true, true])
        for (id, bytes) in chunks { try await fresh.keep(id, bytes, readers: 2) }
        #expect(!fresh.wants(4 << 20, now: now))
        #expect(fresh.take(chunks[0].id) == nil)
    }
}
