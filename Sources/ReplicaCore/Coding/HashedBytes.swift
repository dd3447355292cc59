/// Bytes as the key of a dictionary. An array hashes and compares its bytes one by one, which takes many times as long.
struct HashedBytes: Sendable, Hashable {
    let bytes: Bytes

    init(_ bytes: Bytes) { self.bytes = bytes }

    func hash(into hasher: inout Hasher) { bytes.withUnsafeBytes { hasher.combine(bytes: $0) } }

    static func == (left: HashedBytes, right: HashedBytes) -> Bool {
        left.bytes.withUnsafeBytes { left in right.bytes.withUnsafeBytes { compareBytes(left, $0) == 0 } }
    }
}

extension Bytes {
    /// The same bytes in memory of their own. A slice keeps the whole array that it was cut from.
    var copied: Bytes { withUnsafeBytes { Bytes($0) } }
}
