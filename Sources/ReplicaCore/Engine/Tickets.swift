/// Names who waits for an answer of the engine.
@usableFromInline
package struct Ticket: Sendable, Hashable {
    @usableFromInline var slot: UInt32
    /// Distinguishes those who had the slot one after the other.
    @usableFromInline var life: UInt32

    @usableFromInline
    init(slot: UInt32, life: UInt32) { (self.slot, self.life) = (slot, life) }
}

/// Those who wait for an answer, by ticket. Inlinable, because generic code would look its types up for every request.
///
/// Invariant: a ticket is taken once; taking it again traps.
@usableFromInline
package struct Waiting<Caller> {
    @usableFromInline var slots: [(caller: Caller?, life: UInt32)] = []
    @usableFromInline var free: [UInt32] = []

    package init() {}

    /// How many wait.
    package var count: Int { slots.count - free.count }

    @inlinable
    package mutating func add(_ caller: Caller) -> Ticket {
        if let slot = free.popLast() {
            slots[Int(slot)].caller = caller
            return Ticket(slot: slot, life: slots[Int(slot)].life)
        }
        slots.append((caller, 0))
        return Ticket(slot: UInt32(slots.count - 1), life: 0)
    }

    @inlinable
    package mutating func take(_ ticket: Ticket) -> Caller {
        let place = Int(ticket.slot)
        guard slots[place].life == ticket.life, let caller = slots[place].caller.take() else {
            preconditionFailure("a caller was answered twice")
        }
        slots[place].life &+= 1
        free.append(ticket.slot)
        return caller
    }
}
