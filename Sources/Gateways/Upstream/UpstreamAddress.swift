internal import Primitives
internal import Dialling
internal import NIOCore

/// A URL at the upstream, or one to which it has sent us. No message shows its target, which may hold a signature.
struct UpstreamAddress: Sendable, Hashable {
    var origin: HTTPOrigin
    /// The path and the query, as they stand in the line of a request.
    var target: String
}

extension UpstreamAddress {
    /// Reads a whole URL; nil unless it is `http://` or `https://` without a user.
    init?(_ url: String) {
        let start = url.utf8.dropFirst(url.hasPrefix("https://") ? "https://".count : "http://".count)
        let end = start.firstIndex(where: "/?#".utf8.contains) ?? start.endIndex
        guard let origin = HTTPOrigin(String(decoding: url.utf8[..<end], as: UTF8.self)) else { return nil }
        // What may not stand in the line of a request is encoded.
        let rest = String(decoding: url.utf8[end...].prefix { $0 != UInt8(ascii: "#") }, as: UTF8.self)
            .percentEncoded(keeping: "!$%&'()*+,/:;=?@[]")
        self.init(origin: origin, target: rest.hasPrefix("/") ? rest : "/" + rest)
    }

    /// Whether it names this machine.
    var isLoopback: Bool {
        ["localhost", "::1"].contains(origin.host)
            || origin.host.hasPrefix("127.") && (try? SocketAddress(ipAddress: origin.host, port: 0)) != nil
    }

    /// The address that a `Location` or a link in the answer to this one names (RFC 3986, section 5.2).
    func following(_ reference: String) -> UpstreamAddress? {
        if reference.prefix(while: { !"/?#".contains($0) }).contains(":") { return UpstreamAddress(reference) }
        if reference.hasPrefix("//") { return UpstreamAddress((origin.usesTLS ? "https:" : "http:") + reference) }
        let path = target.prefix { $0 != "?" }
        let folder = path[..<(path.lastIndex(of: "/") ?? path.startIndex)] + "/"
        return UpstreamAddress(
            "\(origin)\(reference.hasPrefix("/") ? "" : reference.hasPrefix("?") ? path : folder)\(reference)")
    }

    /// What stands between `<` and `>` of the link with `rel="next"`, in the values of the header `Link` (RFC 8288).
    static func nextLink(in values: [String]) -> String? {
        for link in values.flatMap({ $0.split(separator: "<") }) {
            guard let end = link.firstIndex(of: ">") else { continue }
            let words = link[end...].lowercased().split { !$0.isLetter }
            if words.drop(while: { $0 != "rel" }).contains("next") { return String(link[..<end]) }
        }
        return nil
    }
}
