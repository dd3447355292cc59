internal import Holdfast
internal import NIOHTTP1

/// A key of the bucket, `NAME@WORD/PATH`. It exists only if the word is a version's own name.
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

    /// Nil if the word names nothing. Throws a 404 for an alias and for `latest`.
    func version(in catalog: Catalog, as caller: Store) async throws -> ModelVersion? {
        guard let found = try await catalog.version(of: name, word, as: caller) else { return nil }
        guard found.version == word else {
            throw Refusal(
                .notFound, code: "NoSuchKey",
                "S3 serves only versions, because \(name)@\(word) can move between two files. Name its version: "
                    + "\(found.reference)/")
        }
        return found
    }
}
