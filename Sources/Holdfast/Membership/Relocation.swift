internal import Logging
internal import NIOCore
internal import RaftCore
internal import ReplicaCore
internal import Storage
internal import Transport

/// Takes a member to a new address, and tells that address to members that still dial the old one.
///
/// ```
///   held ── enough members dial the new address ──▶ moving ── the log has the new address ──▶ settled
///     ▲───────────────────── a copy has got this node's place meanwhile ─────────────────────────────┘
/// ```
/// A copy of a member's directory has the member's key, so the key does not show that the member has left its old
/// address. The others must look. The first step needs no leader, because all members may have moved.
///
/// Invariants:
/// 1. A held node sends no consensus message, so it neither votes nor acknowledges.
/// 2. It is let go only if no member that answers finds another process in its place. Besides, one member knows that the
///    old address is free, or so many have turned away from it that a process there has no quorum (`Members.letMove`).
/// 3. The directory has the new address before the node is let go, so a restart without options stays there.
/// 4. A node with `join` tells its address only to the members that `join` names, and to those that work with them or
///    with this node. So copies that name only each other get no place beside their originals.
/// 5. A node that takes its place back is an old copy of a disk, so it has no vote until a leader has repaired it. It does
///    not wait to be told so: a member that crashed may have forgotten what the successor acknowledged.
/// 6. After its start, a node takes part in no election until it has asked its `Witnesses`. Otherwise it could form a
///    quorum with members that have missed its successor.
struct Relocation: Sendable {
    let member: Member
    /// Addresses that the operator has named.
    let join: [String]
    /// Whether the node goes to its present address if the log has another one.
    var mayMove: Bool
    /// Keeps (1).
    var isHeld: Bool
    /// The addresses that the members named in the last round.
    var named: Set<String> = []
    /// Who has this node's place, and the members that say so. Nil again once this node's own log says it.
    var displaced: (by: AddressVerdict.Successor, witnesses: [NodeID])?
    var remotes: [String: RemoteNode] = [:]
    var lastComplaint = ""

    /// Long enough for the looks of a member at two silent addresses, which it takes side by side.
    private static let patience = TimeAmount.milliseconds(2_500)
    private static let pause = Duration.milliseconds(500)
    private static let movingPause = Duration.milliseconds(100)

    private var node: NodeID { member.stores.directory.identity.node }
    private var address: String { member.endpoint }
    /// The address that the other members know.
    private var logged: String? {
        displaced?.by.endpoint ?? member.state.now.endpoint(of: node) ?? member.stores.directory.address
    }

    /// The address that this node tells the others. Behind a proxy, it does not listen there itself.
    private var announced: String { mayMove ? address : member.state.now.endpoint(of: node) ?? address }

    /// Runs until it is cancelled, or the node cannot go on.
    func run() async {
        var work = self
        do throws(HoldfastError) {
            try await work.rounds()
        } catch {
            if !Task.isCancelled { member.fault.report(error) }
        }
        for remote in work.remotes.values { remote.close() }
    }

    private mutating func rounds() async throws(HoldfastError) {
        try await member.waitForReplay()
        var isCleared = false
        while true {
            if let index = displaced?.by.loggedAt, member.state.now.roster.index >= index { displaced = nil }
            let old = mayMove && logged != address ? logged : nil
            member.state.update { $0.isMoving = old != nil }
            if let old, !isCleared { isCleared = try await clear(leaving: old) }
            if isHeld, isCleared || old == nil { try await letGo() }
            if isCleared, old != nil, displaced == nil { await record() }
            guard await member.services.sleeps(isCleared && old != nil ? Self.movingPause : Self.pause) else { return }
            if isCleared || old == nil, try await beginsReturn(after: await tellThoseWhoLag()) { isCleared = false }
            await member.replica.loop.run { [peers = member.peers] in peers.witnesses.endRound() }  // Keeps (6).
        }
    }

    // MARK: Moving

    /// Asks the members to dial the new address. Returns whether the node may take part from there. Keeps (2).
    private mutating func clear(leaving old: String) async throws(HoldfastError) -> Bool {
        let sight = await member.peers.probe.look(at: old)
        if isHeld, member.isTwin(sight) { throw member.refusal(asCopyOf: old) }
        if sight.mark == member.peers.probe.ownMark {
            guard let new = Endpoint(address), let old = Endpoint(old), await new.isHostName(for: old) else {
                return stay(at: old)
            }
            return true
        }
        if isHeld, displaced == nil { try await member.requireNamed(by: join) }
        let asked = await audience()
        var (verdicts, refusals) = await announce(to: asked)
        if !named.subtracting([address]).isSubset(of: asked) { (verdicts, refusals) = await announce(to: audience()) }
        // A member that has not heard of the successor has not looked for it, and may still turn to it.
        if let displaced { verdicts.removeAll { $0.finding == .free && !displaced.witnesses.contains($0.node) } }
        if verdicts.contains(where: { $0.finding == .forwarded }) { return stay(at: old) }
        let followers = verdicts.filter { $0.finding == .free || $0.finding == .silent }
        let isOccupied = verdicts.contains { $0.finding == .occupied }
        if !isOccupied, !refusals.contains(where: \.isRefusedHello),
            followers.contains(where: { $0.finding == .free })
                || member.state.now.members.letMove(node, followedBy: followers.map(\.node))
        {
            return true
        }
        if let refusal = refusals.first {
            complain(refusal.error.message)
        } else if isOccupied {
            complain("Another member finds node \(node) running at \(old). Stop that process.")
        } else if let cutOff = verdicts.first(where: { $0.finding == .unreachable }) {
            complain("Node \(cutOff.node) cannot reach \(address). Check the firewall.")
        } else {
            complain("Too few members answer. Start them, and name their present addresses with --join.")
        }
        // The node calls itself ready, because an operator may start the next one only then.
        await member.replica.loop.run { [member] in member.peers.linked.forEach(member.recollection.missed) }
        return false
    }

    /// Holds the node if the members say that a copy has got its place. It then moves back as to a new address.
    private mutating func beginsReturn(after verdicts: [AddressVerdict]) async throws(HoldfastError) -> Bool {
        guard let successor = verdicts.compactMap(\.successor).max(by: { $0.loggedAt < $1.loggedAt }),
            successor.loggedAt > member.state.now.roster.index, NodeIdentity.Member.isEndpoint(successor.endpoint)
        else { return false }
        let witnesses = verdicts.filter { $0.successor?.endpoint == successor.endpoint }.map(\.node)
        let now = member.state.now
        let (partners, hasHeard) = await member.replica.loop.run { [member] in
            let hasHeard = witnesses.filter(now.members.voters.contains).contains {
                member.replica.raft.hasHeard(allBut: Set(now.members.everyone).subtracting([$0]))
            }
            return (member.peers.partners, hasHeard)
        }
        // One member's word takes no node out of a quorum, unless it is that member's first word to a node that starts.
        if now.members.isQuorum(partners + [node]), hasHeard || now.standing == .confirmed { return false }
        // Keeps (5). A member's word counts once for each start, and a node is repaired only once (`Raft+Recall.swift`).
        let withholdsVotes = await member.replica.loop.run { [replica = member.replica] in
            if !hasHeard { replica.take(.displaced) }
            return replica.raft.withholdsVotes
        }
        let isForwarded = announced != address && successor.endpoint != address
        let options = isForwarded ? " with --listen 0.0.0.0:PORT --advertise \(announced)" : ""
        guard withholdsVotes, !isForwarded, !hasHeard || now.standing != .confirmed else {
            throw HoldfastError(
                .preconditionFailed,
                "A copy of node \(node) at \(successor.endpoint) has taken its place. To take the place back, stop the "
                    + "copy, and start this node again\(options).")
        }
        member.logger.warning("A copy at \(successor.endpoint) has got this node's place. This node asks for it back.")
        await member.replica.loop.run { [peers = member.peers] in peers.hold() }
        (displaced, isHeld, mayMove) = ((successor, witnesses), true, true)
        return true
    }

    private mutating func stay(at old: String) -> Bool {
        member.logger.notice("This node listens on \(address), and the others go on to dial it at \(old).")
        mayMove = false
        return false
    }

    /// Keeps (3).
    private mutating func letGo() async throws(HoldfastError) {
        if mayMove { try await member.recordAddress() }
        isHeld = false
        await member.replica.loop.run { [peers = member.peers] in peers.letGo() }
    }

    private mutating func record() async {
        do throws(HoldfastError) {
            _ = try await member.router.call(
                AddressRequests.move, MemberPlace(node: node, endpoint: address), deadline: .now() + .seconds(1))
            member.logger.notice("This node has moved to \(address).")
            try await FirstStart.wait(Self.patience) { logged == address }
        } catch {
            // Elections cause the other errors, and the status reports a lost quorum.
            if error.code == .incompatible { complain(error.message) }
        }
    }

    private mutating func complain(_ reason: String) {
        guard reason != lastComplaint else { return }
        lastComplaint = reason
        member.logger.warning("This node cannot move to \(address) yet.", metadata: ["reason": "\(reason)"])
    }

    // MARK: Telling the others

    /// A member that was away dials the old address. It cannot learn the new one from the log while this node leads, or
    /// while there is no quorum without this node.
    private mutating func tellThoseWhoLag() async -> [AddressVerdict] {
        let (unaware, isCutOff) = await member.replica.loop.run { [peers = member.peers] in
            (peers.unaware.compactMap(peers.endpoint), peers.connected.count < peers.linked.count)
        }
        let isLost = mayMove && isCutOff && member.state.now.leadership.leader == noNode
        guard member.state.now.isMoving || logged == announced else { return [] }
        let asksAll = isLost || !join.isEmpty && !unaware.isEmpty
        return await announce(to: asksAll ? audience() : Set(unaware)).0
    }

    /// Every address at which another member may be told. Keeps (4).
    private func audience() async -> Set<String> {
        let known = await member.replica.loop.run { [peers = member.peers, join] in
            (join.isEmpty ? peers.linked : peers.partners).compactMap(peers.endpoint)
        }
        return named.union(join).union(known).subtracting([address])
    }

    /// Returns the answers of the members at these addresses, and their refusals.
    private mutating func announce(to addresses: Set<String>) async -> ([AddressVerdict], [CallFailure]) {
        for other in remotes.keys where !addresses.contains(other) { remotes.removeValue(forKey: other)?.close() }
        for other in addresses where remotes[other] == nil {
            remotes[other] = Endpoint(other).map(member.peers.anyMember)
        }
        let now = member.state.now
        let announcement = Announcement(
            place: MemberPlace(node: node, endpoint: announced), mark: member.peers.probe.ownMark,
            loggedAt: now.isMoving ? nil : now.roster.index)
        let deadline = NIODeadline.now() + Self.patience
        let results = await withTaskGroup(of: Result<AddressVerdict, CallFailure>.self) { [remotes] group in
            for remote in remotes.values {
                group.addTask {
                    do throws(CallFailure) {
                        return .success(
                            try await remote.call(AddressRequests.announce, announcement, deadline: deadline))
                    } catch {
                        return .failure(error)
                    }
                }
            }
            return await group.reduce(into: [Result<AddressVerdict, CallFailure>]()) { $0.append($1) }
        }
        var (verdicts, refusals) = ([AddressVerdict](), [CallFailure]())
        for result in results {
            switch result {
            case .success(let verdict): verdicts.append(verdict)
            case .failure(let failure): if failure.isAnswer || failure.isRefusedHello { refusals.append(failure) }
            }
        }
        named = Set(verdicts.flatMap { $0.addresses.prefix(Limits.membersMax) })
        return (verdicts, refusals)
    }
}
