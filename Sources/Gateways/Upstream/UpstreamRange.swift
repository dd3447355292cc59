internal import Primitives
internal import Holdfast
internal import NIOCore
internal import NIOHTTP1

/// One range of a file, from the upstream. After a failure it goes on where it was. Nothing checks these bytes yet.
struct UpstreamRange: Sendable {
    private let source: UpstreamFile
    /// What has not been given out.
    private(set) var rest: Range<UInt64>
    /// Where the last request was redirected to. Asking there again saves a request of the Hub's allowance.
    private var address: UpstreamAddress?
    /// True if the upstream ignored the `Range` header and sent the whole file.
    private var isIgnored = false
    /// Whether the range becomes the rest of the file, if the upstream sends all of it anyway.
    var mayGrow = false
    private var upstream: Upstream
    private var answer: UpstreamAnswer?
    /// The place in the file of the answer's next byte.
    private var place: UInt64 = 0
    private var retries = Retries()
    private var (connections, hasProgress) = (0, false)

    /// - Parameter before: a range of the same file that has brought bytes.
    init(_ range: Range<UInt64>, of source: UpstreamFile, after before: UpstreamRange? = nil) {
        (self.source, rest, address, upstream) = (source, range, before?.address, before?.upstream ?? source.upstream)
    }

    /// The next bytes; nil at the end of the range.
    mutating func next() async throws -> ByteBuffer? {
        while !rest.isEmpty {
            do throws(HoldfastError) {
                if let piece = try await receive() { return piece }
            } catch {
                answer = nil
                guard connections < Limits.resumesMax else { throw error }
                try await retries.wait(after: error, with: upstream.patience)
            }
        }
        return nil
    }

    /// Nil if the next piece of the answer has nothing new.
    private mutating func receive() async throws(HoldfastError) -> ByteBuffer? {
        let current = if let answer { answer } else { try await connect() }
        guard var piece = try await current.next() else {
            // A server may send less of a range than it was asked for.
            guard !isIgnored, hasProgress else { throw source.wrong("size") }
            answer = nil
            return nil
        }
        let span = place..<place + UInt64(piece.readableBytes)
        guard span.upperBound <= source.file.bytes else { throw source.wrong("size") }
        place = span.upperBound
        guard span.overlaps(rest) else { return nil }
        if isIgnored, mayGrow { rest = rest.lowerBound..<source.file.bytes }
        let wanted = span.clamped(to: rest)
        piece.moveReaderIndex(forwardBy: Int(wanted.lowerBound - span.lowerBound))
        rest = wanted.upperBound..<rest.upperBound
        (upstream, hasProgress, mayGrow) = (upstream.havingBegun, true, false)
        retries.noteProgress()
        return piece.readSlice(length: wanted.count)
    }

    private mutating func connect() async throws(HoldfastError) -> UpstreamAnswer {
        (connections, hasProgress) = (connections + 1, false)
        let headers: HTTPHeaders = ["Range": "bytes=\(rest.lowerBound)-\(rest.upperBound - 1)"]
        var opened: UpstreamAnswer?
        if let address = address.take() { opened = try await upstream.send(to: address, headers: headers) }
        // The signature of a redirect expires.
        let found =
            if let opened, opened.head.status.code < 400 { opened } else {
                try await upstream.send(to: source.address, headers: headers)
            }
        let (head, bytes) = (found.head, source.file.bytes)
        let stated = head.headers.first(name: "Content-Range") ?? ""
        guard head.status == .ok || head.status == .partialContent && stated.hasPrefix("bytes \(rest.lowerBound)-")
        else {
            if head.status == .partialContent {
                throw HoldfastError(
                    .unavailable,
                    "The upstream \(upstream) has sent a part of \(source.name) with a wrong or missing Content-Range. "
                        + "Check it, and any proxy before it.", details: [Upstream.statusDetail: "206"])
            }
            throw head.status == .rangeNotSatisfiable ? source.wrong("size") : upstream.refusal(head, of: source.name)
        }
        isIgnored = head.status == .ok
        let size =
            isIgnored ? head.headers.first(name: "Content-Length") : stated.split(separator: "/").last.map(String.init)
        guard size.flatMap({ UInt64($0) }) ?? bytes == bytes else {
            throw found.encoding == nil ? source.wrong("size") : upstream.fault("compresses '\(source.file.path)'")
        }
        (answer, address, place) = (found, found.address, isIgnored ? 0 : rest.lowerBound)
        return found
    }
}
