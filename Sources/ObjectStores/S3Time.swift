internal import Glibc

/// A time as S3 and its credentials write it (RFC 3339): `2026-12-17T09:41:30.5Z`, or with an offset such as `+01:00`.
package struct S3Time: Sendable, Hashable {
    package let text: String
    /// Since 1970.
    package let milliseconds: Int

    /// Nil for any other text, and for a day or an hour that does not exist.
    package init?(_ text: String) {
        var rest = Array(text.utf8)[...]
        func isDigit(_ byte: UInt8) -> Bool { (0x30...0x39).contains(byte) }
        func value(of digits: some Sequence<UInt8>) -> Int32 { digits.reduce(0) { 10 * $0 + Int32($1 - 0x30) } }
        func skip(_ mark: Unicode.Scalar) -> Bool { rest.first == UInt8(ascii: mark) && rest.popFirst() != nil }
        func number(_ count: Int = 2, in range: ClosedRange<Int32>) -> Int32? {
            let digits = rest.prefix(count)
            rest = rest.dropFirst(count)
            guard digits.count == count, digits.allSatisfy(isDigit) else { return nil }
            return range.contains(value(of: digits)) ? value(of: digits) : nil
        }
        guard let year = number(4, in: 1970...9999), skip("-"), let month = number(in: 1...12), skip("-"),
            let day = number(in: 1...31), skip("T") || skip(" "), let hour = number(in: 0...23), skip(":"),
            let minute = number(in: 0...59), skip(":"), let second = number(in: 0...59)
        else { return nil }
        let fraction = skip(".") ? Array(rest.prefix(while: isDigit)) : []
        rest = rest.dropFirst(fraction.count)
        var offsetMinutes: Int32 = 0
        if !skip("Z") {
            let isBehind = skip("-")
            guard isBehind || skip("+"), let hours = number(in: 0...23) else { return nil }
            _ = skip(":")
            guard let minutes = number(in: 0...59) else { return nil }
            offsetMinutes = (hours * 60 + minutes) * (isBehind ? -1 : 1)
        }
        var date = tm()
        (date.tm_year, date.tm_mon, date.tm_mday) = (year - 1900, month - 1, day)
        (date.tm_hour, date.tm_min, date.tm_sec) = (hour, minute, second)
        let seconds = timegm(&date) - Int(offsetMinutes) * 60
        guard rest.isEmpty, date.tm_mday == day else { return nil }
        self.text = text
        milliseconds = seconds * 1_000 + Int(value(of: (fraction + [0x30, 0x30, 0x30]).prefix(3)))
    }
}
