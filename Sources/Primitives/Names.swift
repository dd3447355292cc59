/// The rules for names. Sessions keep the sentences of refusals, so every release must use the same ones.
package enum Names {
    package static let modelBytesMax = 96
    package static let wordBytesMax = 64

    /// Whether a model can have this name: `[A-Za-z0-9][A-Za-z0-9._-]*`, or two of them with a slash between.
    package static func isModel(_ name: String) -> Bool {
        guard name.utf8.count <= modelBytesMax else { return false }
        let parts = name.utf8.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
        return parts.count <= 2 && parts.allSatisfy(hasWordBytes)
    }

    /// Whether a version, an alias, a role or a cluster can have this name: `[A-Za-z0-9][A-Za-z0-9._-]*`.
    package static func isWord(_ name: String) -> Bool {
        name.utf8.count <= wordBytesMax && hasWordBytes(name.utf8[...])
    }

    /// Why no model can have this name; nil if one can.
    package static func fault(ofModel name: String) -> String? {
        isModel(name)
            ? nil
            : "'\(name)' is not a model name. Write NAME or ORG/NAME with up to \(modelBytesMax) letters, "
                + "digits, '.', '_' and '-', and begin with a letter or digit."
    }

    /// Why no version can have this name; nil if one can.
    package static func fault(ofVersion name: String) -> String? {
        isWord(name)
            ? nil
            : "'\(name)' is not a version. Use up to \(wordBytesMax) letters, digits, '.', '_' "
                + "and '-', and begin with a letter or digit."
    }

    private static func hasWordBytes(_ bytes: Substring.UTF8View) -> Bool {
        bytes.first?.isLetterOrDigit == true && bytes.allSatisfy(\.isNameByte)
    }
}
