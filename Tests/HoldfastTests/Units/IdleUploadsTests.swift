import ReplicaCore
import Testing

@testable import ChunkReplication
@testable import Holdfast
@testable import HoldfastBase

@Suite struct IdleUploadsTests {
    private static let day: UInt64 = 24 * 3_600_000

    private func uploads(_ stamps: some Sequence<Int>) -> [UploadInfo] {
        stamps.map { stamp in
            UploadInfo(
                id: UploadID(1, UInt64(stamp)), number: UInt64(stamp), name: "m", version: nil, begun: UInt64(stamp),
                lastActive: UInt64(stamp), count: 0, prefix: 0)
        }
    }

    @Test func `interrupted pushes give way to new ones, the oldest first, and never one that is at work`() {
        let idle = IdleUploads()
        let most = ChunkLimits.uploadsUncrowdedMax
        let open = uploads(1...(most + 100))
        #expect(idle.look(at: open, now: 0, idleMilliseconds: Self.day) == nil)
        #expect(idle.look(at: open, now: ChunkLimits.crowdedIdleMilliseconds - 1, idleMilliseconds: Self.day) == nil)
        // Exactly as many uploads expire as there are too many.
        #expect(idle.look(at: open, now: ChunkLimits.crowdedIdleMilliseconds, idleMilliseconds: Self.day) == 101)
        // An upload that is in use protects the uploads after it.
        var used = open
        used[49].count = 1
        #expect(idle.look(at: used, now: ChunkLimits.crowdedIdleMilliseconds, idleMilliseconds: Self.day) == 50)
    }

    @Test func `while there are places an interrupted push may go on until its time is over`() {
        let idle = IdleUploads()
        let open = uploads(1...ChunkLimits.uploadsUncrowdedMax)
        #expect(idle.look(at: open, now: 0, idleMilliseconds: Self.day) == nil)
        #expect(idle.look(at: open, now: Self.day - 1, idleMilliseconds: Self.day) == nil)
        #expect(idle.look(at: open, now: Self.day, idleMilliseconds: Self.day) == UInt64(open.count) + 1)
    }
}
