// The log of the only survivor of a cluster, applied to its end (`Docs/Design/Members.md`).
//
// The survivor does not know whether its last entries were committed. If they were, they may be acknowledged, and must
// do exactly what they did. If they were not, the lost members may have given their revisions to other writes. So these
// entries keep their effects, and get new revisions behind a leap.
extension Applier {
    /// How the revisions of unconfirmed entries move.
    struct Renumbering: Sendable {
        /// The new cluster; the length of the leap depends on it.
        var lineage: Lineage
        /// The leap; nil before the first unconfirmed write.
        var gap: Leaps.Gap?
    }

    /// Applies a survivor's log through `last`, for a new cluster with this lineage.
    ///
    /// - Parameters:
    ///   - committed: the last entry that the survivor knows to be committed.
    ///   - read: returns the first entries of a range; one at least.
    ///   - apply: applies one group and writes its batch.
    /// - Returns: the leap before the unconfirmed writes; nil if there are none.
    package mutating func applySurvivingLog(
        committed: UInt64, last: UInt64, lineage: Lineage, read: (ClosedRange<UInt64>) throws -> [CommittedEntry],
        apply: (inout Applier, [CommittedEntry]) throws -> Void
    ) throws -> Leaps.Gap? {
        while state.index < min(committed, last) { try apply(&self, read(state.index + 1...min(committed, last))) }
        // These are one group: a recovery that was interrupted in their middle would not know how far revisions moved.
        var unconfirmed: [CommittedEntry] = []
        while case let next = (unconfirmed.last?.index ?? state.index) + 1, next <= last {
            unconfirmed += try read(next...last)
        }
        guard !unconfirmed.isEmpty else { return nil }
        renumbering = Renumbering(lineage: lineage)
        defer { renumbering = nil }
        try apply(&self, unconfirmed)
        return renumbering?.gap
    }

    /// Leaps before the first unconfirmed write. Returns the command with the revisions in it moved.
    mutating func renumber(_ command: Command, _ group: inout ApplyGroup) throws(RowError) -> Command {
        if let lineage = renumbering?.lineage, renumbering?.gap == nil, command.isWrite {
            let after = state.revision
            try leap(.overLostWrites, in: lineage, &group)
            renumbering?.gap = Leaps.Gap(after: after, first: state.revision)
        }
        return renumbering?.gap?.moved(command) ?? command
    }
}

extension Leaps.Gap {
    /// The number that a revision behind this leap would have without it.
    package func withoutLeap(_ revision: UInt64) -> UInt64 { revision - (first - after) }

    private func moved(_ revision: UInt64) -> UInt64 {
        revision > after ? revision + min(first - after, .max - revision) : revision
    }

    fileprivate func moved(_ command: Command) -> Command {
        switch command {
        case .transaction(let asked):
            .transaction(
                Transaction(
                    compares: asked.compares.map { Compare(key: $0.key, $0.relation, moved($0.operand)) },
                    then: asked.then.map(moved), otherwise: asked.otherwise.map(moved)))
        case .free(let name, let version, let revision): .free(name: name, version: version, deletedAt: moved(revision))
        case .compact(let revision): .compact(revision: moved(revision))
        case .complete(let node, let incarnation, let through, let rewound):
            .complete(node: node, incarnation: incarnation, through: moved(through), rewound: rewound)
        default: command
        }
    }

    private func moved(_ operand: Compare.Operand) -> Compare.Operand {
        switch operand {
        case .createRevision(let revision): .createRevision(moved(revision))
        case .modRevision(let revision): .modRevision(moved(revision))
        case .lastChange(let revision): .lastChange(moved(revision))
        case .value, .version, .lease: operand
        }
    }

    private func moved(_ operation: Operation) -> Operation {
        guard case .range(var query) = operation else { return operation }
        query.revision = moved(query.revision)
        return .range(query)
    }
}
