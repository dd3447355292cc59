internal import Glibc
package import HoldfastBase

/// What the chunk plane of a node is told at its start.
package struct ChunkOptions: Sendable {
    /// How long an upload may be idle before it expires.
    package var uploadIdleMilliseconds: UInt64 = 24 * 3_600_000
    /// How often the node looks for chunks that nothing names, and for idle uploads.
    package var sweepMilliseconds: UInt64 = 60_000
    /// How often the node checks that the files of all published chunks are there.
    package var lookMilliseconds = ChunkLimits.lookMilliseconds
    /// Threads that pack, write and fsync.
    package var writerThreads = 3
    /// Threads that read rows and files.
    package var readerThreads = 2
    /// How long an announcement of chunks waits for the rows that name them; then a publish finds what it told of.
    package var announcementMilliseconds: Int64 = 1_000
    /// Why a chunk of so many bytes is not taken because the disk is full; nil if there is room. Asked on a writer thread; may block.
    package let roomRefusal: @Sendable (Int) -> HoldfastError?
    /// Whether the disk is full: then it is swept often.
    package let isFull: @Sendable () -> Bool
    /// Brings `roomRefusal` and `isFull` up to date. Blocks.
    package var lookAtDisk: @Sendable () -> Void = {}
    /// The form that the files of chunks are to have. While it is nil, new files are raw, and none is converted.
    package var form: @Sendable () -> ChunkForm? = { .raw }
    /// True if this process may map chunks. Every new chunk then goes through the page cache.
    package var hasLocalReaders = true
    /// Reads the bucket, if the cluster has one.
    package var bucket: (any BucketPlane)?
    /// The most bytes of chunks that the disk keeps if there is a bucket; nil for no limit.
    package var cacheBytes: Int?
    /// The bytes that chunks may still take on the disk, as `lookAtDisk` last saw.
    package var roomBytes: @Sendable () -> UInt64 = { .max }
    /// Whether the other voters that have room are a quorum. Asks them.
    package var othersHaveRoom: @Sendable () async -> Bool = { false }
    /// Milliseconds of a clock that nobody sets: how long an upload was idle does not depend on the time of day.
    package var uptime: @Sendable () -> UInt64 = {
        var time = timespec()
        clock_gettime(CLOCK_MONOTONIC, &time)
        return UInt64(time.tv_sec) * 1_000 + UInt64(time.tv_nsec) / 1_000_000
    }

    package init(roomRefusal: @escaping @Sendable (Int) -> HoldfastError?, isFull: @escaping @Sendable () -> Bool) {
        self.roomRefusal = roomRefusal
        self.isFull = isFull
    }
}
