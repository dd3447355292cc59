internal import Primitives
internal import FoundationEssentials
internal import Holdfast
internal import Logging
internal import NIOCore
internal import NIOHTTP1

extension WebResponse {
    /// A value as JSON. Equal values give equal bytes.
    static func json(
        _ value: some Encodable, status: HTTPResponseStatus = .ok, headers: HTTPHeaders = [:]
    ) throws -> WebResponse {
        json(encoded: try ByteBuffer(json: value), status: status, headers: headers)
    }

    /// The same for JSON that is encoded already.
    static func json(encoded: ByteBuffer, status: HTTPResponseStatus = .ok, headers: HTTPHeaders = [:]) -> WebResponse {
        var headers = headers
        if !headers.contains(name: "Content-Type") { headers.add(name: "Content-Type", value: "application/json") }
        return WebResponse(status, headers: headers, body: encoded)
    }

    /// A file, or the range of it that the caller asks for. Conditions are held against the `ETag` in `headers`.
    ///
    /// It waits for the first piece, so that a file that cannot be read gets a status and a reason.
    ///
    /// - Throws: a `Refusal`, also 412 for `If-Match`, and 416 for a range behind the end.
    static func file(
        bytes: UInt64, headers: HTTPHeaders, for visit: Visit,
        open: @escaping @Sendable (Range<UInt64>) async throws -> ByteSource
    ) async throws -> WebResponse {
        var headers = headers
        let etag = headers.first(name: "ETag")
        try visit.headers.requireMatch(etag)
        if visit.headers.lists(etag, in: "If-None-Match") == true { return WebResponse(.notModified, headers: headers) }
        if !headers.contains(name: "Content-Type") {
            headers.add(name: "Content-Type", value: "application/octet-stream")
        }
        headers.replaceOrAdd(name: "Accept-Ranges", value: "bytes")
        headers.replaceOrAdd(name: "X-Content-Type-Options", value: "nosniff")
        let isSame = visit.headers.first(name: "If-Range").map { $0 == etag } ?? true
        let part = isSame ? try visit.headers.first(name: "Range").flatMap { try Self.range($0, of: bytes) } : nil
        if let part {
            headers.add(name: "Content-Range", value: "bytes \(part.lowerBound)-\(part.upperBound - 1)/\(bytes)")
        }
        let range = part ?? 0..<bytes
        let status: HTTPResponseStatus = part == nil ? .ok : .partialContent
        let length = range.upperBound - range.lowerBound
        guard visit.method != .HEAD, length > 0 else {
            return WebResponse(status, headers: headers, bytes: length) { _ in }
        }
        let source = try await visit.inTime {
            do {
                let rest = try await open(range)
                // The response lives as long as the download, so it must let go of the first piece.
                var first = try await rest.next()
                return ByteSource(next: {
                    if let piece = first.take() { return piece }
                    return try await rest.next()
                })
            } catch {
                throw Refusal(reading: error)
            }
        }
        return WebResponse(status, headers: headers, bytes: length) { [logger = visit.logger] write in
            func next() async throws -> ByteBuffer? {
                do { return try await source.next() } catch  where !Task.isCancelled {
                    // The client learns no reason.
                    let reason = Refusal(reading: error).loggedMessage
                    logger.warning("A download was cut short.", metadata: ["reason": "\(reason)"])
                    throw error
                }
            }
            while let piece = try await next() { try await write(piece) }
        }
    }

    /// The bytes that a `Range` header asks for; nil for the whole file. Throws a 416 if the file has none of them.
    ///
    /// RFC 9110 lets a server ignore the header. This one ignores a malformed one, several ranges, and an empty file's.
    static func range(_ header: String, of bytes: UInt64) throws -> Range<UInt64>? {
        let ends = header.dropFirst(6).split(separator: "-", omittingEmptySubsequences: false)
        guard bytes > 0, header.prefix(6).lowercased() == "bytes=", ends.count == 2,
            ends.allSatisfy({ $0.utf8.allSatisfy(\.isDigit) })
        else { return nil }
        let numbers: [UInt64?] = ends.map { $0.isEmpty ? nil : UInt64($0) ?? .max }
        let range: Range<UInt64>
        switch (numbers[0], numbers[1]) {
        case (nil, let count?): range = bytes - min(count, bytes)..<bytes
        case (let first?, let last) where first <= last ?? .max:
            range = min(first, bytes)..<min(last ?? .max, bytes - 1) + 1
        default: return nil
        }
        guard !range.isEmpty else {
            throw Refusal(
                .rangeNotSatisfiable, "The range lies outside the file, which has \(bytes) bytes.",
                headers: ["Content-Range": "bytes */\(bytes)"])
        }
        return range
    }
}

extension HTTPHeaders {
    /// Throws a 412 if `If-Match` names other ETags than this one.
    func requireMatch(_ etag: String?) throws {
        guard lists(etag, in: "If-Match") == false else { return }
        throw Refusal(.preconditionFailed, "The file has another ETag than If-Match names. Read it from its start.")
    }

    /// Whether a condition names this ETag; nil if there is no such condition. Some S3 clients leave the quotes out.
    func lists(_ etag: String?, in name: String) -> Bool? {
        let tags = self[canonicalForm: name].map { String($0.trimmingPrefix("W/")) }
        return tags.isEmpty ? nil : tags.contains { $0 == "*" || $0 == etag || "\"\($0)\"" == etag }
    }
}

extension ByteBuffer {
    /// A value as JSON, with sorted keys.
    init(json value: some Encodable) throws {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        self.init(bytes: try encoder.encode(value))
    }

    /// A JSON array with a value for each item. It works in batches, so that a long list holds up no other request.
    init<Item>(json items: [Item], as shown: (Item) -> some Encodable) async throws {
        self.init(string: "[")
        for start in stride(from: 0, to: items.count, by: Limits.listBatchMax) {
            if start > 0 {
                writeString(",")
                await Task.yield()
                try Task.checkCancellation()
            }
            let batch = try ByteBuffer(json: items[start...].prefix(Limits.listBatchMax).map(shown))
            writeBytes(batch.readableBytesView.dropFirst().dropLast())
        }
        writeString("]")
    }
}
