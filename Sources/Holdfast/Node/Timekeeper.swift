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
        let times = stored.following(
            settings, areAll: settings.count == members.count, areOfServers: configuration.isServer)
        let isUnshared =
            state.site.role == .primary && state.site.refusalOfWrites == nil && state.applied.revision > 0
            && times.shared != shared
        guard times != stored || isUnshared else { return }
        if case .refused(let refusal) = try await node.propose(.audit(.retain(times)), patience: .seconds(10)) {
            throw refusal
        }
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
        let times = now.keptTimes.atLeast(try await read { try KeptTimes.shared(in: $0) })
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
