package import RaftCore

/// Committed entries that a follower keeps back for a moment while nobody reads there. One large group costs less to
/// apply than many small ones, and the leader answers its callers without waiting for a follower to apply.
///
/// Only writes of users' keys may wait. So nothing delays a revocation, an upload or a change of the members.
package struct HeldEntries: Sendable {
    private var entries: [Entry] = []
    private var bytes = 0
    private var writes = 0

    package init() {}

    package var isEmpty: Bool { entries.isEmpty }

    /// Takes the next entries of the log. Returns false if everything here must be applied now. A single write does not
    /// wait, because it is no sign that more will follow.
    package mutating func append(_ new: [Entry]) -> Bool {
        entries += new
        for entry in new {
            bytes += entry.data.count
            guard bytes <= Limits.heldBytesMax, entry.kind == .normal,
                let envelopes = try? EntryPayload.split(entry.data), !envelopes.isEmpty,
                envelopes.allSatisfy(Envelope.writesKeys)
            else { return false }
            writes += envelopes.count
        }
        return writes > 1
    }

    /// Gives all entries back, in log order.
    package mutating func removeAll() -> [Entry] {
        defer { self = HeldEntries() }
        return entries
    }
}
