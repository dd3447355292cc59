internal import Holdfast

/// An overview as text. Without `--wide` it fits 80 columns, and 24 lines together with the next prompt.
struct StatusScreen {
    var overview: Overview
    /// The command line, so that suggested commands name the same cluster.
    var arguments: [String] = []

    private static let rowsMax = 23
    private static let sentenceRowsMax = 4
    private static let page = "Docs/Operations/Conditions.md"

    /// The verdict comes first, because monitors show only the first line.
    var lines: [String] {
        var lines = Self.paragraph(overview.level.rawValue.uppercased(), overview.summary)
        guard overview.status != nil else { return lines }
        lines += Self.paragraph(
            "", "Cluster \(overview.cluster), \(Units.time(milliseconds: overview.timeMilliseconds))")
        let width = (overview.lines.map(\.value.count).max() ?? 0) + 2
        lines +=
            [""] + overview.lines.map { Self.cut(Self.padded($0.title, 12) + Self.padded($0.value, width) + $0.detail) }
        if Screen.isWide, !overview.vitals.isEmpty { lines += [""] + vitals.lines }
        var rest = overview.conditions[...]
        while let condition = rest.first {
            let block = [""] + block(condition)
            // The last line is kept for the page, and the one before it for the conditions that find no room.
            let fits = Self.rows(lines + block) + (rest.count > 1 ? 2 : 1) <= Self.rowsMax
            guard fits || Screen.isWide || rest.startIndex == 0 else { break }
            lines += block
            rest.removeFirst()
        }
        if !rest.isEmpty {
            lines.append(Self.cut("And \(rest.count) more (see --wide): " + rest.map(\.id).joined(separator: ", ")))
        }
        if let first = overview.conditions.first { lines.append("More: \(Self.page)#\(first.id)") }
        return lines
    }

    private func block(_ condition: Condition) -> [String] {
        let seconds = Double(overview.timeMilliseconds - min(overview.timeMilliseconds, condition.since)) / 1_000
        let age = condition.since > 0 && seconds >= 1 ? ", for \(Units.age(seconds: seconds.rounded(.down)))" : ""
        var lines = Self.paragraph(condition.severity.rawValue, "\(condition.text) [\(condition.id)\(age)]")
        if let automatic = condition.automatic { lines += Self.paragraph("  Auto:", automatic) }
        // A command has its line to itself, and is never broken, so that it can be copied.
        if let command = condition.command { lines.append("  " + Failure.suggestion(command, after: arguments)) }
        return lines
    }

    private var vitals: Table {
        let names = ["NODE", "PROCESSOR", "MEMORY", "OPEN FILES", "DISK FREE", "DISK", "NETWORK", "REQUESTS/S"]
        var table = Table(names.map { ($0, .right) })
        func latency(_ seconds: Double?) -> String { seconds.map { Units.decimal($0 * 1_000, 2) + " ms" } ?? "-" }
        for node in overview.vitals {
            table.add([
                "\(node.node)", "\(Units.decimal(node.processorShare * 100, 0)) %",
                "\(Units.bytes(node.memoryBytes)) of \(Units.bytes(node.memoryBytesMax))",
                "\(node.openFiles) of \(node.openFilesMax)", Units.bytes(node.diskFreeBytes), latency(node.diskSeconds),
                latency(node.networkSeconds), Units.decimal(node.requestsPerSecond, 1),
            ])
        }
        return table
    }

    /// A label, and beside it a text that is broken between words.
    private static func paragraph(_ label: String, _ text: String) -> [String] {
        let indent = 10
        var rows = Screen.wrapped(Visible.line(text), columns: Screen.usualColumns - indent).split(separator: "\n")
        if !Screen.isWide, rows.count > sentenceRowsMax { rows = rows.prefix(sentenceRowsMax - 1) + ["… (see --wide)"] }
        return rows.enumerated().map { padded($0.offset == 0 ? label : "", indent) + $0.element }
    }

    private static func padded(_ text: String, _ width: Int) -> String {
        text + String(repeating: " ", count: max(width - text.count, 0))
    }

    private static func cut(_ line: String) -> String {
        let line = Visible.line(line)[...].trimmingSpaces
        return Screen.isWide || line.count <= Screen.usualColumns ? line : line.prefix(Screen.usualColumns - 1) + "…"
    }

    /// The rows that these lines take on the screen.
    private static func rows(_ lines: [String]) -> Int {
        lines.reduce(0) { $0 + max($1.count - 1, 0) / Screen.usualColumns + 1 }
    }
}
