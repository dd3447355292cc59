import Testing

@testable import ReplicaCore

/// A replica with two publishers: one for `a/*`, and one for `b/*`.
struct TwoTeams {
    var replica: TestReplica
    let a: TokenID
    let b: TokenID
    private var uploads: UInt64 = 0

    init() throws {
        replica = try TestReplica()
        (a, b) = (try #require(TokenID("aaaaaaaa")), try #require(TokenID("bbbbbbbb")))
        for (id, name) in [(a, "a"), (b, "b")] {
            let token = TokenRecord(
                id: id, name: name, secretHash: .zero, role: "publisher", models: [NamePattern(prefix: name + "/")])
            let refusal = try run(.access(.create(token)))
            try #require(refusal == nil)
        }
    }

    static func chunk(_ number: UInt64) -> ChunkID { ChunkID(0, 0, 0, number) }

    /// The code of the refusal; nil if the command was done.
    @discardableResult
    mutating func run(_ command: Command, as token: TokenID? = nil) throws -> ErrorCode? {
        let sender = token.map { Sender(.token($0)) } ?? .cluster
        return try replica.apply([Envelope(time: 1, command: command, sender: sender)])[0].refusal?.code
    }

    mutating func begin(_ name: String, _ chunks: [UInt64], as token: TokenID) throws -> UploadID {
        uploads += 1
        let id = UploadID(1, uploads)
        #expect(try run(.uploadBegin(id, name: name, version: nil), as: token) == nil)
        #expect(try run(.uploadAdd(id, first: 0, ids: chunks.map(Self.chunk)), as: token) == nil)
        return id
    }

    func publication(_ id: UploadID, bytes: UInt64 = 1, stored: UInt64 = 1) throws -> Command {
        let info = try #require(try ModelReader.upload(id, rows: replica.rows))
        let root = try ModelReader.chunks(of: id, number: info.number, from: 0, limit: 1, rows: replica.rows)[0].id
        var publication = Publication(
            upload: id, name: info.name, version: nil, root: root, bytes: bytes, chunks: info.count, files: 1,
            durableOn: [1, 2].map { .init(node: $0, incarnation: .zero) })
        (publication.uploadNumber, publication.storedBytes) = (info.number, stored)
        return .publish(publication)
    }

    @discardableResult
    mutating func push(_ name: String, _ chunks: [UInt64], bytes: UInt64 = 1, as token: TokenID) throws -> ErrorCode? {
        let id = try begin(name, chunks, as: token)
        return try run(try publication(id, bytes: bytes), as: token)
    }

    func rights(_ token: TokenID) -> ChunkRights {
        ChunkRights(of: Sender(.token(token)), in: replica.applier.access, at: 1)
    }

    func known(by token: TokenID) throws -> [UInt64] {
        var rights = rights(token)
        return try (0..<9).filter { try rights.knows(Self.chunk($0), at: replica.point, rows: replica.rows) }
    }
}

@Suite struct ChunkRightsTests {
    @Test func `CVE-2026-52812: to list a hash proves nothing, and to send its bytes does`() throws {
        var teams = try TwoTeams()
        try teams.push("b/m", [1, 2, 3], as: teams.b)
        try teams.push("a/m", [3, 4], as: teams.a)
        let upload = try teams.begin("a/m", [1, 2, 3, 5], as: teams.a)
        #expect(try teams.known(by: teams.a) == [3, 4])
        let sent = Command.uploadReceived(upload, TwoTeams.chunk(2), ordinal: 1, bytes: 9, from: teams.a)
        #expect(try teams.run(sent, as: teams.a) == .permissionDenied)
        #expect(try teams.run(sent) == nil)
        for (chunk, ordinal, code) in [(1, 1, .notFound), (1, .max, .notFound), (5, 3, nil)]
            as [(UInt64, UInt64, ErrorCode?)]
        {
            let command = Command.uploadReceived(
                upload, TwoTeams.chunk(chunk), ordinal: ordinal, bytes: 9, from: teams.a)
            #expect(try teams.run(command) == code)
        }
        try teams.replica.restart()
        #expect(try teams.known(by: teams.a) == [2, 3, 4, 5])
        #expect(try teams.known(by: teams.b) == [1, 2, 3])
        try teams.run(.uploadAbort(upload), as: teams.a)
        #expect(try teams.known(by: teams.a) == [3, 4])
    }

    @Test func `CVE-2026-35172: a deleted version gives no right to chunks that another model keeps`() throws {
        var teams = try TwoTeams()
        try teams.push("a/m", [1], as: teams.a)
        try teams.push("b/m", [1], as: teams.b)
        try teams.run(.deletion(Deletion("a/m", ["1"], to: .deleted)), as: teams.a)
        #expect(try teams.known(by: teams.a) == [] && teams.known(by: teams.b) == [1])
    }

    @Test func `figures of new and own bytes do not show what hidden models share`() throws {
        var teams = try TwoTeams()
        try teams.push("b/m", [1], as: teams.b)
        _ = try teams.begin("b/m", [2], as: teams.b)
        try teams.push("a/m", [3], as: teams.a)
        let (chunks, rows) = ([1, 2, 3].map(TwoTeams.chunk), teams.replica.rows)
        var rights = teams.rights(teams.a)
        #expect(try Pins.unshared(chunks, of: [], isNow: false, for: rights, rows: rows) == Array(chunks[..<2]))
        #expect(try Pins.unshared(chunks, of: [], isNow: false, rows: rows) == [])
        let upload = try teams.begin("a/m", [1, 2, 3], as: teams.a)
        #expect(
            try rights.newChunks(of: upload, from: 0, limit: 9, at: teams.replica.point, rows: teams.replica.rows) == [
                0, 1,
            ])
    }

    @Test func `an upload belongs to its token, also among tokens with the same grants`() throws {
        var teams = try TwoTeams()
        let other = try #require(TokenID("cccccccc"))
        try teams.run(.access(.create(TokenRecord(id: other, name: "c", secretHash: .zero, role: "publisher"))))
        let id = try teams.begin("a/m", [1], as: teams.a)
        let commands: [Command] = [
            .uploadBegin(id, name: "a/m", version: nil), .uploadAdd(id, first: 1, ids: [.zero]),
            .uploadReserve(id, bytes: 1), try teams.publication(id), .uploadAbort(id),
        ]
        for command in commands { #expect(try teams.run(command, as: other) == .permissionDenied) }
        #expect(
            try teams.run(.uploadReceived(id, TwoTeams.chunk(1), ordinal: 0, bytes: 1, from: other))
                == .permissionDenied)
        #expect(try teams.run(.uploadAbort(id)) == nil)
    }

    @Test func `an upload that is exchanged after the leader has checked it is not published`() throws {
        var teams = try TwoTeams()
        let id = try teams.begin("a/m", [1, 2], as: teams.a)
        let checked = try teams.publication(id)
        try teams.run(.uploadAbort(id), as: teams.a)
        try teams.run(.uploadBegin(id, name: "a/m", version: nil), as: teams.a)
        try teams.run(.uploadAdd(id, first: 0, ids: [1, 7].map(TwoTeams.chunk)), as: teams.a)
        #expect(try teams.run(checked, as: teams.a) == .notFound)
        #expect(try teams.run(try teams.publication(id), as: teams.a) == nil)
    }

    @Test func `one token cannot take the places of all uploads`() throws {
        var teams = try TwoTeams()
        try teams.run(.uploadBegin(UploadID(2, 1), name: "b/m", version: nil), as: teams.b)
        for _ in 0..<AccessLimits.uploadsMax { _ = try teams.begin("a/m", [1], as: teams.a) }
        #expect(
            try teams.run(.uploadBegin(UploadID(2, 2), name: "a/m", version: nil), as: teams.a) == .resourceExhausted)
        #expect(try teams.push("b/m", [1], as: teams.b) == nil)
    }
}
