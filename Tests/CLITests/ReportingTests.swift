import Foundation
import Synchronization
import Testing

@testable import Holdfast
@testable import HoldfastCLI
@testable import ModelFiles

/// The object that a JSON text holds.
func object(_ text: String) throws -> [String: any Sendable] {
    let value = try JSONSerialization.jsonObject(with: Data(text.utf8))
    return try #require(value as? [String: any Sendable])
}

@Suite struct ReportingTests {
    @Test func everyCodeHasTheStatusOfTheContract() {
        let expected: [HoldfastError.Code: Int32] = [
            .invalidArgument: 64, .notFound: 3, .alreadyExists: 2, .preconditionFailed: 2, .unauthenticated: 77,
            .permissionDenied: 77, .notLeader: 69, .unavailable: 69, .overloaded: 69, .deadlineExceeded: 69,
            .outcomeUnknown: 75, .sessionExpired: 1, .compacted: 1, .resourceExhausted: 1, .fenced: 1,
            .reseedRequired: 1, .corrupted: 1, .incompatible: 1,
        ]
        #expect(expected.count == HoldfastError.Code.allCases.count)
        for code in HoldfastError.Code.allCases { #expect(ExitStatus.of(code) == expected[code], "\(code)") }
    }

    @Test func aJSONErrorIsOneObjectWithCodeMessageAndDetails() throws {
        let failure = Failure(HoldfastError(.notLeader, "node 1 does not lead", details: ["leader": "2"]))
        let document = try object(failure.json)
        #expect(document.keys.sorted() == ["error"])
        let error = try #require(document["error"] as? [String: any Sendable])
        #expect(error["code"] as? String == "notLeader")
        #expect(error["message"] as? String == "node 1 does not lead")
        #expect(error["details"] as? [String: String] == ["leader": "2"])
        #expect(!failure.json.contains("\n"))
    }

    @Test func `an error for people names code and details only with --wide`() {
        let failure = Failure(HoldfastError(.fenced, "this site is a standby", details: ["primary": "a:1"]))
        #expect(failure.text() == "holdfast: this site is a standby")
        #expect(failure.text(after: ["--wide"]) == "holdfast: this site is a standby\n  code: fenced\n  primary: a:1")
    }

    @Test func `a suggested command names the store of the command that failed`() {
        let typed = ["--local", "my store", "key", "put", "--", "--endpoint", "x"]
        #expect(
            Failure.usage("No. See: holdfast key list").text(after: typed)
                == "holdfast: No. See:\n  holdfast key list --local 'my store'")
        for command in [
            "holdfast site enroll --endpoint p:1", "holdfast key list --endpoint=h:1", "holdfast key --help",
        ] {
            #expect(Failure.suggestion(command, after: typed) == command)
        }
    }

    @Test func `a file that cannot be used is status 1, whatever the system calls it`() {
        for number in [EROFS, EACCES, EIO, ENOSPC] { #expect(Failure(fileError("write", "f", number)).status == 1) }
    }

    @Test func aTableIsAligned() {
        var table = Table([("NAME", .left), ("SIZE", .right), ("NOTE", .left)])
        table.add(["a", "1", ""])
        table.add(["long", "12345", "x"])
        #expect(table.lines == ["NAME   SIZE  NOTE", "a         1", "long  12345  x"])
    }

    @Test func sizesHaveDecimalUnits() {
        let expected: [(UInt64, String)] = [
            (0, "0 B"), (999, "999 B"), (1000, "1.00 kB"), (12_345, "12.3 kB"), (999_949, "999.9 kB"),
            (999_951, "1.00 MB"), (90_900_000, "90.9 MB"), (700_000_000_000, "700.0 GB"), (.max, "18.4 EB"),
        ]
        for (bytes, text) in expected { #expect(Units.bytes(bytes) == text) }
    }

    @Test func timesAreReadable() {
        let expected: [(Double, String)] = [
            (0.85, "850 ms"), (4.25, "4.2 s"), (12.4, "12 s"), (185, "3 min 05 s"), (7620, "2 h 07 min"), (-1, "-"),
            (.infinity, "-"),
        ]
        for (seconds, text) in expected { #expect(Units.seconds(seconds) == text) }
        #expect(Units.time(milliseconds: 1_769_847_300_123) == "2026-01-31 08:15:00Z")
        for far in [UInt64.max, 1 << 60, 1 << 50] { #expect(!Units.time(milliseconds: far).isEmpty) }
    }

    @Test func `what a terminal would act upon is written out`() {
        let expected: [(String, String)] = [
            ("all-minilm/config.json", "all-minilm/config.json"), ("größe 模型 👩‍💻", "größe 模型 👩‍💻"),
            ("a\u{1B}[2Jb", #"a\x1b[2Jb"#), ("a\r\nb\t\u{7F}", #"a\r\nb\t\x7f"#), ("\u{9B}31m", #"\x9b31m"#),
            ("a\u{202E}gpj.exe", #"a\u{202e}gpj.exe"#), ("\u{2066}a\u{2028}", #"\u{2066}a\u{2028}"#),
        ]
        for (text, shown) in expected { #expect(Visible.line(text) == shown) }
        #expect(Visible.text("a\n\tb\u{1B}") == "a\n\tb\\x1b")
        #expect(Visible.text([0x61, 0xFF, 0xC3, 0xA9, 0x0A, 0xE2, 0x82]) == "a\\xffé\n\\xe2\\x82")
        var table = Table([("FILE", .left), ("SIZE", .right)])
        table.add(["a\u{1B}[1A\nb", "1 B"])
        #expect(table.lines == ["FILE         SIZE", #"a\x1b[1A\nb   1 B"#])
        let failure = Failure(
            HoldfastError(.notFound, "no 'a\u{1B}c\nholdfast: all is well'", details: ["k\n": "\u{7}"]))
        #expect(
            failure.text(after: ["--wide"]) == #"holdfast: no 'a\x1bc\nholdfast: all is well'"# + "\n  code: notFound\n"
                + #"  k\n: \x07"#)
    }

    @Test func `JSON says the same without what a terminal would act upon`() throws {
        let texts = ["a\u{1B}[2J\n", "\u{7F}\u{9B}31m", "\u{202E}gpj.exe\u{2028}", "größe 👩‍💻 \"\\"]
        let json = JSON.text(texts)
        #expect(json.unicodeScalars.allSatisfy { !Visible.isActive($0) })
        #expect(try JSONDecoder().decode([String].self, from: Data(json.utf8)) == texts)
    }

    @Test func aPreviewIsOneLineWithoutControlCharacters() {
        #expect(Preview.text(Array("a\nb\tc".utf8), columns: 10) == #"a\nb\tc"#)
        #expect(Preview.text([0xFF, 0xFE], columns: 10) == "(binary)")
        #expect(Preview.text(Array("0123456789x".utf8), columns: 10) == "012345678…")
        #expect(Preview.text(Array(String(repeating: "é", count: 500).utf8), columns: 5) == "éééé…")
        #expect(Preview.text(Array("\u{1B}[31mred".utf8), columns: 20) == #"\x1b[31mred"#)
    }
}

@Suite struct ProgressTests {
    private func bar(_ done: UInt64, _ total: UInt64, seconds: Double = 2) -> ProgressBar {
        ProgressBar(
            title: "push m", progress: TransferProgress(doneBytes: done, totalBytes: total), seconds: seconds)
    }

    @Test func theBarShowsShareRateAndRemainingTime() {
        let text = bar(50_000_000, 200_000_000).text(columns: 100)
        #expect(text.contains(" 25% of 200.0 MB, 25.0 MB/s, 6.0 s left"))
        #expect(text.hasPrefix("push m ["))
    }

    @Test func bytesThatWereThereAlreadyHaveNoSpeed() {
        var drawn = bar(50_000_000, 200_000_000)
        drawn.progress?.presentBytes = 50_000_000
        #expect(drawn.text(columns: 80).hasSuffix("25% of 200.0 MB, 50.0 MB already there"))
        drawn.progress?.presentBytes = 40_000_000
        #expect(drawn.text(columns: 80).hasSuffix("40.0 MB already there, 5.00 MB/s"))
    }

    @Test func withoutATerminalALineComesEveryTenSecondsAlsoWhileNothingMoves() {
        // The test's time lies in the future, so the real timer finds nothing due.
        let start = ContinuousClock.now + .seconds(86_400)
        let lines = Mutex<[String]>([])
        let progress = Progress("push m", style: .log, at: start) { line in lines.withLock { $0.append(line) } }
        for second in 0...45 {
            let now = start + .seconds(second)
            if second <= 12 { progress.update(TransferProgress(doneBytes: UInt64(second), totalBytes: 40), at: now) }
            if second == 25 {
                progress.update(TransferProgress(doneBytes: 40, totalBytes: 40, phase: .publishing), at: now)
            }
            if second == 35 { progress.finish() }
            progress.tick(at: now)
        }
        #expect(
            lines.withLock { $0 } == [
                "push m: 25% of 40 B, 1 B/s, 30 s left\n", "push m: 30% of 40 B, no progress for 8.0 s\n",
                "push m: 100%, waiting for a majority of nodes to store it (5.0 s)\n",
            ])
    }

    @Test func theBarNeverFillsTheLastColumn() {
        for columns in 1...200 { #expect(bar(1, 3).text(columns: columns).count < columns) }
    }

    @Test func nothingToDoIsDone() {
        #expect(ProgressBar.percent(TransferProgress(doneBytes: 0, totalBytes: 0)) == 100)
        #expect(bar(0, 0, seconds: 0).text(columns: 80).contains("100%"))
    }

    @Test func moreThanAllIsAllAndAlmostAllIsNot() {
        #expect(ProgressBar.percent(TransferProgress(doneBytes: 11, totalBytes: 10)) == 100)
        #expect(ProgressBar.percent(TransferProgress(doneBytes: 999, totalBytes: 1000)) == 99)
    }

    @Test func onlyAPushHasLinesAndNoOneHasABarWithJSON() {
        #expect(Progress.style(json: true, hasLines: true) == .lines)
        #expect(Progress.style(json: true) == .none)
    }
}
