internal import Logging
internal import NIOCore

/// Cuts the bytes of an open connection into frames, and gives them to its handler. It runs on the connection's loop.
final class FrameReader: WireReader {
    let handler: any ConnectionHandler
    private let connection: Connection
    private let account: ConnectionAccount?
    private var decoder: FrameDecoder
    /// Bytes of an unfinished frame. The account hears of them in steps.
    private var unfinished = Tally()
    /// Input that waits for the connection's turn.
    private var rest = ByteBuffer()
    private var burstFrames = 0
    private var burstBytes = 0

    init(_ connection: Connection, _ handler: any ConnectionHandler) {
        self.connection = connection
        self.handler = handler
        account = connection.account
        decoder = FrameDecoder(
            payloadBytesMax: TransportLimits.payloadBytesMax(connection.purpose),
            pool: connection.purpose == .bulk ? .shared : nil)
    }

    /// Tells the handler that the connection is open.
    func begin() {
        connection.attach(self)
        handler.connected(connection)
        connection.flush()
    }

    /// Delivers the input that was kept.
    func goOn() {
        guard connection.isOpen, !connection.isPaused else { return }
        var input = exchange(&rest, with: ByteBuffer())
        take(&input)
        readCompleted()
        if rest.readableBytes == 0 { connection.setWaiting(false) }
    }

    // MARK: From the wire

    func received(_ bytes: ByteBuffer) {
        var input = bytes
        burstBytes += input.readableBytes
        if rest.readableBytes > 0 {
            // This was on its way when the connection stopped reading.
            rest.discardReadBytes()
            rest.writeBuffer(&input)
        } else {
            take(&input)
        }
    }

    func readCompleted() {
        let (frames, bytes) = (exchange(&burstFrames, with: 0), exchange(&burstBytes, with: 0))
        guard frames > 0 || bytes > 0 else { return }
        connection.noteMove()
        connection.meter.addReceived(connection.purpose, frames: frames, bytes: bytes)
        account?.received(frames: frames, bytes: bytes, isReceiving: !decoder.isBetweenFrames)
        guard frames > 0, connection.isOpen else { return }
        handler.readCompleted(connection)
        connection.flush()
    }

    func mayRead() -> Bool { connection.mayRead() }

    func progressed() {
        connection.noteMove()
        connection.progressed()
    }

    func failed(_ reason: CloseReason) { connection.close(reason) }

    func ended() {
        account?.hold(unfinished.change(by: -unfinished.bytes))
        connection.ended(.remote)
        connection.detach()
        let reason = connection.closeReason ?? .remote
        // In a later task: a failed write ends the wire within the flush of a turn.
        connection.eventLoop.assumeIsolated().execute { self.handler.closed(self.connection, reason) }
    }

    // MARK: Within

    /// Delivers the frames of `input` as long as there is time and nobody pauses the connection.
    private func take(_ input: inout ByteBuffer) {
        var taken = 0
        while connection.isOpen {
            if connection.isPaused { return keep(input) }
            if let turns = account?.turns, taken % TransportLimits.requestsPerLook == 0, !turns.hasTime() {
                keep(input)
                return turns.wait { self.goOn() }
            }
            taken += 1
            switch decoder.next(&input) {
            case .needMore:
                account?.hold(unfinished.change(by: decoder.heldBytes - unfinished.bytes))
                return
            case .bad(let fault):
                return reject(fault)
            case .frame(let header, let payload):
                // The handler counts the frame from here on, and may pause the connection for long.
                if unfinished.bytes > 0 { account?.hold(unfinished.change(by: -unfinished.bytes)) }
                burstFrames += 1
                guard header.kind >= FrameHeader.applicationKindMin else { return reject(.kind(header.kind)) }
                handler.received(connection, header, payload)
            }
        }
    }

    /// Keeps the input until it is the connection's turn, or until nobody pauses the connection any more.
    private func keep(_ input: ByteBuffer) {
        guard input.readableBytes > 0 else { return }
        rest = input
        connection.setWaiting(true)
    }

    private func reject(_ fault: FrameFault) {
        connection.meter.addBadFrame()
        connection.logger.warning(
            "The other end of a connection sent invalid data, so the connection was closed.",
            metadata: ["fault": "\(fault)"])
        connection.close(.badFrame(fault))
    }
}
