import Foundation
import Testing

@testable import HoldfastCLI

@Suite struct TypedTextTests {
    private func moment(_ text: String) -> UInt64? { try? TypedTime.milliseconds(of: text, now: Date()) }

    @Test func `a time means the same in the forms that common programs print`() {
        let texts: [String] = [
            "2026-01-31 08:15", "2026-01-31t08:15:00z", "2026-01-31T09:15+01:00", "2026-01-31 09:15:00 +0100",
            "2026-01-31 03:15:00,000-05", "2026/1/31 8:15:00 UTC", "20260131T081500Z", "Sat 2026-01-31 08:15:00 UTC",
            "2026-01-31 09:15:00 +0100 CET", "Sat, 31 Jan 2026 08:15:00 GMT", "Sat Jan 31 13:45:00 2026 +0530",
            "Sat Jan 31 08:15:00 AM UTC 2026", "January 31, 2026 8:15 am", "@1769847300", " 2026-01-31 08:15\r",
        ]
        let wrong = texts.filter { moment($0) != 1_769_847_300_000 }
        #expect(wrong.isEmpty)
    }

    @Test func `a time that is ambiguous or does not exist is refused`() {
        let texts: [String] = [
            "27-12-26", "01/02/2026", "1.2.2026", "2026-12-25T31:00:00Z", "2026-01-31 24:01", "2026-01-31 08:61",
            "2026-2-31", "2025-02-29", "2026-13-01", "2026-01-31 09:41:30Z+01:00", "2026-01-31 08:15 IST",
            "2026-01-31 08:15+25:00", "Mon, 31 Jan 2026", "2026-01-31 13:00 pm", "2026-01-31T08:15:00Zx", "1769847300",
        ]
        let taken = texts.filter { moment($0) != nil }
        #expect(taken.isEmpty)
    }

    @Test func `sizes, rates and lengths of time take units, and nothing ambiguous`() {
        let sizes = ["512", "4.2MB", "64 GiB", "1.000", "1,5GB", "-1", "1e3"].map { Units.bytes(in: $0) }
        let rates = ["50MB", "50 MB/s", "400Mbit/s", "400Mbps", "50Mb/s"].map { Units.bytesPerSecond(in: $0) }
        let spans = ["250ms", "1h30m", "1.5 hours", "1M", "7", "1s1h"].map { Units.milliseconds(in: $0) }
        let wanted: [[UInt64?]] = [
            [512, 4_200_000, 68_719_476_736, nil, nil, nil, nil],
            [50_000_000, 50_000_000, 50_000_000, 50_000_000, nil],
            [250, 5_400_000, 5_400_000, nil, nil, nil],
        ]
        let found: [[UInt64?]] = [sizes, rates, spans]
        #expect(found == wanted)
    }
}
