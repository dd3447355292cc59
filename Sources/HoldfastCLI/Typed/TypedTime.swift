internal import Primitives
internal import Foundation

/// Reads a moment as people and common programs write it. Without a zone it is in UTC.
///
/// The year has four digits, and a month that does not follow the year has a name. So no order is ever guessed.
enum TypedTime {
    private static let months = UTCTime.monthNames.map { $0.lowercased() }
    private static let weekdays = UTCTime.weekdayNames.map { $0.lowercased() }

    /// The milliseconds since 1970 of a time, of `@SECONDS`, or of a span before `now`.
    static func milliseconds(of text: String, now: Date) throws(Failure) -> UInt64 {
        let words = text.split(whereSeparator: \.isWhitespace)
        if let span = Units.seconds(in: words.dropLast(words.last == "ago" ? 1 : 0).joined(separator: " ")) {
            return UInt64(max(now.timeIntervalSince1970 - Double(span), 0) * 1_000)
        }
        let time = words.joined(separator: " ").lowercased()
        if time.hasPrefix("@"), let seconds = UInt32(time.dropFirst()) { return UInt64(seconds) * 1_000 }
        guard let match = forms.lazy.compactMap({ time.wholeMatch(of: pattern($0)) }).first else {
            throw .usage(
                "'\(text)' is not a time. Write it like 30m, 12h, 7d, 2026-01-31, 2026-01-31T08:15:00Z or, with an "
                    + "offset in place of the Z, 2026-01-31T09:15:00+01:00.")
        }
        guard let milliseconds = moment({ match.output[$0]?.substring }) else {
            throw .usage("'\(text)' is not a time that exists. Check the day and the hour.")
        }
        return UInt64(max(milliseconds, 0))
    }

    private static var forms: [String] {
        let weekday = "(?:(?<weekday>\(weekdays.joined(separator: "|")))[a-z]*,? )?"
        let month = "(?<month>\(months.joined(separator: "|")))[a-z]*"
        let (year, day) = ("(?<year>[0-9]{4})", "(?<day>[0-9]{1,2})")
        let fraction = "(?:[.,](?<fraction>[0-9]+))?"
        let clock = "(?<hour>[0-9]{1,2}):(?<minute>[0-9]{2})(?::(?<second>[0-9]{2})\(fraction))?(?: ?(?<half>[ap]m))?"
        // Go and JavaScript add the zone's name to its offset. A name alone is ambiguous: three zones are called IST.
        let offset = #"(?<offset>[+-](?:[0-9]{1,2}(?::[0-9]{2})?|[0-9]{4}))(?: [a-z]{3,5}| \([a-z ]+\))?"#
        let zone = "(?: ?(?:z|utc|gmt|(?:utc|gmt)?\(offset)))?"
        return [
            // ISO 8601, `git log --date=iso`, systemd, Python and Go.
            "\(weekday)\(year)[-/](?<month>[0-9]{1,2})[-/]\(day)(?:[t _]\(clock)\(zone))?",
            "\(year)(?<month>[0-9]{2})(?<day>[0-9]{2})t(?<hour>[0-9]{2})(?<minute>[0-9]{2})(?<second>[0-9]{2})\(fraction)\(zone)",
            // Mail, HTTP and `date -R`.
            "\(weekday)\(day) \(month) \(year)(?:,? \(clock)\(zone))?",
            "\(weekday)\(month) \(day),? \(year)(?:,? \(clock)\(zone))?",
            // `git log`, and `date`.
            "\(weekday)\(month) \(day) \(clock) \(year)\(zone)",
            "\(weekday)\(month) \(day) \(clock)\(zone) \(year)",
        ]
    }

    private static func pattern(_ form: String) -> Regex<AnyRegexOutput> {
        do { return try Regex(form) } catch { preconditionFailure("the pattern \(form) is wrong: \(error)") }
    }

    /// The milliseconds since 1970 of the parts that a form has found; nil if one of them is out of range.
    private static func moment(_ part: (String) -> Substring?) -> Int? {
        func number(_ name: String) -> Int { part(name).flatMap { Int($0) } ?? 0 }
        let month = months.firstIndex(of: String(part("month") ?? "")).map { $0 + 1 } ?? number("month")
        guard let midnight = UTCTime(year: number("year"), month: month, day: number("day")) else { return nil }
        if let weekday = part("weekday"), midnight.weekday.lowercased() != weekday { return nil }
        var hour = number("hour")
        if let half = part("half") {
            guard (1...12).contains(hour) else { return nil }
            hour = hour % 12 + (half == "pm" ? 12 : 0)
        }
        let (minute, second) = (number("minute"), number("second"))
        let clock: Int = hour * 3_600 + minute * 60 + second
        guard minute < 60, second < 60, clock <= 86_400, let offset = seconds(ofOffset: part("offset") ?? "+0") else {
            return nil
        }
        let thousandths = Int((String(part("fraction") ?? "") + "000").prefix(3)) ?? 0
        return (midnight.seconds + clock - offset) * 1_000 + thousandths
    }

    private static func seconds(ofOffset text: Substring) -> Int? {
        let digits = text.filter(\.isNumber)
        let number = (Int(digits) ?? 0) * (digits.count > 2 ? 1 : 100)
        guard number <= 1_400, number % 100 < 60 else { return nil }
        let seconds: Int = number / 100 * 3_600 + number % 100 * 60
        return text.first == "-" ? -seconds : seconds
    }
}
