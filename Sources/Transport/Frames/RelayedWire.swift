internal import NIOCore
internal import Synchronization

/// Joins a socket on the client loop to a connection on the control loop. It is the socket's reader and the
/// connection's wire.
///
/// Invariants:
/// 1. The socket is not read while `TransportLimits.relayedBytesMax` are on their way, or wait at a reader that wants no
///    more.
/// 2. Bytes on their way to the socket are not in `taken`, so the connection counts them as its own.
final class RelayedWire: Wire, WireReader, @unchecked Sendable {
    // Proof of Sendable: `socket` is touched only on the client loop; `reader` and `delivered` only on the control loop.

    /// What one loop tells the other.
    enum Message: Sendable {
        // To the control loop.
        case opened(@Sendable (RelayedWire) -> any WireReader)
        case received(ByteBuffer)
        case progressed
        case failed(CloseReason)
        case ended
        // To the client loop.
        case write(WirePiece)
        case flush
        case read
        case close(dropping: Bool)
    }

    private let relay: Relay
    private let unread = Atomic<Int>(0)
    private let takenBySocket = Atomic<UInt64>(0)
    private var socket: SocketWire?
    private var reader: (any WireReader)?
    /// Bytes that the reader has got, and that still count in `unread`.
    private var delivered = 0

    /// Called on the client loop. `makeReader` runs on the control loop.
    init(_ socket: SocketWire, over relay: Relay, makeReader: @escaping @Sendable (RelayedWire) -> any WireReader) {
        self.socket = socket
        self.relay = relay
        relay.toControl.post(.opened(makeReader), of: self)
    }

    /// Carries a message out on the loop that it was sent to.
    func take(_ message: Message) {
        switch message {
        case .opened(let makeReader): reader = makeReader(self)
        case .received(let bytes):
            delivered += bytes.readableBytes
            reader?.received(bytes)
            reader?.readCompleted()
            if reader?.mayRead() == true { read() }
        case .progressed: reader?.progressed()
        case .failed(let reason): reader?.failed(reason)
        case .ended: reader.take()?.ended()
        case .write(let piece): socket?.write(piece)
        case .flush:
            socket?.flush()
            showTaken()
        case .read: socket?.read()
        case .close(let dropping): socket?.close(dropping: dropping)
        }
    }

    // MARK: On the control loop

    var taken: UInt64 { takenBySocket.load(ordering: .relaxed) }

    func write(_ piece: WirePiece) {
        guard case .bytes(let bytes) = piece else { return relay.toClients.post(.write(piece), of: self) }
        relay.toClients.post(.write(.bytes(bytes.compacted)), of: self)
    }

    func flush() { relay.toClients.post(.flush, of: self) }

    func read() {
        let (before, after) = unread.subtract(delivered, ordering: .relaxed)
        delivered = 0
        let bytesMax = TransportLimits.relayedBytesMax
        if before >= bytesMax, after < bytesMax { relay.toClients.post(.read, of: self) }
    }

    func close(dropping: Bool) { relay.toClients.post(.close(dropping: dropping), of: self) }

    // MARK: On the client loop

    func received(_ bytes: ByteBuffer) {
        unread.add(bytes.readableBytes, ordering: .relaxed)
        relay.toControl.post(.received(bytes.compacted), of: self)
    }

    /// Keeps (1).
    func mayRead() -> Bool { unread.load(ordering: .relaxed) < TransportLimits.relayedBytesMax }

    func progressed() {
        showTaken()
        relay.toControl.post(.progressed, of: self)
    }

    func failed(_ reason: CloseReason) { relay.toControl.post(.failed(reason), of: self) }

    func ended() {
        socket = nil
        relay.toControl.post(.ended, of: self)
    }

    private func showTaken() {
        if let socket { takenBySocket.store(socket.taken, ordering: .relaxed) }
    }
}
