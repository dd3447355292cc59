internal import NIOCore

/// A queue in which several owners take turns. An owner that has queued much does not delay one that has queued little.
struct FairQueue<Owner: Hashable & Sendable, Item: Sendable>: Sendable {
    private var items: [Owner: CircularBuffer<Item>] = [:]
    /// The owners that have items, in the order of their turns.
    private var turns = CircularBuffer<Owner>()

    /// How many items wait.
    private(set) var count = 0

    /// Queues an item behind those of the same owner.
    mutating func append(_ item: Item, of owner: Owner) {
        count += 1
        if items[owner] == nil { turns.append(owner) }
        items[owner, default: []].append(item)
    }

    /// Takes the next item and its owner; nil if there is none.
    mutating func nextTurn() -> (owner: Owner, item: Item)? {
        guard let owner = turns.popFirst(), let item = items[owner]?.popFirst() else { return nil }
        count -= 1
        if items[owner]?.isEmpty == false { turns.append(owner) } else { items[owner] = nil }
        return (owner, item)
    }

    /// Takes the next item; nil if there is none.
    mutating func next() -> Item? { nextTurn()?.item }

    /// Takes one more item of an owner whose turn goes on; nil if it has none.
    mutating func next(of owner: Owner) -> Item? {
        guard let place = items.index(forKey: owner), let item = items.values[place].popFirst() else { return nil }
        count -= 1
        if items.values[place].isEmpty {
            items.remove(at: place)
            if let turn = turns.lastIndex(of: owner) { turns.remove(at: turn) }
        }
        return item
    }
}
