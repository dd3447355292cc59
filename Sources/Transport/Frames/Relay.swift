internal import Glibc
internal import NIOCore
internal import NIOPosix
internal import Synchronization

/// Carries the messages of all `RelayedWire`s between the client loop and the control loop. What one round of a loop
/// has produced crosses as one batch.
///
/// One loop wakes the other through a pair of sockets, and not with a task. A loop reads its sockets only when no task
/// is due, so a steady stream of tasks would keep the control loop from hearing heartbeats.
struct Relay: Sendable {
    let toControl: Direction
    let toClients: Direction

    init(clientLoop: any EventLoop, controlLoop: any EventLoop) async throws {
        var pair: [CInt] = [-1, -1]
        guard socketpair(AF_UNIX, CInt(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0, &pair) == 0 else {
            throw IOError(errnoCode: errno, reason: "socketpair")
        }
        let (atClients, atControl) = try await ClientBootstrap(group: clientLoop).withConnectedSocket(pair[0])
            .and(ClientBootstrap(group: controlLoop).withConnectedSocket(pair[1])).get()
        toControl = Direction(from: atClients)
        toClients = Direction(from: atControl)
        try await atControl.pipeline.addHandler(toControl).get()
        try await atClients.pipeline.addHandler(toClients).get()
    }

    /// Delivers what is on its way to the control loop, and ends. All sockets must have ended before.
    func close() async throws {
        try await toControl.sourceLoop.submit { toControl.send() }.get()
        try await toClients.sourceLoop.submit { toControl.deliver() }.get()
        for end in [toControl.source, toClients.source] {
            end.close(promise: nil)
            try await end.closeFuture.get()
        }
    }

    /// The messages from one loop to the other, in order.
    final class Direction: ChannelInboundHandler, @unchecked Sendable {
        // Proof of Sendable: `collected` is touched only on `sourceLoop`.

        typealias InboundIn = ByteBuffer
        private typealias Batch = [(wire: RelayedWire, message: RelayedWire.Message)]

        fileprivate let source: any Channel
        fileprivate let sourceLoop: any EventLoop
        private let signal = ByteBuffer(integer: UInt8(1))
        private let sent = Mutex<[Batch]>([])
        private var collected: Batch = []

        fileprivate init(from source: any Channel) {
            self.source = source
            sourceLoop = source.eventLoop
        }

        /// Queues a message, on the loop that it comes from.
        func post(_ message: RelayedWire.Message, of wire: RelayedWire) {
            sourceLoop.assertInEventLoop()
            if collected.isEmpty { sourceLoop.execute { self.send() } }
            collected.append((wire, message))
        }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) { deliver() }

        fileprivate func send() {
            let batch = exchange(&collected, with: [])
            let isFirst = sent.withLock {
                $0.append(batch)
                return $0.count == 1
            }
            if isFirst { source.writeAndFlush(signal, promise: nil) }
        }

        fileprivate func deliver() {
            for batch in sent.withLock({ exchange(&$0, with: []) }) {
                for (wire, message) in batch { wire.take(message) }
            }
        }
    }
}
