package import Glibc
internal import Synchronization

/// Ports of 127.0.0.1 that are free, and stay free until a node takes them or while it is down.
///
/// 1. Outgoing connections never get these ports, because the system gives them higher ones.
/// 2. They come from a block that no other test process uses: this process keeps the block's first port bound.
/// 3. This process hands out no port twice.
package func freePorts(_ count: Int) throws -> [UInt16] {
    try unusedPorts.withLock { unused in
        var ports: [UInt16] = []
        while ports.count < count {
            if unused.isEmpty { unused = try reserveBlock() }
            let port = unused.removeFirst()
            guard let descriptor = try boundSocket(port) else { continue }
            close(descriptor)
            ports.append(port)
        }
        return ports
    }
}

/// Calls `body` with the address 127.0.0.1 and a port.
package func withLoopback<Result>(_ port: UInt16, _ body: (UnsafePointer<sockaddr>, socklen_t) -> Result) -> Result {
    var address = sockaddr_in()
    address.sin_family = sa_family_t(AF_INET)
    address.sin_port = port.bigEndian
    address.sin_addr.s_addr = UInt32(0x7F00_0001).bigEndian
    return withUnsafePointer(to: &address) { pointer in
        pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { generic in
            body(generic, socklen_t(MemoryLayout<sockaddr_in>.size))
        }
    }
}

/// What is left of the block that this process reserved last.
private let unusedPorts = Mutex<Range<UInt16>>(0..<0)

/// Reserves a block until the process ends, and returns its ports but the first.
private func reserveBlock() throws -> Range<UInt16> {
    let (lowest, blockPorts) = (12_000, 200)
    let setting = "/proc/sys/net/ipv4/ip_local_port_range"
    let digits = String(decoding: (try? readFile(setting)) ?? [], as: UTF8.self).prefix { $0.isNumber }
    let firstEphemeral = Int(digits) ?? 32_768
    // The order is random, so that a run seldom meets the nodes and connections that the run before it left.
    for first in stride(from: lowest, through: firstEphemeral - blockPorts, by: blockPorts).shuffled() {
        if try boundSocket(UInt16(first)) != nil { return UInt16(first + 1)..<UInt16(first + blockPorts) }
    }
    throw Unexpected(
        "No block of ports is free from \(lowest) up to \(firstEphemeral), where \(setting) begins. "
            + "Check that the loopback interface is up, or raise the first number in that file.")
}

/// A socket that has the port to itself; nil if the port is taken.
private func boundSocket(_ port: UInt16) throws -> Int32? {
    let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
    guard descriptor >= 0 else { throw Unexpected(cannot: "make", "a socket") }
    if withLoopback(port, { bind(descriptor, $0, $1) }) == 0 { return descriptor }
    close(descriptor)
    return nil
}
