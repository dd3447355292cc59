internal import Transport

/// Open files and mappings that a node's process may have, shared out before anything is opened: a node that met the system's limit
/// in the middle of its work could neither write its log nor take a connection.
///
/// | Files of a member | Most | Least |
/// |---|---|---|
/// | `ownFiles`: streams 3, event loops 12, listener 3, lock, reserve and marks 5, log 16, RocksDB's own 8, libraries 17 | 64 | 64 |
/// | `chunkFiles`: 16 being taken, 8 being fetched, 4 being sent on each of 48 bulk connections | 216 | 216 |
/// | `snapshotFiles`: a state snapshot that is sent, one that is received, and their directories | 32 | 32 |
/// | `peerFiles`: three connections to each of 16 members | 48 | 48 |
/// | `threadFiles` for each transfer thread but the first, and for extra connections | | 0 |
/// | row tables held open (RocksDB's `max_open_files`): a quarter of the rest | 512 | 64 |
/// | accepted connections | 4,864 | 88 |
///
/// A quarter of the accepted connections, at most 96, is only for members. A quarter, at most 1,024, is for connections
/// that have not yet said hello. The rest is for clients.
package struct ResourceBudget: Sendable, Equatable {
    package static let ownFiles = 64
    package static let chunkFiles = 24 + 4 * 48
    package static let snapshotFiles = 32
    package static let peerFiles = 3 * 16
    /// Two event loops, a writer's and a reader's file, and a share of the extra connections and their files.
    package static let threadFiles = 32
    package static let tablesMin = 64
    package static let tablesMax = 512
    package static let connectionsMin = 88
    package static let connectionsMax = 4_864

    /// Mappings of chunks below which a node does not start: 16 GiB of weights in chunks of 4 MiB.
    package static let chunkMappingsMin = 4_096

    /// Transfer threads. A process with few files gets fewer than it wants.
    package let threads: Int
    /// Table files that the rows store holds open.
    package let tables: Int
    /// Connections that the listener accepts.
    package let connections: Int
    /// How many of these connections only members can have, and how many may be without a hello.
    package let memberConnections: Int
    package let handshakes: Int
    /// How many are for clients, and how many of these may be for bulk.
    package var clientConnections: Int { connections - memberConnections - handshakes }
    package let bulkConnections: Int
    /// Chunk files that may be mapped at once, over the whole process.
    package let chunkMappings: Int

    /// Shares out what the system allows. Throws `resourceExhausted` with what to set where that is too little.
    package init(files: Int, mappings: Int, threads: Int = 1) throws(HoldfastError) {
        let fixed = Self.ownFiles + Self.chunkFiles + Self.snapshotFiles + Self.peerFiles
        let least = fixed + Self.tablesMin + Self.connectionsMin
        guard files >= least else {
            throw HoldfastError(
                .resourceExhausted,
                "This process may have \(files) open files, and a node needs \(least) at least. "
                    + "Run 'ulimit -n 65536' first, or set LimitNOFILE=65536 in the systemd unit.")
        }
        guard mappings >= ProcessLimits.ownMappings + Self.chunkMappingsMin else {
            throw HoldfastError(
                .resourceExhausted,
                "This process may have \(mappings) memory mappings, too few for a node. "
                    + "Raise the limit with: sysctl -w vm.max_map_count=1048576")
        }
        self.threads = max(min(threads, files / 1_024), 1)
        let rest = files - fixed - (self.threads - 1) * Self.threadFiles
        let tables = min(max(rest / 4, Self.tablesMin), Self.tablesMax)
        self.tables = tables
        connections = min(rest - tables, Self.connectionsMax)
        memberConnections = min(connections / 4, TransportLimits.memberConnectionsMax)
        handshakes = min(connections / 4, TransportLimits.handshakesMax)
        bulkConnections = min(connections / 4, TransportLimits.bulkConnectionsMax)
        chunkMappings = mappings - ProcessLimits.ownMappings
    }

    /// The most memory that all accepted connections take together, in bytes. This includes what `ClientBudget` counts.
    /// For each connection it adds what the budget does not count: buffers of the socket, and sums that are too small
    /// to be reported. The allocator keeps up to two thirds as much again: 200 clients that read nothing took 572 MiB.
    package var connectionBytes: Int {
        (TransportLimits.clientBytesMax + TransportLimits.memberBytesMax) * 5 / 3
            + connections * TransportLimits.connectionBytesMax
    }
}
