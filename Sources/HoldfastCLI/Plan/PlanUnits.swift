internal import Foundation

/// The numbers of a plan as people read them. They are estimates, so they get few digits.
enum PlanUnits {
    /// `0.0202`, `8766`, `6.7e-06`.
    static func number(_ value: Double) -> String {
        (100..<1e9).contains(value) ? Units.decimal(value, 0) : String(format: "%.3g", value)
    }

    /// `12%`, `1 in 150,000`, `1 in 2.7 billion`.
    static func probability(_ value: Double) -> String {
        guard value < 0.0995 else { return Units.decimal(value * 100, 0) + "%" }
        guard value > 1e-12 else { return "< 1 in a trillion" }
        let odds = Double(String(format: "%.2g", 1 / value)) ?? 1 / value
        for (size, word) in [(1e12, "trillion"), (1e9, "billion"), (1e6, "million")] where odds >= size {
            return "1 in \(number(odds / size)) \(word)"
        }
        let digits = Units.decimal(odds, 0)
        return "1 in " + (odds < 1_000 ? digits : "\(digits.dropLast(3)),\(digits.suffix(3))")
    }

    /// `182 s`, `30 m`, `24 h`, `7 d`: the units that the options take.
    static func time(_ seconds: Double) -> String {
        guard seconds >= 0.001 else { return seconds == 0 ? "0 s" : "< 0.001 s" }
        let units: [(from: Double, size: Double, name: String)] = [
            (63_072_000, 31_536_000, "y"), (172_800, 86_400, "d"), (3_600, 3_600, "h"), (600, 60, "m"),
        ]
        let unit = units.first { seconds >= $0.from } ?? (0, 1, "s")
        return "\(number(seconds / unit.size)) \(unit.name)"
    }

    /// As `time`, in a sentence or a table, where `m` would look like metres.
    static func span(_ seconds: Double) -> String { time(seconds).replacing(" m", with: " min") }

    /// A size, also one that is too large for a whole number.
    static func bytes(_ count: Double) -> String {
        count < 1e18 ? Units.bytes(UInt64(count)) : "\(number(count / 1e18)) EB"
    }
}
