internal import NIOCore
internal import ReplicaCore

extension Store {
    /// Makes a quarantined node fetch its rows again from a peer. Returns when the node serves requests again.
    ///
    /// Throws `preconditionFailed` if the node is not quarantined, and `unavailable` if no peer can send its state. If
    /// the call reaches its deadline, the rebuild goes on.
    public func rebuild(_ node: UInt64) async throws(HoldfastError) {
        _ = try await router.call(NodeRequests.rebuild, NodeNumber(node), deadline: deadline)
    }

    /// Has a node read everything that it keeps at rest, and returns at once; `scrubResult` tells what it found.
    /// A scrub that is under way goes on until it has read everything since this call.
    public func scrub(_ node: UInt64) async throws(HoldfastError) {
        _ = try await router.call(NodeRequests.scrub, NodeNumber(node), deadline: deadline)
    }

    /// What the last scrub of a node found, or the one under way so far.
    public func scrubResult(of node: UInt64) async throws(HoldfastError) -> ScrubResult {
        let report = try await router.call(NodeRequests.scrubReport, NodeNumber(node), deadline: deadline)
        return ScrubResult(
            node: node, isRunning: report.isRunning, ended: report.ended, chunks: report.chunks, bytes: report.bytes,
            badChunks: report.badChunks, missingChunks: report.missingChunks, lackingChunks: report.lackingChunks,
            rowsBad: report.areRowsBad, failure: report.failure)
    }

    /// Revisions that only this node has and a quorum of the others lacks, in order, from the one after `last` on. They
    /// were acknowledged. The others lost them while every node that knew of them was down. Most nodes have none.
    ///
    /// The list may begin with revisions that the others have too, if their history no longer shows that.
    ///
    /// Throws `unavailable` if the node does not answer. Throws `preconditionFailed` if the node may have compacted some
    /// of these revisions. To get the data in that case, recover a copy of the node's directory.
    public func nodeOrphans(
        of node: UInt64, after last: SiteOrphan? = nil
    ) async throws(HoldfastError) -> [SiteOrphan] {
        let question = OrphanQuestion(node: node, after: last?.revision ?? 0)
        let answer = try await router.call(NodeRequests.orphans, question, deadline: deadline)
        let orphans = try answer.decoded
        do throws(DecodeError) {
            var page: [SiteOrphan] = []
            for orphan in orphans { page.append(try SiteOrphan(0, orphan)) }
            return page
        } catch {
            throw HoldfastError(.incompatible, "The node's orphans cannot be read: \(error)")
        }
    }

    /// Tells a node that its orphans are saved elsewhere or given up. The node may then be removed, and begins anew at
    /// its next start. If the node does not answer, the other members allow its removal.
    ///
    /// - Throws: `preconditionFailed` with `losses` if the cluster lacks some of their versions, values or aliases.
    public func settleNodeOrphans(of node: UInt64, allowingLoss: Bool = false) async throws(HoldfastError) {
        if !allowingLoss {
            try await refuseLoss(of: "the writes of node \(node)") { (store, last) throws(HoldfastError) in
                try await store.nodeOrphans(of: node, after: last)
            }
        }
        _ = try await router.call(NodeRequests.settleOrphans, NodeNumber(node), deadline: deadline)
    }
}
