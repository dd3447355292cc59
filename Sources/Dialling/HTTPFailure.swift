internal import NIOSSL

/// Why a request got no whole answer.
package struct HTTPFailure: Error, Sendable {
    package enum Cause: Sendable, Equatable {
        case cancelled, silent, broken, tooLarge, untrusted
        case unreachable(String)
        /// The proxy has answered with an error.
        case noTunnel(status: UInt)

        /// What an error on an open connection means.
        package init(_ error: any Error) {
            if case NIOSSLError.handshakeFailed(.sslError(let reasons)) = error {
                // A connection that is cut during the handshake says nothing about the certificate.
                self = reasons.contains(.eofDuringHandshake) ? .broken : .untrusted
            } else {
                self = error is NIOSSLExtraError ? .untrusted : .broken
            }
        }
    }

    package var cause: Cause
    /// False only if the server certainly cannot act on the request.
    package var mayHaveArrived: Bool

    package init(cause: Cause, mayHaveArrived: Bool = false) {
        (self.cause, self.mayHaveArrived) = (cause, mayHaveArrived)
    }
}
