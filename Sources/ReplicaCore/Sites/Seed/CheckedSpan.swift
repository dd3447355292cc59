/// A range of a seed that may be written: this site then holds what the primary holds of these keys.
///
/// Only `Applier.checked` makes one. So a range that was not checked cannot be written.
struct CheckedSpan {
    let span: SeedSpan
    /// The versions that become visible with it.
    let publishes: [SiteShipment.Publish]

    fileprivate init(_ span: SeedSpan, publishes: [SiteShipment.Publish]) {
        self.span = span
        self.publishes = publishes
    }
}

extension Applier {
    /// Checks the next range of a seed: whether it changes no row at or below this site's revision, and whether the
    /// range then has the hash that the primary stated. Keeps (2) and (3) of `SeedRecord`.
    func checked(
        _ span: SeedSpan, in seed: SeedRecord, _ group: inout ApplyGroup
    ) throws(RowError) -> Result<CheckedSpan, Refusal> {
        if let flaw = span.flaw(from: seed.next, above: state.revision, through: seed.target.revision) {
            return .failure(flaw)
        }
        // Rows that were staged for an earlier target are older, unless the primary's history has changed since.
        for row in span.rows where try newest(Array(row.versions), group.overlay).modRevision >= row.revision {
            return .failure(
                Refusal(.corrupted, "The primary sent an older value of a key than it did before."))
        }
        let own = try ErasedRows.with(group.overlay) { rows throws(RowError) in
            try SeedReader.content(
                from: seed.next, below: span.leaf.below, through: seed.target.revision, rows: rows
            ).rows
        }
        guard let filled = span.applied(to: own) else {
            return .failure(Refusal(.corrupted, "The copy of the primary removes keys that this site does not have."))
        }
        guard SeedReader.hash(of: filled, group.digest) == span.leaf.hash else {
            return .failure(Refusal(.corrupted, "A range of copied keys does not match the primary's hash."))
        }
        do throws(DecodeError) {
            return .success(CheckedSpan(span, publishes: try span.publishes()))
        } catch {
            return .failure(
                Refusal(.corrupted, "The primary sent a version that cannot be read: \(error)"))
        }
    }
}

extension SeedSpan {
    /// Says what is wrong with these rows as the next ones of a seed; nil if nothing is. The range begins at `start`. Every row must be complete, lie
    /// inside the range and follow the one before. Its revision must be above `revision`, and at most `target`.
    fileprivate func flaw(from start: Bytes, above revision: UInt64, through target: UInt64) -> Refusal? {
        guard RowKey.isBound(leaf.below), start.lexicographicallyPrecedes(leaf.below) else {
            return Refusal(.invalidArgument, "A range of copied keys has no valid end.")
        }
        let isSound = rows.allSatisfy { row in
            guard !row.key.lexicographicallyPrecedes(start), row.key.lexicographicallyPrecedes(leaf.below),
                row.key.withUnsafeBytes({ RowKey.decodeVersion($0) }) != nil,
                let record = row.value.withUnsafeBytes({ VersionRecord($0) })
            else { return false }
            // Each version of a key took one revision, so its number cannot be higher. The next version counts on from
            // this number.
            return record.version <= row.revision && record.createRevision <= row.revision
        }
        let ascends = zip(rows, rows.dropFirst()).allSatisfy { $0.versions.lexicographicallyPrecedes($1.versions) }
        guard isSound, ascends else { return Refusal(.corrupted, "The primary sent keys that cannot be read.") }
        guard rows.allSatisfy({ $0.revision > revision && $0.revision <= target }) else {
            return Refusal(
                .corrupted,
                "The primary has other data than this site up to revision \(revision).")
        }
        return nil
    }

    /// What a range that holds `own` holds once this is written. Nil if a removed key is not
    /// there, or is written as well.
    fileprivate func applied(to own: [SeedRow]) -> [SeedRow]? {
        let gone = Set(removed)
        let changed = Set(rows.map(\.versions))
        guard gone.isSubset(of: Set(own.map(\.versions))), gone.isDisjoint(with: changed) else { return nil }
        let kept = own.filter { !gone.contains($0.versions) && !changed.contains($0.versions) }
        return (kept + rows).sorted { $0.key.lexicographicallyPrecedes($1.key) }
    }
}
