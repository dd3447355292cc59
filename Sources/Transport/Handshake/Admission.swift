/// Decides about a hello. It is called on the control loop, so it must be quick.
package typealias Admit = @Sendable (Hello, Origin) -> Admission

/// What a node answers to a hello.
package enum Admission: Sendable {
    /// Let the node in. The values are the welcome, the holder of the connection, and a closure that makes the handler.
    /// The closure runs on the connection's own loop.
    case accept(Welcome, for: ConnectionHolder = .client(name: ""), @Sendable (Connection) -> any ConnectionHandler)
    /// Not let in: the code and the sentence that the dialler is shown.
    case refuse(RefusalCode, String)
    /// The closure decides, in a task. The task is cancelled if the connection ends first.
    case later(@Sendable () async -> Admission)
}

/// Where a hello comes from.
package struct Origin: Sendable, Hashable, CustomStringConvertible {
    /// `HOST:PORT`, or "local" for the Unix socket.
    package var address: String
    /// The certificates that the other end has shown, as DER. It has the key of the first. Nothing else was checked.
    package var chain: [[UInt8]]
    /// Whether the hello came through the Unix socket, from this process's user or from root.
    package var isOwner: Bool

    package init(address: String, chain: [[UInt8]] = [], isOwner: Bool = false) {
        self.address = address
        self.chain = chain
        self.isOwner = isOwner
    }

    package var description: String { address }
}
