internal import Foundation

/// An aligned table for people. It fits the terminal, or 80 columns, unless `--wide` was given.
struct Table {
    /// On which side a column's cells stand.
    enum Alignment {
        /// Text. If the table is too wide, the widest texts lose their middle.
        case left
        /// Numbers, which are never shortened.
        case right
    }

    /// No text is shortened to less: one could not tell it from its neighbours.
    private static let shortenedWidthMin = 8

    private let alignments: [Alignment]
    private let wideOnly: Set<String>
    private var rows: [[String]]

    /// A table with this header. The columns that `wideOnly` names appear only with `--wide`.
    init(_ columns: [(String, Alignment)], wideOnly: Set<String> = []) {
        precondition(wideOnly.isSubset(of: columns.map(\.0)), "the table lacks one of the columns \(wideOnly)")
        alignments = columns.map(\.1)
        rows = [columns.map(\.0)]
        self.wideOnly = wideOnly
    }

    /// The first twelve digits of a hash, or all of it with `--wide`.
    static func hash(_ digits: String) -> String { Screen.isWide ? digits : String(digits.prefix(12)) }

    /// Adds a row; it has as many cells as the header.
    mutating func add(_ cells: [String]) {
        precondition(cells.count == alignments.count, "a row of \(cells.count) cells in a table of \(alignments.count)")
        // Control characters are written out before the widths are measured.
        rows.append(cells.map(Visible.line))
    }

    /// The lines, columns two spaces apart, no spaces at a line's end.
    var lines: [String] { lines(widths: fitted(fullWidths)) }

    /// Writes the table to standard output, and says so if something had to be left out.
    func print() {
        let full = fullWidths
        let widths = fitted(full)
        for line in lines(widths: widths) { StandardOutput.unbroken(line) }
        if widths != full { StandardError.line("The table was shortened to fit. Add --wide to see all of it.") }
    }

    /// The width that each column asks for, by its index, without the columns that wait for `--wide`.
    private var fullWidths: [Int: Int] {
        var widths: [Int: Int] = [:]
        for column in alignments.indices where Screen.isWide || !wideOnly.contains(rows[0][column]) {
            widths[column] = rows.lazy.map { $0[column].count }.max()
        }
        return widths
    }

    /// Narrows the widest texts until the table fits. If that is not enough, the last column goes.
    private func fitted(_ full: [Int: Int]) -> [Int: Int] {
        guard !Screen.isWide else { return full }
        let room = Screen.columns(of: STDOUT_FILENO) ?? Screen.usualColumns
        var widths = full
        while widths.values.reduce(2 * (widths.count - 1), +) > room {
            let texts = widths.filter {
                alignments[$0.key] == .left && $0.value > max(Self.shortenedWidthMin, rows[0][$0.key].count)
            }
            guard let widest = texts.max(by: { ($0.value, $0.key) < ($1.value, $1.key) }) else {
                return full.count > 1 ? fitted(full.filter { $0.key != full.keys.max() }) : widths
            }
            widths[widest.key] = min(widest.value - 1, room)
        }
        return widths
    }

    private func lines(widths: [Int: Int]) -> [String] {
        let columns = widths.sorted { $0.key < $1.key }
        return rows.map { row in
            var line = columns.map { column, width -> String in
                let cell = row[column]
                guard cell.count <= width else { return "\(cell.prefix(width / 2))…\(cell.suffix((width - 1) / 2))" }
                let padding = String(repeating: " ", count: width - cell.count)
                return alignments[column] == .left ? cell + padding : padding + cell
            }.joined(separator: "  ")
            while line.last == " " { line.removeLast() }
            return line
        }
    }
}
