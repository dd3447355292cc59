/// A key of the bucket, `NAME@WORD/PATH`. The word is a version, an alias or `latest`.
struct S3Key: Sendable {
    let name: String
    let word: String
    let path: String

    /// Nil for a text that has no `@` with a slash behind it. The parts are not checked.
    init?(_ text: String) {
        // It splits bytes, because a slash and a combining mark are one `Character`.
        let bytes = text.utf8
        guard let at = bytes.firstIndex(of: UInt8(ascii: "@")),
            let slash = bytes[at...].firstIndex(of: .slash)
        else { return nil }
        name = String(decoding: bytes[..<at], as: UTF8.self)
        word = String(decoding: bytes[at..<slash].dropFirst(), as: UTF8.self)
        path = String(decoding: bytes[slash...].dropFirst(), as: UTF8.self)
    }

    /// What all keys of its version begin with.
    var folder: String { "\(name)@\(word)/" }
}
