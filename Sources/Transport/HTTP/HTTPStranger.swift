internal import NIOCore

/// Ties an HTTPS connection to the node's entrance until it is let in. So long, all limits for strangers hold for it.
struct HTTPStranger {
    let id: UInt64
    let entrance: Entrance
    let gate: HandshakeGate

    /// Asks for a place among the clients' connections. The account is nil if there is no room.
    func askForRoom(for channel: any Channel, as name: String) -> EventLoopFuture<ConnectionAccount?> {
        entrance.core.controlLoop.submit { [core = entrance.core, id] in
            core.greeted(id, on: channel, by: .client(name: name), .request)
        }.hop(to: channel.eventLoop)
    }

    /// The connection is a client's from now on.
    func letIn() {
        gate.open()
        gate.time.charge(.zero - TransportLimits.handshakeBaseCost - gate.cost, now: .now())
        entrance.left(id, isAdmitted: true)
    }

    /// Throws away all further input.
    func discardInput() { gate.discard(in: entrance.discardingTime) }

    /// The connection has ended. `failure` is nil if it got an answer.
    func ended(_ failure: CloseReason?) {
        if let failure { entrance.noteFailure(failure) }
        entrance.left(id, isAdmitted: false)
    }
}
