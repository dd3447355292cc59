/// A row store that could not answer.
package struct RowError: Error, Equatable {
    /// What failed, on what.
    package var message: String
    /// The rows answered with something that no version of this code has written.
    package var isCorruption: Bool

    package init(message: String, isCorruption: Bool) {
        self.message = message
        self.isCorruption = isCorruption
    }
}

/// An ordered map of byte strings as of one moment: RocksDB, or a sorted array in tests.
package protocol RowReader: ~Copyable {
    /// The value of exactly this key.
    borrowing func get(_ key: [UInt8]) throws(RowError) -> [UInt8]?

    /// Rows with from <= key < below in key order (descending if `reverse`), until `body` returns false.
    /// The buffers are valid only inside the call.
    borrowing func scan(
        from: [UInt8],
        below: [UInt8],
        reverse: Bool,
        _ body: (_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> Bool
    ) throws(RowError)
}

extension RowError: CustomStringConvertible {
    package var description: String { message }
}
