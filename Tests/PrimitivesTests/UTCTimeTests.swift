import Glibc
import Primitives
import Testing

@Suite struct UTCTimeTests {
    @Test func `every day from 1900 to 2500 agrees with the C library, and is read back`() {
        let wrong = (-25_567..<193_579).filter { day in
            var (seconds, parts) = (day * 86_400 + abs(day * 7_919) % 86_400, tm())
            gmtime_r(&seconds, &parts)
            let time = UTCTime(seconds: seconds)
            let (year, month, day) = (Int(parts.tm_year) + 1900, Int(parts.tm_mon) + 1, Int(parts.tm_mday))
            let made = UTCTime(
                year: year, month: month, day: day, hour: Int(parts.tm_hour), minute: Int(parts.tm_min),
                second: Int(parts.tm_sec))
            return time.date != (year, month, day) || made != time
                || time.weekday != UTCTime.weekdayNames[Int(parts.tm_wday)]
        }
        #expect(wrong.isEmpty, "\(wrong.prefix(5))")
    }

    @Test func `each form is written and read as its standard says`() {
        let time = UTCTime(milliseconds: 1_769_847_305_007)
        #expect(time.text == "2026-01-31 08:15:05Z")
        #expect(time.rfc3339 == "2026-01-31T08:15:05.007Z")
        #expect(time.httpDate == "Sat, 31 Jan 2026 08:15:05 GMT")
        #expect(time.stamp == "20260131T081505Z")
        #expect(UTCTime(rfc3339: time.rfc3339) == time)
        #expect(UTCTime(rfc3339: "2026-01-31 09:45:05.0079+01:30") == time)
        #expect(UTCTime(rfc3339: "2026-01-31T07:15:05.007-0100") == time)
        for text in [time.httpDate, "Sat, 31 Jan 2026 08:15:05 -0000"] {
            #expect(UTCTime(httpDate: text)?.seconds == time.seconds)
        }
        #expect(UTCTime(stamp: time.stamp)?.seconds == time.seconds)
        #expect(UTCTime(milliseconds: UInt64.max).text == "292278994-08-17 07:12:55Z")
    }

    @Test(arguments: [
        "", "2026-02-29T00:00:00Z", "2100-02-29T00:00:00Z", "2026-01-31T24:00:00Z", "2026-01-31T08:15:05",
        "2026-01-31T08:15:05Z ", "2026-01-31T08:15:05+24:00", "20260431T081505Z", "2026+131T081505Z",
        "Sat, 31 Jan 2026 08:15:05 CET", "Sat, 32 Jan 2026 08:15:05 GMT", "Sat, 31 Jan 9223372036854775807 0:0:0 GMT",
    ])
    func `a time that does not exist, or has no known zone, is refused`(_ text: String) {
        #expect([UTCTime(rfc3339: text), UTCTime(httpDate: text), UTCTime(stamp: text)] == [nil, nil, nil])
    }
}
