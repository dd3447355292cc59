internal import NIOCore

/// Keeps the first bytes of an accepted connection until its handshake begins. It does no cryptography, so a connection
/// costs little here.
final class OpeningReader: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer

    let channel: any Channel
    private let id: UInt64
    private let entrance: Entrance
    private var bytes = ByteBuffer()
    private var purpose: Purpose?
    private var isOver = false

    init(_ channel: any Channel, id: UInt64, entrance: Entrance) {
        self.channel = channel
        self.id = id
        self.entrance = entrance
    }

    /// Leaves the channel. Returns its purpose and the bytes behind the preamble.
    func finish() -> (Purpose, ByteBuffer)? {
        isOver = true
        channel.pipeline.syncOperations.removeHandler(self, promise: nil)
        return purpose.map { ($0, bytes) }
    }

    func close(_ reason: CloseReason) {
        guard !isOver else { return }
        isOver = true
        entrance.noteFailure(reason)
        entrance.left(id, isAdmitted: false)
        channel.close(promise: nil)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        bytes.writeImmutableBuffer(unwrapInboundIn(data))
        guard bytes.readableBytes <= TransportLimits.openingBytesMax else { return close(.local("it sent too much")) }
        guard purpose == nil else { return }
        let opening = Opening.read(bytes, needsTLS: !channel.isUnixSocket)
        switch opening {
        case .incomplete: break
        case .ready(let purpose, let preambleBytes):
            self.purpose = purpose
            bytes.moveReaderIndex(forwardBy: preambleBytes)
            entrance.spoke(id, purpose, bytes)
        case .plainFrame, .plainHTTP, .unknown:
            channel.writeAndFlush(opening.answer, promise: nil)
            close(.local("it does not speak TLS"))
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        close(error as? CloseReason ?? .failed(TransportError.reason(error)))
    }

    func channelInactive(context: ChannelHandlerContext) { close(.remote) }
}
