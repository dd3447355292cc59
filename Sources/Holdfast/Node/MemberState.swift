internal import ChunkReplication
internal import NIOCore
internal import RaftCore
internal import ReplicaCore
internal import Storage
internal import Synchronization
internal import Transport

/// What other threads may know of a member: published by the control loop and the apply thread.
final class MemberState: Sendable {
    @dynamicMemberLookup struct Values: Sendable {
        /// What the log says. Its facts can be read as if they stood here.
        private(set) var replicated: ReplicatedState
        /// The log's tokens and roles, with what a standby has heard of them since.
        private var newestAccess: AccessTable
        /// The cluster's history, as the rows say, or as the directory remembers it.
        private(set) var lineage: Lineage?
        /// The addresses of the first configuration's members, as this node was formatted with them.
        var firstEndpoints: [NodeID: String]
        /// This node, if it joined the cluster later.
        private let newcomer: NodeID?
        /// What callers have said about the disk that belongs at this address.
        var claims = Claims()
        /// For each member that a consensus link leads to, the address that the process there states.
        var reached: [NodeID: String] = [:]
        /// When the link to a member last ended.
        var lostAt: [NodeID: NIODeadline] = [:]
        /// This node is at an address that the log does not have yet: see `Relocation`.
        var isMoving = false
        var leadership = Leadership(role: .follower, leader: noNode, term: 0)
        var commit: LogIndex = 0
        /// The index through which consensus holds no entries for followers.
        var compacted: LogIndex = 0
        /// The end of the log at the start: nothing is swept before it is applied.
        var startIndex: LogIndex
        /// Why the rows here are served to nobody; nil if they may be relied on.
        var quarantine: String?
        /// The log was damaged and begun anew, and votes do not count yet.
        var hasNoVote = false
        /// What this node has found out since its start.
        var standing = Standing.started
        /// The members' words on the feed differ and no quorum says which is right.
        var isFeedTied = false
        /// The node is stopping: nothing more is applied.
        var isStopped = false
        /// The token of the first administrator, as this node was formatted; nil at a node that joined.
        var firstToken: TokenRecord?
        var freshness = AccessFreshness(startedAt: ClockReading.now.uptime)

        init(
            _ replicated: ReplicatedState, lineage: Lineage? = nil, identity: NodeIdentity,
            startIndex: LogIndex
        ) {
            self.replicated = replicated
            newestAccess = replicated.newestAccess
            self.lineage = replicated.lineage ?? lineage
            firstEndpoints = Dictionary(uniqueKeysWithValues: identity.members.map { ($0.node, $0.endpoint) })
            newcomer = firstEndpoints[identity.node] == nil ? identity.node : nil
            self.startIndex = startIndex
        }

        subscript<Fact>(dynamicMember fact: KeyPath<ReplicatedState, Fact>) -> Fact { replicated[keyPath: fact] }

        func isComplete(_ node: NodeID) -> Bool { replicated.isComplete(node) }

        /// What the log says of tokens and roles. The first administrator needs no log, and so no quorum.
        fileprivate var accessTable: AccessTable {
            var table = newestAccess
            if table.first == nil, let firstToken { table.found(with: firstToken) }
            return table
        }

        /// Whether the sender is at the other end of a connection, and was a member once.
        func isRemoved(_ sender: Sender) -> Bool {
            guard case .node(let node) = sender.who, !sender.address.isEmpty else { return false }
            return replicated.roster[node]?.isRemoved ?? false
        }

        /// These tokens and roles count at once, before the rest of their group is shown.
        mutating func take(_ access: AccessTable) {
            replicated.access = access
            newestAccess = replicated.newestAccess
        }

        /// More of the log is applied, or other rows are in force.
        mutating func take(_ replicated: ReplicatedState) {
            self.replicated = replicated
            newestAccess = replicated.newestAccess
            lineage = replicated.lineage ?? lineage
        }

        /// Where a member is, `HOST:PORT`: as the newest change says, or as this node was formatted.
        func endpoint(of node: NodeID) -> String? {
            // The log from before this node joined may name addresses that the first member has left since.
            if let newcomer, replicated.roster[newcomer] == nil, let first = firstEndpoints[node] { return first }
            if let record = replicated.roster[node], !record.endpoint.isEmpty { return record.endpoint }
            return firstEndpoints[node]
        }

        /// Why nothing that must be the newest is read or written here, and where it is; nil if it may be.
        var fence: HoldfastError? {
            guard !replicated.site.acknowledges, let refusal = replicated.site.refusalOfWrites else { return nil }
            return HoldfastError(refusal, details: fenceDetails)
        }

        /// Why this site refuses a read that names a revision; nil if it does not. The newest revisions of a fenced
        /// site may be lost. During a switchover, both sites have the same revisions.
        var fenceOfRevisions: HoldfastError? {
            replicated.site.role == .fenced && replicated.site.switchover == nil ? fence : nil
        }

        /// Where the primary is, and its epoch, for whoever is refused here.
        var fenceDetails: [String: String] {
            let site = replicated.site
            var details = ["epoch": String(site.seen)]
            if let peer = site.peer { details["primary"] = peer.endpoints.joined(separator: ",") }
            if let word = SiteWord(site, own: lineage) {
                details["lineage"] = word.lineage.hex
                details["site"] = word.site.hex
            }
            return details
        }
    }

    /// What a node has found out about itself since its start (`StartCheck`).
    enum Standing: Int, Comparable {
        /// Nothing: others may remember more of it than it holds.
        case started
        /// Every member that answers has told what it remembers of it.
        case heard
        /// And a quorum has the same history.
        case confirmed

        static func < (left: Standing, right: Standing) -> Bool { left.rawValue < right.rawValue }
    }

    private let values: Mutex<Values>
    /// The apply thread keeps these up to date, the read threads fill them, and the control loop answers from them.
    let newest = Mutex(NewestValues())

    init(_ values: Values) { self.values = Mutex(values) }

    var now: Values { values.withLock { $0 } }

    /// Why a read is not answered now, if so. This copies less than `now`.
    func refusalOfRead(isLinearizable: Bool) -> HoldfastError? {
        values.withLock { values in
            if isLinearizable, let fence = values.fence { return fence }
            return values.quarantine.map { HoldfastError(.unavailable, "This node is quarantined: \($0)") }
        }
    }

    /// Tokens and roles. This copies less than `now`.
    var access: AccessTable { values.withLock { $0.accessTable } }

    /// The configuration applied last. This copies less than `now`.
    var members: Members { values.withLock { $0.replicated.members } }

    /// What a sender may do now.
    func rights(of sender: Sender) -> Rights { access.rights(of: sender.who, at: WallClock.milliseconds) }

    /// Refuses a sender without this access.
    func require(_ needed: Access, of sender: Sender) throws(HoldfastError) {
        let (table, freshness, isRemoved) = values.withLock { ($0.accessTable, $0.freshness, $0.isRemoved(sender)) }
        guard !isRemoved else {
            throw HoldfastError(
                .unauthenticated, "This node was removed from the cluster. Join with an empty directory.")
        }
        let now = ClockReading.now
        if let refusal = table.refusal(of: needed, for: sender.who, at: now.timeOfDay / 1_000_000) {
            var error = HoldfastError(refusal)
            error.attempt = needed.attempt(with: table.rights(of: sender.who, at: now.timeOfDay / 1_000_000))
            throw error
        }
        if sender.token != nil, let refusal = freshness.refusal(of: needed, at: now.uptime) {
            throw HoldfastError(refusal)
        }
    }

    /// Whether a sender has this access.
    func allows(_ needed: Access, of sender: Sender) -> Bool { (try? require(needed, of: sender)) != nil }

    var freshness: AccessFreshness { values.withLock { $0.freshness } }

    /// The token of the first administrator, as long as the log has not named it.
    var unloggedFirstToken: TokenRecord? { values.withLock { $0.replicated.access.first == nil ? $0.firstToken : nil } }

    func update(_ body: (inout Values) -> Void) { values.withLock { body(&$0) } }
}

extension MemberState.Values {
    /// The addresses of the members that have one.
    var endpoints: [NodeID: Endpoint] {
        var endpoints: [NodeID: Endpoint] = [:]
        for node in replicated.members.everyone { endpoints[node] = endpoint(of: node).flatMap { Endpoint($0) } }
        return endpoints
    }

    /// The addresses of all members but `node`, ascending by node ID.
    func others(than node: NodeID) -> [Endpoint] {
        endpoints.filter { $0.key != node }.sorted { $0.key < $1.key }.map { $0.value }
    }
}

/// The command plane as the chunk plane beside it sees it.
final class MemberCommands: CommandPlane {
    let node: NodeID
    let incarnation: Incarnation
    private let state: MemberState
    private let rows: RowStore
    private let replica: Replica
    private let router: Router

    init(identity: NodeIdentity, state: MemberState, rows: RowStore, replica: Replica, router: Router) {
        node = identity.node
        incarnation = identity.incarnation
        self.state = state
        self.rows = rows
        self.replica = replica
        self.router = router
    }

    var appliedIndex: LogIndex { state.now.applied.index }
    var isCaughtUpWithStart: Bool {
        let now = state.now
        return now.applied.index >= now.startIndex
    }
    var leader: NodeID? {
        let leader = state.now.leadership.leader
        return leader == noNode ? nil : leader
    }
    var members: Members { state.now.members }
    var openUploads: [UploadInfo] { state.now.replicated.uploads.all }
    var isQuarantined: Bool { state.now.quarantine != nil }
    var hasOtherSite: Bool { state.now.site.peer != nil }
    var bucket: BucketRecord? { state.now.replicated.bucket }

    func withRows<R: Sendable>(_ body: (borrowing any RowReader) throws -> R) throws -> R { try body(rows) }

    func waitApplied(_ index: LogIndex, deadline: NIODeadline) async throws(HoldfastError) {
        if appliedIndex >= index { return }
        guard !state.now.isStopped else { throw HoldfastError(.unavailable, "Node \(node) is stopping.") }
        // The wait also ends at the deadline, and when the node stops. So only the applied index counts.
        _ = try? await replica.ask { .wait($0, for: index, until: deadline.uptimeNanoseconds) }
        guard appliedIndex >= index else {
            throw HoldfastError(.unavailable, "Node \(node) is behind the others. Try again later.")
        }
    }

    func waitForMembers(deadline: NIODeadline) async throws(HoldfastError) {
        let index = await replica.loop.run { [replica] in replica.raft.configurationsEnd }
        try await waitApplied(index, deadline: deadline)
    }

    func propose(_ command: Command, deadline: NIODeadline) async throws(HoldfastError) -> Outcome {
        // Only the leader itself can propose such a command. Another leader finds out by itself.
        if command.author == .leader { return try await router.proposeHere(command, deadline: deadline) }
        return try await router.proposeUnnumbered(command, deadline: deadline)
    }
}

/// A continuation that the first of several callers resumes.
final class Once<Value: Sendable>: Sendable {
    private let continuation: Mutex<CheckedContinuation<Value, Never>?>

    init(_ continuation: CheckedContinuation<Value, Never>) { self.continuation = Mutex(continuation) }

    func resume(_ value: Value) {
        let taken = continuation.withLock { continuation in
            defer { continuation = nil }
            return continuation
        }
        taken?.resume(returning: value)
    }
}

extension ReplicatedState {
    fileprivate var newestAccess: AccessTable { access.withNews(of: site, at: applied.revision) }
}
