internal import Primitives
internal import FoundationEssentials
internal import Holdfast
internal import Logging
internal import NIOCore
internal import NIOHTTP1

/// One request: what it asks for, who asks, and how long the answer may take.
struct Visit: Sendable {
    let request: WebRequest
    /// The gateway's own store. A door reads and writes through a `Caller`.
    let store: Store
    /// The models that a caller without a token may read.
    let opened: NamePatterns
    let logger: Logger
    /// What links to this server begin with, such as `https://HOST:PORT`. A proxy may add a path.
    let origin: String
    /// That path; empty without one.
    let pathPrefix: String
    private let target: Target
    private var deadline = ContinuousClock.now + Limits.answerTime

    /// Throws a `Refusal` for a bad URL or a bad `Host`.
    init(_ request: WebRequest, store: Store, opened: NamePatterns, isOnLoopback: Bool, logger: Logger) throws {
        (self.request, self.opened, self.logger) = (request, opened, logger)
        self.store = store.withTimeout(milliseconds: Limits.callMilliseconds)
        target = try Target(request.head.uri)
        let named = request.head.headers["host"]
        let hosts = named + (target.authority.map { [$0] } ?? [])
        // A web page can point its own name at this machine, and could then read the answers.
        guard !isOnLoopback || hosts.allSatisfy(Self.isLoopback) else {
            throw Refusal(.forbidden, "This gateway answers only as 127.0.0.1, [::1] or localhost. Use one of them.")
        }
        guard named.count <= 1, let host = hosts.first, Self.isHost(host) else {
            throw Refusal(.badRequest, "The request needs one Host header with a name or an address.")
        }
        (origin, pathPrefix) = try Self.origin(of: request, host: host)
    }

    var method: HTTPMethod { request.head.method }
    var headers: HTTPHeaders { request.head.headers }
    /// See `Target` for these three.
    var path: [String] { target.path }
    var query: Query { target.query }
    var rawPath: String { target.rawPath }

    // MARK: Time

    /// The same request with all its time ahead, for a door that has done long work of its own.
    func renewed() -> Visit {
        var visit = self
        visit.deadline = .now + Limits.answerTime
        return visit
    }

    /// Runs work that an answer can do without. Nil if it fails or takes long.
    func extra<Value: Sendable>(_ what: String, _ work: @escaping @Sendable () async throws -> Value) async -> Value? {
        var visit = self
        visit.deadline = min(deadline, .now + Limits.extrasTime)
        do {
            return try await visit.inTime(work)
        } catch {
            logger.info("An answer lacks \(what).", metadata: ["reason": "\(Refusal(error).message.debugDescription)"])
            return nil
        }
    }

    /// Runs `work`, and throws a 504 if it is not done `Limits.answerTime` after the request has arrived.
    ///
    /// It then cancels the work and does not wait for it, because a call to a silent node ends only at its own deadline.
    func inTime<Value: Sendable>(_ work: @escaping @Sendable () async throws -> Value) async throws -> Value {
        let (results, sink) = AsyncThrowingStream.makeStream(of: Value.self)
        let worker = Task {
            do { sink.yield(try await work()) } catch { sink.finish(throwing: error) }
        }
        let timer = Task { [deadline] in
            try await Task.sleep(until: deadline)
            let message = "No answer came in time. Try again, or look at the cluster with: holdfast cluster status"
            sink.finish(throwing: Refusal(.gatewayTimeout, message))
        }
        defer {
            worker.cancel()
            timer.cancel()
        }
        for try await result in results { return result }
        throw CancellationError()
    }

    // MARK: Bodies

    /// Reads the body as JSON. Throws a 413 or a 400.
    func json<Value: Decodable>(_ type: Value.Type) async throws -> Value {
        try Self.decode(type, from: try await request.body.collect(upTo: Limits.jsonBytesMax))
    }

    /// Decodes JSON that is nested at most `Limits.jsonDepthMax` deep. Throws a 400, or a 413 past `valuesMax` keys and values.
    static func decode<Value: Decodable>(
        _ type: Value.Type, from json: ByteBuffer, valuesMax: Int = Limits.jsonValuesMax
    )
        throws -> Value
    {
        try json.withUnsafeReadableBytes { try checkShape($0, valuesMax: valuesMax) }
        do {
            // The decoder only reads, and a copy of a commit would double its memory.
            return try json.withUnsafeReadableBytes { bytes in
                let start = UnsafeMutableRawPointer(mutating: bytes.baseAddress)
                let data = start.map { Data(bytesNoCopy: $0, count: bytes.count, deallocator: .none) }
                return try JSONDecoder().decode(type, from: data ?? Data())
            }
        } catch DecodingError.keyNotFound(let key, _) {
            throw Refusal(.badRequest, "The JSON of the request lacks the field '\(key.stringValue)'.")
        } catch DecodingError.typeMismatch(_, let place), DecodingError.valueNotFound(_, let place) {
            let field = place.codingPath.last.map { "The field '\($0.stringValue)'" } ?? "The JSON"
            throw Refusal(.badRequest, "\(field) of the request has the wrong type.")
        } catch {
            throw Refusal(.badRequest, "The body of the request is not valid JSON, or has a number that is too large.")
        }
    }

    private static func checkShape(_ json: UnsafeRawBufferPointer, valuesMax: Int) throws {
        var (index, depth, values, isInText) = (0, 0, 0, false)
        while index < json.count {
            switch json[index] {
            // The decoder would take such a body for UTF-16, in which these bytes mean something else.
            case 0: throw Refusal(.badRequest, "The JSON of a request must be UTF-8.")
            case UInt8(ascii: "\""): isInText.toggle()
            case UInt8(ascii: "\\"): index += 1
            case _ where isInText: break
            case UInt8(ascii: "["), UInt8(ascii: "{"): (depth, values) = (depth + 1, values + 1)
            case UInt8(ascii: "]"), UInt8(ascii: "}"): depth -= 1
            case UInt8(ascii: ","), UInt8(ascii: ":"): values += 1
            default: break
            }
            guard values <= valuesMax else {
                throw Refusal(
                    .payloadTooLarge,
                    "The JSON of the request has more than \(valuesMax) keys and values. Send fewer at once.")
            }
            guard depth <= Limits.jsonDepthMax else {
                throw Refusal(.badRequest, "The JSON of the request is nested more than \(Limits.jsonDepthMax) deep.")
            }
            index += 1
        }
    }

    // MARK: Headers

    /// False behind a proxy that does not say how the caller has reached it.
    var knowsOrigin: Bool {
        headers.contains(name: "X-Forwarded-Proto")
            || !["X-Forwarded-For", "Forwarded", "Via"].contains(where: headers.contains)
    }

    /// How the caller has reached this server. Any caller can send the headers of a proxy, so they only shape the links in
    /// its own answer.
    private static func origin(of request: WebRequest, host: String) throws -> (origin: String, prefix: String) {
        // Each proxy of a chain adds its value, and the first one has met the client.
        func forwarded(_ name: String) -> String? {
            request.head.headers[canonicalForm: "X-Forwarded-\(name)"].first.flatMap { $0.isEmpty ? nil : String($0) }
        }
        let scheme = forwarded("Proto")?.lowercased() ?? (request.isTLS ? "https" : "http")
        var (host, prefix) = (forwarded("Host") ?? host, forwarded("Prefix") ?? "")
        if let port = forwarded("Port"), port != (scheme == "https" ? "443" : "80"),
            !host.contains(":") || host.hasSuffix("]")
        {
            host += ":\(port)"
        }
        while prefix.hasSuffix("/") { prefix.removeLast() }
        guard ["http", "https"].contains(scheme), isHost(host), prefix.isEmpty || prefix.hasPrefix("/"),
            !prefix.contains("//"),
            prefix == prefix.percentEncoded(keeping: "/%")
        else {
            throw Refusal(
                .badRequest, "X-Forwarded-Proto, -Host, -Port and -Prefix give no URL. Check the proxy's settings.")
        }
        return ("\(scheme)://\(host)\(prefix)", prefix)
    }

    private static func isHost(_ host: String) -> Bool {
        (1...260).contains(host.utf8.count) && host.utf8.allSatisfy { $0.isLetterOrDigit || ".-_:[]".utf8.contains($0) }
    }

    private static func isLoopback(_ host: String) -> Bool {
        var name = host.lowercased()
        if let colon = name.lastIndex(of: ":"), UInt16(name[colon...].dropFirst()) != nil {
            name.removeSubrange(colon...)
        }
        let numbers = name.split(separator: ".", omittingEmptySubsequences: false).map { UInt8($0) }
        return name == "localhost" || name == "[::1]"
            || numbers.count == 4 && numbers[0] == 127 && !numbers.contains(nil)
    }
}
