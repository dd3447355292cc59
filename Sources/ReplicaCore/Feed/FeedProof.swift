/// Recomputes the chain hashes from the rows of the keys. This shows whether reads return what the hashes cover.
///
/// The hash of a revision covers everything before it. So if a store has the same hash as another site, and its rows
/// give that hash, it holds the same data as the other site, as far back as its feed goes.
package enum FeedProof {
    /// Where one look ended.
    package struct Page: Codable, Sendable, Hashable {
        /// The first revision that was not looked at.
        package var next: UInt64
        /// How many revisions were recomputed. Where revisions leap, these are fewer than the numbers suggest.
        package var checked: UInt64 = 0
        /// The revision whose rows do not give its hash; the look ends there.
        package var wrong: UInt64?
        /// Why; empty without one.
        package var reason: String

        package init(next: UInt64, wrong: UInt64? = nil, reason: String = "") {
            self.next = next
            self.wrong = wrong
            self.reason = reason
        }
    }

    /// The first revision that can be recomputed at a feed floor: of the floor itself the hash before is gone.
    package static func first(floor: UInt64) -> UInt64 { floor <= 1 ? 1 : floor + 1 }

    /// Looks at revisions from `first` on, through `last` or until `bytesMax` bytes of entries were hashed.
    package static func check<Hash: HashFunction, Rows: RowReader & ~Copyable>(
        _ revisions: ClosedRange<UInt64>, bytesMax: Int, hash: Hash.Type, rows: borrowing Rows
    ) throws(RowError) -> Page {
        let first = revisions.lowerBound
        var before = Digest.zero
        if first > 1 {
            guard let known = try FeedReader.hash(after: first - 1, rows: rows) else {
                return Page(next: first, wrong: first - 1, reason: "it is missing from the history")
            }
            before = known
        }
        var page = Page(next: first)
        var bytes = 0
        do throws(RowError) {
            try ErasedRows.with(rows) { rows throws(RowError) in
                try FeedReader.forEach(from: first, through: revisions.upperBound, rows: rows) {
                    revision, record throws(RowError) in
                    guard bytes < bytesMax else { return false }
                    page.next = revision
                    let entry = try SiteFeed.entry(revision, rows: rows)
                    before = entry.hash(after: before) { bytes in
                        var function = Hash()
                        function.update(bytes)
                        return function.finish()
                    }
                    guard record.hash == before else {
                        page.wrong = revision
                        page.reason = "its data does not match its checksum"
                        return false
                    }
                    bytes += entry.bytes.count
                    page.next = revision + 1
                    page.checked += 1
                    return true
                }
            }
        } catch {
            guard error.isCorruption else { throw error }
            page.wrong = page.next
            page.reason = error.message
        }
        return page
    }
}
