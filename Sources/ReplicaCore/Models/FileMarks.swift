/// What the leader found in one file.
package enum FileMark: UInt8, Sendable, CaseIterable {
    case unknown, safetensors, gguf, json
    case template, remoteCode, notJSON, archive, unchecked
    case pickle, program, python, script, keras

    /// Whether loading the file runs code, or may run code.
    package var isCode: Bool { rawValue >= Self.template.rawValue }

    /// The more dangerous one of two.
    package func worse(_ other: FileMark) -> FileMark { other.rawValue > rawValue ? other : self }
}

/// The marks of all files of a version, in the order of its manifest.
///
/// Invariants: (1) there are at most `runsMax` runs; (2) no file looks safer here than the leader found it.
package struct FileMarks: Sendable, Hashable {
    private struct Run: Hashable {
        var mark: FileMark
        var count: UInt32
    }

    /// They take about 1 KiB, as a version's message may.
    package static let runsMax = 512
    private var runs: [Run] = []

    /// Marks of a version that nobody has looked at.
    package init() {}

    /// Adds the next file.
    package mutating func append(_ mark: FileMark) {
        guard let last = runs.last, last.mark == mark || runs.count == Self.runsMax else {
            return runs.append(Run(mark: mark, count: 1))
        }
        // Keeps (1) and (2): the last run stands for all further files.
        let both: FileMark = last.mark == mark ? mark : mark.worse(last.mark).isCode ? .unchecked : .unknown
        runs[runs.count - 1] = Run(mark: both, count: last.count + 1)
    }

    /// One mark for each of so many files.
    package func each(of files: Int) -> [FileMark] {
        let known = Array(runs.lazy.flatMap { repeatElement($0.mark, count: Int($0.count)) }.prefix(files))
        return known + repeatElement(.unchecked, count: files - known.count)
    }

    /// Whether the version is retired. A last run of no files says so, because every release reads such a run and
    /// ignores it. So the version can go to a site, a client or a backup of a release without retired versions.
    package var isRetired: Bool {
        get { runs.last?.count == 0 }
        set {
            guard newValue != isRetired else { return }
            guard newValue else { return runs.removeLast(1) }
            // Keeps (1) and (2).
            if runs.count == Self.runsMax, let last = runs.popLast(), let before = runs.popLast() {
                let both: FileMark = last.mark.worse(before.mark).isCode ? .unchecked : .unknown
                runs.append(Run(mark: both, count: before.count &+ last.count))
            }
            runs.append(Run(mark: worst, count: 0))
        }
    }

    /// The most dangerous mark.
    package var worst: FileMark { runs.reduce(runs.isEmpty ? .unchecked : .unknown) { $0.worse($1.mark) } }
}

extension FileMarks: Coded {
    package static var codedName: String { "marks of files" }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(runs.count)
        for run in runs {
            writer.byte(run.mark.rawValue)
            writer.varint(UInt64(run.count))
        }
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> FileMarks {
        var marks = FileMarks()
        for index in 0..<(try reader.count(itemBytes: 2)) {
            guard index < runsMax, let mark = FileMark(rawValue: try reader.byte()),
                let count = UInt32(exactly: try reader.varint())
            else { throw .invalid(what: codedName) }
            marks.runs.append(Run(mark: mark, count: count))
        }
        return marks
    }
}
