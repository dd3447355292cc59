internal import NIOCore
internal import ReplicaCore
internal import Synchronization

/// Feeds this node's `AbuseTally`, shows its alarms as conditions, and suspends their tokens if the node was told to.
final class AbuseWatch: Sendable {
    private let node: UInt64
    private let state: MemberState
    private let suspends: Bool
    private let tally = Mutex(AbuseTally())

    private static var now: UInt64 { NIODeadline.now().uptimeNanoseconds / 1_000_000_000 }

    init(node: UInt64, state: MemberState, suspends: Bool) {
        self.node = node
        self.state = state
        self.suspends = suspends
    }

    // MARK: Counting, from any thread

    /// A request was refused. What a suspended token tries does not count against it.
    func refused(_ sender: Sender) {
        guard let token = sender.token, state.rights(of: sender).allows(.clients) else { return }
        tally.withLock { $0.refused(token, now: Self.now) }
    }

    /// Nobody can steal a public model. And the cache has only those that somebody has read, perhaps all with one token.
    func read(_ bytes: Int, of model: StoredVersion, by sender: Sender) {
        guard let token = sender.token, !state.access.publicModels.contains(model.name) else { return }
        let share = Double(bytes) / Double(max(model.record.bytes, 1))
        tally.withLock { $0.read(share, of: model.name, by: token, now: Self.now) }
    }

    func follows(_ name: String, by sender: Sender) {
        if let token = sender.token { tally.withLock { $0.follows(name, by: token, now: Self.now) } }
    }

    /// Only the leader counts deletions, and not those that a restart repeats from the log.
    func applied(_ output: ApplyOutput) {
        guard !output.deletions.isEmpty || !output.pushes.isEmpty, case let values = state.now else { return }
        // Every node notes pushes, because it may lead when the deletion follows.
        for push in output.pushes where push.index > values.startIndex {
            tally.withLock { $0.pushed(to: push.name, by: push.token, now: Self.now) }
        }
        guard values.leadership.role == .leader else { return }
        for deleted in output.deletions where deleted.index > values.startIndex {
            tally.withLock {
                $0.deleted(
                    versions: deleted.versions, of: deleted.name, keys: deleted.keys, by: deleted.token, now: Self.now)
            }
        }
    }

    // MARK: Alarms

    /// At most one for each sign.
    var conditions: [Condition] {
        let (alarms, table) = (tally.withLock { $0.alarms }, state.access)
        return AbuseTally.Sign.allCases.compactMap { sign in
            sign.condition(of: alarms.filter { $0.sign == sign }.compactMap { table[$0.token] }, at: node)
        }
    }

    /// Looks four times a second, until the task is cancelled.
    func run(at services: NodeServices, events: EventLog) async {
        var due: Set<AbuseTally.Alarm> = []
        var models = (names: Set<String>(), readAt: UInt64.zero)
        while await services.sleeps(.milliseconds(250)) {
            let downloaders = tally.withLock { $0.downloaders }
            do throws(ReplicaCore.Refusal) {
                if !downloaders.isEmpty, models.readAt + Self.listSeconds <= Self.now {
                    let versions = try await services.read {
                        try ModelReader.list(at: ReadPoint(try AppliedState(loading: $0)), rows: $0)
                    }
                    models = (Set(versions.filter { !$0.record.isDeleted }.map(\.name)), Self.now)
                }
                var readable: [TokenID: Int] = [:]
                for token in downloaders {
                    let rights = state.rights(of: Sender(.token(token)))
                    readable[token] = models.names.subtracting(state.access.publicModels).count {
                        rights.allows(.model(.pull, $0))
                    }
                }
                for alarm in tally.withLock({ $0.look(now: Self.now, readableModels: readable) }) {
                    services.log(.warning, alarm.sign.sentence(alarm.token), [:])
                    if suspends { due.insert(alarm) }
                }
                due.formIntersection(tally.withLock { $0.alarms })
                for alarm in due where services.state.automation.pause == nil {
                    try await suspend(alarm, at: services, events)
                    due.remove(alarm)
                }
            } catch {
                services.log(.notice, "This node cannot check or suspend tokens now.", ["reason": error.message])
            }
        }
    }

    /// Forgets the tokens that were revoked or resumed between two states of the table.
    func changed(from old: AccessTable, to new: AccessTable) {
        guard old != new else { return }
        tally.withLock { tally in
            for id in tally.tokens where new[id]?.state != old[id]?.state && new[id]?.state != .suspended {
                tally.forget(id)
            }
        }
    }

    /// How long the list of models is used before it is read again.
    private static let listSeconds: UInt64 = 10

    /// Throws if another try may succeed.
    private func suspend(
        _ alarm: AbuseTally.Alarm, at services: NodeServices, _ events: EventLog
    ) async throws(ReplicaCore.Refusal) {
        let id = alarm.token
        guard let token = state.access[id], token.state == .active else { return }
        do throws(ReplicaCore.Refusal) {
            guard token.isLocal || state.now.fence == nil else {
                throw Refusal(.fenced, "Only the primary can suspend a token.")
            }
            let command = Command.access(.setState(id, .suspended, isLocal: token.isLocal))
            if case .refused(let refusal) = try await services.propose(command, patience: .seconds(5)) { throw refusal }
            services.log(
                .warning, "This node has suspended the token \(id).", ["command": "holdfast access token resume \(id)"])
            events.note(
                kind: "suspend", "Node \(node) has suspended the token \(id).", reasons: [alarm.sign.sentence(id)],
                isAutomatic: true)
        } catch {
            guard [.preconditionFailed, .fenced, .notFound].contains(error.code) else { throw error }
            services.log(.warning, "This node has not suspended the token \(id).", ["reason": error.message])
        }
    }
}

extension AbuseTally.Sign {
    /// Names the first of the tokens that still works, and counts the others. Nil without tokens.
    func condition(of tokens: [TokenRecord], at node: UInt64) -> Condition? {
        guard let token = tokens.first(where: { $0.state == .active }) ?? tokens.first else { return nil }
        let others = tokens.count > 1 ? " The same is true of \(tokens.count - 1) more." : ""
        let (advice, command) =
            token.state == .suspended
            ? ("It is suspended. Resume it if this was no attack.", "holdfast access token resume \(token.id)")
            : ("Revoke it if it may be stolen.", "holdfast access token revoke \(token.id)")
        return Condition(kind, node: node, "\(sentence(token.id)) \(advice)\(others)", command)
    }

    private var kind: ConditionFacts.Kind {
        switch self {
        case .manyRefusals: .manyRefusals
        case .massDeletion: .massDeletion
        case .massDownload: .massDownload
        }
    }

    /// Everybody who may see the status reads this, so it names no model, and the token only by its ID.
    fileprivate func sentence(_ token: TokenID) -> String {
        let deed =
            switch self {
            case .manyRefusals: "was refused \(AbuseTally.refusalsMin) times or more"
            case .massDeletion: "has deleted many versions or keys"
            case .massDownload: "has pulled nearly all models that it may read"
            }
        return "The token \(token) \(deed) within \(AbuseTally.windowMinutes) minutes."
    }
}
