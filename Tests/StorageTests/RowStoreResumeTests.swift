import Foundation
import ReplicaCore
import TestSupport
import Testing

@testable import Storage

@Suite(.enabled(if: ScratchDirectory.canMount, "only root may mount the small file system that this fills"))
struct RowStoreResumeTests {
    /// In a process of its own, because it changes how its threads are scheduled, and the fault is an endless wait.
    @Test func `a store resumes after failed attempts, also if its background threads are late`() async throws {
        let small = try ScratchDirectory(tmpfsBytes: 4 << 20)
        await #expect(processExitsWith: .success) { [path = small.path as String] in
            alarm(60)
            try Self.delayWokenThreads()
            let store = try RowStore(path: path + "/rows")
            for round: UInt8 in 0..<2 {
                var batch = WriteBatch()
                batch.put([round], [round])
                try store.write(batch)
                try put([UInt8](repeating: 1, count: Int(try FileTree.space(of: path).free)), at: path + "/ballast")
                // A checkpoint flushes, and does not resume. The second one leaves a flush in RocksDB's queue.
                for _ in 0..<2 { #expect(throws: RowStoreError.self) { try store.checkpoint(at: path + "/copy") } }
                #expect(#expect(throws: RowStoreError.self) { try store.resume() }?.cause == .noSpace)
                // Let RocksDB's flush thread run before the next attempt.
                for _ in 0..<100 { sched_yield() }
                unlink(path + "/ballast")
                try store.flush()
            }
            #expect(try rows(store, [], [0xFF]).map(\.key) == [[0], [1]])
        }
        withExtendedLifetime(small) {}
    }

    /// Lets a thread that is woken wait for the one that runs, as on a busy machine.
    private static func delayWokenThreads() throws {
        let script = "taskset -apc $(grep -oP 'Cpus_allowed_list:\\s*\\K\\d+' /proc/$0/status) $0 && chrt -abp 0 $0"
        let shell = try Process.run(URL(fileURLWithPath: "/bin/sh"), arguments: ["-c", script, "\(getpid())"])
        shell.waitUntilExit()
        try #require(shell.terminationStatus == 0)
    }
}
