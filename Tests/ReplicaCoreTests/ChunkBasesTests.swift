import Testing

@testable import ReplicaCore

@Suite struct ChunkBasesTests {
    /// Adds the chunks 10 and 11 to a new upload of team a, with these bases.
    private func add(_ bases: [UInt64], of name: String, to teams: inout TwoTeams) throws -> (UploadID, ErrorCode?) {
        let upload = try teams.begin("a/next", [9], as: teams.a)
        let named = ChunkBases(name: name, version: "1", ids: bases.map(TwoTeams.chunk))
        let command = Command.uploadAdd(upload, first: 1, ids: [10, 11].map(TwoTeams.chunk), bases: named)
        return (upload, try teams.run(command, as: teams.a))
    }

    private func bases(_ teams: TwoTeams) throws -> [ChunkID?] {
        try [10, 11].map { try ChunkBases.base(of: TwoTeams.chunk($0), rows: teams.replica.rows) }
    }

    @Test func `a base counts only if its version has it, and it outlasts the arrival of the bytes`() throws {
        var teams = try TwoTeams()
        try teams.push("a/m", [1, 2], as: teams.a)
        try teams.push("b/m", [3, 4], as: teams.b)
        let (upload, refusal) = try add([2, 4], of: "a/m", to: &teams)
        #expect(refusal == nil)
        #expect(try bases(teams) == [TwoTeams.chunk(2), nil])
        #expect(try teams.run(.uploadReceived(upload, TwoTeams.chunk(10), ordinal: 1, bytes: 9, from: teams.a)) == nil)
        #expect(try bases(teams) == [TwoTeams.chunk(2), nil])
        var rights = teams.rights(teams.a)
        let known = try [10, 11].map {
            try rights.knows(TwoTeams.chunk($0), at: teams.replica.point, rows: teams.replica.rows)
        }
        #expect(known == [true, false])
    }

    @Test(arguments: ["b/m", "b/absent", "a/absent"])
    func `a hidden base is taken like an absent one`(name: String) throws {
        var teams = try TwoTeams()
        try teams.push("b/m", [3, 4], as: teams.b)
        #expect(try add([3, 4], of: name, to: &teams).1 == nil)
        #expect(try bases(teams) == [nil, nil])
    }

    @Test func `each chunk needs one base`() throws {
        var teams = try TwoTeams()
        #expect(try add([2], of: "a/m", to: &teams).1 == .invalidArgument)
    }
}
