internal import Primitives
internal import Holdfast
internal import NIOCore

/// The bytes of a listed file, from the upstream. The last piece comes only if the size and the hash are right.
///
/// It asks for bounded ranges, because the Hub refuses one request for a very large file. Several are under way at once.
struct UpstreamFile: AsyncSequence, Sendable {
    /// The detail of an error which says that the upstream's bytes were wrong.
    static let wrongDetail = "wrongBytes"

    let upstream: Upstream
    /// What the upstream calls the model.
    let name: String
    let commit: String
    let file: HubSnapshot.File
    /// Has the bytes of earlier attempts, and gets those of this one.
    var part: PartFile?

    var address: UpstreamAddress {
        upstream.address("/\(name)/resolve/\(commit)/\(file.path.percentEncoded(keeping: "/"))")
    }

    /// The same, keeping what arrives in the upstream's `spoolDirectory`, if the file is large.
    func resumable() async -> UpstreamFile {
        guard let directory = upstream.spoolDirectory, file.bytes > Limits.partFileBytesMin else { return self }
        var resumable = self
        // Without a place for it, such as in a container with a read-only home, only resuming is lost.
        resumable.part = try? await PartFile(file.etag, of: file, in: directory, isNeeded: false)
        return resumable
    }

    func makeAsyncIterator() -> AsyncIterator { AsyncIterator(self) }

    struct AsyncIterator: AsyncIteratorProtocol {
        private let source: UpstreamFile
        private var hash: RunningHash
        /// The bytes that were given out, and those that earlier attempts have left.
        private var (done, stored) = (UInt64(0), UInt64?.none)
        /// The first range shows whether the upstream takes ranges. It is read no faster than it is wanted.
        private var first: UpstreamRange?
        /// The following ranges, each of which a task reads into memory, and where the last one ends.
        private var (ahead, asked) = ([ByteSource](), UInt64(0))

        fileprivate init(_ source: UpstreamFile) {
            self.source = source
            hash = source.file.sha256 == nil ? RunningHash(gitBlobOf: source.file.bytes) : RunningHash()
        }

        mutating func next() async throws -> ByteBuffer? {
            guard done < source.file.bytes else { return nil }
            if stored == nil { stored = try await source.part?.size() ?? 0 }
            let old = done < (stored ?? 0) ? try await source.part?.piece(of: done..<(stored ?? 0)) : nil
            let piece: ByteBuffer
            do {
                piece = if let old { old } else { try await receive() }
            } catch let error as HoldfastError where error.details[UpstreamFile.wrongDetail] != nil {
                source.part?.remove()
                throw error
            }
            hash = try await offThePool { [hash] in
                var hash = hash
                hash.add(piece)
                return hash
            }
            if done + UInt64(piece.readableBytes) == source.file.bytes {
                source.part?.remove()
                guard hash.hex == source.file.etag else { throw source.wrong("hash") }
            }
            if old == nil { try await source.part?.append(piece, at: done) }
            done += UInt64(piece.readableBytes)
            return piece
        }

        private mutating func receive() async throws -> ByteBuffer {
            if first == nil {
                first = UpstreamRange(range(from: done), of: source)
                first?.mayGrow = true
            }
            var piece = try await first?.next()
            while true {
                askAhead()
                if let piece { return piece }
                guard let next = ahead.first else { throw source.wrong("size") }
                piece = try await next.next()
                // A cancelled stream ends as a whole one does.
                try Task.checkCancellation()
                if piece == nil { ahead.removeFirst() }
            }
        }

        private func range(from start: UInt64) -> Range<UInt64> {
            start..<Swift.min(start + Limits.rangeBytes, source.file.bytes)
        }

        private mutating func askAhead() {
            guard let first else { return }
            asked = Swift.max(asked, first.rest.upperBound)
            while asked < source.file.bytes, ahead.count < Limits.rangesMax - (first.rest.isEmpty ? 0 : 1) {
                let next = UpstreamRange(range(from: asked), of: source, after: first)
                asked = next.rest.upperBound
                let (pieces, sink) = AsyncThrowingStream.makeStream(of: ByteBuffer.self)
                let task = Task { [next] in
                    var next = next
                    do {
                        while let piece = try await next.next() { sink.yield(piece) }
                        sink.finish()
                    } catch {
                        sink.finish(throwing: error)
                    }
                }
                sink.onTermination = { _ in task.cancel() }
                ahead.append(ByteSource(pieces))
            }
        }
    }

    /// The error for bytes that are not those of the listing.
    func wrong(_ what: String) -> HoldfastError {
        HoldfastError(
            .corrupted,
            "The upstream \(upstream) has sent '\(file.path)' of \(name) with another \(what) than it lists, so the "
                + "file was not kept. Try again. If its listing was wrong, remove that with 'holdfast model evict'.",
            details: [Self.wrongDetail: what])
    }
}
