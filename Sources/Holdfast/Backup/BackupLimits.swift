internal import Glibc
internal import NIOCore
internal import NIOPosix
internal import Storage
internal import ReplicaCore
internal import Synchronization

/// Bounds of what backups hold and try, with the sums that led to them.
enum BackupLimits {
    /// Repositories of one cluster.
    static let repositoriesMax = 8
    /// Patterns of `exclude`. With 128 bytes each, they fit a request.
    static let patternsMax = 64
    /// Backups or proofs in one repository: a publish every 30 seconds, kept for two weeks, makes 40,000.
    static let documentsMax = 100_000
    /// A manifest, a proof or a mark. A proof names every backup in 20 bytes.
    static let smallBytesMax = 4 << 20
    /// A list, a claim or a record: 130 bytes for each of the two million chunks of the largest model.
    static let largeBytesMax = 512 << 20
    /// A stored chunk: encryption adds 16 bytes for each 64 KiB, and a header.
    static let chunkBytesMax = ModelLimits.chunkBytesMax + (16 << 10)
    /// What a node hands out of an object at a time. It is more than a chunk, so that a chunk needs one request.
    static let sliceBytes = ModelLimits.chunkBytesMax + (32 << 10)
    /// Entries in one piece of the archive, and pieces that are joined into one.
    static let pieceBytesMax = 2 << 20
    static let joinedBytesMax: UInt64 = 16 << 20
    /// Pieces are joined by the hour.
    static let joinedMilliseconds: UInt64 = 3_600_000
    /// Requests to a store that are under way at once.
    static let window = 8
    /// How long after a write a node's backups go on giving way.
    static let quietWait = TimeAmount.milliseconds(100)
    /// How often an object is sent, or read, before the store counts as failed.
    static let triesMax = 3
    /// How often a backup begins again because a sweep or a faulty store took something away.
    static let startsMax = 8
    /// After this time, a claim that nobody has finished counts as dead.
    static let claimMilliseconds: UInt64 = 7 * 86_400_000
    /// Jobs that callers have started on one node, and how long a job goes on that nobody asks for.
    static let jobsMax = 32
    static let abandonedWait = TimeAmount.seconds(5)
    /// How long the answer of a job is kept for a caller who lost it.
    static let finishedWait = TimeAmount.seconds(60)
    /// How long a node that stops waits for the end of its work on backups.
    static let stopWait = Duration.seconds(3)
    /// How long one question about a job waits for its end.
    static let pollWait = Duration.milliseconds(500)
    /// The longest pause after a scheduled job has failed, and between two readings of a repository.
    static let retryMillisecondsMax: UInt64 = 600_000
}

/// The threads on which backups hash, encrypt and wait for disks.
struct BackupThreads: Sendable {
    /// For somebody who waits for a restore. They live as long as the process.
    static let normal = BackupThreads(pool: started())

    /// New threads for one repository of a node, so that a mount that hangs holds up no other one. Puts come first: the
    /// kernel gives these threads a tenth of a busy processor, and a lower priority at the disk.
    ///
    /// - Parameter revision: the node's newest revision. While it rises, only one of the threads works at a time.
    static func gentle(beside revision: @escaping @Sendable () -> UInt64) async -> BackupThreads {
        await withCheckedContinuation { continuation in
            // On Linux the priority belongs to a thread, and the threads that it starts inherit it.
            LaneThread.start("hf-backup") {
                _ = nice(10)
                continuation.resume(returning: BackupThreads(pool: started(), writes: Writes(revision)))
            }
        }
    }

    /// Tells whether the node has taken a write a moment ago.
    final class Writes: Sendable {
        let turn = ByteBudget(bytes: 1)
        private let revision: @Sendable () -> UInt64
        private let last: Mutex<(revision: UInt64, seen: NIODeadline)>

        init(_ revision: @escaping @Sendable () -> UInt64) {
            self.revision = revision
            last = Mutex((revision(), .distantPast))
        }

        var areUnderWay: Bool {
            let (newest, now) = (revision(), NIODeadline.now())
            return last.withLock { last in
                if last.revision != newest { last = (newest, now) }
                return now < last.seen + BackupLimits.quietWait
            }
        }
    }

    let pool: NIOThreadPool
    private(set) var writes: Writes?

    /// Runs work that keeps a processor or a disk busy. Beside the node's writes, it waits until no other such work runs.
    func givingWay<Value, Failure>(_ body: () async throws(Failure) -> Value) async throws(Failure) -> Value {
        // Work that is cancelled does not wait.
        guard let writes, writes.areUnderWay, (try? await writes.turn.take(1)) != nil else { return try await body() }
        defer { writes.turn.give(1) }
        return try await body()
    }

    private static func started() -> NIOThreadPool {
        let pool = NIOThreadPool(numberOfThreads: BackupLimits.window)
        pool.start()
        return pool
    }

    /// Runs blocking work to its end, also if the task is cancelled.
    func compute<Value: Sendable>(_ body: @escaping @Sendable () -> Value) async -> Value {
        await givingWay {
            await withCheckedContinuation { continuation in pool.submit { _ in continuation.resume(returning: body()) }
            }
        }
    }

    /// The same for work that may fail in the words of any layer.
    func run<Value: Sendable>(_ body: @escaping @Sendable () throws -> Value) async throws(HoldfastError) -> Value {
        try await compute { Result(catching: body).mapError(HoldfastError.init(ofBackup:)) }.get()
    }

    @Sendable func hash(_ bytes: ByteBuffer) async -> Digest { await compute { SHA256.digest(of: bytes) } }
}

extension HoldfastError {
    /// An error of a store, a disk or the rows.
    init(ofBackup error: any Error) {
        switch error {
        case let error as ReplicaCore.Refusal: self.init(error)
        case let error as SnapshotError: self.init(error)
        case let error as ChunkError: self = ChunkFault.store(error)
        case let error as FileError: self.init(SnapshotError(any: error))
        case is DirectoryError, is RowStoreError: self.init(opening: error, at: "")
        case is RowError, is QueryError: self = ChunkFault.rows(error)
        default: self.init(wrapping: error)
        }
    }

    /// Whether a repository has lost or changed something, and not just failed to answer.
    var isDamage: Bool { code == .corrupted || code == .notFound }
}
