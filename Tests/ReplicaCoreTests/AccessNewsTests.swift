import Testing

@testable import ReplicaCore

/// What a standby knows of revocations that it has not applied.
@Suite struct AccessNewsTests {
    private var pair: SitePair
    private let ids: [TokenID]

    /// Both sites have three tokens and a role.
    init() throws {
        pair = try SitePair()
        ids = try (0..<3).map { try #require(TokenID("token00\($0)")) }
        try change(.setRole(role([.pull, .push, .status], ["a/*", "b/*"])))
        for id in ids { try change(.create(TokenRecord(id: id, name: "\(id)", secretHash: .zero, role: "team"))) }
        try pair.settle()
    }

    private func role(_ verbs: [Verb], _ models: [String]) throws -> RoleRecord {
        RoleRecord(name: "team", grants: [GrantRecord(verbs, models: try models.map { try NamePattern($0) })])
    }

    private mutating func change(_ command: AccessCommand, at place: Int = 0) throws {
        let outcome = try pair.sites[place].run(Command.access(command))
        #expect(outcome.refusal == nil)
    }

    private mutating func hear(bytesMax: Int = Limits.accessNewsBytesMax) throws {
        let primary = pair.sites[0].replica
        let news = try AccessNews(
            after: pair.sites[1].position.revision, through: primary.applier.access.lastRevision, bytesMax: bytesMax,
            rows: primary.rows)
        try pair.sites[1].run(.foresee(news, epoch: 1))
    }

    private var comeback: AccessComeback {
        get throws { try AccessComeback(at: pair.sites[1].replica.applier.replicated, time: 0) }
    }

    @Test mutating func `the list has what the feed has not brought, and outlasts a restart and the promotion`() throws
    {
        try change(.setState(ids[0], .revoked, isLocal: false))
        try change(.setState(ids[1], .revoked, isLocal: false))
        try change(.setState(ids[2], .suspended, isLocal: false))
        try hear()
        #expect(try comeback.tokens.map(\.state) == [.revoked, .revoked, .suspended])
        try change(.setState(ids[2], .active, isLocal: false))
        try hear()
        try pair.poll(1, entriesMax: 1)
        try pair.sites[1].replica.restart()
        try pair.sites[1].run(.force(seen: 1))
        _ = try pair.sites[1].put("a", "1")
        // An answer of the old primary that comes late.
        try pair.sites[1].run(.foresee(AccessNews(), epoch: 1))
        #expect(try comeback.tokens.map(\.id) == [ids[1]])
        try change(.setState(ids[1], .revoked, isLocal: false), at: 1)
        #expect(try comeback.tokens.isEmpty)
    }

    @Test mutating func `a forced promotion repeats the withdrawals that the standby has heard of`() throws {
        try pair.sites[1].run(.raiseFeatures(to: FeatureVersion.sixth))
        try change(.setState(ids[0], .revoked, isLocal: false))
        try change(.setState(ids[1], .suspended, isLocal: false))
        // It takes one right, and gives another.
        try change(.setRole(role([.pull, .alias], ["a/*"])))
        try hear()
        #expect(try comeback.tokens.isEmpty && comeback.roles.isEmpty)
        try pair.sites[1].run(.force(seen: 1))
        try pair.sites[1].replica.restart()
        let table = pair.sites[1].replica.applier.access
        #expect(ids.map { table[$0]?.state } == [.revoked, .suspended, .active])
        #expect(try table.role("team") == role([.pull], ["a/*"]))
        #expect(try comeback.tokens.isEmpty && comeback.roles.isEmpty)
    }

    @Test mutating func `a token that the primary has withdrawn cannot promote the standby, nor read there`() throws {
        try change(.setRole(role([.pull, .sites], ["a/*"])))
        try pair.settle()
        try change(.setState(ids[0], .revoked, isLocal: false))
        try change(.setRole(role([.pull], ["a/*"])))
        try hear()
        let standby = pair.sites[1].replica.applier.replicated
        let table = standby.access.withNews(of: standby.site, at: standby.applied.revision)
        let reads = ids.prefix(2).map { table.refusal(of: .model(.pull, "a/m"), for: .token($0), at: 1)?.code }
        #expect(reads == [.unauthenticated, nil])
        for (id, code) in [(ids[0], ErrorCode.unauthenticated), (ids[1], .permissionDenied)] {
            let promotion = Envelope(time: 1, command: .site(.force(seen: 1)), sender: Sender(.token(id)))
            #expect(try pair.sites[1].apply([promotion]).first?.refusal?.code == code)
        }
        #expect(pair.sites[1].record.role == .standby)
    }

    @Test mutating func `of a role, the list has only what was withdrawn or narrowed`() throws {
        try change(.setRole(role([.pull, .push, .status, .alias], ["*"])))
        try hear()
        #expect(try comeback.roles.isEmpty)
        try change(.setRole(role([.pull], ["a/*", "b/small"])))
        try hear()
        let lost = try role([.push], ["a/*"]).grants + role([.pull, .push], ["b/*"]).grants + [GrantRecord([.status])]
        #expect(try comeback.roles.map(\.grants) == [lost])
    }

    @Test mutating func `a list that is too long says so, until the feed has brought everything`() throws {
        for id in ids { try change(.setState(id, .revoked, isLocal: false)) }
        try hear(bytesMax: 150)
        #expect(try comeback.tokens.count == 1 && !comeback.isWhole)
        try pair.settle()
        #expect(try comeback.tokens.isEmpty && comeback.isWhole)
    }
}
