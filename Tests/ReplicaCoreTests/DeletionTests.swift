import TestRows
import Testing

@testable import ReplicaCore

@Suite struct DeletionTests {
    private let chunks = (1...3).map { ChunkID($0, 0, 0, 0) }

    /// Versions 1 and 2 of "m", which share the chunk in the middle.
    private func twoVersions() throws -> TestSite {
        var site = try TestSite(1)
        try site.publish("m", upload: UploadID(1, 1), chunks: [chunks[0], chunks[1]])
        try site.publish("m", upload: UploadID(2, 2), chunks: [chunks[2], chunks[1]])
        return site
    }

    /// Both sites have version 1 of "m", with all three chunks.
    private func pairWithVersion() throws -> SitePair {
        var pair = try SitePair()
        let model = try #require(try pair.sites[0].publish("m", upload: UploadID(1, 1), chunks: chunks).model)
        try pair.stage(model, chunks: chunks)
        try pair.settle()
        return pair
    }

    /// Which chunks stay after a sweep and a restart.
    private func kept(_ site: inout TestSite) throws -> [Int] {
        try site.replica.sweep()
        try site.replica.restart()
        let replica = site.replica
        return try chunks.indices.filter { try Pins.isPinned(chunks[$0], at: replica.point, rows: replica.rows) }
    }

    private func make(_ state: ModelRecord.State, _ versions: [String] = ["1"], force: Bool = false) -> Command {
        .deletion(Deletion("m", versions, to: state, isForced: force))
    }

    @Test func `freeing takes only unshared chunks, leaves the history of keys, and is final`() throws {
        var site = try twoVersions()
        let deleted = try #require(try site.run(make(.deleted)).model)
        #expect(try kept(&site) == [0, 1, 2])
        #expect(try site.run(make(.deleted)).model == deleted, "the day does not begin again")
        try site.run(.free(deleted))
        #expect(site.replica.output.hasFreed)
        #expect(try kept(&site) == [1, 2])
        #expect(site.replica.point.compactRevision == 0)
        #expect(try site.run(make(.deleted)).model?.record.state == .freed)
        #expect(try site.run(make(.undeleted)).refusal?.code == .notFound)
        try site.checkGroupings(seed: 1)
    }

    @Test func `a command to free that comes after an undelete frees nothing`() throws {
        var site = try twoVersions()
        let deleted = try #require(try site.run(make(.deleted)).model)
        try site.run(make(.undeleted))
        #expect(try site.run(.free(deleted)).model?.record.state == .undeleted)
        try site.run(make(.deleted))
        #expect(try site.run(.free(deleted)).model?.record.state == .deleted)
        #expect(try kept(&site) == [0, 1, 2])
    }

    @Test func `the answer to a deletion is small, whatever the message of the version is`() throws {
        var site = try TestSite(1)
        var publication = Publication(
            upload: UploadID(1, 1), name: "m", version: nil, root: chunks[0], bytes: 10, chunks: 3, files: 1,
            durableOn: [1, 2].map { Publication.Receipt(node: $0, incarnation: Incarnation($0, 0)) })
        publication.notes.message = String(repeating: "a", count: Limits.messageBytesMax)
        try site.run(.uploadBegin(publication.upload, name: "m", version: nil))
        try site.run(.uploadAdd(publication.upload, first: 0, ids: chunks))
        try site.run(.publish(publication))
        for state in [ModelRecord.State.deleted, .deleted, .undeleted] {
            let answer = try site.run(make(state))
            #expect(answer.model?.record.state == state && answer.encoded().count < 200)
        }
        #expect(try site.run(.publish(publication)).model?.record.notes == publication.notes)
    }

    @Test func `an alias makes the whole deletion fail, unless it is forced`() throws {
        var site = try twoVersions()
        try site.run(.alias(AliasChange(name: "m", alias: "prod", .set("2"), if: .always)))
        let before = site.position
        #expect(try site.run(make(.freed, ["1", "2"])).refusal?.code == .preconditionFailed)
        #expect(try site.run(make(.freed, ["1", "1"])).refusal?.code == .invalidArgument)
        #expect(site.position == before)
        try site.run(make(.freed, ["1", "2"], force: true))
        #expect(try kept(&site) == [])
        #expect(
            try ModelReader.resolve(name: "m", version: "prod", at: site.replica.point, rows: site.replica.rows) == nil)
    }

    @Test func `a deleted version shares its chunks only until it is freed`() throws {
        var site = try twoVersions()
        let first = try #require(try site.run(make(.undeleted)).model).record.uploadNumber
        func own(isNow: Bool) throws -> Int {
            try Pins.unshared([chunks[0], chunks[1]], of: [first], isNow: isNow, rows: site.replica.rows).count
        }
        #expect(try own(isNow: false) == 1)
        try site.run(make(.deleted, ["2"]))
        #expect(try [own(isNow: true), own(isNow: false)] == [1, 2])
    }

    @Test func `freed chunks wait for the standby, and a full disk frees no more meanwhile`() throws {
        var pair = try pairWithVersion()
        let other = [ChunkID(9, 0, 0, 0)]
        try pair.stage(
            try #require(try pair.sites[0].publish("m", upload: UploadID(2, 2), chunks: other).model), chunks: other)
        try pair.sites[0].run(make(.deleted, ["2"]))
        try pair.sites[0].run(make(.freed))
        func expendable(at place: Int = 0, for node: UInt64 = 1) throws -> [String] {
            try ModelReader.expendable(for: node, of: Members(voters: [1, 2, 3]), rows: pair.sites[place].replica.rows)
                .map(\.version)
        }
        #expect(try kept(&pair.sites[0]) == [0, 1, 2])
        #expect(try expendable() == [])
        try pair.settle()
        #expect(try kept(&pair.sites[0]) + kept(&pair.sites[1]) == [])
        #expect(try [expendable(), expendable(at: 1), expendable(for: 4)] == [["2"], [], []])
    }

    @Test func `a standby that would have to fetch freed chunks is seeded`() throws {
        var site = try twoVersions()
        let before = site.position
        try site.run(make(.freed))
        #expect(try [.start, before, site.position].map(site.relation) == [.belowFloor, .belowFloor, .prefix])
    }

    @Test func `a rewind of a delete, an undelete and a freeing brings the version back with its chunks`() throws {
        var pair = try pairWithVersion()
        let common = pair.sites[0].position.revision
        for state in [ModelRecord.State.deleted, .undeleted, .freed] { try pair.sites[0].run(make(state)) }
        try pair.sites[1].run(.force(seen: 1))
        try pair.settle()
        try pair.sites[0].run(.limit(SiteCaps(bytes: 1, milliseconds: 1)))
        #expect(try kept(&pair.sites[0]) == [0, 1, 2])
        let own = try pair.sites[0].report
        let (_, answer) = try pair.deliver(own, to: 1)
        let rewind = try #require(SiteLink.rewind(on: answer, at: pair.sites[0].record, own: own, common: common))
        #expect(try pair.sites[0].run(rewind) == .done(revision: common))
        #expect(try pair.sites[0].run(.dropOrphans(rewind: .max - 1)) == .deleted(revision: common, count: 3))
        #expect(try kept(&pair.sites[0]) == [0, 1, 2])
    }

    @Test func `a seed that deletes a version keeps its chunks, also if it is given up`() throws {
        var pair = try pairWithVersion()
        try pair.sites[0].run(make(.deleted))
        _ = try pair.sites[0].put("a", "1")
        try pair.giveUpFeed()
        while pair.seed()?.isFilled != true { _ = try pair.seedOnce() }
        var given = pair
        try given.sites[1].run(.force(seen: 1))
        try given.clearSeed()
        #expect(try kept(&given.sites[1]) == [0, 1, 2])
        while try pair.seedOnce() {}
        #expect(try kept(&pair.sites[1]) == [0, 1, 2])
    }
}
