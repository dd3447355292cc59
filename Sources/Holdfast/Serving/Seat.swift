internal import Primitives
internal import NIOCore
internal import Synchronization

/// The member that one follower uses. Each follower prefers the members in a random order of its own, and takes the
/// first one that answers and does not lead. So followers spread, and spread again when a member is back.
///
/// Without such a member, the follower's requests go where the client's other requests go.
final class Seat: Sendable {
    private struct State {
        var node: String?
        /// True until a search has chosen a member, and again after the follower has left that member.
        var isVacated = true
        /// The member that has failed last comes last for a while.
        var left: (node: String, until: NIODeadline)?
        /// Members that did not answer in a search, and when they are asked again.
        var shunned: [String: NIODeadline] = [:]
        var isSearching = false
    }

    private let salt = UInt64.random(in: 0...(.max))
    private let state = Mutex(State())

    /// The member's address.
    var node: String? { state.withLock { $0.node } }

    /// Gives the seat up, if it is at this member.
    func leave(_ node: String) {
        state.withLock { state in
            guard state.node == node else { return }
            (state.node, state.isVacated, state.left) = (nil, true, (node, .now() + .minutes(1)))
        }
    }

    /// Looks for a member if the seat was given up. A request keeps half of its time.
    func fill(with router: Router, deadline: NIODeadline) async {
        guard state.withLock({ $0.isVacated }) else { return }
        await choose(with: router, until: .now() + .nanoseconds((deadline - .now()).nanoseconds / 2))
    }

    /// Looks for the best member now. Those who call at the same time share one search, which outlasts their patience.
    @discardableResult
    func choose(with router: Router, until end: NIODeadline = .distantFuture) async -> String? {
        state.withLock { state in
            guard !state.isSearching else { return }
            state.isSearching = true
            Task {
                let node = await self.search(with: router)
                self.state.withLock { ($0.node, $0.isVacated, $0.isSearching) = (node, false, false) }
            }
        }
        var pause = RetryPause(.milliseconds(1) ... .milliseconds(50))
        while state.withLock({ $0.isSearching }), .now() < end, !Task.isCancelled { await pause.wait() }
        return node
    }

    private func search(with router: Router) async -> String? {
        var tried: Set<String> = []
        while let target = candidate(of: router, besides: tried) {
            let (asked, wasKnown) = (NIODeadline.now(), router.state.withLock { $0.nonLeaders != nil })
            // A member that is cut off from the others cannot answer this.
            guard await router.learn(from: target, .linearizable) else {
                tried.insert(target.name)
                // So a member that is slow to fail takes a tenth of the follower's time at most.
                state.withLock { $0.shunned[target.name] = .now() + (.now() - asked) * 9 }
                continue
            }
            guard wasKnown else { continue }
            if router.state.withLock({ $0.nonLeaders?.contains(target.name) == true }) { return target.name }
            tried.insert(target.name)
        }
        return nil
    }

    /// The best member that is left, or any node that can tell who the members are.
    private func candidate(of router: Router, besides tried: Set<String>) -> (any RequestTarget)? {
        let (targets, preferred, nonLeaders) = router.state.withLock { ($0.targets, $0.preferred, $0.nonLeaders) }
        let (left, shunned) = state.withLock { state in
            state.shunned = state.shunned.filter { $0.value > .now() }
            return (state.left.flatMap { $0.until > .now() ? $0.node : nil }, state.shunned)
        }
        let open = (targets.dropFirst(preferred) + targets.prefix(preferred)).filter {
            !tried.contains($0.name) && shunned[$0.name] == nil
        }
        guard let nonLeaders else { return open.first }
        func rank(_ target: any RequestTarget) -> Int {
            target.name == left ? .max : "\(salt) \(target.name)".hashValue
        }
        return open.filter { nonLeaders.contains($0.name) }.min { rank($0) < rank($1) }
    }
}
