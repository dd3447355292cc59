internal import Primitives
internal import Foundation

/// Numbers as people read them. Sizes are decimal: 1 MB is 1,000,000 bytes.
enum Units {
    /// A size: `512 B`, `4.20 MB`, `700.0 GB`.
    static func bytes(_ count: UInt64) -> String { ByteSize.text(count) }

    /// The size of some files: `4.2 MB in 3 files`.
    static func files(_ count: Int, bytes: UInt64) -> String {
        "\(self.bytes(bytes)) in \(count) \(count == 1 ? "file" : "files")"
    }

    /// A rate: `41.2 MB/s`.
    static func rate(_ bytesPerSecond: Double) -> String {
        guard bytesPerSecond.isFinite, bytesPerSecond >= 0 else { return "- B/s" }
        return bytes(UInt64(min(bytesPerSecond, 1e18))) + "/s"
    }

    /// A span of time: `850 ms`, `12 s`, `3 min 05 s`, `2 h 07 min`.
    static func seconds(_ seconds: Double) -> String {
        guard seconds.isFinite, seconds >= 0, seconds < 1e9 else { return "-" }
        if seconds < 1 { return "\(Int((seconds * 1000).rounded())) ms" }
        if seconds < 10 { return "\(decimal(seconds, 1)) s" }
        let whole = Int(seconds.rounded())
        if whole < 60 { return "\(whole) s" }
        if whole < 3600 { return "\(whole / 60) min \(padded(whole % 60)) s" }
        return "\(whole / 3600) h \(padded(whole % 3600 / 60)) min"
    }

    /// Whole seconds in the largest unit that fits, as `seconds(in:)` reads them: `90s`, `6h`, `14d`.
    static func span(seconds: UInt64) -> String {
        let units: [(UInt64, String)] = [(86_400, "d"), (3_600, "h"), (60, "m")]
        let (size, unit) = units.first { seconds.isMultiple(of: $0.0) } ?? (1, "s")
        return "\(seconds / size)\(unit)"
    }

    /// An age, rounded up: `12 s`, `2 h 07 min`, `3 days`.
    static func age(seconds: Double) -> String {
        seconds < 86_400
            ? Report.loss(max(seconds, 1)) : Report.count(Int(min(seconds / 86_400, 1e9).rounded(.up)), "day")
    }

    /// A number with so many digits after the point.
    static func decimal(_ value: Double, _ digits: Int) -> String { String(format: "%.\(digits)f", value) }

    /// A time of the cluster's clock, in UTC: `2026-01-31 08:15:00Z`.
    static func time(milliseconds: UInt64) -> String { UTCTime(milliseconds: milliseconds).text }

    private static func padded(_ number: Int) -> String { number < 10 ? "0\(number)" : "\(number)" }
}

extension Duration {
    /// The span in seconds.
    var inSeconds: Double {
        Double(components.seconds) + Double(components.attoseconds) * 1e-18
    }
}
