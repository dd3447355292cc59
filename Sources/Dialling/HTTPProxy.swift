internal import Primitives
internal import CHoldfast
internal import NIOCore

/// The proxy of `HTTPS_PROXY`. It opens a tunnel, so TLS still reaches from here to the server.
package struct HTTPProxy: Sendable {
    /// The variable names no proxy. The message does not repeat it, because it may hold a password.
    package struct Unusable: Error {
        package let message: String
    }

    fileprivate static let answerBytesMax = 64 << 10

    package let origin: HTTPOrigin
    /// The value of the header `Proxy-Authorization`.
    private let authorization: String?

    /// Nil if the server is to be asked directly.
    package init?(for server: HTTPOrigin, environment: (_ variable: String) -> String?) throws(Unusable) {
        func isSet(_ variable: String) -> Bool { environment(variable)?.isEmpty == false }
        guard server.usesTLS, let variable = ["https_proxy", "HTTPS_PROXY"].first(where: isSet),
            let value = environment(variable),
            !Self.exempts(environment(isSet("no_proxy") ? "no_proxy" : "NO_PROXY") ?? "", server)
        else { return nil }
        let advice = Unusable(
            message: "The variable \(variable) cannot be used. Write it like http://host:3128 or "
                + "http://user:password@host:3128.")
        var rest = value.dropFirst(value.lowercased().hasPrefix("http://") ? "http://".count : 0)
        guard !rest.contains("://") else { throw advice }
        var user: [UInt8]?
        if let end = rest.lastIndex(of: "@") {
            guard let decoded = Percent.decode(rest[..<end].utf8), decoded.allSatisfy({ $0 >= 0x20 }) else {
                throw advice
            }
            (user, rest) = (decoded.contains(0x3a) ? decoded : decoded + [0x3a], rest[end...].dropFirst())
        }
        guard let origin = HTTPOrigin("http://" + rest) else { throw advice }
        self.origin = origin
        authorization = user.map { user in
            var base64 = [UInt8](repeating: 0, count: 4 * ((user.count + 2) / 3) + 1)
            chf_certificate_text(user, user.count, &base64)
            return "Basic " + String(decoding: base64.dropLast(), as: UTF8.self)
        }
    }

    /// Whether a list in the form of `NO_PROXY` names the server: by `*`, a domain, an address or a network, or with a port.
    static func exempts(_ list: String, _ server: HTTPOrigin) -> Bool {
        list.lowercased().split { $0 == "," || $0 == " " }.contains { entry in
            if entry == "*" || entry == server.host { return true }
            if let slash = entry.firstIndex(of: "/") {
                guard let count = Int(entry[slash...].dropFirst()), let network = bits(of: String(entry[..<slash])),
                    let own = bits(of: server.host), own.count == network.count, (0...own.count).contains(count)
                else { return false }
                return own.prefix(count) == network.prefix(count)
            }
            let name = entry.drop { $0 == "*" || $0 == "." }
            return [server.host, server.hostAndPort].contains { $0 == name || $0.hasSuffix("." + name) }
                || name == "[\(server.host)]"
        }
    }

    /// Asks for a tunnel on a new connection to the proxy. The future fails with an `HTTPFailure`.
    func openTunnel(to server: HTTPOrigin, on channel: any Channel, within time: Duration) -> EventLoopFuture<Void> {
        let opened = channel.eventLoop.makePromise(of: Void.self)
        let timer = channel.eventLoop.scheduleTask(in: TimeAmount(time)) { channel.close(promise: nil) }
        let lines =
            ["CONNECT \(server.hostAndPort) HTTP/1.1", "Host: \(server.hostAndPort)"]
            + (authorization.map { ["Proxy-Authorization: \($0)"] } ?? [])
        do {
            try channel.pipeline.syncOperations.addHandler(TunnelAnswer(opened: opened))
            channel.writeAndFlush(ByteBuffer(string: lines.joined(separator: "\r\n") + "\r\n\r\n"), promise: nil)
        } catch {
            opened.fail(HTTPFailure(cause: .broken))
        }
        return opened.futureResult.always { result in
            timer.cancel()
            if case .failure = result { channel.close(promise: nil) }
        }
    }

    private static func bits(of address: String) -> [UInt8]? {
        let bytes: [UInt8]
        switch try? SocketAddress(ipAddress: address, port: 0) {
        case .v4(let socket)?: bytes = withUnsafeBytes(of: socket.address.sin_addr) { Array($0) }
        case .v6(let socket)?: bytes = withUnsafeBytes(of: socket.address.sin6_addr) { Array($0) }
        default: return nil
        }
        return bytes.flatMap { byte in (0..<8).map { (place: UInt8) in byte >> (7 - place) & 1 } }
    }
}

/// Reads the proxy's answer, and then leaves the pipeline. In TLS the client speaks first, so nothing follows the answer.
private final class TunnelAnswer: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer

    private let opened: EventLoopPromise<Void>
    private var bytes: [UInt8] = []

    init(opened: EventLoopPromise<Void>) { self.opened = opened }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        bytes += unwrapInboundIn(data).readableBytesView
        guard bytes.count <= HTTPProxy.answerBytesMax else { return fail() }
        guard bytes.contains(0x0a) else { return }
        guard bytes.starts(with: "HTTP/1.".utf8),
            let status = UInt(String(decoding: bytes.dropFirst("HTTP/1.1 ".count).prefix(3), as: UTF8.self))
        else { return fail() }
        guard (200..<300).contains(status) else { return opened.fail(HTTPFailure(cause: .noTunnel(status: status))) }
        guard bytes.suffix(3).elementsEqual("\n\r\n".utf8) || bytes.suffix(2).elementsEqual("\n\n".utf8) else { return }
        context.pipeline.syncOperations.removeHandler(context: context, promise: opened)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { fail() }

    func channelInactive(context: ChannelHandlerContext) { fail() }

    private func fail() { opened.fail(HTTPFailure(cause: .unreachable("the proxy gives no answer in HTTP"))) }
}
