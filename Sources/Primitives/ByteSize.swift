/// Sizes as people read them. They are decimal: 1 MB is 1,000,000 bytes.
package enum ByteSize {
    private static let units = ["kB", "MB", "GB", "TB", "PB", "EB"]

    /// The nearest size with at least three digits: `512 B`, `4.20 MB`, `700.0 GB`.
    package static func text(_ bytes: UInt64) -> String {
        guard bytes >= 1_000 else { return "\(bytes) B" }
        var (value, unit) = (Double(bytes) / 1_000, 0)
        // 999.95 would print as 1000.0, so it belongs to the next unit.
        while value >= 999.95 { (value, unit) = (value / 1_000, unit + 1) }
        let (places, scale) = value < 10 ? (2, 100) : (1, 10)
        let scaled = Int((value * Double(scale)).rounded())
        return "\(scaled / scale).\(String(scaled % scale).padded(to: places)) \(units[unit])"
    }

    /// A size that is never too large, for room and limits: `4.2 MB`, `61 GB`. Sessions keep refusals with this text,
    /// so every release must write the same.
    package static func roundedDown(_ bytes: UInt64) -> String {
        guard bytes >= 1_000 else { return "\(bytes) B" }
        var (tenths, unit) = (bytes / 100, 0)
        while tenths >= 10_000 { (tenths, unit) = (tenths / 1_000, unit + 1) }
        return "\(tenths / 10)\(tenths % 10 == 0 ? "" : ".\(tenths % 10)") \(units[unit])"
    }
}
