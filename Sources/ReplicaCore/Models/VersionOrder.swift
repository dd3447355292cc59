internal import Primitives

/// The order in which a model's versions are listed. In a model without refs, the highest is `latest`.
///
/// Whole numbers come after all other versions. The others are in natural order: runs of digits compare by value.
package struct VersionOrder: Sendable {
    /// Whether `1.0-rc1` comes before `1.0`.
    private let knowsPreReleases: Bool

    /// The order in a cluster of this feature version. Commands resolve `latest`, so all members must use the same one.
    package init(featureVersion: UInt32) { knowsPreReleases = featureVersion >= FeatureVersion.fourth }

    package func precedes(_ left: String, _ right: String) -> Bool {
        switch (ModelName.wholeNumber(left), ModelName.wholeNumber(right)) {
        case (let left?, let right?): return left < right
        case (nil, _?): return true
        case (_?, nil): return false
        case (nil, nil):
            let (first, second) = (parts(of: left), parts(of: right))
            return first == second
                ? left.utf8.lexicographicallyPrecedes(right.utf8) : first.lexicographicallyPrecedes(second)
        }
    }

    /// Parts compare by their kind, and then by their digits.
    private struct Part: Comparable {
        /// A byte of the version, `0` for every number, `end`, or a stage of `stages`.
        var kind: Int
        /// The digits of a number, without leading zeros.
        var digits: ArraySlice<UInt8> = []

        static let end = Part(kind: 0)
        static let zero = Part(kind: Int(UInt8(ascii: "0")))
        static let dot = Part(kind: Int(UInt8(ascii: ".")))

        static func < (left: Part, right: Part) -> Bool {
            (left.kind, left.digits.count) == (right.kind, right.digits.count)
                ? left.digits.lexicographicallyPrecedes(right.digits)
                : (left.kind, left.digits.count) < (right.kind, right.digits.count)
        }
    }

    /// The words that mark a pre-release, as SemVer, PEP 440 and Maven are commonly used. Each sorts before the end of
    /// a version. Other suffixes, such as `-fp16` or `-fix`, name a variant or a later build.
    private static let stages = [
        "dev": -5, "snapshot": -5, "nightly": -5, "canary": -5, "alpha": -4, "a": -4, "beta": -3, "b": -3,
        "milestone": -2, "m": -2, "pre": -2, "prerelease": -2, "preview": -2, "rc": -1, "cr": -1, "c": -1,
    ]

    private func parts(of version: String) -> [Part] {
        var parts: [Part] = []
        var rest = Array(version.utf8)[...]
        while let byte = rest.first {
            let digits = rest.prefix(while: \.isDigit)
            let kind = digits.isEmpty ? Int(byte) : Part.zero.kind
            parts.append(Part(kind: kind, digits: digits.drop { $0 == UInt8(ascii: "0") }))
            rest = rest.dropFirst(max(digits.count, 1))
            let isInWord = digits.isEmpty && rest.first.map(\.isLetter) == true
            if knowsPreReleases, !isInWord, let stage = Self.takeStage(from: &rest, isDotted: parts.contains(.dot)) {
                // `1.0` is also the release of `1.0.0-rc1`.
                while parts.suffix(2) == [.dot, .zero] { parts.removeLast(2) }
                parts.append(Part(kind: stage))
            }
        }
        return parts + [.end]
    }

    /// Removes a word of `stages`, with the separators around it, from what follows a number or a word.
    private static func takeStage(from rest: inout ArraySlice<UInt8>, isDotted: Bool) -> Int? {
        func isSeparator(_ byte: UInt8) -> Bool { !byte.isLetterOrDigit }
        let begun = rest.drop(while: isSeparator)
        let word = begun.prefix(while: \.isLetter)
        let after = begun.dropFirst(word.count).drop(while: isSeparator)
        guard let stage = stages[String(decoding: word.map { $0 | 0x20 }, as: UTF8.self)] else { return nil }
        // One letter counts only as in `1.0b2`. In `1.5b` it is a size, and in `3a1f` a part of a hash.
        let next = begun.dropFirst(word.count).first
        guard word.count > 1 || (isDotted && next?.isDigit == true) else { return nil }
        rest = after
        return stage
    }
}
