internal import Foundation
internal import Holdfast
internal import Logging

/// Where a verb works: on a cluster, or on a directory without a daemon.
enum Place: Equatable {
    /// Any of these nodes, `HOST:PORT`.
    case endpoints([String])
    /// A directory of this process' own.
    case local(String)

    /// Flags before environment; `--endpoint` and `--local` exclude each other.
    init(endpoints flags: [String], local: String?, environment: [String: String]) throws(Failure) {
        if !flags.isEmpty, local != nil {
            throw .usage("Give either --endpoint or --local, not both.")
        }
        if !flags.isEmpty {
            self = .endpoints(try Self.list(flags))
        } else if let local {
            self = .local(try Self.directory(local))
        } else if let text = environment["HOLDFAST_ENDPOINT"], !text.isEmpty {
            self = .endpoints(try Self.list([text]))
        } else if let directory = environment["HOLDFAST_LOCAL"], !directory.isEmpty {
            self = .local(try TypedPath.read(directory, from: "HOLDFAST_LOCAL"))
        } else {
            throw .usage(
                "Which store? Name a cluster with --endpoint HOST:PORT or a directory with --local DIR, "
                    + "or set HOLDFAST_ENDPOINT or HOLDFAST_LOCAL. To save a cluster, see: holdfast login --help",
                details: ["reason": "noStore"])
        }
    }

    /// What the library calls this place.
    var kind: NodeConfiguration.Kind {
        switch self {
        case .endpoints(let endpoints): .client(endpoints: endpoints)
        case .local(let directory): .local(directory: directory)
        }
    }

    /// Starts a node on the place. A directory that cannot be opened ends the program with status 1.
    /// Unless it `isQuiet`, it says so if it makes a store.
    func open(_ configuration: NodeConfiguration, logger: Logger, isQuiet: Bool = false) async throws -> HoldfastNode {
        do throws(HoldfastError) {
            let node = try HoldfastNode(configuration, logger: logger)
            let absent = absentStore
            try await node.start()
            if let absent, configuration.createsStore, !isQuiet { Self.announce(absent) }
            return node
        } catch {
            guard case .local = self, error.code != .invalidArgument else { throw error }
            throw Failure(error, status: ExitStatus.failed)
        }
    }

    /// The absolute path of a directory that holds no store yet.
    var absentStore: String? {
        guard case .local(let directory) = self, !TypedPath.exists(directory + "/identity") else { return nil }
        return URL(fileURLWithPath: directory).absoluteURL.path
    }

    /// Tells the user where a new store is.
    static func announce(_ store: String) { StandardError.line("Made a new store in \(store)") }

    private static func directory(_ path: String) throws(Failure) -> String {
        guard !path.isEmpty else { throw .usage("--local needs the path of a directory.") }
        return try TypedPath.read(path, from: "--local")
    }

    /// The addresses in lists with commas, each once.
    static func list(_ texts: [String]) throws(Failure) -> [String] {
        var endpoints: [String] = []
        for part in texts.joined(separator: ",").split(separator: ",", omittingEmptySubsequences: false) {
            let text = try Endpoint.check(part.trimmingSpaces, portZero: false)
            if !endpoints.contains(text) { endpoints.append(text) }
        }
        return endpoints
    }
}

/// Addresses as people write them: `HOST` or `HOST:PORT`, an IPv6 host in brackets, perhaps after `https://` or `http://`.
enum Endpoint {
    /// Returns the address as `HOST:PORT`, or refuses it. Port 0 is allowed only where the system may choose.
    static func check(_ text: String, portZero: Bool) throws(Failure) -> String {
        var host = text[...]
        for scheme in ["https://", "http://"] where text.hasPrefix(scheme) {
            host = host.dropFirst(scheme.count).dropLast(host.hasSuffix("/") ? 1 : 0)
        }
        var port = UInt16(exactly: NodeConfiguration.defaultPort)
        if !host.hasSuffix("]"), let colon = host.lastIndex(of: ":") {
            (host, port) = (host[..<colon], UInt16(host[colon...].dropFirst()))
        }
        let isBracketed = host.hasPrefix("[") && host.hasSuffix("]") && host.count > 2
        guard let port, !host.allSatisfy(\.isNumber), isBracketed || !host.contains(where: { ":[]/ ".contains($0) })
        else {
            throw .usage("'\(text)' is not an address. Write HOST or HOST:PORT, such as 10.0.0.1 or [::1]:7002.")
        }
        guard port > 0 || portZero else {
            throw .usage("'\(text)' has port 0. Name the port that the node listens on.")
        }
        return "\(host):\(port)"
    }

    /// Whether `HOST:PORT` is written as an address that only this machine can reach.
    static func isLoopback(_ address: String) -> Bool {
        ["127.", "localhost:", "[::1]:"].contains(where: address.hasPrefix)
    }
}

extension Substring {
    /// Without the spaces at either end.
    var trimmingSpaces: String {
        var rest = self
        while rest.first == " " { rest.removeFirst() }
        while rest.last == " " { rest.removeLast() }
        return String(rest)
    }
}
