import Synchronization
import Testing

@testable import ChunkReplication
@testable import Holdfast

extension ClusterTests {
    @Suite struct LocalReaders {
        @Test(arguments: [true, false])
        func `a member bypasses the page cache only while no process on its machine may map chunks`(
            isEmbedded: Bool
        ) async throws {
            try await withCluster(1, configure: { $0.isEmbedded = isEmbedded }) { cluster in
                let keeper = try #require(try cluster.node(1).member).chunks.keeper
                _ = try await cluster.client().models()
                #expect(keeper.direct.withLock { $0 == nil } == isEmbedded)
                let guest = try await cluster.guest(of: 1)
                _ = try await guest.store.models()
                #expect(keeper.direct.withLock { $0 == nil })
                await guest.stop()
            }
        }
    }
}
