package import Logging
package import NIOCore

/// What listeners, dials and links of one process share; the defaults are `TransportLimits`.
package struct TransportSettings: Sendable {
    package var logger: Logger
    package var meter: TransportMeter
    /// What this process shows in TLS handshakes. Copies of the settings share it.
    package var identity = TLSIdentity()
    /// The passes that a dialler shows, and whether a listener knows one. Both must be quick.
    package var passes: @Sendable () -> [Pass] = { [] }
    package var knowsPass: @Sendable (Pass) -> Bool = { _ in false }
    /// From accept to hello, and from connect to welcome.
    package var handshakeDeadline = TimeAmount.milliseconds(TransportLimits.handshakeMilliseconds)
    package var connectDeadline = TimeAmount.milliseconds(TransportLimits.connectMilliseconds)
    /// Connections that one listener accepts from clients.
    package var connectionsMax = TransportLimits.connectionsMax
    /// The bulk ones among them.
    package var bulkConnectionsMax = TransportLimits.bulkConnectionsMax
    /// Accepted connections that only members can have.
    package var memberConnectionsMax = TransportLimits.memberConnectionsMax
    /// Accepted connections whose handshake is not over.
    package var handshakesMax = TransportLimits.handshakesMax
    /// What a listener answers over HTTPS; nil if it speaks only frames.
    package var http: HTTPService?
    /// How much memory all connections of clients may use together, and how much those of members.
    package var clientBudget = ClientBudget(bytesMax: TransportLimits.clientBytesMax)
    package var memberBudget = ClientBudget(bytesMax: TransportLimits.memberBytesMax)
    /// How often a listener looks at its connections.
    package var lookInterval = TimeAmount.milliseconds(TransportLimits.lookMilliseconds)

    package init(logger: Logger, meter: TransportMeter = TransportMeter()) {
        self.logger = logger
        self.meter = meter
    }
}
