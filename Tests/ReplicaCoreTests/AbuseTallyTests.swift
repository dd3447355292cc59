import Testing

@testable import ReplicaCore

@Suite struct AbuseTallyTests {
    @Test func `only refusals of the last minutes raise an alarm, which ends by itself`() throws {
        let token = try #require(TokenID("aaaaaaaa"))
        var tally = AbuseTally()
        for now in [0, 700] as [UInt64] {
            for _ in 1..<AbuseTally.refusalsMin { tally.refused(token, now: now) }
            #expect(tally.look(now: now, readableModels: [:]) == [])
        }
        tally.refused(token, now: 900)
        #expect(tally.look(now: 900, readableModels: [:]).map(\.sign) == [.manyRefusals])
        #expect(tally.look(now: 4_000, readableModels: [:]) == [])
        #expect(tally.alarms.count == 1)
        #expect(tally.look(now: 4_500, readableModels: [:]) == [])
        #expect(tally.tokens.isEmpty)
    }

    @Test func `a download is sudden only if it takes most of many models`() throws {
        let token = try #require(TokenID("aaaaaaaa"))
        func alarms(_ share: Double, of count: Int, readable: Int) -> Bool {
            var tally = AbuseTally()
            for model in 0..<count { tally.read(share, of: "m\(model)", by: token, now: 0) }
            return !tally.look(now: 1, readableModels: [token: readable]).isEmpty
        }
        #expect(
            alarms(1, of: 10, readable: 10) && alarms(0.3, of: 40, readable: 50) && alarms(1, of: 300, readable: 900))
        #expect(
            !alarms(500, of: 3, readable: 3) && !alarms(1, of: 39, readable: 50) && !alarms(0.01, of: 50, readable: 50))
    }

    @Test func `deleted keys count, also inside a transaction`() throws {
        var teams = try TwoTeams()
        let token = try #require(TokenID("cccccccc"))
        try teams.run(.access(.create(TokenRecord(id: token, name: "c", secretHash: .zero, role: "publisher"))))
        for command in [
            Command.delete(.prefix([1])), .transaction(Transaction(compares: [], then: [.delete(.prefix([1]))])),
        ] {
            for key in [1, 2] as [UInt8] { try teams.run(.put(key: [1, key], value: [], lease: 0)) }
            try teams.run(command, as: token)
            #expect(teams.replica.output.deletions.map(\.keys) == [2])
        }
        var tally = AbuseTally()
        tally.deleted(versions: 0, keys: AbuseTally.keysMin, by: token, now: 0)
        #expect(tally.look(now: 0, readableModels: [:]).map(\.sign) == [.massDeletion])
    }
}
