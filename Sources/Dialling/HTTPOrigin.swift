/// The scheme, host and port of a server.
package struct HTTPOrigin: Sendable, Hashable, CustomStringConvertible {
    package var usesTLS: Bool
    /// A name or an IP address, without brackets.
    package var host: String
    package var port: Int

    package init(usesTLS: Bool, host: String, port: Int) {
        (self.usesTLS, self.host, self.port) = (usesTLS, host, port)
    }

    /// Reads `https://host:port`; nil for anything else.
    package init?(_ text: String) {
        usesTLS = text.hasPrefix("https://")
        guard usesTLS || text.hasPrefix("http://") else { return nil }
        var rest = text.dropFirst(usesTLS ? 8 : 7).dropLast(text.hasSuffix("/") ? 1 : 0)
        let hasBrackets = rest.hasPrefix("[") && rest.contains("]")
        let name = hasBrackets ? rest.dropFirst().prefix { $0 != "]" } : rest.prefix { $0 != ":" }
        rest = rest.dropFirst(name.count + (hasBrackets ? 2 : 0))
        guard !name.isEmpty, name.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "._-:".contains($0)) }),
            let number = rest.isEmpty ? (usesTLS ? 443 : 80) : rest.first == ":" ? UInt16(rest.dropFirst()) : nil,
            number > 0
        else { return nil }
        host = name.lowercased()
        port = Int(number)
    }

    /// The value of the header `Host`.
    package var authority: String {
        (host.contains(":") ? "[\(host)]" : host) + (port == (usesTLS ? 443 : 80) ? "" : ":\(port)")
    }

    var hostAndPort: String { (host.contains(":") ? "[\(host)]" : host) + ":\(port)" }

    package var description: String { (usesTLS ? "https://" : "http://") + authority }
}
