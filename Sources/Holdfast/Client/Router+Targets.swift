internal import Logging
internal import NIOCore
internal import ReplicaCore
internal import Synchronization
internal import Transport

// Which node is asked next, and who the members are.
extension Router {
    /// How often a client asks for the members' addresses while all goes well; after a failure it asks at the next answer.
    private static let learningPause = TimeAmount.seconds(10)

    /// Chooses the next target. Throws if the router is closed, or if the client now uses another history.
    func pick(_ route: Route, in history: ClientHistory) throws(HoldfastError) -> any RequestTarget {
        let seated = route == .any ? seat?.node : nil
        return try state.withLock { (state) throws(HoldfastError) in
            guard !state.targets.isEmpty else { throw state.closure }
            guard state.history === history else {
                throw .otherHistory(state.history.lineage, before: history.lineage)
            }
            if let seated, let target = state.targets.first(where: { $0.name == seated }) { return target }
            let place =
                switch route {
                case .any: state.preferred
                case .leader: state.leader ?? state.preferred
                case .uploads: state.uploads
                }
            return state.targets[place]
        }
    }

    /// A target has answered. Without a route, later requests do not follow it there.
    func answered(_ target: any RequestTarget, _ route: Route?) {
        let learns = state.withLock { state in
            // The targets may have changed since it was asked.
            guard let place = state.targets.firstIndex(where: { $0 === target }) else { return false }
            state.history.answered()
            switch route {
            case .any?: if seat == nil { state.preferred = place }
            case .leader?: state.leader = place
            case .uploads?: state.uploads = place
            case nil: break
            }
            guard let next = state.nextLearning, next <= .now() else { return false }
            state.nextLearning = .now() + Self.learningPause
            return true
        }
        if learns { Task { await self.learn(from: target) } }
    }

    /// Learns from a failure; true where it named another node to ask at once.
    func failed(_ target: any RequestTarget, _ error: HoldfastError) -> Bool {
        let hint = error.code == .notLeader ? error.details["endpoint"].flatMap { Endpoint($0) } : nil
        return state.withLock { state in
            if state.nextLearning != nil { state.nextLearning = .now() }
            guard let place = state.targets.firstIndex(where: { $0 === target }), let makeTarget = state.makeTarget
            else { return false }
            if let hint {
                let name = "\(hint)"
                // Behind a proxy, the others know this node by another address than it has here.
                let own = error.details["leader"].flatMap { UInt64($0) }.flatMap { leader in
                    state.targets.firstIndex { ($0 as? LocalTarget)?.node == leader }
                }
                if let known = own ?? state.targets.firstIndex(where: { $0.name == name }) {
                    state.leader = known
                } else {
                    state.targets.append(makeTarget(hint, state.history))
                    state.leader = state.targets.count - 1
                }
                return state.leader != place
            }
            if state.leader == place { state.leader = state.guessLeader(insteadOf: target.name) }
            if state.preferred == place { state.preferred = (place + 1) % state.targets.count }
            if state.uploads == place { state.uploads = (place + 1) % state.targets.count }
            return false
        }
    }

    /// How many other nodes may have room for an upload if one has none. A quorum of them also makes a version durable.
    func others(for route: Route) -> Int {
        guard case .uploads = route else { return 0 }
        return state.withLock { $0.targets.count } - 1
    }

    /// Lets the next request go to another node than the one that was asked last.
    ///
    /// - Parameter node: the node of a watch that has failed. A follower's other requests may have left it already.
    func rotate(from node: String = "") {
        seat?.leave(node)
        state.withLock { state in
            guard !state.targets.isEmpty, seat == nil || state.targets[state.preferred].name == node else { return }
            state.preferred = (state.preferred + 1) % state.targets.count
        }
    }

    /// Sends the bytes of uploads to the last known leader from now on.
    func sendUploadsToLeader() {
        state.withLock { state in
            if let leader = state.leader { state.uploads = leader }
        }
    }

    // MARK: Members

    /// These are the members now: others are asked no more, but for those that the caller gave.
    ///
    /// - Parameter standby: the node that has named these addresses as its primary. Requests then go to the first one.
    ///   That is one step with taking them, because a list of the standby's members may arrive at any moment.
    /// - Returns: whether the addresses were taken.
    @discardableResult
    func know(_ endpoints: [Endpoint], asPrimaryOf standby: String? = nil) -> Bool {
        let names = endpoints.map { "\($0)" }
        let dropped = state.withLock { state -> [any RequestTarget]? in
            guard !endpoints.isEmpty, let makeTarget = state.makeTarget else { return nil }
            let old = state.targets
            // The members of the site that has sent this client on do not replace the primary.
            let primary = standby == nil ? state.detour?.primary ?? [] : []
            let kept = state.given.union(names).union(primary.contains(where: names.contains) ? [] : primary)
            var targets = old.filter { kept.contains($0.name) }
            for (name, endpoint) in zip(names, endpoints) where !targets.contains(where: { $0.name == name }) {
                targets.append(makeTarget(endpoint, state.history))
            }
            func place(of old: any RequestTarget) -> Int? { targets.firstIndex { $0 === old } }
            let (preferred, uploads) = (place(of: old[state.preferred]), place(of: old[state.uploads]))
            state.leader = state.leader.flatMap { place(of: old[$0]) }
            state.preferred = preferred ?? 0
            state.uploads = uploads ?? 0
            state.targets = targets
            if let standby, let first = targets.firstIndex(where: { $0.name == names[0] }) {
                (state.preferred, state.uploads, state.leader, state.nonLeaders) = (first, first, nil, nil)
                if !state.hasMetPrimary, state.namedStandby.isEmpty, state.given.isDisjoint(with: names) {
                    state.namedStandby = old.map(\.name)
                }
                state.detour = (standby, names, state.detour?.isAnswered ?? false)
                // Sessions do not cross sites.
                state.sessions = [:]
            }
            return old.filter { place(of: $0) == nil }
        }
        for target in dropped ?? [] { (target as? RemoteNode)?.retire() }
        return dropped != nil
    }

    /// Looks at the node of a watch now and then. Returns when the node does not answer, or is cut off from the other members: then it hears of
    /// no changes. Each look also tells this client the members' addresses.
    func whileCurrent(_ node: any RequestTarget) async {
        var pause = Self.firstLearningPause
        while await Self.sleeps(pause) {
            pause = Self.learningPause
            if let seated = await seat?.choose(with: self) {
                if seated == node.name { continue }
                return
            }
            // Many watches of a client may follow the same node.
            let isKnown = state.withLock { state in
                let last = state.current.updateValue(.now(), forKey: node.name)
                return last.map { NIODeadline.now() - $0 < Self.learningPause - .seconds(1) } ?? false
            }
            guard !isKnown else { continue }
            guard await learn(from: node, .linearizable) else {
                state.withLock { $0.current[node.name] = nil }
                return
            }
        }
    }

    /// Whether this router finds out by itself who the members are: a client does, and a node is told.
    var learns: Bool { state.withLock { $0.nextLearning != nil } }

    /// Sleeps; false if the task was cancelled.
    static func sleeps(_ time: TimeAmount) async -> Bool {
        do {
            try await Task.sleep(nanoseconds: UInt64(time.nanoseconds))
            return true
        } catch {
            return false
        }
    }

    /// Asks a node that has just answered for the members' addresses.
    @discardableResult
    func learn(from target: any RequestTarget, _ consistency: ReadConsistency = .stale) async -> Bool {
        do {
            let report = try await target.call(
                ClusterRequests.members, Nothing(), consistency,
                deadline: .now() + .milliseconds(Self.attemptMilliseconds))
            guard history.take(report.lineage, otherSite: report.otherSite) else { return false }
            if let word = report.site { note(word, from: target.name) }
            know(report.addresses.compactMap { Endpoint($0.endpoint) })
            let others = report.addresses.filter { $0.node != report.leader }.compactMap { Endpoint($0.endpoint) }
            state.withLock { $0.nonLeaders = Set(others.map { "\($0)" }) }
            return true
        } catch {
            // The node may have just gone. The addresses that are known stay in use.
            logger.debug("This client could not learn the addresses of the nodes.", metadata: ["reason": "\(error)"])
            return false
        }
    }

    static var closed: HoldfastError { HoldfastError(.unavailable, "The node was stopped.") }
}

extension Router.State {
    /// Behind forwarded ports, the leader's own address is out of reach, and one of the given ones leads there.
    fileprivate mutating func guessLeader(insteadOf failed: String) -> Int? {
        let places = targets.indices.filter { given.contains(targets[$0].name) }
        guard !given.contains(failed), detour == nil, places.count > 1, places.contains(preferred) else { return nil }
        leaderGuesses += 1
        return places[leaderGuesses % places.count]
    }
}
