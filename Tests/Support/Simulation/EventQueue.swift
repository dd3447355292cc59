/// Simulated time in microseconds since the world began.
package typealias Instant = UInt64

/// What is due, by time; at equal times in the order of scheduling.
struct EventQueue<Happening> {
    private struct Due {
        var time: Instant
        var order: UInt64
        var slot: Int

        func comes(before other: Due) -> Bool { time != other.time ? time < other.time : order < other.order }
    }

    private var heap: [Due] = []
    private var slots: [Happening?] = []
    private var free: [Int] = []
    private var orders: UInt64 = 0

    /// Number of events to come.
    var count: Int { heap.count }

    /// When the next event is due.
    var nextTime: Instant? { heap.first?.time }

    /// Adds an event.
    mutating func add(_ happening: Happening, at time: Instant) {
        let slot: Int
        if let reused = free.popLast() {
            slot = reused
            slots[slot] = happening
        } else {
            slot = slots.count
            slots.append(happening)
        }
        orders += 1
        let due = Due(time: time, order: orders, slot: slot)
        var place = heap.count
        heap.append(due)
        while place > 0, due.comes(before: heap[(place - 1) / 2]) {
            heap[place] = heap[(place - 1) / 2]
            place = (place - 1) / 2
        }
        heap[place] = due
    }

    /// Takes the next event and its time; nil if none is left.
    mutating func next() -> (time: Instant, happening: Happening)? {
        guard let first = heap.first else { return nil }
        let last = heap.removeLast()
        if !heap.isEmpty { sink(last) }
        guard let happening = slots[first.slot].take() else { preconditionFailure("an event without content") }
        free.append(first.slot)
        return (first.time, happening)
    }

    /// Puts `due` in the place of the first one, and lets it sink to where it belongs.
    private mutating func sink(_ due: Due) {
        let count = heap.count
        var place = 0
        while 2 * place + 1 < count {
            var child = 2 * place + 1
            if child + 1 < count, heap[child + 1].comes(before: heap[child]) { child += 1 }
            let least = heap[child]
            guard least.comes(before: due) else { break }
            heap[place] = least
            place = child
        }
        heap[place] = due
    }
}
