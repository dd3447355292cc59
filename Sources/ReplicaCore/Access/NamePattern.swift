/// One name of a key or a model, or all names with a prefix: `llama`, `team-a/*`, `*`.
package struct NamePattern: Sendable, Hashable, CustomStringConvertible {
    package static let all = NamePattern(prefix: "")

    /// The name or the prefix, in UTF-8.
    package let stem: [UInt8]
    package let isPrefix: Bool

    package init(exactly name: String) { (stem, isPrefix) = (Array(name.utf8), false) }
    package init(prefix: String) { (stem, isPrefix) = (Array(prefix.utf8), true) }

    /// Reads what a person wrote.
    package init(_ text: String) throws(Refusal) {
        isPrefix = text.utf8.last == UInt8(ascii: "*")
        stem = Array(text.utf8.dropLast(isPrefix ? 1 : 0))
        guard !text.isEmpty, stem.count <= AccessLimits.patternBytesMax, !stem.contains(UInt8(ascii: "*")),
            text.unicodeScalars.allSatisfy({ $0.properties.generalCategory != .control })
        else {
            throw Refusal(
                .invalidArgument,
                "A pattern is a name of up to \(AccessLimits.patternBytesMax) bytes, with or without one * at its end. "
                    + "Write for example 'team-a/*'.")
        }
    }

    package var description: String { String(decoding: stem, as: UTF8.self) + (isPrefix ? "*" : "") }

    package func contains(_ name: Bytes) -> Bool { (isPrefix || name.count == stem.count) && begins(name) }

    /// Whether every name of the other pattern is one of this pattern.
    package func covers(_ other: NamePattern) -> Bool { (isPrefix || !other.isPrefix) && contains(other.stem[...]) }

    /// Whether every key that the selector can ever mean is one of this pattern.
    package func covers(_ keys: KeySelector) -> Bool {
        switch keys {
        case .key(let key): return contains(key)
        case .prefix(let prefix): return isPrefix && begins(prefix)
        case .from: return isPrefix && stem.isEmpty
        case .range(let from, let below):
            guard contains(from) else { return false }
            guard isPrefix else { return !(stem + [0]).lexicographicallyPrecedes(below) }
            guard let last = stem.last else { return true }
            // UTF-8 has no byte FF.
            return !(stem.dropLast() + [last + 1]).lexicographicallyPrecedes(below)
        }
    }

    /// The names that both have; nil if there are none.
    func intersection(_ other: NamePattern) -> NamePattern? { covers(other) ? other : other.covers(self) ? self : nil }

    private func begins(_ name: Bytes) -> Bool {
        let count = stem.count
        if count == 0 { return true }
        guard name.count >= count else { return false }
        return name.withUnsafeBytes { name in
            stem.withUnsafeBytes {
                compareBytes($0, UnsafeRawBufferPointer(start: name.baseAddress, count: count)) == 0
            }
        }
    }
}

extension NamePattern: Coded {
    package static var codedName: String { "pattern" }

    package func encode(into writer: inout ByteWriter) { writer.text(description) }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> NamePattern {
        let text = try reader.text()
        do throws(Refusal) {
            return try NamePattern(text)
        } catch {
            throw .invalid(what: codedName)
        }
    }
}
