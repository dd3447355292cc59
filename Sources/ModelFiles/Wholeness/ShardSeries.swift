internal import HoldfastBase

/// Files that are called `NAME-00001-of-00003.ENDING`, apart from their number. A split GGUF file has no index: its
/// loader goes by these names.
struct ShardSeries: Hashable {
    private var head: Substring
    private var ending: String
    private var count: Int

    /// For each series with gaps, the first names that it lacks. A series with a file in `indexed` has none.
    static func gaps(in files: VersionFiles, except indexed: Set<String>) -> [[String]] {
        func isDigit(_ character: Character) -> Bool { character.isASCII && character.isNumber }
        var found: [ShardSeries: (numbers: Set<Int>, digits: Int, tail: Substring)] = [:]
        var listed: Set<ShardSeries> = []
        for path in files.paths where path.utf8.contains(UInt8(ascii: "-")) {
            guard let middle = path.ranges(of: "-of-").last, !path[middle.upperBound...].contains("/") else { continue }
            let (front, name) = (path[..<middle.lowerBound], FileName(path))
            let number = front.suffix(front.reversed().prefix(while: isDigit).count)
            let total = path[middle.upperBound...].prefix(while: isDigit)
            // Without zeros in front, `step-500-of-1000.pt` more likely counts something else.
            guard number.count >= 3, number.first == "0", let place = Int(number), let count = Int(total),
                count <= ModelLimits.seriesFilesMax, place <= count,
                name.isOfTensors || ["parquet", "arrow"].contains(name.ending) || total.endIndex == path.endIndex
            else { continue }
            let series = ShardSeries(
                head: front.dropLast(number.count), ending: total.endIndex == path.endIndex ? "" : name.ending,
                count: count)
            found[series, default: ([], number.count, path[middle.lowerBound...])].numbers.insert(place)
            if indexed.contains(path) { listed.insert(series) }
        }
        let gaps = found.lazy.filter { !listed.contains($0.key) }.map { series, seen in
            // TensorFlow and data sets count from 0.
            let first = seen.numbers.contains(0) || series.head.hasSuffix(".data-") ? 0 : 1
            let numbers = (first..<(first + series.count)).lazy.filter { !seen.numbers.contains($0) }
            return Array(numbers.prefix(InspectionLimits.findingsMax)).map { number in
                let zeros = String(repeating: "0", count: max(0, seen.digits - String(number).count))
                return "\(series.head)\(zeros)\(number)\(seen.tail)"
            }
        }
        return Array(gaps.filter { !$0.isEmpty }.prefix(InspectionLimits.findingsMax)).sorted { $0[0] < $1[0] }
    }
}
