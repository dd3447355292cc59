/// A moment in UTC, and the forms in which messages and protocols write it. It reads no clock.
///
/// The arithmetic is that of Howard Hinnant, "chrono-Compatible Low-Level Date Algorithms". Its years begin in March, so
/// that the leap day comes last.
package struct UTCTime: Sendable, Hashable {
    package static let monthNames = [
        "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec",
    ]
    package static let weekdayNames = ["Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"]
    private static let dayMilliseconds = 86_400_000
    /// From the first of March of the year 0 to 1970, and in 400 years.
    private static let (epochDays, eraDays) = (719_468, 146_097)

    /// Since 1970.
    package let milliseconds: Int
    /// Since 1970, rounded down.
    package var seconds: Int { Self.divide(milliseconds, by: 1_000).quotient }

    package init(milliseconds: some BinaryInteger) { self.milliseconds = Int(clamping: milliseconds) }

    package init(seconds: Int) { self.init(milliseconds: Int128(seconds) * 1_000) }

    /// Nil for a day or a time that does not exist, and for a year of more than four digits.
    package init?(year: Int, month: Int, day: Int, hour: Int = 0, minute: Int = 0, second: Int = 0) {
        guard (0...9_999).contains(year), (1...12).contains(month), (1...31).contains(day), (0...23).contains(hour),
            (0...59).contains(minute), (0...59).contains(second)
        else { return nil }
        let (era, ofEra) = Self.divide(month <= 2 ? year - 1 : year, by: 400)
        let ofYear: Int = (153 * ((month + 9) % 12) + 2) / 5 + day - 1
        let leapDays: Int = ofEra / 4 - ofEra / 100
        let days: Int = era * Self.eraDays + ofEra * 365 + leapDays + ofYear - Self.epochDays
        let clock: Int = hour * 3_600 + minute * 60 + second
        milliseconds = days * Self.dayMilliseconds + clock * 1_000
        guard date.day == day else { return nil }
    }

    /// The day of the calendar. Months and days count from 1.
    package var date: (year: Int, month: Int, day: Int) {
        let (era, ofEra) = Self.divide(days + Self.epochDays, by: Self.eraDays)
        let leapDays: Int = ofEra / 1_460 - ofEra / 36_524 + ofEra / 146_096
        let year: Int = (ofEra - leapDays) / 365
        let ofYear: Int = ofEra - (365 * year + year / 4 - year / 100)
        let fromMarch: Int = (5 * ofYear + 2) / 153
        let month: Int = (fromMarch + 2) % 12 + 1
        return (era * 400 + year + (month <= 2 ? 1 : 0), month, ofYear - (153 * fromMarch + 2) / 5 + 1)
    }

    /// One of `weekdayNames`.
    package var weekday: String { Self.weekdayNames[Self.divide(days + 4, by: 7).remainder] }

    // MARK: Writing

    /// For people: `2026-01-31 08:15:00Z`.
    package var text: String { "\(day(with: "-")) \(clock(with: ":"))Z" }

    /// RFC 3339: `2026-01-31T08:15:00.000Z`.
    package var rfc3339: String {
        let fraction = String(Self.divide(milliseconds, by: 1_000).remainder).padded(to: 3)
        return "\(day(with: "-"))T\(clock(with: ":")).\(fraction)Z"
    }

    /// For a header (RFC 9110, 5.6.7): `Sat, 31 Jan 2026 08:15:00 GMT`.
    package var httpDate: String {
        let (year, month, day) = date
        return "\(weekday), \(String(day).padded(to: 2)) \(Self.monthNames[month - 1]) \(year) \(clock(with: ":")) GMT"
    }

    /// For AWS Signature Version 4: `20260131T081500Z`.
    package var stamp: String { "\(day(with: ""))T\(clock(with: ""))Z" }

    // MARK: Reading

    /// Reads RFC 3339: `2026-12-17T09:41:30.5Z`, or with an offset such as `+01:00`. Nil for a year before 1970.
    package init?(rfc3339 text: String) {
        var rest = Reader(text)
        guard let year = rest.number(4), year >= 1970, rest.skip("-"), let month = rest.number(), rest.skip("-"),
            let day = rest.number(), rest.skip("T") || rest.skip(" "), let hour = rest.number(), rest.skip(":"),
            let minute = rest.number(), rest.skip(":"), let second = rest.number(),
            let time = UTCTime(year: year, month: month, day: day, hour: hour, minute: minute, second: second)
        else { return nil }
        let fraction = rest.skip(".") ? rest.thousandths() : 0
        var offsetMinutes = 0
        if !rest.skip("Z") {
            let isBehind = rest.skip("-")
            guard isBehind || rest.skip("+"), let hours = rest.number(), hours < 24 else { return nil }
            _ = rest.skip(":")
            guard let minutes = rest.number(), minutes < 60 else { return nil }
            offsetMinutes = (hours * 60 + minutes) * (isBehind ? -1 : 1)
        }
        guard rest.bytes.isEmpty else { return nil }
        milliseconds = time.milliseconds + fraction - offsetMinutes * 60_000
    }

    /// Reads what `httpDate` writes. Some clients write `UTC` or `-0000` for `GMT`.
    package init?(httpDate text: String) {
        let words = text.split { $0 == " " || $0 == ":" }
        guard words.count == 8, ["GMT", "UTC", "+0000", "-0000"].contains(words[7]),
            let month = Self.monthNames.firstIndex(of: String(words[2])), let day = Int(words[1]),
            let year = Int(words[3]), let hour = Int(words[4]), let minute = Int(words[5]), let second = Int(words[6])
        else { return nil }
        self.init(year: year, month: month + 1, day: day, hour: hour, minute: minute, second: second)
    }

    /// Reads what `stamp` writes.
    package init?(stamp text: String) {
        var rest = Reader(text)
        guard let year = rest.number(4), let month = rest.number(), let day = rest.number(), rest.skip("T"),
            let hour = rest.number(), let minute = rest.number(), let second = rest.number(), rest.skip("Z"),
            rest.bytes.isEmpty
        else { return nil }
        self.init(year: year, month: month, day: day, hour: hour, minute: minute, second: second)
    }

    private var days: Int { Self.divide(milliseconds, by: Self.dayMilliseconds).quotient }

    private func day(with separator: String) -> String {
        let (year, month, day) = date
        return [String(year).padded(to: 4), String(month).padded(to: 2), String(day).padded(to: 2)]
            .joined(separator: separator)
    }

    private func clock(with separator: String) -> String {
        let seconds = Self.divide(milliseconds, by: Self.dayMilliseconds).remainder / 1_000
        let parts: [Int] = [seconds / 3_600, seconds / 60 % 60, seconds % 60]
        return parts.map { String($0).padded(to: 2) }.joined(separator: separator)
    }

    /// Rounds down, also before 1970.
    private static func divide(_ number: Int, by divisor: Int) -> (quotient: Int, remainder: Int) {
        let (quotient, remainder) = number.quotientAndRemainder(dividingBy: divisor)
        return remainder < 0 ? (quotient - 1, remainder + divisor) : (quotient, remainder)
    }
}

/// Takes the parts of a time off the front of a text.
private struct Reader {
    private(set) var bytes: ArraySlice<UInt8>

    init(_ text: String) { bytes = Array(text.utf8)[...] }

    mutating func skip(_ mark: Unicode.Scalar) -> Bool { bytes.first == UInt8(ascii: mark) && bytes.popFirst() != nil }

    mutating func number(_ count: Int = 2) -> Int? {
        let digits = bytes.prefix(count)
        bytes = bytes.dropFirst(count)
        return digits.count == count && digits.allSatisfy(\.isDigit)
            ? Int(String(decoding: digits, as: UTF8.self)) : nil
    }

    /// The digits of a fraction, of which the first three count.
    mutating func thousandths() -> Int {
        let digits = bytes.prefix(while: \.isDigit)
        bytes = bytes.dropFirst(digits.count)
        return Int((String(decoding: digits, as: UTF8.self) + "000").prefix(3)) ?? 0
    }
}
