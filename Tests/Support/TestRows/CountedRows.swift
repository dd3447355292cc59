import ReplicaCore
import Synchronization

/// How many rows were read: a measure of work that needs no clock.
package final class RowCount: Sendable {
    fileprivate let rows = Atomic(0)

    package init() {}

    package var value: Int { rows.load(ordering: .relaxed) }
}

/// Rows that count what is read of them. A look-up, the start of a scan and each row of a scan count as one.
package struct CountedRows<Base: RowReader>: RowReader {
    private let base: Base
    package let count: RowCount

    package init(_ base: Base, _ count: RowCount = RowCount()) {
        self.base = base
        self.count = count
    }

    package func get(_ key: [UInt8]) throws(RowError) -> [UInt8]? {
        count.rows.add(1, ordering: .relaxed)
        return try base.get(key)
    }

    package func scan(
        from: [UInt8],
        below: [UInt8],
        reverse: Bool,
        _ body: (_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> Bool
    ) throws(RowError) {
        count.rows.add(1, ordering: .relaxed)
        try base.scan(from: from, below: below, reverse: reverse) { key, value in
            count.rows.add(1, ordering: .relaxed)
            return body(key, value)
        }
    }
}
