// The answer to a poll, from what a node's rows hold.
extension SiteAnswer {
    /// Answers a poll from a view of this site, with as much of the feed as the other site takes. The view
    /// must include everything that was acknowledged before the poll came. Only then does its position say how
    /// much the other site may lack.
    package init<Rows: RowReader & ~Copyable>(
        to poll: SiteReport, bytesMax: UInt64, as view: SiteView, own: SiteReport, relation: SiteFeed.Relation,
        rows: borrowing Rows
    ) throws(QueryError) {
        self.init(
            report: own, asked: poll.position, relation: relation, hash: poll.position.hash,
            compactRevision: view.state.compactRevision, feedFloor: view.state.feedFloor,
            grant: view.record.switchover?.grant, branches: view.record.branches,
            otherSite: view.record.peer?.site)
        guard bytesMax > 0, relation == .prefix, SiteLink.follows(poll, view.record, own) else { return }
        // The rows may be newer than the view, and may have lost that part of the feed. The next poll then says so.
        do throws(RowError) {
            guard try AppliedState(loading: rows).feedFloor <= poll.position.revision + 1 else { return }
        } catch {
            throw .rows(error)
        }
        let shipped = try SiteFeed.entries(
            from: poll.position.revision + 1, entriesMax: Limits.shipmentEntriesMax,
            bytesMax: Int(min(bytesMax, UInt64(Limits.sitePollBytesMax))), at: ReadPoint(view.state), rows: rows)
        guard let last = shipped.last else { return }
        do throws(RowError) {
            guard let hash = try FeedReader.hash(after: last.revision, rows: rows) else { return }
            entries = shipped
            self.hash = hash
        } catch {
            throw .rows(error)
        }
    }
}
