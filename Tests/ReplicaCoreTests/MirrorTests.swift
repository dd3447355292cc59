import Primitives
import Testing

@testable import ReplicaCore

/// Two teams, and a gateway that acts as the cluster.
private struct Mirror {
    var teams: TwoTeams
    private var count: UInt64 = 0

    init(featureVersion: UInt32 = FeatureVersion.sixth) throws {
        teams = try TwoTeams()
        try run(.raiseFeatures(to: featureVersion))
    }

    var revision: UInt64 { teams.replica.applier.state.revision }

    /// Each command comes a millisecond after the last.
    @discardableResult
    mutating func run(_ command: Command, as token: TokenID? = nil) throws -> ErrorCode? {
        count += 1
        let sender = token.map { Sender(.token($0)) } ?? .cluster
        return try teams.replica.apply([Envelope(time: count, command: command, sender: sender)])[0].refusal?.code
    }

    @discardableResult
    mutating func change(_ name: String, _ changes: MirrorChange..., as token: TokenID? = nil) throws -> ErrorCode? {
        try run(.mirror(.change(name, changes)), as: token)
    }

    /// Publishes one chunk, whose number is the size. Without an origin, this is a client of release 0.3.0.
    @discardableResult
    mutating func publish(
        _ name: String, _ version: String, _ origin: VersionOrigin?, bytes: UInt64 = 1, labels: [String: String] = [:]
    ) throws -> ErrorCode? {
        let (id, root) = (UploadID(2, count), TwoTeams.chunk(bytes))
        try run(.uploadBegin(id, name: name, version: version))
        try run(.uploadAdd(id, first: 0, ids: [root]))
        var publication = Publication(
            upload: id, name: name, version: version, root: root, bytes: bytes, chunks: 1, files: 1,
            durableOn: [1, 2].map { .init(node: $0, incarnation: .zero) })
        (publication.placement, publication.notes.labels) = (origin.map { Placement(adding: $0) }, labels)
        let code = try run(.publish(publication))
        if code != nil { try run(.uploadAbort(id)) }
        return code
    }

    @discardableResult
    mutating func keep(_ name: String, _ entry: String, of commit: String = first, bytes: UInt64 = 1) throws
        -> ErrorCode?
    {
        try publish(name, entry, VersionOrigin(.cache, commit: commit), bytes: bytes)
    }

    /// Keeps an entry of `pub/x` as release 0.3.0 does.
    mutating func keepOld(_ entry: String, of commit: String, _ labels: [String: String] = [:]) throws {
        let own = [FetchedVersion.nameLabel: "pub/x", FetchedVersion.commitLabel: commit]
        let code = try publish("pub/x", entry, nil, labels: own.merging(labels) { $1 })
        #expect(code == nil)
    }

    func record(_ name: String) throws -> MirrorRecord {
        try MirrorReader.record(of: name, at: teams.replica.point, rows: teams.replica.rows)
    }

    func entries(_ name: String) throws -> [String] {
        try MirrorReader.entries(of: name, at: teams.replica.point, rows: teams.replica.rows).map(\.version)
    }

    func mayPull(_ name: String) -> Bool { teams.rights(teams.a).mayPull(name) }
}

private let first = String(repeating: "a", count: 40)
private let second = String(repeating: "b", count: 40)

private func file(_ number: Int) -> String { MirrorRecord.filePrefix + "\(number)" }
private func listing(_ commit: String) -> String { MirrorRecord.listingEntry(of: commit) }

@Suite struct MirrorTests {
    @Test func `an old answer does not move a branch back, and the same answer makes no revision`() throws {
        var mirror = try Mirror()
        let asked = mirror.revision
        try mirror.change("pub/x", .point(revision: "main", commit: second, askedAt: asked))
        let moved = mirror.revision
        try mirror.change("pub/x", .point(revision: "main", commit: first, askedAt: asked))
        try mirror.change("pub/x", .point(revision: "refs/heads/main", commit: second, askedAt: moved))
        #expect(try mirror.record("pub/x").ref(for: "HEAD")?.commit == second && mirror.revision == moved)
        try mirror.change("pub/x", .point(revision: "main", commit: first, askedAt: moved))
        let ref = try #require(try mirror.record("pub/x").ref(for: "main"))
        #expect(ref.commit == first && ref.served == [second])
        try mirror.change("pub/x", .serve(revision: "main", commit: first))
        #expect(try mirror.record("pub/x").ref(for: "main")?.served == [first])
    }

    @Test func `a public model is open to every token until its first push`() throws {
        var mirror = try Mirror()
        try mirror.keep("pub/x", file(1), bytes: 7)
        #expect(try !mirror.mayPull("pub/x") && mirror.teams.known(by: mirror.teams.a) == [])
        #expect(try mirror.change("pub/x", .markPublic(commits: []), as: mirror.teams.a) == .permissionDenied)
        #expect(try mirror.change("pub/x", .markPublic(commits: [])) == nil)
        try mirror.teams.replica.restart()
        #expect(
            try mirror.mayPull("pub/x") && !mirror.mayPull("pub/y") && mirror.teams.known(by: mirror.teams.a) == [7])
        #expect(try mirror.change("pub/x", .markPrivate, as: mirror.teams.a) == .permissionDenied)
        let before = mirror.revision
        #expect(try mirror.publish("pub/x", "1", VersionOrigin(), bytes: 8) == nil)
        #expect(!mirror.mayPull("pub/x") && mirror.revision == before + 1)
        try mirror.run(.deletion(Deletion("pub/x", ["1"], to: .deleted)))
        try mirror.change("pub/x", .markPublic(commits: []))
        #expect(try !mirror.mayPull("pub/x") && mirror.teams.known(by: mirror.teams.a) == [])
    }

    @Test func `an import is no push, and is public only if its commit is`() throws {
        var mirror = try Mirror()
        try mirror.change("pub/x", .markPublic(commits: [first]))
        #expect(try mirror.publish("pub/x", first, VersionOrigin(.upstream, commit: first)) == nil)
        #expect(mirror.mayPull("pub/x"))
        #expect(try mirror.publish("pub/x", second, VersionOrigin(.upstream, commit: second), bytes: 2) == nil)
        #expect(!mirror.mayPull("pub/x"))
        try mirror.change("pub/x", .markPublic(commits: []))
        #expect(!mirror.mayPull("pub/x"))
        try mirror.change("pub/x", .markPublic(commits: [second]))
        #expect(mirror.mayPull("pub/x"))
    }

    @Test func `a quota evicts what was used least recently, and nothing if that makes no room`() throws {
        var mirror = try Mirror()
        try mirror.run(.quota(QuotaRecord(models: NamePattern(prefix: "a/"), bytes: 350)))
        try mirror.keep("b/other", file(1), bytes: 100)
        try mirror.keep("a/x", listing(first))
        for number in 1...3 { try mirror.keep("a/x", file(number), bytes: 100) }
        let before = mirror.revision
        #expect(try mirror.change("a/x", .use(entries: [file(1)])) == nil)
        #expect(mirror.revision == before)
        #expect(try mirror.keep("a/y", file(4), bytes: 100) == nil)
        #expect(try mirror.entries("a/x") == [file(1), file(3), listing(first)])
        // It comes back under its name, also with another root.
        #expect(try mirror.keep("a/x", file(2), bytes: 101) == nil)
        #expect(try mirror.entries("a/x") == [file(1), file(2), listing(first)])
        try mirror.change("a/x", .pin(commit: first, files: [file(1)]))
        #expect(try mirror.publish("a/own", "1", VersionOrigin(), bytes: 250) == .resourceExhausted)
        #expect(try mirror.entries("a/x").count == 3 && mirror.entries("a/y") == [file(4)])
        #expect(try mirror.teams.push("a/own", [9], bytes: 249, as: mirror.teams.a) == nil)
        #expect(mirror.teams.replica.output.deletions.isEmpty)
        #expect(try mirror.entries("a/x") == [file(1), listing(first)] && mirror.entries("a/y") == [])
        #expect(try mirror.entries("b/other") == [file(1)])
        let (point, rows) = (mirror.teams.replica.point, mirror.teams.replica.rows)
        #expect(try ModelReader.refs(of: "a/own", at: point.revision, rows: rows).since == point.revision)
    }

    @Test func `a block drops a commit, and keeps it out in every letter case`() throws {
        var mirror = try Mirror()
        for commit in [first, second] {
            try mirror.keep("a/x", listing(commit), of: commit)
            try mirror.change("a/x", .point(revision: "main", commit: commit, askedAt: mirror.revision))
        }
        #expect(try mirror.change("a/x", .block(commit: second), as: mirror.teams.a) == .permissionDenied)
        #expect(try mirror.change("a/x", .block(commit: second)) == nil)
        #expect(try mirror.entries("a/x") == [listing(first)] && mirror.record("a/x").ref(for: "main")?.commit == first)
        #expect(try mirror.keep("a/x", listing(second), of: second) == .preconditionFailed)
        #expect(try mirror.keep("a/X", file(1), of: second) == .preconditionFailed)
        #expect(try mirror.publish("a/x", second, VersionOrigin(.upstream, commit: second)) == .preconditionFailed)
        #expect(try mirror.keep("a/x", file(1)) == nil)
        try mirror.change("a/x", .block(commit: MirrorRecord.whole))
        #expect(try mirror.keep("a/x", file(2)) == .preconditionFailed)
        #expect(try mirror.entries("a/x") == [] && mirror.record("a/x").refs == [])
        try mirror.change("a/x", .unblock(commit: MirrorRecord.whole))
        #expect(try mirror.keep("a/x", listing(second), of: second) == nil)
    }

    @Test func `only the operator drops what is pinned`() throws {
        var mirror = try Mirror()
        let (team, whole) = (mirror.teams.a, MirrorRecord.whole)
        try mirror.keep("a/x", file(1))
        try mirror.change("a/x", .pin(commit: whole, files: []))
        for change in [.drop(commit: whole), .dropFiles([file(1)]), .unpin(commit: whole)] as [MirrorChange] {
            #expect(try mirror.change("a/x", change, as: team) == .permissionDenied)
        }
        try mirror.change("a/x", .drop(commit: whole))
        #expect(try mirror.entries("a/x") == [] && mirror.record("a/x").pins == [whole: []])
        try mirror.keep("a/x", file(1))
        try mirror.change("a/x", .unpin(commit: whole))
        #expect(try mirror.change("a/x", .drop(commit: whole), as: team) == nil)
        #expect(try mirror.entries("a/x") == [])
    }

    @Test func `versions and entries cannot take each other's names`() throws {
        var mirror = try Mirror()
        #expect(try mirror.publish("a/x", file(1), VersionOrigin()) == .invalidArgument)
        #expect(try mirror.keep("a/x", "v1") == .invalidArgument)
    }

    @Test func `another name needs no entry, and cannot hide a model`() throws {
        var mirror = try Mirror()
        try mirror.keep("pub/x", listing(first))
        #expect(try mirror.change("pub/x", .sameAs("pub/y")) == .preconditionFailed)
        #expect(try mirror.change("Old", .sameAs("pub/x")) == nil)
        let found = try ModelReader.spellings(
            of: "old", at: mirror.teams.replica.point, rows: mirror.teams.replica.rows)
        #expect(found.map(\.sameAs) == ["pub/x"])
        #expect(try mirror.keep("old", listing(first)) == .alreadyExists)
    }

    @Test func `the entries of an earlier release give the record, which is pinned and not public`() throws {
        var mirror = try Mirror(featureVersion: FeatureVersion.fifth)
        let (revision, name) = (FetchedVersion.revisionLabel, FetchedVersion.upstreamNameLabel)
        try mirror.keepOld(listing(first), of: first, [revision: "main", name: "pub/x"])
        try mirror.keepOld(listing(second), of: second, [revision: "main", name: "Pub/X", "hf-task": "fill-mask"])
        try mirror.keepOld(listing(first) + ".2", of: first, [revision: "refs/tags/v1", name: "Pub/X"])
        try mirror.keepOld(file(1) + ".2", of: first)
        try mirror.keepOld("partial-file-bad-12.20000", of: first)
        let old = try mirror.record("pub/x")
        #expect(old.ref(for: "main")?.served == [second, first] && old.ref(for: "v1")?.commit == first)
        #expect(old.ref(for: "refs/heads/v1") == nil && old.wrongBytes == ["12": 20_000])
        #expect(old.upstreamName == "Pub/X" && old.card == ["hf-task": "fill-mask"])
        #expect(old.pins == [MirrorRecord.whole: []] && !old.isPublic)
        let (point, rows) = (mirror.teams.replica.point, mirror.teams.replica.rows)
        #expect(try MirrorReader.entry(file(1), of: "pub/x", at: point, rows: rows)?.version == file(1) + ".2")

        #expect(try mirror.change("pub/x", .markPublic(commits: [])) == .unavailable)
        try mirror.run(.raiseFeatures(to: FeatureVersion.sixth))
        #expect(try mirror.change("pub/x", .markPublic(commits: [])) == nil)
        var expected = old
        expected.isPublic = true
        #expect(try mirror.record("pub/x") == expected)
        // A gateway of that release goes on fetching.
        try mirror.keepOld(listing(second) + ".2", of: second, [revision: "dev", name: "Pub/X"])
        #expect(try mirror.record("pub/x").ref(for: "refs/heads/dev")?.commit == second)
    }

    @Test func `an outage ends by itself, and makes no revision`() throws {
        var mirror = try Mirror()
        let before = mirror.revision
        func upstreams(_ mirror: Mirror, at time: UInt64) throws -> [String] {
            try UpstreamOutage.read(at: time, rows: mirror.teams.replica.rows).map(\.upstream)
        }
        #expect(try mirror.run(.mirror(.outage("hub", "\u{1B}[2J"))) == .invalidArgument)
        #expect(try mirror.run(.mirror(.outage("hub", "down"))) == nil)
        #expect(try upstreams(mirror, at: 60_000) == ["hub"] && upstreams(mirror, at: 130_000) == [])
        try mirror.run(.mirror(.outage("hub", nil)))
        #expect(try upstreams(mirror, at: 60_000) == [] && mirror.revision == before)
    }
}
