import Foundation
import Testing

@testable import HoldfastCLI

@Suite struct AuditVerbTests {
    @Test("--since takes a span, a day, or a time as the table prints it")
    func since() throws {
        let now = Date(timeIntervalSince1970: 1_000_000)
        let seconds: [String: UInt64] = [
            "30m": 998_200, "1d": 913_600, "9y": 0, "1970-01-02": 86_400, "1970-01-02 00:01": 86_460,
            "1970-01-02T00:01:05Z": 86_465,
        ]
        for (text, wanted) in seconds {
            #expect(try Units.milliseconds(of: text, now: now) == wanted * 1_000, "\(text)")
        }
        for text in ["", "d", "7", "-1d", "yesterday"] {
            #expect(throws: Failure.self, "\(text)") { try Units.milliseconds(of: text, now: now) }
        }
    }
}
