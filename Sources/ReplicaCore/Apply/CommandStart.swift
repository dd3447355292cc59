/// How everything was when a command began, so that the command can be undone.
struct CommandStart {
    fileprivate let rows: Overlay.Mark
    /// How many changed keys the group had listed.
    fileprivate let changes: Int
    /// What was known before each write of the command. The oldest write comes first.
    fileprivate var known: [(versions: [UInt8], state: Applier.KeyState?)] = []

    init(_ group: inout ApplyGroup) {
        rows = group.overlay.mark()
        changes = group.output.keys?.count ?? 0
    }
}

extension Applier {
    /// Remembers the newest state of a key that the command at hand writes.
    mutating func know(_ versions: [UInt8], _ state: KeyState, _ group: inout ApplyGroup) {
        let before = knownKeys.update(versions, to: state)
        group.start?.known.append((versions, before))
    }

    /// Removes what the command at hand has written since `group.start`. Nothing of it was committed yet.
    mutating func undo(_ group: inout ApplyGroup) {
        guard let start = group.start else { return }
        group.overlay.undo(to: start.rows)
        group.output.keys?.removeSubrange(start.changes...)
        for (versions, state) in start.known.reversed() { knownKeys[versions] = state }
        // Forgets the effects.
        begin(&group)
    }
}
