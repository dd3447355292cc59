/// Who an accepted connection belongs to.
package enum ConnectionHolder: Sendable, Hashable {
    /// A client, or a node of another site. Connections with the same name have shown the same credential.
    case client(name: String)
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
///    its holder has more than twice its share: see `ConnectionShares`.
/// 4. An extra connection (`Hello.isExtra`) closes no other, and gets a slot only while half of them are free. A client's
///    is the first to give way to another client. (1) to (3) do not count it.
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
        var isExtra: Bool

        var isOfClient: Bool { if case .client = holder { true } else { false } }
    }

    /// Connections of one member for each purpose. A node dials up to two, and the ones that they replace may not have
    /// ended yet.
    package static let perMember = 4

    private let limits: SlotLimits
    private var slots: [UInt64: Slot] = [:]
    /// Client connections that may be closed for others, as of the last look. The one to close first is at the end.
    private var idle: [UInt64] = []
    /// The extra connections of clients.
    private var extras: Set<UInt64> = []
    /// Who has the client connections, and who has the bulk ones among them.
    private var shares = (all: ConnectionShares(), bulk: ConnectionShares())
    /// Client connections, the bulk ones among them, and connections of members.
    package var clients: Int { shares.all.count }
    package var clientsBulk: Int { shares.bulk.count }
    package private(set) var members = 0

    package init(_ limits: SlotLimits) { self.limits = limits }

    /// A connection said hello, and the node lets its holder in.
    package mutating func greeted(
        _ id: UInt64, from address: String, by holder: ConnectionHolder, _ purpose: Purpose, isExtra: Bool = false
    ) -> Verdict {
        let verdict: Verdict =
            switch holder {
            case _ where isExtra: hasRoomForExtra(of: holder) ? .admitted(closing: nil) : .refused
            case .client(let name): client(name, purpose, address)
            case .member: member(holder, purpose)
            }
        guard case .admitted(let closing) = verdict else { return .refused }
        if let closing { ended(closing) }
        slots[id] = Slot(address: address, holder: holder, purpose: purpose, isExtra: isExtra)
        guard case .client(let name) = holder else {
            members += 1
            return verdict
        }
        if isExtra { extras.insert(id) }
        shares.all.add(id, of: name, at: address)
        if purpose == .bulk { shares.bulk.add(id, of: name, at: address) }
        return verdict
    }

    /// A connection has ended, or is about to.
    package mutating func ended(_ id: UInt64) {
        guard let slot = slots.removeValue(forKey: id) else { return }
        guard case .client(let name) = slot.holder else { return members -= 1 }
        extras.remove(id)
        shares.all.remove(id, of: name, at: slot.address)
        shares.bulk.remove(id, of: name, at: slot.address)
    }

    /// Finds out which connections may be closed until the next look. `idleLooks` says for how many looks a connection
    /// has done nothing.
    package mutating func look(idleLooks: (UInt64) -> Int) {
        idle = []
        // Usually there is room for everybody.
        guard clients >= limits.clients || clientsBulk >= limits.clientsBulk else { return }
        idle = slots.filter(\.value.isOfClient).map { (id: $0.key, looks: idleLooks($0.key)) }
            .filter { $0.looks >= TransportLimits.idleLooksMin }
            .sorted { ($0.looks, $1.id) < ($1.looks, $0.id) }.map(\.id)
    }

    // MARK: Within

    /// Keeps (4).
    private func hasRoomForExtra(of holder: ConnectionHolder) -> Bool {
        guard case .member = holder else { return clientsBulk < limits.clientsBulk / 2 && clients < limits.clients / 2 }
        return members < limits.members / 2
            && slots.values.count { $0.isExtra && !$0.isOfClient } < TransportLimits.memberExtrasMax
    }

    /// Keeps (1) and (2).
    private mutating func member(_ holder: ConnectionHolder, _ purpose: Purpose) -> Verdict {
        let own = slots.filter { $0.value.holder == holder && $0.value.purpose == purpose && !$0.value.isExtra }
        // Closes the oldest one. A member that has lost its connection dials again, and this end may not have noticed
        // the loss yet.
        if own.count >= Self.perMember { return .admitted(closing: own.keys.min()) }
        guard clients + members >= limits.clients + limits.members else { return .admitted(closing: nil) }
        return .admitted(closing: takeIdle(needsBulk: false) ?? slots.filter(\.value.isOfClient).keys.max())
    }

    /// Keeps (3).
    private mutating func client(_ name: String, _ purpose: Purpose, _ address: String) -> Verdict {
        let needsBulk = purpose == .bulk && clientsBulk >= limits.clientsBulk
        guard needsBulk || clients >= limits.clients else { return .admitted(closing: nil) }
        let scarce = needsBulk ? shares.bulk : shares.all
        if let extra = extras.max() { return .admitted(closing: extra) }  // Keeps (4).
        let closing = takeIdle(needsBulk: needsBulk) ?? scarce.givingWay(to: name, at: address)
        return closing.map { .admitted(closing: $0) } ?? .refused
    }

    /// Takes the connection that has been idle longest. With `needsBulk`, it must be a bulk connection.
    private mutating func takeIdle(needsBulk: Bool) -> UInt64? {
        let place = idle.lastIndex { id in slots[id].map { !needsBulk || $0.purpose == .bulk } ?? false }
        return place.map { idle.remove(at: $0) }
    }
}
