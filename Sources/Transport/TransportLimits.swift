// Every limit of the transport, each with the sum that led to it.

internal import NIOCore

/// Every limit of the transport in one place.
package enum TransportLimits {
    /// Oldest protocol version this build speaks.
    package static let protocolVersionMin: UInt8 = 1
    /// Newest protocol version this build speaks.
    package static let protocolVersionMax: UInt8 = 1

    /// Largest payload of a consensus or request frame, in bytes: a 512 KiB transaction, or a range answer or a
    /// batch of 256 KiB entries, times 16 so that a reader that catches up gets many per frame.
    package static let framePayloadBytesMax = 8 << 20
    /// Largest payload of a bulk frame, in bytes: a 4 MiB chunk and 64 KiB for what describes it.
    package static let bulkPayloadBytesMax = (4 << 20) + (64 << 10)
    /// Largest payload before the handshake is over, in bytes: a hello is under 600, an unknown peer gets no more.
    package static let handshakePayloadBytesMax = 4 << 10
    /// Longest text in a handshake (cluster name, endpoint, sentence of a refusal), in UTF-8 bytes.
    package static let handshakeTextBytesMax = 512

    /// What a partly received payload may reserve before its bytes arrive, in bytes: four times what has arrived,
    /// and never less than this. A hostile length costs its sender at least a quarter of what it costs us.
    package static let payloadReserveBytesMin = 64 << 10
    /// Memory that all clients may use together, in bytes. This is one chunk for each of their bulk connections (48 × 4
    /// MiB + 64 KiB is 195 MiB), and 61 MiB for requests and answers. See `ClientBudget`.
    package static let clientBytesMax = 256 << 20
    /// The same for connections of members, in bytes: 16 appends or parts of a state snapshot, and one chunk for each
    /// extra connection.
    package static let memberBytesMax = (64 << 20) + memberExtrasMax * bulkPayloadBytesMax
    /// Extra bulk connections of all members together: eight for each of two.
    package static let memberExtrasMax = 16
    /// What one connection may use without being counted, in bytes: a buffer of the socket, those of TLS, one for
    /// collected answers, input on its way to the control loop, and three sums below `accountedBytesMin`.
    package static let connectionBytesMax = 640 << 10
    /// A connection reports the bytes that it holds to the budget in steps of this size.
    package static let accountedBytesMin = 64 << 10
    /// If so many bytes of answers wait for the other end, the node makes no further answer for the connection. This is
    /// one answer to a range read.
    package static let untakenBytesMax = 4 << 20

    /// Accepted connections of clients: 1,000 clients of a node with 4 connections each.
    package static let connectionsMax = 4_096
    /// The bulk ones among them. A push or pull uses one or a few; see `clientBytesMax`.
    package static let bulkConnectionsMax = 48
    /// Accepted connections that are not let in yet: twice the 500 clients that may come back at once.
    package static let handshakesMax = 1_024
    /// Accepted connections that only members can have: 8 members with 3 purposes, and `ConnectionSlots.perMember` for
    /// each.
    package static let memberConnectionsMax = 96

    /// Handshakes on the control loop: two for each member that a cluster can have.
    static let consensusHandshakesMax = 128
    /// Certificates in one chain: 64 for each of two sites.
    static let certificatesMax = 128
    /// The bytes of the certificates that a dialler shows. BoringSSL at the other end copies them into two session
    /// tickets, which swift-nio-ssl cannot turn off, and fails if these and the welcome exceed 64 KiB. This holds
    /// about 55 certificates, so a node leaves out at most its oldest few authorities.
    static let diallerChainBytesMax = 28 << 10
    /// What a connection may send before its handshake begins, in bytes: a preamble and one TLS record.
    static let openingBytesMax = 17 << 10
    /// What it may send before it is let in, in bytes: the longest chain, and a hello or an HTTP request.
    static let handshakeBytesMax = 96 << 10
    /// A read counts as at least so many of these bytes. So a handshake has at most 768 steps.
    static let handshakeReadBytesMin = 128
    /// Strangers get one part in so many of one core.
    static let handshakeShare: Int64 = 4
    /// For how long strangers can save their share up, or spend it in advance.
    static let handshakeSpan = TimeAmount.milliseconds(200)
    /// What each handshake costs beyond the steps that are measured: making it and ending it.
    static let handshakeBaseCost = TimeAmount.microseconds(300)
    /// What it costs to read up to 64 KiB and throw them away.
    static let discardedReadCost = TimeAmount.microseconds(30)
    /// How long a loop works on handshakes without a pause.
    static let handshakeTurn = TimeAmount.milliseconds(2)
    /// How long somebody without a valid token or certificate waits for the refusal. A connection has one attempt.
    static let refusalDelay = TimeAmount.milliseconds(100)
    /// A listener remembers at least so many addresses from which somebody was let in.
    static let knownAddressesMax = 4_096

    /// The client loop stops reading a connection when the control loop has not taken so many of its bytes.
    static let relayedBytesMax = 16 << 10
    /// Buffers in one slice. TLS adds 22 bytes to each.
    static let slicePiecesMax = 64

    /// How long the control loop reads requests without a pause, and how long it then pauses: a tenth of the shortest
    /// usual election timeout.
    static let requestTurn = TimeAmount.milliseconds(20)
    static let requestPause = TimeAmount.microseconds(200)
    /// The most that is added to that pause after a turn that ran over: about one handshake with the longest chain.
    static let overrunPauseMax = TimeAmount.milliseconds(10)
    /// How many requests are read before the clock is looked at again.
    static let requestsPerLook = 32

    /// How often the listener looks at every connection, in milliseconds.
    package static let lookMilliseconds: Int64 = 1_000
    /// After so many looks without any byte, a client's connection may be closed for another client.
    static let idleLooksMin = 3
    /// The least number of bytes by which an unfinished frame or a waiting answer must move between two looks: a tenth
    /// of what a slow modem does.
    static let bytesPerLookMin = 4 << 10
    /// How many looks an unfinished frame may be behind.
    static let receivingLooksMax = 10
    /// How many looks the other end may be behind with taking its answers.
    static let takingLooksMax = 30

    /// How long a connection may take from accept to hello, and from connect to welcome, in milliseconds.
    package static let handshakeMilliseconds: Int64 = 5_000
    /// How long one connect may take, in milliseconds.
    package static let connectMilliseconds: Int64 = 5_000
    /// Length of the kernel's queue of connections not yet accepted.
    package static let listenBacklog: Int32 = 4_096
    /// Connections that the client loop accepts before it reads the others again.
    static let acceptsPerRound: UInt = 32

    /// How long sent bytes may stay unacknowledged before the connection ends, in milliseconds. For consensus this is
    /// eight times the longest election timeout, so the others have elected another leader long before.
    package static func userTimeoutMilliseconds(_ purpose: Purpose) -> Int { purpose == .consensus ? 5_000 : 30_000 }
    /// After so many seconds of silence, the kernel asks whether the other machine is still there. It asks again after
    /// each pause, up to the number of tries. If there is no answer, the connection ends after 30 seconds. An idle
    /// connection whose other end answers stays open.
    package static let keepAliveIdleSeconds = 15
    package static let keepAlivePauseSeconds = 5
    package static let keepAliveTriesMax = 3

    /// A payload from this many bytes on is handed to the socket as it is; a shorter one is copied behind its header,
    /// since a copy of 8 KiB costs less than another element of a writev.
    package static let copiedPayloadBytesMax = 8 << 10
    /// A buffer of coalesced frames is closed and the next begun at this size, in bytes: it bounds both a growing
    /// buffer's copies and what an idle connection keeps.
    package static let coalescedBytesMax = 64 << 10

    /// A buffer of coalesced frames begins at this size, in bytes: a dozen short frames.
    static let coalescedBytesMin = 2 << 10

    /// Requests of one `RequestChannel` without a final answer; beyond it a call is refused as overloaded.
    package static let requestsOutstandingMax = 65_536
    /// Bytes of requests that may wait for one bulk connection: more than the largest window of a push, which holds
    /// these bytes anyway.
    static let waitingBulkBytesMax = 160 << 20
    /// Enough for the largest window at 1 MB/s, and the silence that ends it. See `RequestChannel.allowOvertime`.
    static let overtimeMax = TimeAmount.seconds(150)
    static let overtimeSilenceMax = TimeAmount.seconds(3)
    /// Deadlines are checked no more often than this, in milliseconds.
    package static let deadlineGranularityMilliseconds: Int64 = 10

    /// First pause of a link after a failed dial, in milliseconds: one heartbeat.
    package static let backoffMillisecondsMin: Int64 = 50
    /// A link that has been up for so many milliseconds dials again at once, and starts from its first pause.
    package static let backoffMillisecondsMax: Int64 = 2_000

    /// Largest payload of a frame for a purpose, in bytes.
    package static func payloadBytesMax(_ purpose: Purpose) -> Int {
        purpose == .bulk ? bulkPayloadBytesMax : framePayloadBytesMax
    }

    /// Bytes given to the socket and not yet taken by the kernel from which a connection calls itself not writable:
    /// two bulk chunks, or a burst of small frames.
    package static func outboundHighBytes(_ purpose: Purpose) -> Int {
        purpose == .bulk ? 8 << 20 : 1 << 20
    }

    /// Bytes not yet taken by the kernel at which a send is refused (once for the loop's queue, once for the queue of
    /// other threads): five bulk frames, so that a short answer still has room behind four chunks; for the others four frames of the
    /// largest size.
    package static func outboundBytesMax(_ purpose: Purpose) -> Int {
        purpose == .bulk ? 20 << 20 : 32 << 20
    }

    /// Largest single read from the socket, in bytes. It stays in the processor's cache while it is decrypted. Requests
    /// get less, because there may be thousands of connections.
    static func receiveBytesMax(_ purpose: Purpose) -> Int {
        purpose == .request ? 64 << 10 : 256 << 10
    }

    /// Largest single write to TLS, in bytes. With what TLS adds, it fits a buffer of 64 or 256 KiB.
    static func sliceBytesMax(_ purpose: Purpose) -> Int {
        purpose == .request ? 60 << 10 : 240 << 10
    }
}
