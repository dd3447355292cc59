internal import Primitives

/// The order of a model's versions, and their keys in the system keyspace.
///
/// The key of a version is `model/NAME/VERSION`; a version that is a whole number is written with `~` and a letter for
/// its number of digits before it, so that whole numbers sort after all other versions and by value.
package enum ModelName {
    /// The value of a version that is a whole number of at most 18 digits without leading zeros; nil for others.
    package static func wholeNumber(_ version: String) -> UInt64? {
        guard version.utf8.count <= 18, version.utf8.allSatisfy(\.isDigit), let number = UInt64(version),
            String(number) == version
        else { return nil }
        return number
    }

    /// Whether left comes before right in the `VersionOrder` of this build.
    package static func precedes(_ left: String, _ right: String) -> Bool {
        VersionOrder(featureVersion: FeatureVersion.known).precedes(left, right)
    }

    /// The highest number a version can have.
    static let wholeNumberMax: UInt64 = 999_999_999_999_999_999

    static let allKeys: Bytes = Array("model/".utf8)[...]

    /// All versions of a name, and those of `NAME/…` if there are such names.
    static func keys(of name: String) -> Bytes { Array("model/\(name)/".utf8)[...] }

    /// The versions of a name that are whole numbers.
    static func wholeNumberKeys(of name: String) -> Bytes { Array("model/\(name)/~".utf8)[...] }

    /// The key of a version.
    static func key(_ name: String, _ version: String) -> Bytes {
        var key = Array("model/\(name)/".utf8)
        if wholeNumber(version) != nil {
            key.append(UInt8(ascii: "~"))
            key.append(UInt8(ascii: "a") + UInt8(truncatingIfNeeded: version.utf8.count))
        }
        key.append(contentsOf: version.utf8)
        return key[...]
    }

    /// The name and version of a key; nil if it is not one of a version.
    package static func decode(_ key: Bytes) -> (name: String, version: String)? {
        guard key.starts(with: allKeys) else { return nil }
        let rest = key.dropFirst(allKeys.count)
        guard let slash = rest.lastIndex(of: UInt8(ascii: "/")) else { return nil }
        var version = rest[(slash + 1)...]
        if version.first == UInt8(ascii: "~") { version = version.dropFirst(2) }
        let name = String(decoding: rest[..<slash], as: UTF8.self)
        let text = String(decoding: version, as: UTF8.self)
        return Names.isModel(name) && Names.isWord(text) ? (name, text) : nil
    }

    /// The model version that a system key is about; nil for other system keys.
    ///
    /// - Throws: if the key is among those of models and names no version. With such a key in the rows, nobody could
    ///   read the models.
    static func version(of key: Bytes) throws(DecodeError) -> (name: String, version: String)? {
        guard key.starts(with: allKeys) else { return nil }
        guard let found = decode(key) else { throw .invalid(what: "key of a model version") }
        return found
    }
}
