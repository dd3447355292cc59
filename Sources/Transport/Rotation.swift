internal import Synchronization

/// Hands out its elements in turn, to any thread. It spreads connections over event loops.
package final class Rotation<Element: Sendable>: Sendable {
    package let all: [Element]
    private let turn = Atomic<UInt>(0)

    package init(_ all: [Element]) {
        precondition(!all.isEmpty, "a rotation needs an element")
        self.all = all
    }

    package func next() -> Element { all[Int(turn.wrappingAdd(1, ordering: .relaxed).oldValue % UInt(all.count))] }
}
