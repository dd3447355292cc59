internal import Primitives
internal import NIOHTTP1

extension UInt8 {
    /// Paths are split at this byte, because a slash and a combining mark are one `Character`.
    static let slash = UInt8(ascii: "/")
}

extension String {
    /// Decodes `%XX`. Throws a 400 for a bad escape, a zero byte, and bytes that are not UTF-8.
    init(percentEncoded raw: ArraySlice<UInt8>) throws {
        guard let bytes = Percent.decode(raw) else {
            throw Refusal(.badRequest, "The request has a '%' without two hex digits. Write '%' as %25.")
        }
        guard !bytes.contains(0), let text = String(validating: bytes, as: UTF8.self) else {
            throw Refusal(.badRequest, "A name in the request has a zero byte, or is not UTF-8.")
        }
        self = text
    }
}
