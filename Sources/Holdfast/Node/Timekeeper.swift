internal import NIOCore
internal import ReplicaCore

/// Says how long the cluster keeps things. While this member leads, it also stores what the members' settings ask for.
struct Timekeeper: Sendable {
    /// How long old values and the audit trail are kept. Nil while nobody knows, and so nothing may go.
    struct Spans: Equatable {
        var history: UInt64?
        var audit: UInt64?
    }

    let node: NodeServices
    let peers: Peers
    let versions: PeerVersions
    let configuration: NodeConfiguration

    /// Whether this member leads, and has applied all that earlier leaders have stored.
    var isInCharge: Bool { node.ledTerm == node.state.applied.term && !node.commands.isQuarantined }

    func spans() async throws(ReplicaCore.Refusal) -> Spans {
        let stored = try await node.storedSpans()
        return stored ?? Spans(configuration.keptTimes, hasDefaults: configuration.isServer)
    }

    /// Settles the times whenever this member begins to lead or another one connects, until the task is cancelled.
    func run() async {
        var (seen, looks) = ([UInt64](), 0)
        // The first looks come quickly, so that even a node that runs for a moment stores its settings.
        while await node.sleeps(.milliseconds(min(10 + looks, 250))) {
            looks += 1
            let state = node.state
            guard isInCharge else { continue }
            let now =
                [
                    state.applied.term, UInt64(state.featureVersion), state.site.role == .primary ? 1 : 0,
                    min(state.applied.revision, 1),
                ]
                + state.members.everyone.filter { versions.of($0) != nil }
            guard now != seen else { continue }
            do throws(ReplicaCore.Refusal) {
                try await settle()
                seen = now
            } catch {
                node.log(.debug, "The leader could not store how long things are kept.", ["reason": error.message])
            }
        }
    }

    /// Asks the members for their settings, and stores what follows from them. Only while `isInCharge`.
    func settle() async throws(ReplicaCore.Refusal) {
        guard node.state.featureVersion >= FeatureVersion.sixth else { return }
        let members = node.state.members.everyone
        let others = members.filter { $0 != node.commands.node && versions.of($0) != nil }
        let settings =
            await peers.needs(of: others, at: node).values.compactMap(\.keptTimes) + [configuration.keptTimes]
        let (state, shared) = (node.state, try await node.read { try KeptTimes.shared(in: $0) })
        // A standby must not copy the primary's times into its own row, or the primary could not shorten them.
        let stored = state.site.refusalOfWrites == nil ? state.keptTimes.atLeast(shared) : state.keptTimes
        let wish = Self.wish(of: settings, members: members.count, kept: state.keptTimes.atLeast(shared))
        let times = stored.following(
            [wish], areAll: settings.count == members.count, areOfServers: configuration.isServer)
        let isUnshared =
            state.site.role == .primary && state.site.refusalOfWrites == nil && state.applied.revision > 0
            && times.shared != shared
        guard times != stored || isUnshared else { return }
        if case .refused(let refusal) = try await node.propose(.audit(.retain(times)), patience: .seconds(10)) {
            throw refusal
        }
        guard configuration.isServer else { return }
        for (path, name, usual) in Self.fields where times[keyPath: path] != stored[keyPath: path] {
            let (old, new) = (stored[keyPath: path] ?? usual, times[keyPath: path] ?? usual)
            guard old != new else { continue }
            node.log(
                .notice, "The members' settings have changed how long the cluster keeps things.",
                ["setting": name, "from": String(old), "to": String(new)])
        }
    }

    /// What the settings of those members that answered ask for together; nil where a time stays as it is.
    ///
    /// A member that leaves a setting out, or does not answer, stands for the time that is kept now, which is the default
    /// while none is stored. So any member can lengthen a time, and only all of them can shorten it.
    static func wish(of settings: [KeptTimes], members: Int, kept: KeptTimes) -> KeptTimes {
        var wish = KeptTimes()
        for (path, _, usual) in fields {
            let asked: [UInt64] = settings.compactMap { $0[keyPath: path] }
            let now: UInt64 = kept[keyPath: path] ?? usual
            if let longest = asked.max(), longest >= now || asked.count == members { wish[keyPath: path] = longest }
        }
        return wish
    }

    private static var fields: [(path: WritableKeyPath<KeptTimes, UInt64?>, name: String, usual: UInt64)] {
        [
            (\.history, "historyMilliseconds", KeptTimes.historyDefault),
            (\.audit, "auditMilliseconds", KeptTimes.auditDefault),
            (\.grace, "bucketGraceMilliseconds", KeptTimes.graceDefault),
            (\.graceMax, "bucketGraceMillisecondsMax", KeptTimes.graceMaxDefault),
        ]
    }
}

extension Timekeeper.Spans {
    fileprivate init(_ times: KeptTimes, hasDefaults: Bool) {
        self.init(
            history: times.history ?? (hasDefaults ? KeptTimes.historyDefault : nil),
            audit: times.audit ?? (hasDefaults ? KeptTimes.auditDefault : nil))
    }
}

extension NodeServices {
    /// The times that the cluster has stored; nil below the feature version that stores them.
    func storedSpans() async throws(ReplicaCore.Refusal) -> Timekeeper.Spans? {
        let now = state
        guard now.featureVersion >= FeatureVersion.sixth else { return nil }
        var shared = try await read { try KeptTimes.shared(in: $0) }
        // A primary that has stored nothing keeps the defaults, and its standby keeps nothing for less time.
        if now.site.role == .standby, !now.keptTimes.isInherited {
            shared = KeptTimes(
                history: shared.history ?? KeptTimes.historyDefault, audit: shared.audit ?? KeptTimes.auditDefault)
        }
        let times = now.keptTimes.atLeast(shared)
        return Timekeeper.Spans(times, hasDefaults: !times.isInherited)
    }
}

extension Peers {
    /// What those of these other members say that answer in time.
    func needs(of members: [UInt64], at node: NodeServices) async -> [UInt64: NodeNeeds] {
        let deadline = NIODeadline.now() + IntegrityPeers.patience
        return await withTaskGroup(of: (UInt64, NodeNeeds?).self) { group in
            for member in members {
                group.addTask { [self] in
                    do throws(HoldfastError) {
                        return (member, try await ask(member, SpaceRequests.needs, Nothing(), deadline: deadline))
                    } catch {
                        node.log(.debug, "Node \(member) did not say what it needs kept.", ["reason": error.message])
                        return (member, nil)
                    }
                }
            }
            return await group.reduce(into: [:]) { $0[$1.0] = $1.1 }
        }
    }
}

extension NodeConfiguration {
    /// The times that this node's settings name.
    var keptTimes: KeptTimes {
        func time(_ setting: Int?) -> UInt64? { setting.map { min(UInt64(max($0, 1)), KeptTimes.millisecondsMax) } }
        return KeptTimes(
            history: time(historyMilliseconds), audit: time(auditMilliseconds), grace: time(bucketGraceMilliseconds),
            graceMax: time(bucketGraceMillisecondsMax))
    }

    /// False for a process that only opens a directory.
    var isServer: Bool { if case .member = kind { true } else { false } }
}
