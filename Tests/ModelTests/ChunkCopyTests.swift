import NIOCore
import ReplicaCore
import Storage
import Synchronization
import Testing

@testable import HoldfastBase
@testable import ModelFiles

@Suite(.timeLimit(.minutes(1))) struct ChunkCopyTests {
    private static func bytes(_ number: Int) -> ByteBuffer { ByteBuffer(string: "chunk \(number)") }

    /// A copy of numbered chunks that reads the right bytes and writes nothing.
    private var plain: ChunkCopy<Int> {
        ChunkCopy(
            window: TransferWindow(chunks: 3...3), id: { SHA256.digest(of: Self.bytes($0)) }, read: { Self.bytes($0) },
            write: { _, _ in })
    }

    @Test func wrongBytesAreReadOnceMoreAndNeverWritten() async throws {
        let reads = Mutex([0, 0, 0])
        let written = Mutex<[Int: ByteBuffer]>([:])
        let failures = Mutex<[Int: HoldfastError.Code]>([:])
        var copy = plain
        // Chunk n is wrong the first n times.
        copy.read = { number in
            reads.withLock { reads in
                reads[number] += 1
                return Self.bytes(reads[number] > number ? number : -1)
            }
        }
        copy.write = { number, bytes in written.withLock { $0[number] = bytes } }
        copy.failed = { number, error in failures.withLock { $0[number] = error.code } }
        try await copy.copy(0..<3)
        #expect(reads.withLock { $0 } == [1, 2, 2])
        #expect(written.withLock { $0 } == [0: Self.bytes(0), 1: Self.bytes(1)])
        #expect(failures.withLock { $0 } == [2: .corrupted])
    }

    @Test func theWindowIsFilledAndNeverPassed() async throws {
        let count = Mutex((now: 0, peak: 0))
        let isFull = ChunkQueue<Int>()
        var copy = plain
        copy.read = { number in
            count.withLock {
                $0 = ($0.now + 1, max($0.peak, $0.now + 1))
                if $0.now == 3 { isFull.finish() }
            }
            return Self.bytes(number)
        }
        copy.write = { (_, _) throws(HoldfastError) in
            _ = try await isFull.next()
            count.withLock { $0.now -= 1 }
        }
        try await copy.copy(0..<100)
        #expect(count.withLock { $0 } == (0, 3))
    }

    @Test(arguments: [3, 100]) func aFailedCopyHasEndedAllItsWork(chunks: Int) async throws {
        let ended = Mutex(0)
        let (begun, never) = (ChunkQueue<Int>(), ChunkQueue<Int>())
        var copy = plain
        copy.write = { (number, _) throws(HoldfastError) in
            if number == 0 {
                for _ in 0..<2 { _ = try await begun.next() }
                throw HoldfastError(.resourceExhausted, "The disk is full.")
            }
            begun.push(number)
            _ = try? await never.next()
            await WorkThreads.models.compute { ended.withLock { $0 += 1 } }
        }
        let error = await #expect(throws: HoldfastError.self) { try await copy.copy(0..<chunks) }
        #expect(error?.code == .resourceExhausted)
        #expect(ended.withLock { $0 } == 2)
    }
}
