internal import Glibc
internal import NIOCore

/// A part of an XML answer of S3. It finds elements by name, which is enough for these flat documents.
///
/// Every search takes time in proportion to the size, whatever a server sends.
struct S3Document {
    private let bytes: ByteBuffer

    init(_ bytes: ByteBuffer) { self.bytes = bytes }

    /// The content of the first element with this name; nil if there is none, or if it is not closed.
    subscript(name: String) -> S3Document? { next(name, from: 0)?.content }

    /// The contents of all elements with this name.
    func all(_ name: String) -> [S3Document] {
        var (found, offset) = ([S3Document](), 0)
        while let (content, end) = next(name, from: offset) {
            found.append(content)
            offset = end
        }
        return found
    }

    /// The content as text, with its entities replaced.
    var text: String {
        let raw = String(buffer: bytes)
        guard find("&", from: 0) != nil else { return raw }
        let entities: [Substring: String] = [
            "amp": "&", "lt": "<", "gt": ">", "quot": "\"", "apos": "'", "#34": "\"", "#39": "'", "#43": "+",
        ]
        let parts = raw.split(separator: "&", omittingEmptySubsequences: false)
        return parts.dropFirst().reduce(into: String(parts.first ?? "")) { text, part in
            let name = part.prefix { $0 != ";" }
            text += entities[name].map { $0 + part.dropFirst(name.count + 1) } ?? "&" + part
        }
    }

    private func next(_ name: String, from offset: Int) -> (content: S3Document, end: Int)? {
        var offset = offset
        while let open = find("<" + name, from: offset) {
            offset = open + 1 + name.utf8.count
            let following: UInt8? = bytes.getInteger(at: bytes.readerIndex + offset)
            guard following == 0x3e || following == 0x20 || following == 0x2f else { continue }
            guard let start = find(">", from: offset) else { return nil }
            let closesItself = bytes.getInteger(at: bytes.readerIndex + start - 1) == UInt8(ascii: "/")
            if closesItself { return (S3Document(ByteBuffer()), start) }
            guard let end = find("</\(name)>", from: start),
                let content = bytes.getSlice(at: bytes.readerIndex + start + 1, length: end - start - 1)
            else { return nil }
            return (S3Document(content), end)
        }
        return nil
    }

    private func find(_ text: String, from offset: Int) -> Int? {
        bytes.withUnsafeReadableBytes { all in
            guard let base = all.baseAddress, let first = text.utf8.first else { return nil }
            let count = text.utf8.count
            return text.withCString { wanted in
                var offset = offset
                while offset + count <= all.count,
                    let hit = memchr(base + offset, Int32(first), all.count - count - offset + 1)
                {
                    offset = UnsafeRawPointer(hit) - base
                    if memcmp(hit, wanted, count) == 0 { return offset }
                    offset += 1
                }
                return nil
            }
        }
    }
}
