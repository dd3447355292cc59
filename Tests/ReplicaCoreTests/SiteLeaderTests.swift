import Testing

@testable import ReplicaCore

/// What a site's leader does beyond single rules: over time, and when something fails on the way.
@Suite struct SiteLeaderTests {
    /// A site whose leader works, after both have the same.
    private func leading(_ place: Int) throws -> (ScriptedSite, SiteLeader<ScriptedSite>) {
        var pair = try SitePair()
        _ = try pair.sites[0].put("a", "1")
        try pair.settle()
        let node = ScriptedSite(pair, at: place)
        let leader = SiteLeader(node: node)
        _ = node.start { await leader.run() }
        return (node, leader)
    }

    @Test func `a standby takes what its primary writes, and says how much may be lost`() throws {
        let (node, leader) = try leading(1)
        defer { node.stop() }
        _ = try node.pair.sites[0].put("a", "2")
        node.run(.milliseconds(200))
        #expect(try node.pair.sites[1].get("a") == "2")
        #expect(leader.snapshot.link == .connected && leader.obstacle.isEmpty)
        let known = try #require(leader.recoveryPoint(node.state.site))
        #expect(known <= Duration.milliseconds(50).nanoseconds)
        node.isSilent = true
        node.run(.seconds(10))
        #expect(leader.snapshot.link == .unreachable)
        #expect(try #require(leader.recoveryPoint(node.state.site)) >= Duration.seconds(10).nanoseconds)
    }

    @Test func `what may be lost counts from when a poll left, not from its answer`() throws {
        let (node, leader) = try leading(1)
        defer { node.stop() }
        node.answerTime = .seconds(1)
        node.run(.seconds(3))
        for _ in 0..<100 {
            node.run(.milliseconds(20))
            #expect(try #require(leader.recoveryPoint(node.state.site)) >= Duration.seconds(1).nanoseconds)
        }
    }

    @Test func `what fails here after an answer does not make the other site unreachable`() throws {
        let (node, leader) = try leading(0)
        defer { node.stop() }
        node.run(.seconds(1))
        _ = try node.pair.sites[0].put("a", "2")
        node.refusal = { $0 == .tick ? Refusal(.resourceExhausted, "the disk is full") : nil }
        for _ in 0..<700 {
            node.run(.milliseconds(100))
            #expect(leader.snapshot.link == .connected)
        }
        #expect(node.proposed.contains(.tick))
    }

    @Test func `a standby that cannot apply says why, and not that its primary is unreachable`() throws {
        let (node, leader) = try leading(1)
        defer { node.stop() }
        _ = try node.pair.sites[0].put("a", "2")
        node.refusal = { command in
            if case .apply = command { Refusal(.resourceExhausted, "the disk is full") } else { nil }
        }
        node.run(.seconds(2))
        #expect(leader.snapshot.link == .connected && leader.obstacle.isEmpty, "a short one is no news")
        node.run(.seconds(4))
        #expect(leader.snapshot.link == .connected && leader.obstacle == "the disk is full")
        node.refusal = { _ in nil }
        node.run(.seconds(1))
        #expect(try leader.obstacle.isEmpty && node.pair.sites[1].get("a") == "2")
    }

    @Test func `a standby is not stuck once it has the revisions that it could not apply`() throws {
        let (node, leader) = try leading(1)
        defer { node.stop() }
        _ = try node.pair.sites[0].put("a", "2")
        node.refusal = { command in
            if case .apply = command { Refusal(.preconditionFailed, "it has them already") } else { nil }
        }
        node.run(.seconds(6))
        #expect(leader.obstacle == "it has them already")
        try node.pair.settle()
        node.run(.seconds(2))
        #expect(leader.obstacle.isEmpty)
    }

    @Test func `time ends what is kept for a dead standby, however often the leader changes`() throws {
        let (node, _) = try leading(0)
        defer { node.stop() }
        node.isSilent = true
        _ = try node.pair.sites[0].put("a", "2")
        for term in UInt64(2)..<8 {
            node.run(.seconds(14))
            node.ledTerm = nil
            node.run(.seconds(1))
            node.ledTerm = term
        }
        #expect(node.proposed.contains(.tick))
    }

    @Test func `a leader that has just begun asks the primary before it says that nothing parts the two`() throws {
        var pair = try SitePair()
        _ = try pair.sites[0].put("a", "1")
        try pair.settle()
        let earlier = pair.sites[0]
        _ = try pair.sites[0].put("a", "lost")
        try pair.settle()
        // The primary is set back, and writes something else.
        pair.sites[0] = earlier
        _ = try pair.sites[0].put("a", "2")
        let node = ScriptedSite(pair, at: 1)
        defer { node.stop() }
        let leader = SiteLeader(node: node)
        let result = node.result(within: .seconds(10)) { () throws(Refusal) in
            try await leader.rejoin(patience: .seconds(5))
        }
        #expect(throws: Never.self) { try #require(result).get() }
        #expect(try node.pair.sites[1].get("a") == "2")
        #expect(node.pair.sites[1].position == node.pair.sites[0].position)
    }

    @Test func `a late answer of the former standby does not fence a recovered primary`() throws {
        var pair = try SitePair()
        var batch = WriteBatch()
        try Applier.refound(
            as: 1, at: "host-1:1", lineage: SiteID(9, 9), leaps: false, rows: pair.sites[0].replica.rows, into: &batch)
        try pair.sites[0].replica.rows.write(batch)
        try pair.sites[0].replica.restart()
        let node = ScriptedSite(pair, at: 0)
        defer { node.stop() }
        node.answerTime = .seconds(1)
        let leader = SiteLeader(node: node)
        _ = node.start { await leader.run() }
        node.run(.milliseconds(500))
        let (token, standby) = (Digest(8, 8, 8, 8), try TestSite(3).peer)
        #expect(try node.pair.sites[0].run(.enroll(token: token, expires: .max)).refusal == nil)
        #expect(try node.pair.sites[0].run(.admit(token: token, standby)).refusal == nil)
        node.run(.milliseconds(600))
        #expect(leader.snapshot.report?.site == pair.sites[1].id, "the former standby has answered")
        #expect(node.state.site.role == .primary && node.state.site.peer == standby)
    }
}
