internal import Holdfast
internal import NIOHTTP1

/// What others have done under a model's old name between a move's copies and its deletion.
struct LateChanges {
    /// The versions as the move has copied them.
    let versions: [ModelVersion]
    /// The versions under the new name.
    let held: [ModelVersion]
    let old, new: Author

    /// Repeats retirements and changes of aliases under the new name, also those whose copies a forced failover has lost.
    ///
    /// - Parameter lateHead: a version that somebody else is known to have deleted.
    /// - Throws: 409 for a deleted version. Its copy stays: a move never deletes under the new name.
    func carryOver(after deletion: ModelDeletion, lateHead: String?) async throws {
        let (moved, events) = (Set(versions.map(\.version)), try await old.store.log(of: old.name))
        let gone = try await old.store.storedVersions(of: old.name).filter { moved.contains($0.version) }
        let deletions = Dictionary(
            events.filter { $0.kind == .deleted }.map { ($0.version, $0.revision) }, uniquingKeysWith: max)
        let retired = Set((versions + gone).filter { $0.retired && $0.resolvable.tag == nil }.map(\.version))
        for copy in held where !copy.retired && retired.contains(copy.version) {
            try await new.store.retire(copy.reference)
        }
        try await carryOverAliases(events, deletions: deletions)

        // A move erases nothing, deletes only after its last copy, and deletes all versions together.
        let lastCopy = held.filter { moved.contains($0.version) }.map(\.revision).max() ?? 0
        let ends = Dictionary(gone.map { ($0.version, $0.freedAfterMilliseconds ?? 0) }) { $1 }
        for version in versions.map(\.version) {
            let ownEnd: UInt64 = deletion.freedAfterMilliseconds ?? .max
            guard version == lateHead || deletions[version] ?? 0 < lastCopy || ends[version] ?? 0 < ownEnd else {
                continue
            }
            throw Refusal(
                .conflict,
                "The model has moved, but somebody has deleted \(old.name)@\(version) meanwhile. If its copy must go "
                    + "too, use: holdfast model delete \(new.name)@\(version)")
        }
    }

    /// - Parameter deletions: the revision of each version's last deletion.
    private func carryOverAliases(_ events: [ModelEvent], deletions: [String?: Revision]) async throws {
        let moved = Set(versions.map(\.version))
        let hasFailedOver = try await new.store.home(of: new.name).mayHaveLostWrites(since: new.home)
        let lastChanges = Dictionary(events.map { ($0.alias, $0) }) { $0.revision > $1.revision ? $0 : $1 }
        for event in events where event.kind == .aliasDeleted {
            guard let alias = event.alias, let last = event.previous, moved.contains(last) else { continue }
            let present = held.first { $0.aliases.contains(alias) }?.version
            let copied = present == nil && hasFailedOver ? nil : versions.first { $0.aliases.contains(alias) }?.version
            do throws(HoldfastError) {
                if event.revision == deletions[last] {
                    // It has gone with its version.
                    guard copied != last, present != last else { continue }
                    let condition = copied.map { ModelAlias.Condition.names($0) } ?? .absent
                    try await new.store.setAlias(alias, of: new.name, to: last, if: condition, allowIncomplete: true)
                } else if event.revision == lastChanges[alias]?.revision, let copied, present == copied {
                    try await new.store.deleteAlias(alias, of: new.name, if: .names(copied))
                }
            } catch {
                guard error.code == .preconditionFailed else { throw error }
                throw Refusal(
                    .conflict, "The model has moved, but \(alias) has changed under both names. \(error.message)")
            }
        }
    }
}
