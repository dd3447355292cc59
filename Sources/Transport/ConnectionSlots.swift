/// Who an accepted connection belongs to.
package enum ConnectionHolder: Sendable, Hashable {
    /// A client, or a node of another site.
    case client
    /// A member of the cluster, by its node ID.
    case member(UInt64)
}

/// How many connections a listener accepts.
package struct SlotLimits: Sendable, Hashable {
    /// Connections of clients, and how many of these may be for bulk.
    package var clients: Int
    package var clientsBulk: Int
    /// Connections that only members can have, in addition to those of clients.
    package var members: Int

    package init(clients: Int, clientsBulk: Int, members: Int) {
        self.clients = clients
        self.clientsBulk = clientsBulk
        self.members = members
    }
}

/// Decides who may be connected, and which connection is closed for a new one. This is a pure value; the listener tells
/// it of every connection.
///
/// Invariants:
/// 1. A member that the node lets in always gets a slot, however many clients there are. Otherwise, clients that come
///    back at once could keep the members of a restarted cluster apart, and there would be no leader.
/// 2. One member has at most `perMember` connections for each purpose.
/// 3. A client's connection is closed for another client only if it has done nothing for `idleLooksMin` looks, or if
///    its address holds more than twice as many connections as the new one's.
package struct ConnectionSlots: Sendable {
    /// The answer to a hello.
    package enum Verdict: Sendable, Hashable {
        /// There is room. The connection `closing` must be closed for it.
        case admitted(closing: UInt64?)
        /// There is no room.
        case refused
    }

    private struct Slot {
        var address: String
        var holder: ConnectionHolder
        var purpose: Purpose
    }

    /// Connections of one member for each purpose. A node dials up to two, and the ones that they replace may not have
    /// ended yet.
    package static let perMember = 4

    private let limits: SlotLimits
    private var slots: [UInt64: Slot] = [:]
    /// Client connections that may be closed for others, as of the last look. The one to close first is at the end.
    private var idle: [UInt64] = []
    /// The address with the most client connections, and these connections in the same order; as of the last look.
    private var largestAddress = ""
    private var largest: [UInt64] = []
    /// The number of client connections for each address.
    private var heldByAddress: [String: Int] = [:]
    /// Client connections, the bulk ones among them, and connections of members.
    package private(set) var clients = 0
    package private(set) var clientsBulk = 0
    package private(set) var members = 0

    package init(_ limits: SlotLimits) { self.limits = limits }

    /// A connection said hello, and the node lets its holder in.
    package mutating func greeted(_ id: UInt64, from address: String, by holder: ConnectionHolder, _ purpose: Purpose)
        -> Verdict
    {
        let verdict = holder == .client ? client(purpose, address) : member(holder, purpose)
        guard case .admitted(let closing) = verdict else { return .refused }
        if let closing { ended(closing) }
        let taken = Slot(address: address, holder: holder, purpose: purpose)
        slots[id] = taken
        count(taken, 1)
        return verdict
    }

    /// A connection has ended, or is about to.
    package mutating func ended(_ id: UInt64) {
        guard let slot = slots.removeValue(forKey: id) else { return }
        count(slot, -1)
    }

    /// Finds out which connections may be closed until the next look. `idleLooks` says for how many looks a connection
    /// has done nothing.
    package mutating func look(idleLooks: (UInt64) -> Int) {
        idle = []
        largest = []
        largestAddress = heldByAddress.max { ($0.value, $0.key) < ($1.value, $1.key) }?.key ?? ""
        // Usually there is room for everybody.
        guard clients >= limits.clients || clientsBulk >= limits.clientsBulk else { return }
        var looks: [UInt64: Int] = [:]
        for (id, slot) in slots where slot.holder == .client { looks[id] = idleLooks(id) }
        let ordered = looks.sorted { ($0.value, $1.key) < ($1.value, $0.key) }
        idle = ordered.filter { $0.value >= TransportLimits.idleLooksMin }.map(\.key)
        largest = ordered.map(\.key).filter { slots[$0]?.address == largestAddress }
    }

    // MARK: Within

    private mutating func count(_ slot: Slot, _ change: Int) {
        guard slot.holder == .client else {
            members += change
            return
        }
        clients += change
        if slot.purpose == .bulk { clientsBulk += change }
        let held = heldByAddress[slot.address, default: 0] + change
        heldByAddress[slot.address] = held == 0 ? nil : held
    }

    /// Keeps (1) and (2).
    private mutating func member(_ holder: ConnectionHolder, _ purpose: Purpose) -> Verdict {
        let own = slots.filter { $0.value.holder == holder && $0.value.purpose == purpose }
        // Closes the oldest one. A member that has lost its connection dials again, and this end may not have noticed
        // the loss yet.
        if own.count >= Self.perMember { return .admitted(closing: own.keys.min()) }
        guard clients + members >= limits.clients + limits.members else { return .admitted(closing: nil) }
        let newest = slots.filter { $0.value.holder == .client }.keys.max()
        return .admitted(closing: Self.take(from: &idle, slots, needsBulk: false) ?? newest)
    }

    /// Keeps (3).
    private mutating func client(_ purpose: Purpose, _ address: String) -> Verdict {
        let needsBulk = purpose == .bulk && clientsBulk >= limits.clientsBulk
        guard needsBulk || clients >= limits.clients else { return .admitted(closing: nil) }
        if let closing = Self.take(from: &idle, slots, needsBulk: needsBulk) { return .admitted(closing: closing) }
        let own = heldByAddress[address, default: 0] + 1
        guard 2 * own < heldByAddress[largestAddress, default: 0],
            let closing = Self.take(from: &largest, slots, needsBulk: needsBulk)
        else { return .refused }
        return .admitted(closing: closing)
    }

    /// Takes the last connection from a list that still belongs to a client. With `needsBulk`, it must be a bulk
    /// connection.
    private static func take(from list: inout [UInt64], _ slots: [UInt64: Slot], needsBulk: Bool) -> UInt64? {
        let place = list.lastIndex { id in
            guard let slot = slots[id], slot.holder == .client else { return false }
            return !needsBulk || slot.purpose == .bulk
        }
        return place.map { list.remove(at: $0) }
    }
}
