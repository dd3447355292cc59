import CoreMetrics
import Foundation
import Logging
import ReplicaCore
import Storage
import TestSupport
import Testing

@testable import Holdfast
@testable import HoldfastBase

@Suite struct AccessLogTests {
    private func log(in scratch: ScratchDirectory, isFull: Shared<Bool> = Shared(false)) -> AccessLog {
        AccessLog(
            directory: scratch("audit"), node: 1, lost: Counter(label: "lost"),
            logger: Logger(label: "test"), table: { AccessTable() }, isDiskFull: { isFull.withLock { $0 } })
    }

    @Test("a flood on a full disk is counted, and pushes no read out")
    func flood() async throws {
        let (scratch, isFull) = (try ScratchDirectory(), Shared(true))
        let first = log(in: scratch, isFull: isFull)
        for _ in 0..<AccessLog.queueMax + 7 { first.refusedConnection(at: "10.0.0.1:9", "") }
        for port in 1...3 { first.read("m@1", by: Sender(.owner, address: "10.0.0.2:\(port)")) }
        #expect(try await first.page(of: .reads, below: nil, AuditFilter()).events.count == 1)
        #expect(!FileManager.default.fileExists(atPath: scratch("audit")))
        isFull.withLock { $0 = false }
        await first.stop()

        let second = log(in: scratch)
        let strangers = try await second.page(of: .strangers, below: nil, AuditFilter()).events
        #expect(strangers.count == AccessLog.queueMax + 1)
        #expect(strangers.first?.action == "log.lost" && strangers.first?.subject == "7 events")
        #expect(try await second.page(of: .reads, below: nil, AuditFilter(model: "m")).events.map(\.by) == ["(owner)"])
        await second.stop()
    }

    @Test("a line that a crash has cut off is counted, and spoils no other")
    func cutLine() async throws {
        let scratch = try ScratchDirectory()
        try LineFiles(in: scratch("audit/reads"), fileBytesMax: 99, bytesMax: 99)
            .append(Array("\n{\"acti".utf8), now: WallClock.milliseconds)
        let log = log(in: scratch)
        log.read("m@1", by: Sender(.owner))
        #expect(try await log.page(of: .reads, below: nil, AuditFilter()).events.map(\.subject) == ["1 event", "m@1"])
        await log.stop()
    }

    @Test("a read does not hide the copy that follows it")
    func copyAfterRead() async throws {
        let scratch = try ScratchDirectory()
        let log = log(in: scratch)
        for action in ["model.read", "model.read", "model.copy"] { log.read("m@1", by: Sender(.owner), action: action) }
        let page = try await log.page(of: .reads, below: nil, AuditFilter())
        #expect(page.events.map(\.action) == ["model.copy", "model.read"])
        await log.stop()
    }

    @Test("the files are bounded in size and in age")
    func bounds() throws {
        let scratch = try ScratchDirectory()
        let files = LineFiles(in: scratch("lines"), fileBytesMax: 4, bytesMax: 12)
        func names() throws -> [String] {
            try FileManager.default.contentsOfDirectory(atPath: scratch("lines")).sorted()
        }
        for now in 10..<UInt64(20) { try files.append([1, 2], now: now) }
        #expect(try names() == ["14", "16", "18"])
        try files.remove(before: 24 * 3_600_000 + 17)
        #expect(try names() == ["18"])
    }
}
