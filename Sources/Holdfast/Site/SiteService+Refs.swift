internal import Logging
internal import ReplicaCore
internal import Synchronization

// A site of release 0.3.0 cannot follow a primary that has refs. So each site begins them once the other has risen too.
extension SiteService {
    /// Asks the other site while this one waits for it, until the task is cancelled.
    func awaitRefs() async {
        while await node.sleeps(.milliseconds(500)) {
            await beginRefsIfDue()
            let waits = node.leads && node.state.awaitsOtherSite
            vainQuestions.withLock { $0 = waits ? $0 + 1 : 0 }
        }
    }

    /// Whether this leader waits for longer than a new pair does.
    var areRefsLate: Bool { vainQuestions.withLock { $0 > 4 } }

    /// Asks once. After a failure, `awaitRefs` asks again.
    func beginRefsIfDue() async {
        guard node.leads, node.state.awaitsOtherSite, let peer = node.state.site.peer else { return }
        do throws(Refusal) {
            guard try await mayBeginRefs(beside: peer), node.state.site.peer?.site == peer.site else { return }
            let outcome = try await node.propose(.beginRefs, patience: .seconds(10))
            if case .refused(let refusal) = outcome { throw refusal }
            logger.notice("From now on, 'latest' names the last push.")
        } catch {
            logger.debug("The refs still wait for the other site.", metadata: ["error": "\(error.message)"])
        }
    }

    private func mayBeginRefs(beside peer: SitePeer) async throws(Refusal) -> Bool {
        do throws(Refusal) {
            return try await node.featureVersion(at: peer) ?? 0 >= FeatureVersion.sixth
        } catch {
            // A site that is gone for good must not hold this one back for ever. The primary has given up on it once
            // it keeps no more changes for it.
            let view = try await node.view()
            guard view.record.role == .primary, view.progress.hold == nil, leader.snapshot.link == .unreachable else {
                throw error
            }
            return true
        }
    }
}

extension ReplicatedState {
    /// Whether only the other site keeps `hasRefs` from beginning.
    var awaitsOtherSite: Bool { featureVersion >= FeatureVersion.sixth && !hasRefs }
}
