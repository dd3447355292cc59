internal import Glibc
internal import NIOCore
internal import NIOPosix

// What this machine's network says about addresses.
extension Endpoint {
    /// Whether this stands for all addresses of a machine. A node can listen there, but others cannot dial it.
    package var isWildcard: Bool { host == "0.0.0.0" || host == "::" }

    /// Whether only processes of this machine can reach the address. False for a host that is unknown.
    package var isLoopback: Bool {
        get async { (try? await Listener.resolve(self))?.isLoopback ?? false }
    }

    /// Whether the host is a name by which other machines may know this one: no IP address, and not `localhost`.
    var isMachineName: Bool {
        let labels = host.lowercased().split(separator: ".")
        let isLocal = labels.contains("localhost") || labels == ["ip6-localhost"] || labels == ["ip6-loopback"]
        return !isLocal && (try? SocketAddress(ipAddress: host, port: port)) == nil
    }

    /// Whether only processes of this machine can reach a node that listens at the address. Debian and Ubuntu map a
    /// machine's own name to 127.0.1.1, but that name means something else everywhere else.
    package var isPrivateToMachine: Bool { get async { isMachineName ? false : await isLoopback } }

    /// Whether this has a host name, and stands for the same IP address and port as `other`.
    package func isHostName(for other: Endpoint) async -> Bool {
        guard (try? SocketAddress(ipAddress: host, port: port)) == nil, let own = try? await Listener.resolve(self)
        else { return false }
        return own == (try? await Listener.resolve(other))
    }

    /// The IP address from which this machine reaches the endpoint; nil if the host is unknown or has no route.
    package var sourceHost: String? {
        get async {
            guard let target = try? await Listener.resolve(self) else { return nil }
            // Connecting a datagram socket chooses a route and sends nothing.
            let descriptor = socket(target.protocol.rawValue, Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
            guard descriptor >= 0 else { return nil }
            defer { close(descriptor) }
            guard target.withSockAddr({ connect(descriptor, $0, socklen_t($1)) }) == 0 else { return nil }
            var storage = sockaddr_storage()
            return withUnsafeMutableBytes(of: &storage) { bytes -> String? in
                var length = socklen_t(bytes.count)
                let address = bytes.baseAddress?.assumingMemoryBound(to: sockaddr.self)
                guard getsockname(descriptor, address, &length) == 0 else { return nil }
                if case .v4 = target { return SocketAddress(bytes.load(as: sockaddr_in.self)).ipAddress }
                return SocketAddress(bytes.load(as: sockaddr_in6.self)).ipAddress
            }
        }
    }

    /// The address that other machines most likely reach this one at: that of the default route, or else the first
    /// IPv4 address. Nil if the machine has only loopback.
    package static var machineHost: String? {
        get async {
            // These networks are reserved for documentation (RFC 5737, 3849), so only a default route leads there.
            for host in ["203.0.113.1", "2001:db8::1"] {
                if let source = await Endpoint(host: host, port: 9).sourceHost { return source }
            }
            let addresses = (try? System.enumerateDevices())?.compactMap(\.address)
            return addresses?.first { $0.protocol == .inet && !$0.isLoopback }?.ipAddress
        }
    }
}
