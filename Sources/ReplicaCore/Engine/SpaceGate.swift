/// Decides whether a node accepts commands that need more room on its disk, and when it gives up its reserve: a file
/// that takes up room only to give it back.
///
/// ```
///          free < lowBytes, or somebody waits for room
///  open ──────────────────────────────────────────────▶ full ──── free < lowBytes / 4, or somebody waits ───▶ reserve released
///   ▲                                                    ▲                                                          │
///   └── free ≥ highBytes, the reserve is held, ──────────┴───────────────── free ≥ highBytes + reserve: restored ───┘
///       nobody waits
/// ```
/// Invariants:
/// 1. While the gate is full, deletions go on, and so does everything else that makes room. They use the room below the
///    low mark, and then that of the reserve.
/// 2. It opens only with the reserve held: every time the disk fills up there is one to release.
/// 3. The marks are apart, so that the gate does not swing: it closes below `lowBytes` and opens at `highBytes`.
package struct SpaceGate: Sendable, Hashable {
    /// What a look at the disk found.
    package struct Look: Sendable, Hashable {
        /// Bytes that this process may still take.
        package var freeBytes: UInt64
        /// Whether the reserve's room is held.
        package var isReserveHeld: Bool
        /// Log or rows wait for room, or the log has no spare segment: what needs room would stop the node soon.
        package var isWaiting: Bool

        package init(freeBytes: UInt64, isReserveHeld: Bool, isWaiting: Bool) {
            self.freeBytes = freeBytes
            self.isReserveHeld = isReserveHeld
            self.isWaiting = isWaiting
        }
    }

    /// What is to be done with the reserve.
    package enum Order: Sendable, Hashable {
        case keep
        case release
        case restore
    }

    /// Bytes that the reserve takes up.
    package let reserveBytes: UInt64
    /// Less free is full.
    package var lowBytes: UInt64 { reserveBytes }
    /// As much free as this is not full any more.
    package var highBytes: UInt64 { reserveBytes + reserveBytes / 2 }
    /// Whether what needs room is refused.
    package private(set) var isFull = false

    package init(reserveBytes: UInt64) { self.reserveBytes = reserveBytes }

    /// Takes a look into account. After `restore` has succeeded, look again.
    package mutating func observe(_ look: Look) -> Order {
        if look.isWaiting || look.freeBytes < lowBytes { isFull = true }
        guard isFull else { return .keep }
        if look.isReserveHeld {
            if look.isWaiting || look.freeBytes < lowBytes / 4 { return .release }
            if look.freeBytes >= highBytes { isFull = false }  // Keeps (2).
            return .keep
        }
        return !look.isWaiting && look.freeBytes >= highBytes + reserveBytes ? .restore : .keep
    }

    /// Whether so many bytes may be taken of the free ones and leave what log and rows need.
    package func admits(_ bytes: UInt64, freeBytes: UInt64) -> Bool {
        !isFull && freeBytes >= bytes && freeBytes - bytes >= lowBytes
    }
}

extension Command {
    /// Whether the command takes up room until somebody deletes what it wrote. A node refuses such commands while its
    /// disk is full. All others make room, or write only a few bytes that help to make room.
    package var needsRoom: Bool {
        switch self {
        case .put, .uploadBegin, .uploadAdd, .site(.apply), .site(.stage): true
        // A rollback must work on a full disk, and there can only be a few without a move in between.
        case .alias(let change): change.step != .rollBack && change.step != .delete
        case .audit(.fill): true
        case .transaction(let transaction):
            (transaction.then + transaction.otherwise).contains { operation in
                if case .put = operation { true } else { false }
            }
        default: false
        }
    }
}
