internal import Glibc

/// The two ways in which S3 writes a time in a header. Times are seconds since 1970.
enum S3Clock {
    private static let days = ["Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"]
    private static let months = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"]

    static var now: Int { time(nil) }

    /// A time such as `Fri, 24 May 2013 00:00:00 GMT`.
    static func date(_ seconds: Int) -> String {
        let at = parts(of: seconds)
        return "\(days[Int(at.tm_wday)]), \(pairs(at.tm_mday)) \(months[Int(at.tm_mon)]) \(at.tm_year + 1900) "
            + "\(pairs(at.tm_hour)):\(pairs(at.tm_min)):\(pairs(at.tm_sec)) GMT"
    }

    /// A time such as `20130524T000000Z`.
    static func stamp(_ seconds: Int) -> String {
        let at = parts(of: seconds)
        return "\(at.tm_year + 1900)\(pairs(at.tm_mon + 1, at.tm_mday))T\(pairs(at.tm_hour, at.tm_min, at.tm_sec))Z"
    }

    /// Reads what `date` writes; nil for a text of another form.
    static func seconds(ofDate text: String) -> Int? {
        let words = text.split { $0 == " " || $0 == ":" }
        let numbers = words.compactMap { UInt16($0).map(Int32.init) }
        guard words.count == 8, words[7] == "GMT", numbers.count == 5,
            let month = months.firstIndex(of: String(words[2]))
        else {
            return nil
        }
        return seconds(of: [numbers[1], Int32(month) + 1, numbers[0]] + numbers[2...])
    }

    /// Reads what `stamp` writes; nil for any other text.
    static func seconds(ofStamp text: String) -> Int? {
        let bytes = Array(text.utf8)
        guard bytes.count == 16 else { return nil }
        let numbers = [0..<4, 4..<6, 6..<8, 9..<11, 11..<13, 13..<15].compactMap {
            Int32(String(decoding: bytes[$0], as: UTF8.self))
        }
        guard numbers.count == 6 else { return nil }
        let found = seconds(of: numbers)
        return stamp(found) == text ? found : nil
    }

    /// - Parameter numbers: from the year down to the second.
    private static func seconds(of numbers: [Int32]) -> Int {
        var at = tm()
        (at.tm_year, at.tm_mon, at.tm_mday) = (numbers[0] - 1900, numbers[1] - 1, numbers[2])
        (at.tm_hour, at.tm_min, at.tm_sec) = (numbers[3], numbers[4], numbers[5])
        return timegm(&at)
    }

    private static func parts(of seconds: Int) -> tm {
        var (seconds, at) = (seconds, tm())
        gmtime_r(&seconds, &at)
        return at
    }

    private static func pairs(_ numbers: Int32...) -> String { numbers.map { ($0 < 10 ? "0" : "") + "\($0)" }.joined() }
}
