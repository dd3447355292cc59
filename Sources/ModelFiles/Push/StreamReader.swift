internal import HoldfastBase
internal import NIOCore

/// Cuts one stream into the chunks of a push, and holds it against its stated length.
///
/// Invariant: (1) `held` has the bytes from `position` on that were pulled and not yet used.
final class StreamReader: PushReader {
    private let file: StreamPlan.File
    private let warn: (PushWarning) -> Void
    private var pull: ByteOrigin.Pull?
    private var position: UInt64 = 0
    private var held = ByteBuffer()
    /// What `extend` has pulled. It follows `held`.
    private var ahead = CircularBuffer<ByteBuffer>()
    private var cuts = ZipCuts()
    /// Nil once the reader has jumped: the file was read in order before.
    private var scan: CredentialScan?

    /// Ends a look at a header that is longer than the bytes at hand.
    private static let headerGoesOn = HoldfastError(.unavailable, "The header goes on.")

    init(_ file: StreamPlan.File, warn: @escaping (PushWarning) -> Void) {
        self.file = file
        self.warn = warn
        if file.refusesCredentials { scan = CredentialScan(path: file.path) }
    }

    /// A GGUF header does not state its length, and the parsers cannot wait. So they get more bytes each time.
    func layout() async throws(HoldfastError) -> FileLayout {
        if let layout = file.layout { return layout }
        guard file.isSized else {
            return FileLayout(
                path: file.path, bytes: 0, kind: .plain, tensors: [], notes: [], chunks: [], isGrowing: true)
        }
        let limit = Int(min(file.bytes, ModelLimits.streamedHeadBytesMax))
        var wanted = ModelLimits.blockBytes
        while true {
            while held.readableBytes < min(wanted, limit) { held.writeImmutableBuffer(try await more()) }
            let layout = try await WorkThreads.models.run { [file, held] () throws(HoldfastError) in
                try Self.layout(of: file, head: held, isAll: held.readableBytes >= limit)
            }
            if var layout {
                if let warning = layout.warning { warn(warning) }
                guard layout.kind == .plain, file.bytes > ModelLimits.chunkBytesMax else { return layout }
                let first = held.withUnsafeReadableBytes { cuts.take($0) }
                if cuts.isArchive {
                    (layout.bytes, layout.chunks, layout.isGrowing) = (UInt64(held.readableBytes), first, true)
                }
                return layout
            }
            wanted = 2 * held.readableBytes
        }
    }

    func extend(_ layout: inout FileLayout) async throws(HoldfastError) {
        guard let bytes = try await pullMore() else {
            if file.isSized, layout.bytes != file.bytes { throw wrongLength(layout.bytes) }
            layout.chunks += cuts.finish()
            layout.isGrowing = false
            return
        }
        ahead.append(bytes)
        layout.bytes += UInt64(bytes.readableBytes)
        if file.isSized, layout.bytes > file.bytes { throw wrongLength(layout.bytes) }
        layout.chunks += bytes.withUnsafeReadableBytes { cuts.take($0) }
    }

    func read(_ count: Int, at offset: UInt64, into buffer: ChunkBuffer) async throws(HoldfastError) {
        if offset < position || (offset > position && file.origin.canSeek) {
            (pull, position, held) = (nil, file.origin.canSeek ? offset : 0, ByteBuffer())
            scan = nil
        }
        let end = offset + UInt64(count)
        while position < end {
            if held.readableBytes == 0 { held = try await more() }
            let length = Int(min(UInt64(held.readableBytes), (position < offset ? offset : end) - position))
            if let bytes = held.readSlice(length: length), position >= offset {
                buffer.write(bytes, at: Int(position - offset))
            }
            position += UInt64(length)
        }
        guard file.isSized, end == file.bytes else { return }
        if held.readableBytes == 0, try await next() == nil { return }
        throw wrongLength(.max)
    }

    private func wrongLength(_ count: UInt64) -> HoldfastError {
        let fault =
            count > file.bytes
            ? "has more than the \(file.bytes) bytes that were stated"
            : "ends after \(count) bytes, but \(file.bytes) were stated"
        return StreamPlan.refusal(of: file.path, fault)
    }

    /// Nil if the header goes on behind `head`.
    private static func layout(
        of file: StreamPlan.File, head: ByteBuffer, isAll: Bool
    ) throws(HoldfastError) -> FileLayout? {
        let source: GGUFHeader.Source = { (count, offset) throws(HoldfastError) in
            let start = Int(min(offset, UInt64(head.readableBytes)))
            let length = min(count, head.readableBytes - start)
            guard length == count || isAll else { throw headerGoesOn }
            return head.getBytes(at: head.readerIndex + start, length: length) ?? []
        }
        do throws(HoldfastError) {
            return try FileLayout(path: file.path, bytes: file.bytes, from: source)
        } catch {
            guard error == headerGoesOn else { throw error }
            return nil
        }
    }

    /// More bytes, which the file must have.
    private func more() async throws(HoldfastError) -> ByteBuffer {
        if let bytes = try await next() { return bytes }
        throw wrongLength(position + UInt64(held.readableBytes))
    }

    /// The next bytes, never none; nil at the end.
    private func next() async throws(HoldfastError) -> ByteBuffer? {
        if let bytes = ahead.popFirst() { return bytes }
        return try await pullMore()
    }

    private func pullMore() async throws(HoldfastError) -> ByteBuffer? {
        do {
            if pull == nil { pull = try await file.origin.open(at: position) }
            while true {
                let bytes = try await pull?()
                // Not every sequence may be asked again after its end.
                if bytes == nil { pull = { nil } }
                // Many sequences just end when their task is cancelled.
                try Task.checkCancellation()
                if let bytes { try scan?.take(bytes.readableBytesView) } else { try scan.take()?.finish() }
                if bytes?.readableBytes != 0 { return bytes }
            }
        } catch {
            throw HoldfastError(wrapping: error)
        }
    }
}
