internal import Glibc
internal import NIOCore

/// Where a node listens or is dialled: a host name or address and a port.
package struct Endpoint: Sendable, Hashable, CustomStringConvertible {
    /// Name, IPv4 address, or IPv6 address without brackets.
    package var host: String
    /// Port, 0 to 65,535; 0 lets the system choose when listening.
    package var port: Int
    /// Whether `host` is the path of a Unix socket. No text is ever read as such an endpoint.
    package private(set) var isSocket = false

    /// A Unix socket of this machine.
    package init(socket path: String) {
        self.init(host: path, port: 0)
        isSocket = true
    }

    package init(host: String, port: Int) {
        self.host = host
        self.port = port
    }

    /// Reads `host:port` or `[v6]:port`; nil if it is neither.
    package init?(_ text: String) {
        guard let colon = text.lastIndex(of: ":"), let port = UInt16(text[text.index(after: colon)...]) else {
            return nil
        }
        var host = text[..<colon]
        if host.hasPrefix("["), host.hasSuffix("]") {
            host = host.dropFirst().dropLast()
        } else if host.contains(":") {
            return nil
        }
        guard !host.isEmpty else { return nil }
        self.init(host: String(host), port: Int(port))
    }

    package var description: String { isSocket ? host : host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }
}

extension Channel {
    var isUnixSocket: Bool { if case .unixDomainSocket = localAddress { true } else { false } }

    /// `HOST:PORT` of the other end, or "local" on a Unix socket.
    var peerAddress: String {
        if isUnixSocket { return "local" }
        guard let host = remoteAddress?.ipAddress, let port = remoteAddress?.port else { return "unknown" }
        return "\(Endpoint(host: host, port: port))"
    }
}

extension SocketAddress {
    /// What limits count as one address. One machine usually has a whole IPv6 network of 64 bits.
    var network: String {
        guard case .v6(let address) = self else { return ipAddress ?? "" }
        let prefix = withUnsafeBytes(of: address.address.sin6_addr) { $0.loadUnaligned(as: UInt64.self) }
        // IPv4 addresses within IPv6 all begin with zeros.
        return prefix == 0 ? ipAddress ?? "" : "\(prefix)/64"
    }

    /// Whether only processes of this machine can reach the address: 127.0.0.0/8, ::1, or the former inside the latter.
    var isLoopback: Bool {
        switch self {
        case .v4(let address):
            return UInt32(bigEndian: address.address.sin_addr.s_addr) >> 24 == 127
        case .v6(let address):
            var raw = address.address.sin6_addr
            return withUnsafeBytes(of: &raw) { bytes in
                let isMapped = bytes[..<10].allSatisfy { $0 == 0 } && bytes[10] == 0xFF && bytes[11] == 0xFF
                if isMapped { return bytes[12] == 127 }
                return bytes[..<15].allSatisfy { $0 == 0 } && bytes[15] == 1
            }
        case .unixDomainSocket:
            return true
        }
    }
}
