internal import Glibc
internal import NIOCore

/// Carries the plain bytes of one connection. It is a `SocketWire` if the socket is on the caller's loop, and a
/// `RelayedWire` if it is on another.
protocol Wire: AnyObject {
    /// How many of the written bytes the kernel has taken.
    var taken: UInt64 { get }
    /// Queues a piece behind the earlier ones.
    func write(_ piece: WirePiece)
    /// Begins to send what is queued.
    func flush()
    /// Reads again, after `WireReader.mayRead` has said no.
    func read()
    /// Ends the connection. With `dropping`, the kernel forgets what it has not sent.
    func close(dropping: Bool)
}

/// Hears what happens on a wire.
protocol WireReader: AnyObject {
    /// The TLS handshake is over. `speaksFrames` says whether both ends have named Holdfast's protocol.
    func secured(speaksFrames: Bool)
    func received(_ bytes: ByteBuffer)
    /// A burst of `received` is over.
    func readCompleted()
    /// Whether the wire may read on. If not, the reader calls `Wire.read` later.
    func mayRead() -> Bool
    /// `Wire.taken` has grown by much, or has passed a mark. This may be called from within `Wire.flush`.
    func progressed()
    /// The reader must close the wire.
    func failed(_ reason: CloseReason)
    /// The wire has ended. This is the last call.
    func ended()
}

extension WireReader {
    func secured(speaksFrames: Bool) {}
    func readCompleted() {}
    func mayRead() -> Bool { true }
    func progressed() {}
}

/// Something that waits to be sent.
enum WirePiece: Sendable {
    case bytes(ByteBuffer)
    /// A part of a file. It is read only as fast as the other end takes it.
    case file(SentFile, Range<Int>)
    /// Asks for `WireReader.progressed` once everything before it is taken.
    case mark
}

/// Owns the descriptor of a file that is being sent.
final class SentFile: Sendable {
    private let descriptor: CInt

    init(_ descriptor: CInt) { self.descriptor = descriptor }

    deinit { close(descriptor) }

    /// Reads at least one byte from the beginning of `range`.
    func read(_ range: Range<Int>) throws -> ByteBuffer {
        var bytes = ByteBufferAllocator().buffer(capacity: range.count)
        try bytes.writeWithUnsafeMutableBytes(minimumWritableBytes: range.count) { room in
            var count: Int
            repeat {
                count = pread(descriptor, room.baseAddress, range.count, range.lowerBound)
            } while count < 0 && errno == EINTR
            guard count > 0 else { throw IOError(errnoCode: count < 0 ? errno : ENODATA, reason: "reading a file") }
            return count
        }
        return bytes
    }
}

extension ByteBuffer {
    /// The same bytes, in memory of their own if they fill little of this buffer. Whoever keeps them then keeps about
    /// as much as is counted, and the buffer can be used again.
    var compacted: ByteBuffer {
        readableBytes * 2 >= capacity ? self : withUnsafeReadableBytes { ByteBuffer(bytes: $0) }
    }
}
