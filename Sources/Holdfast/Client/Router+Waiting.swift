internal import NIOCore
internal import Synchronization
internal import Transport

// Finds out why requests wait, and ends them early if the caller wants that. See `Docs/Design/CommandLine.md`.
extension Router {
    /// Counts the requests of one kind.
    struct Tally: ~Copyable, Sendable {
        let begun = Atomic(0)
        let ended = Atomic(0)

        var endedCount: Int { ended.load(ordering: .relaxed) }
        var isWaiting: Bool { begun.load(ordering: .relaxed) > endedCount }
    }

    /// Time is counted in ticks that really ran, so a busy or suspended machine gets more of it.
    private static let tick = TimeAmount.milliseconds(50)
    /// Most requests are answered within 0.15 s. Only slower ones cost the nodes any further questions.
    private static let ticksBeforeLooking = 3
    /// After each false alarm, a client that is at work waits four times as long, up to 5 s.
    private static let ticksBeforeLookingMax = 100
    /// A node that has not ended a handshake by now is asked whether it runs at all, and then again every 3 s.
    private static let ticksBeforeKnocking = 6
    private static let ticksBetweenKnocks = 60
    /// An ordinary election is over after 0.6 s, and nobody needs to hear of it.
    private static let ticksBeforeReporting = 12
    /// After 1.3 s a node has waited its whole second for the others, and there is time left to end within two.
    private static let ticksBeforeGivingUp = 26

    /// With so many threads ready to run on each core, a late answer says nothing about the node.
    private static let crowdedLoad = 16

    /// See `Store.observeWaiting`.
    func observeWaiting(failsFast: Bool, report: @Sendable (Delay?) -> Void) async {
        var (ticks, patience) = (0, Self.ticksBeforeLooking)
        var ended = requests.endedCount
        while await Self.sleeps(Self.tick) {
            ticks = requests.isWaiting && requests.endedCount == ended ? ticks + 1 : 0
            ended = requests.endedCount
            guard ticks >= patience else { continue }
            if isInCrowd {
                guard await Self.sleeps(.seconds(1)) else { return }
                continue
            }
            await explainWait(after: ended, since: .now() - Self.tick * ticks, failsFast: failsFast, report: report)
            report(nil)
            if quorumRequests.endedCount > 0 { patience = min(4 * patience, Self.ticksBeforeLookingMax) }
        }
    }

    /// Whether the wait has a known cause. A look costs each node a handshake, so a crowd's looks would keep it out.
    private var isInCrowd: Bool {
        let (isDown, isFull) = state.withLock { (2 * $0.gone.count > $0.targets.count, $0.crowdedUntil > .now()) }
        return !isDown && (isFull || MachineLoad.exceeds(Self.crowdedLoad))
    }

    /// Looks at all nodes until more than `ended` requests have ended, or until it gives up.
    private func explainWait(
        after ended: Int, since began: NIODeadline, failsFast: Bool, report: @Sendable (Delay?) -> Void
    ) async {
        let findings = Mutex<[String: Outage.Finding]>.Box([:])
        let knocks = Mutex<[String: Bool]>.Box([:])
        await withDiscardingTaskGroup { group in
            defer { group.cancelAll() }
            var ticks = Self.ticksBeforeLooking
            repeat {
                for node in newLookouts(beside: findings.mutex.withLock { Set($0.keys) }) {
                    // An address that a node has just named has had no time to answer.
                    let first: Outage.Finding =
                        ticks == Self.ticksBeforeLooking ? .late("No node answers at \(node.name).") : .alive
                    findings.mutex.withLock { $0[node.name] = first }
                    group.addTask {
                        await Outage.look(at: node) { found in findings.mutex.withLock { $0[node.name] = found } }
                    }
                }
                ticks += 1
                var found = findings.mutex.withLock { $0 }
                for case (let name, .late(let sentence)) in found {
                    // A node that has answered before counts as alive until a knock has failed.
                    if ticks == Self.ticksBeforeKnocking { knocks.mutex.withLock { $0[name] = false } }
                    found[name] = knocks.mutex.withLock { $0[name] } != false ? .alive : .silent(sentence)
                    guard ticks % Self.ticksBetweenKnocks == Self.ticksBeforeKnocking else { continue }
                    let node = state.withLock { $0.targets.first { $0.name == name } as? RemoteNode }
                    node?.knock { isAnswered in knocks.mutex.withLock { $0[name] = isAnswered } }
                }
                guard ticks > Self.ticksBeforeReporting else { continue }
                let ofPrimary = outageOfPrimary(found)
                let outage = ofPrimary ?? Outage(found)
                passOverSilentNodes(found)
                state.withLock { $0.outage = outage }
                let isSure = ticks > Self.ticksBeforeGivingUp
                let error = isSure ? outage?.error(needsQuorum: quorumRequests.isWaiting) : nil
                if failsFast, let outage, let error, ofPrimary != nil || !hasBegunWork(before: outage) {
                    return close(because: error)
                }
                report(Delay(milliseconds: Int((.now() - began).nanoseconds / 1_000_000), reason: error?.message))
            } while await Self.sleeps(Self.tick) && requests.endedCount == ended && !isInCrowd
        }
        state.withLock { $0.outage = nil }
    }

    /// If one node answers, requests need not wait for a connection to another one that does not.
    private func passOverSilentNodes(_ findings: [String: Outage.Finding]) {
        let silent = findings.filter { if case .silent = $0.value { true } else { false } }
        guard silent.count < findings.count else { return }
        for case let node as RemoteNode in state.withLock({ $0.targets }) where silent[node.name] != nil {
            node.stopWaitingForConnection()
        }
    }

    /// Whether the cluster has served this client with what it lacks now. Such work is worth the whole timeout.
    private func hasBegunWork(before outage: Outage) -> Bool {
        switch outage {
        case .unreachable, .closedPrimary: requests.endedCount > 0
        case .noQuorum: quorumRequests.endedCount > 0
        }
    }

    /// Further connections to a client's nodes. No request waits behind them, and they decide nothing about its history.
    private func newLookouts(beside known: Set<String>) -> [any RequestTarget] {
        state.withLock { state in
            guard state.nextLearning != nil, let makeTarget = state.makeTarget else { return [] }
            return state.targets.compactMap { $0 as? RemoteNode }.filter { !known.contains($0.name) }
                .map { makeTarget($0.endpoint, ClientHistory()) }
        }
    }
}
