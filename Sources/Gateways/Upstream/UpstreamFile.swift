internal import Primitives
internal import Holdfast
internal import NIOCore
internal import NIOHTTP1

/// The bytes of a listed file, from the upstream. The last piece comes only if the size and the hash are right.
///
/// If the connection breaks after it has brought new bytes, the download goes on from there.
struct UpstreamFile: AsyncSequence, Sendable {
    let upstream: Upstream
    let name: String
    let commit: String
    let file: HubSnapshot.File

    func makeAsyncIterator() -> AsyncIterator { AsyncIterator(self) }

    struct AsyncIterator: AsyncIteratorProtocol {
        private let source: UpstreamFile
        private var hash: RunningHash
        private var answer: UpstreamAnswer?
        /// The bytes that were given out: in all, and before the present connection.
        private var (done, doneBefore) = (UInt64(0), UInt64(0))
        /// The place in the file of the connection's next byte. It is below `done` if the server has ignored the range.
        private var place: UInt64 = 0
        private var resumes = 0

        fileprivate init(_ source: UpstreamFile) {
            self.source = source
            hash = RunningHash(source.file.sha256 == nil ? .sha1 : .sha256)
            if source.file.sha256 == nil { hash.add(ByteBuffer(string: "blob \(source.file.bytes)\0")) }
        }

        mutating func next() async throws -> ByteBuffer? {
            guard done < source.file.bytes else { return nil }
            let piece = try await receive()
            hash = try await offThePool { [hash] in
                var hash = hash
                hash.add(piece)
                return hash
            }
            done += UInt64(piece.readableBytes)
            guard done < source.file.bytes || hash.hex == source.file.etag else { throw source.wrong("hash") }
            return piece
        }

        /// The next bytes that are new.
        private mutating func receive() async throws -> ByteBuffer {
            while true {
                let current = if let answer { answer } else { try await connect() }
                let received: ByteBuffer?
                do {
                    received = try await current.next()
                } catch {
                    guard done > doneBefore, resumes < Limits.resumesMax, !Task.isCancelled else { throw error }
                    answer = nil
                    resumes += 1
                    continue
                }
                guard var piece = received, place + UInt64(piece.readableBytes) <= source.file.bytes else {
                    throw source.wrong("size")
                }
                let old = Swift.min(done - place, UInt64(piece.readableBytes))
                place += UInt64(piece.readableBytes)
                piece.moveReaderIndex(forwardBy: Int(old))
                if piece.readableBytes > 0 { return piece }
            }
        }

        private mutating func connect() async throws -> UpstreamAnswer {
            let path = "/\(source.name)/resolve/\(source.commit)/\(source.file.path.percentEncoded(keeping: "/"))"
            let opened = try await source.upstream.get(source.upstream.address(path), from: done)
            let head = opened.head
            let isRest =
                head.status == .partialContent
                && head.headers.first(name: "Content-Range")?.hasPrefix("bytes \(done)-") == true
            guard head.status == .ok || isRest else { throw source.upstream.refusal(head, of: source.name) }
            (answer, doneBefore, place) = (opened, done, isRest ? done : 0)
            if let length = head.headers.first(name: "Content-Length"), UInt64(length) != source.file.bytes - place {
                throw source.wrong("size")
            }
            return opened
        }
    }

    private func wrong(_ what: String) -> HoldfastError {
        HoldfastError(
            .corrupted,
            "The upstream \(upstream) has sent '\(file.path)' of \(name) with another \(what) than it lists, so the "
                + "file was not kept. Try again.")
    }
}
