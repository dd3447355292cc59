import Foundation
import Glibc
import Logging
import Testing

@testable import HoldfastCLI

@Suite struct DaemonLogTests {
    @Test func theSentenceComesFirstAndNoFieldCanForgeAnother() {
        let line = LogLine(.info, "Node 1 asks for votes.", ["term": "2", "reason": "a\" term=9\n"])
        #expect(
            line.text(at: timespec(tv_sec: 86_401, tv_nsec: 7_000_000))
                == #"1970-01-02T00:00:01.007Z info     Node 1 asks for votes.  reason="a\" term=9\n" term=2"# + "\n")
    }

    @Test func theSameWarningIsWrittenOnceAndCounted() {
        var lines = RepeatedLines()
        let taken = ["node=1", "node=1", "node=2", "node=1"].map { lines.takes("Refused.", $0, now: 5) }
        let counts = lines.ended(now: .max).map(\.lines)
        #expect(taken == [true, false, true, false] && counts == [2])
    }

    @Test func oneMessageIsWrittenSoOftenInAPeriodAndTheRestIsCounted() {
        var lines = RepeatedLines()
        let taken = (0..<1_000).filter { _ in lines.takes("refused", now: 5) }
        #expect(taken.count == RepeatedLines.linesMax)
        let takesAnother = lines.takes("another", now: 5)
        let early = lines.ended(now: 6)
        #expect(takesAnother && early.isEmpty)
        let over = lines.ended(now: 5 + RepeatedLines.period)
        #expect(over.map(\.message) == ["refused"] && over.map(\.lines) == [1_000 - RepeatedLines.linesMax])
        let takesAgain = lines.takes("refused", now: 5 + RepeatedLines.period)
        #expect(takesAgain)
    }

    @Test func messagesThatAllDifferAreBoundedTogether() {
        var lines = RepeatedLines()
        let taken = (0..<10_000).filter { lines.takes("frame of \($0) bytes", now: 5) }
        #expect(taken.count == RepeatedLines.messagesMax + RepeatedLines.linesMax)
    }

    @Test func whoeverLogsDoesNotWaitForAReader() throws {
        var ends: [Int32] = [0, 0]
        try #require(pipe(&ends) == 0)
        let log = DaemonLog(to: ends[1])
        let logger = Logger(label: "test") { _ in log.handler }
        let long = String(repeating: "x", count: 8_000)
        // This is far more than the queue and the pipe can hold together.
        for number in 0..<RepeatedLines.messagesMax { logger.warning("\(number) \(long)") }
        // When somebody reads, the lines that were kept are there in order, and the others are counted.
        let reader = FileHandle(fileDescriptor: ends[0], closeOnDealloc: true)
        var text = ""
        while !text.contains("log lines were dropped") {
            text += String(decoding: reader.availableData, as: UTF8.self)
        }
        #expect(text.contains("warning  0 xxx"))
        log.close()
        close(ends[1])
    }
}
