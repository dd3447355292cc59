import Testing

@testable import ReplicaCore

@Suite struct QuotaTests {
    private func quota(_ bytes: UInt64?, _ prefix: String = "a/") -> Command {
        .quota(QuotaRecord(models: NamePattern(prefix: prefix), bytes: bytes))
    }

    private func limited() throws -> TwoTeams {
        var teams = try TwoTeams()
        #expect(try teams.run(quota(100_000)) == nil)
        try teams.replica.restart()
        return teams
    }

    @Test func `a reservation holds its bytes until its upload ends`() throws {
        var teams = try limited()
        let (first, second) = (try teams.begin("a/m", [1], as: teams.a), try teams.begin("a/n", [1], as: teams.a))
        #expect(try teams.run(.uploadReserve(first, bytes: 60_000), as: teams.a) == nil)
        try teams.replica.restart()
        for bytes in [40_001, UInt64.max] {
            #expect(try teams.run(.uploadReserve(second, bytes: bytes), as: teams.a) == .resourceExhausted)
        }
        try teams.run(.uploadAbort(first), as: teams.a)
        #expect(try teams.run(.uploadReserve(second, bytes: 100_000), as: teams.a) == nil)
        #expect(try teams.run(try teams.publication(second, bytes: 100_000, stored: 101_000), as: teams.a) == nil)
        // The chunk is there already, and counts all the same.
        #expect(try teams.push("a/m", [1], as: teams.a) == .resourceExhausted)
        #expect(try teams.push("b/m", [1], bytes: 200_000, as: teams.b) == nil)
    }

    @Test func `a lie about the size gains nothing`() throws {
        var teams = try limited()
        let id = try teams.begin("a/m", [1, 2], as: teams.a)
        try teams.run(.uploadReserve(id, bytes: 1), as: teams.a)
        for (chunk, code) in [(1, nil), (1, nil), (2, .resourceExhausted)] as [(UInt64, ErrorCode?)] {
            #expect(
                try teams.run(
                    .uploadReceived(id, TwoTeams.chunk(chunk), ordinal: chunk - 1, bytes: 70_000, from: teams.a))
                    == code)
        }
        let list = Command.uploadAdd(id, first: 2, ids: (0..<2_000).map(TwoTeams.chunk))
        #expect(try teams.run(list, as: teams.a) == .resourceExhausted)
        #expect(try teams.run(try teams.publication(id, stored: 140_000), as: teams.a) == .resourceExhausted)
        #expect(try teams.run(try teams.publication(id, stored: 70_000), as: teams.a) == nil)
        #expect(try teams.push("a/n", [3], bytes: 50_000, as: teams.a) == .resourceExhausted)
    }

    @Test func `a push that is typed again shares the reservation, and cannot fill it twice`() throws {
        var teams = try limited()
        for (chunk, code) in [(1, nil), (2, nil), (3, .resourceExhausted)] as [(UInt64, ErrorCode?)] {
            let id = try teams.begin("a/m", [chunk], as: teams.a)
            #expect(try teams.run(.uploadReserve(id, bytes: 90_000), as: teams.a) == nil)
            #expect(
                try teams.run(.uploadReceived(id, TwoTeams.chunk(chunk), ordinal: 0, bytes: 45_000, from: teams.a))
                    == code)
        }
    }

    @Test func `a publish ends the reservation of its earlier tries`() throws {
        var teams = try limited()
        let tries = try (0..<2).map { _ in try teams.begin("a/m", [1], as: teams.a) }
        for id in tries { try teams.run(.uploadReserve(id, bytes: 60_000), as: teams.a) }
        #expect(try teams.run(try teams.publication(tries[1], bytes: 60_000), as: teams.a) == nil)
        try teams.replica.restart()
        #expect(try teams.run(try teams.publication(tries[0], bytes: 60_000), as: teams.a) == .resourceExhausted)
        #expect(try teams.push("a/n", [2], bytes: 40_000, as: teams.a) == nil)
    }

    @Test func `a deletion makes room, and an undelete needs it`() throws {
        var teams = try limited()
        try teams.push("a/m", [1], bytes: 60_000, as: teams.a)
        try teams.run(.deletion(Deletion("a/m", ["1"], to: .deleted)), as: teams.a)
        #expect(try teams.push("a/n", [2], bytes: 60_000, as: teams.a) == nil)
        let undelete = Command.deletion(Deletion("a/m", ["1"], to: .undeleted))
        #expect(try teams.run(undelete, as: teams.a) == .resourceExhausted)
        #expect(try teams.run(quota(nil), as: teams.a) == .permissionDenied)
        #expect(try teams.run(quota(nil)) == nil)
        #expect(try teams.run(quota(nil)) == .notFound)
        #expect(try teams.run(undelete, as: teams.a) == nil)
    }

    @Test func `every quota that covers a model applies`() throws {
        var teams = try limited()
        try teams.run(quota(150_000, ""))
        try teams.push("b/m", [1], bytes: 100_000, as: teams.b)
        #expect(try teams.push("a/m", [2], bytes: 50_001, as: teams.a) == .resourceExhausted)
        #expect(try teams.push("a/m", [2], bytes: 50_000, as: teams.a) == nil)
    }
}
