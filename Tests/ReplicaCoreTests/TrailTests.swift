import RaftCore
import TestRows
import Testing

@testable import ReplicaCore

@Suite struct TrailTests {
    private static let owner = Sender(.owner, address: "10.0.0.7:5000")

    /// A pair at revision 6, of which the standby has signed 2 and 6. `forged` names a revision with another value.
    private func signedPair(forged: Int = 0) throws -> SitePair {
        var pair = try SitePair()
        for number in 1...6 {
            _ = try pair.sites[0].put("key-\(number)", number == forged ? "forged" : "true")
            try pair.settle()
            if [2, 6].contains(number) { try pair.witness(at: 1).get() }
        }
        return pair
    }

    /// The primary goes on to revision 12 and compacts, and the standby is seeded.
    private func seed(_ pair: inout SitePair) throws {
        for number in 1...6 { _ = try pair.sites[0].put("key-\(number)", "later") }
        try pair.giveUpFeed()
        while try pair.seedOnce() {}
    }

    @Test("a record says who and from where, reaches the standby, and outlives its values")
    func record() async throws {
        var pair = try SitePair()
        for value: UInt8 in 1...3 {
            try pair.sites[0].apply([
                Envelope(time: 7, command: .put(key: [1], value: [value], lease: 0), sender: Self.owner)
            ])
        }
        try pair.settle()
        try pair.giveUpFeed()
        for site in pair.sites {
            #expect(try site.provenances.map(\.sender.sender) == [Self.owner, Self.owner, Self.owner])
        }
        let check = try await pair.check()
        #expect(check.checked == 3 && check.difference == nil)
    }

    @Test("changes without a revision enter the chain with the next ones, in any grouping")
    func deferred() throws {
        var site = try TestSite(1)
        for bytes in 1...UInt64(20) {
            try site.apply([
                Envelope(
                    time: bytes, command: .site(.limit(SiteCaps(bytes: bytes, milliseconds: 1))), sender: Self.owner)
            ])
        }
        #expect(try site.run(.compact(revision: 9)).refusal != nil)
        #expect(try Trail.deferred(below: .max, rows: site.replica.rows).count == 20)
        for _ in 0..<3 { _ = try site.put("a", "b") }
        #expect(try site.provenances.map(\.carried.count) == [16, 4, 0])
        let carried = try site.provenances.flatMap(\.carried)
        #expect(carried.map(\.time) == Array(1...20) && carried.allSatisfy { $0.sender.sender == Self.owner })
        #expect(try Trail.deferred(below: .max, rows: site.replica.rows).isEmpty)
        try site.run(.compact(revision: 3))
        try site.run(.audit(.expire(through: 2)))
        try site.checkGroupings(seed: 1)
    }

    @Test("a change of the members says who asked for it")
    func members() throws {
        var replica = try TestReplica()
        let context = ConfigurationStamp(time: 5, sender: Self.owner).added(
            to: MemberAddress.encode(replica.addresses([4])))
        #expect(
            try replica.configure(MembershipChange(ConfigurationChange([.init(.addLearner, 4)], context: context)))
                == nil)
        let event = try #require(try Trail.deferred(below: .max, rows: replica.rows).first?.value)
        #expect(event.sender.sender == Self.owner && event.action == AuditAction("member.learner", "node 4", "host:4"))
    }

    @Test("both sites keep the standby's signatures")
    func signatures() async throws {
        var pair = try signedPair()
        try pair.witness(at: 0).get()
        for site in pair.sites { #expect(try site.signed == [2, 6]) }
        let check = try await pair.check()
        #expect(check.difference == nil && check.signed?.position == pair.sites[0].position)
    }

    @Test("every changed byte of a record, and every missing record, is found at its revision")
    func damage() async throws {
        let whole = try signedPair()
        for revision in [UInt64(1), 4, 6] {
            let row = try #require(try whole.sites[0].replica.rows.get(RowKey.feed(revision)))
            for place in 0...row.count {
                var (pair, batch, changed) = (whole, WriteBatch(), row)
                if place < row.count {
                    changed[place] ^= 1
                    batch.put(RowKey.feed(revision), changed)
                } else {
                    batch.delete(RowKey.feed(revision))
                }
                try pair.sites[0].replica.rows.write(batch)
                #expect(try await pair.check(alone: true).difference?.revision == revision, "byte \(place)")
            }
        }
    }

    @Test("a primary that made a whole new chain is found by the standby alone", arguments: 1...6)
    func rewritten(revision: Int) async throws {
        var pair = try signedPair()
        pair.sites[0] = try signedPair(forged: revision).sites[0]
        #expect(try await pair.check(alone: true).difference == nil)
        #expect(try #require(try await pair.check().difference) == (UInt64(revision), .otherRecord))
        #expect(throws: Refusal.self) { try pair.witness(at: 0).get() }
    }

    @Test("a primary cannot drop the end of its trail, nor the beginning before its time")
    func shortened() async throws {
        var pair = try signedPair()
        let earlier = pair.sites[0]
        _ = try pair.sites[0].put("secret", "")
        try pair.settle()
        try pair.giveUpFeed()
        #expect(try pair.sites[0].run(.audit(.expire(through: 7))).refusal != nil)
        #expect(try pair.sites[0].run(.audit(.expire(through: 3))).refusal == nil)
        #expect(try #require(try await pair.check().difference) == (1, .missingRecord))
        let later = try await pair.check(keptSince: 2_000)
        #expect(later.difference == nil && later.checked == 4)
        pair.sites[0] = earlier
        #expect(try #require(try await pair.check().difference) == (7, .missingRecord))
    }

    @Test("a seeded standby fetches the records that it skipped, and signs on")
    func seeded() throws {
        var pair = try signedPair()
        try seed(&pair)
        #expect(try pair.sites[1].records.count == 7)
        var page = try Trail.page(after: 6, through: 12, rows: pair.sites[0].replica.rows)
        page.records[2].row[page.records[2].row.endIndex - 1] ^= 1
        #expect(try pair.sites[1].run(.audit(.fill(page))).refusal != nil)
        try pair.witness(at: 1).get()
        #expect(try pair.sites[1].records == pair.sites[0].records && pair.sites[1].signed == [2, 6, 12])
        try pair.sites[1].checkGroupings(seed: 2)
    }

    @Test("a new standby begins its trail where the primary's begins")
    func newStandby() async throws {
        var pair = try SitePair()
        try seed(&pair)
        try pair.sites[0].run(.audit(.expire(through: 2)))
        try pair.witness(at: 1).get()
        #expect(try pair.sites[1].records.map(\.revision) == [3, 4, 5, 6] && pair.sites[1].signed == [6])
        #expect(try await pair.check().difference == nil)
    }

    @Test("a site that took over with a gap in its trail gets a new standby that signs")
    func promotedWithGap() throws {
        var old = try signedPair()
        try seed(&old)
        try old.sites[1].run(.force(seen: 1))
        var pair = try SitePair(primary: old.sites[1])
        _ = try pair.sites[0].put("after", "")
        try pair.giveUpFeed()
        while try pair.seedOnce() {}
        for place in [1, 0] { try pair.witness(at: place).get() }
        let newest = pair.sites[0].position.revision
        #expect(try pair.sites[1].signed == [newest] && pair.sites[0].signed == [2, 6, newest])
        #expect(try Trail.gaps(rows: pair.sites[0].replica.rows).map(\.through.revision) == [12])
    }

    @Test("a seed makes the standby neither forget nor sign", arguments: [false, true])
    func forcedSeed(claimsExpiry: Bool) async throws {
        var pair = try signedPair()
        let seen = try pair.sites[1].records
        pair.sites[0] = try signedPair(forged: 4).sites[0]
        try seed(&pair)
        try pair.sites[1].replica.sweep()
        if claimsExpiry { try pair.sites[0].run(.audit(.expire(through: 9))) }
        #expect(throws: Refusal.self) { try pair.witness(at: 1).get() }
        #expect(try pair.sites[1].records.starts(with: seen) && pair.sites[1].signed == [2, 6])
        #expect(try await pair.check().difference?.revision == (claimsExpiry ? 1 : 4))
    }

    @Test("signatures outlast a rewind of the standby")
    func rewound() async throws {
        var pair = try signedPair()
        pair.sites[0] = try signedPair(forged: 4).sites[0]
        try pair.sites[1].run(.rewind(SiteRewind(from: pair.sites[1].position, revision: 3)))
        _ = try pair.sites[0].put("more", "")
        try pair.settle()
        #expect(pair.sites[0].position == pair.sites[1].position)
        #expect(throws: Refusal.self) { try pair.witness(at: 1).get() }
        #expect(try #require(try await pair.check().difference) == (3, .otherSigned(through: 6)))
    }

    @Test("the trail goes on over a forced promotion, and the old primary keeps what made no revision")
    func leap() async throws {
        var pair = try signedPair()
        try pair.sites[0].run(.limit(.initial))
        _ = try pair.sites[0].put("lost", "")
        try pair.sites[1].run(.force(seen: 1))
        try pair.settle()
        try pair.sites[0].run(.rewind(SiteRewind(from: pair.sites[0].position, revision: 6)))
        try pair.settle()
        try pair.witness(at: 0).get()
        let verbs = try Trail.deferred(below: .max, rows: pair.sites[0].replica.rows).map(\.value.action.verb)
        #expect(verbs.contains("site.limit") && verbs.contains("site.rejoin"))
        pair.sites.reverse()
        let check = try await pair.check()
        #expect(check.difference == nil && check.checked == 7 && check.signed?.position == pair.sites[0].position)
    }

    @Test("a standby counts the age of a record from its own signature")
    func expiry() throws {
        var pair = try signedPair()
        try pair.giveUpFeed()
        _ = try pair.sites[0].put("more", "")
        try pair.settle()
        // The records are of second 1, and the signatures of second 1,000.
        func due(second: UInt64) throws -> [UInt64?] {
            let clocks = ClockReading(uptime: 0, timeOfDay: second * 1_000_000_000)
            return try pair.sites.map {
                try Expiry(span: 500_000, revision: 7, clocks: clocks).trail(rows: $0.replica.rows)
            }
        }
        #expect(try due(second: 400) == [nil, nil])
        #expect(try due(second: 1_400) == [5, nil])
        #expect(try due(second: 1_600) == [5, 5])
    }
}

/// The trail in some rows, in small pages. It is `Sendable` because nobody changes its copy of the rows.
private struct RowsTrail: TrailSource, @unchecked Sendable {
    let rows: ArrayRows

    func page(after: UInt64, through: UInt64, fromEnd: Bool) async throws(Refusal) -> TrailPage {
        try read { try Trail.page(after: after, through: through, fromEnd: fromEnd, limit: 2, rows: rows) }
    }

    func signatures(after revision: UInt64) async throws(Refusal) -> [TrailSignature] {
        try read { try Trail.signatures(after: revision, rows: rows) }
    }

    private func read<Value: Coded>(_ body: () throws -> Value) throws(Refusal) -> Value {
        do {
            return try Value(decoding: body().encoded())
        } catch {
            throw Refusal(.unavailable, "\(error)")
        }
    }
}

extension TestSite {
    fileprivate var records: [TrailRecord] {
        get throws { try Trail.records(after: 0, through: .max, rows: replica.rows) }
    }
    fileprivate var provenances: [Provenance] {
        get throws { try records.compactMap { try $0.content().provenance } }
    }
    fileprivate var signed: [UInt64] {
        get throws { try Trail.signatures(after: 0, rows: replica.rows).map(\.position.revision) }
    }
}

extension SitePair {
    /// One round of a new leader. Its signature of a message is the message.
    fileprivate mutating func witness(at place: Int) throws -> Result<Void, Refusal> {
        let (node, other) = (ScriptedSite(self, at: place), RowsTrail(rows: sites[1 - place].replica.rows))
        let witness = TrailWitness(
            node: node, other: { _ in other }, sign: { ([], $0) }, isValid: { $0.signature == $0.message[...] })
        let result = node.result(within: .seconds(1)) { () throws(Refusal) in try await witness.round() }
        node.stop()
        self = node.pair
        return try #require(result)
    }

    /// Checks site 0, with site 1 as its witness.
    fileprivate func check(alone: Bool = false, keptSince: UInt64 = 0) async throws -> TrailCheck {
        let trails = try sites.map { site in
            TrailCheck.Site(
                RowsTrail(rows: site.replica.rows), base: try Trail.base(rows: site.replica.rows), head: site.position,
                signedRevision: try site.signed.last ?? 0)
        }
        return try await TrailCheck(
            trails[0], witness: alone ? nil : trails[1], keptSince: keptSince, hash: QuickHash.self,
            isValid: { $0.signature == $0.message[...] })
    }
}
