internal import NIOHTTP1

/// The URL in the first line of a request.
struct Target: Sendable {
    /// The host of a whole URL; nil if the request has only a path.
    let authority: String?
    /// The path as it was sent, with its first slash.
    let rawPath: String
    /// The path, split at slashes and then decoded. Empty parts stay, so `/v2/` has two.
    let path: [String]
    let query: Query

    /// Throws a 400 for bad escapes, for bytes that are no text, and for a path with `..` in it.
    init(_ uri: String) throws {
        var rest = Array(uri.utf8)[...]
        if let scheme = ["http://", "https://"].first(where: uri.prefix(8).lowercased().hasPrefix) {
            let host = rest.dropFirst(scheme.count).prefix { $0 != .slash && $0 != UInt8(ascii: "?") }
            authority = String(decoding: host, as: UTF8.self)
            rest = rest[host.endIndex...]
        } else if rest.first == .slash {
            authority = nil
        } else {
            throw Refusal(.badRequest, "The path of a request must begin with a slash.")
        }
        let parts = rest.prefix { $0 != UInt8(ascii: "?") }
        rawPath = parts.isEmpty ? "/" : String(decoding: parts, as: UTF8.self)
        query = try Query(String(decoding: rest[parts.endIndex...].dropFirst(), as: UTF8.self))
        path = try parts.dropFirst().split(separator: .slash, omittingEmptySubsequences: false).map { raw in
            let part = try String(percentEncoded: raw)
            let steps = part.utf8.split { $0 == .slash || $0 == UInt8(ascii: "\\") }
            guard !steps.contains(where: { $0.elementsEqual("..".utf8) }) else {
                throw Refusal(.badRequest, "A path must not contain '..'.")
            }
            return part
        }
    }
}

/// The parameters of a URL or of a form, decoded and in their order.
struct Query: Sendable {
    /// A name without `=` has the empty value.
    let items: [(name: String, value: String)]

    /// Throws a 400 for bad escapes, and for bytes that are no text.
    init(_ text: String) throws {
        let bytes = text.utf8.map { $0 == UInt8(ascii: "+") ? UInt8(ascii: " ") : $0 }
        items = try bytes.split(separator: UInt8(ascii: "&")).map { item in
            let name = item.prefix { $0 != UInt8(ascii: "=") }
            return (try String(percentEncoded: name), try String(percentEncoded: item[name.endIndex...].dropFirst()))
        }
    }

    /// The first value of this name.
    subscript(name: String) -> String? { items.first { $0.name == name }?.value }

    /// All values of this name.
    func all(_ name: String) -> [String] { items.filter { $0.name == name }.map(\.value) }

    /// Whether a switch is on. Python's `requests` writes `True`.
    func isOn(_ name: String) -> Bool { ["true", "1"].contains(self[name]?.lowercased()) }
}
