internal import Glibc
package import HoldfastBase
package import NIOCore
package import ReplicaCore
internal import Storage
internal import Synchronization

/// The threads on which backups hash, encrypt and wait for disks.
package struct BackupThreads: Sendable {
    /// For somebody who waits for a restore. They live as long as the process.
    package static let normal = BackupThreads()

    /// New threads for one repository of a node, so that a mount that hangs holds up no other one. Puts come first: the
    /// kernel gives these threads a tenth of a busy processor, and a lower priority at the disk.
    ///
    /// - Parameter revision: the node's newest revision. While it rises, only one of the threads works at a time.
    package static func gentle(beside revision: @escaping @Sendable () -> UInt64) async -> BackupThreads {
        await withCheckedContinuation { continuation in
            // On Linux the priority belongs to a thread, and the threads that it starts inherit it.
            LaneThread.start("hf-backup") {
                _ = nice(10)
                continuation.resume(returning: BackupThreads(writes: Writes(revision)))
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

    package let work = WorkThreads(count: BackupLimits.window)
    private(set) var writes: Writes?

    /// Runs work that keeps a processor or a disk busy. Beside the node's writes, it waits until no other such work runs.
    func givingWay<Value, Failure>(_ body: () async throws(Failure) -> Value) async throws(Failure) -> Value {
        // Work that is cancelled does not wait.
        guard let writes, writes.areUnderWay, (try? await writes.turn.take(1)) != nil else { return try await body() }
        defer { writes.turn.give(1) }
        return try await body()
    }

    /// Runs blocking work to its end, also if the task is cancelled.
    package func compute<Value: Sendable>(_ body: @escaping @Sendable () -> Value) async -> Value {
        await givingWay { await work.compute(body) }
    }

    /// The same for work that may fail in the words of any layer.
    package func run<Value: Sendable>(_ body: @escaping @Sendable () throws -> Value) async throws(HoldfastError)
        -> Value
    {
        try await compute { Result(catching: body).mapError(HoldfastError.init(ofBackup:)) }.get()
    }

    @Sendable package func hash(_ bytes: ByteBuffer) async -> Digest { await compute { SHA256.digest(of: bytes) } }
}

extension HoldfastError {
    /// An error of a store, a disk or the rows.
    package init(ofBackup error: any Error) {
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
    package var isDamage: Bool { code == .corrupted || code == .notFound }
}
