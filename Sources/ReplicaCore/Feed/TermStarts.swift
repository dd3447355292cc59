/// The log index at which each of the newest terms began. Compactions keep this record, and snapshots include it.
/// A returning member uses it to check that a snapshot contains its last entry. Two logs with the same term at one index
/// are the same up to that index (paper figure 3). The record needs `FeatureVersion.fifth`.
package struct TermStarts: Sendable, Hashable {
    struct Start: Sendable, Hashable {
        var term: UInt64
        var index: UInt64
    }

    /// Ascending by index. The oldest term may have begun before its index.
    private var starts: [Start] = []

    package init() {}

    /// The starts in the rows; none if they have no such record.
    package init<Rows: RowReader & ~Copyable>(loading rows: borrowing Rows) throws(RowError) {
        self = try rows.value(TermStarts.self, at: RowKey.termStarts) ?? TermStarts()
    }

    /// The term of the entry at `index` in the history that led to `state`. Nil if that entry is newer than the state,
    /// or older than the oldest term that is kept.
    package func term(at index: UInt64, before state: AppliedState) -> UInt64? {
        guard index < state.index else { return index == state.index ? state.term : nil }
        return starts.last { $0.index <= index }?.term
    }

    /// Notes the last applied entry, before the next one is applied. Returns whether its term is new.
    mutating func note(_ state: AppliedState) -> Bool {
        guard starts.last?.term != state.term else { return false }
        starts.append(Start(term: state.term, index: state.index))
        if starts.count > Limits.termStartsMax { starts.removeFirst() }
        return true
    }
}

extension TermStarts: Coded {
    package static var codedName: String { "starts of terms" }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(starts.count)
        for start in starts {
            writer.varint(start.term)
            writer.varint(start.index)
        }
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> TermStarts {
        var record = TermStarts()
        for _ in 0..<(try reader.count(itemBytes: 2)) {
            record.starts.append(Start(term: try reader.varint(), index: try reader.varint()))
        }
        return record
    }
}
