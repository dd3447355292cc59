import Testing

@testable import ReplicaCore

private let signer = ModelPolicy.Signer(id: Digest(1, 0, 0, 0), name: "ci", der: [1])
private let signed = Endorsement(signers: [signer.id], keys: [Digest(2, 0, 0, 0)])

extension TestSite {
    /// Whether the version was published, by a leader that has not looked at the policies.
    fileprivate mutating func takes(_ version: String, _ signed: Endorsement = .init(), _ mark: FileMark = .json) throws
        -> Bool
    {
        let upload = UploadID(1, .random(in: 0 ... .max))
        try run(.uploadBegin(upload, name: "a/m", version: version))
        try run(.uploadAdd(upload, first: 0, ids: [signer.id]))
        var publication = Publication(
            upload: upload, name: "a/m", version: version, root: signer.id, bytes: 1, chunks: 1, files: 1,
            durableOn: [1, 2].map { Publication.Receipt(node: $0, incarnation: Incarnation($0, 0)) })
        publication.signed = signed
        publication.marks.append(mark)
        return try takes(.publish(publication))
    }

    fileprivate mutating func takes(_ command: Command) throws -> Bool {
        guard let refusal = try run(command).refusal else { return true }
        #expect(refusal.message.contains("policy") || refusal.message.contains("withdrawn"))
        return false
    }

    fileprivate mutating func moves(_ alias: String, _ step: AliasChange.Step) throws -> Bool {
        try takes(.alias(AliasChange(name: "a/m", alias: alias, step)))
    }

    fileprivate mutating func policy(_ models: String, _ change: (inout ModelPolicy) -> Void) throws {
        let old = replica.applier.access.policies[models] ?? ModelPolicy(models: models)
        var new = old
        change(&new)
        try #require(try takes(.policy(.replace(old, with: new))))
    }
}

@Suite struct PolicyTests {
    @Test func `a publish and an undelete need a signature that counts when they are applied`() throws {
        var site = try TestSite(1)
        #expect(try site.takes("1"))
        try site.policy("a/*") { ($0.signers, $0.requiresSignature) = ([signer], true) }
        #expect(
            try [site.takes("2"), site.takes("2", Endorsement(signers: [.zero])), site.takes("2", signed)] == [
                false, false, true,
            ])
        try site.run(.deletion(Deletion("a/m", ["1", "2"], to: .deleted)))
        #expect(
            try ["1", "2"].map { try site.takes(.deletion(Deletion("a/m", [$0], to: .undeleted))) } == [false, true])
        try site.policy("*") { $0.withdrawn = signed.keys }
        #expect(try !site.takes("3", signed))
        try site.checkGroupings(seed: 1)
    }

    @Test func `no move, rollback or name of a version gets an unsigned version called prod`() throws {
        var site = try TestSite(1)
        try #require(
            try [site.takes("1"), site.takes("2", signed), site.moves("prod", .set("1"))] == [true, true, true])
        try site.policy("a/m") { ($0.signers, $0.signedAliases) = ([signer], ["prod", "live"]) }
        #expect(try [site.moves("prod", .set("2")), site.moves("test", .set("1"))] == [true, true])
        for step in [AliasChange.Step.set("1"), .set("test"), .rollBack] { #expect(try !site.moves("prod", step)) }
        #expect(try !site.takes("live"))
        try site.policy("a/m") { $0.signers = [] }
        #expect(try !site.moves("live", .set("2")))
    }

    @Test func `a narrow policy lifts nothing that a wide one asks for`() throws {
        var site = try TestSite(1)
        try site.policy("*") { $0.code = .templatesOnly }
        try site.policy("a/*") { ($0.code, $0.signers) = (.allow, [signer]) }
        #expect(try [.pickle, .unchecked, .template].map { try site.takes("1", signed, $0) } == [false, false, true])
        try site.policy("a/m") { $0.code = .refuse }
        #expect(try [site.moves("prod", .set("1")), site.takes("2", signed, .unknown)] == [false, true])
        try site.policy("*") { $0.requiresSignature = true }
        #expect(try !site.takes("3", signed))
        // A change that has not seen the present policy.
        #expect(try !site.takes(.policy(.replace(ModelPolicy(models: "*"), with: ModelPolicy(models: "*")))))
    }

    @Test(arguments: [false, true]) func `policies and signers hold after a failover`(isSeeded: Bool) throws {
        var pair = try SitePair()
        try pair.sites[0].policy("*") { ($0.signers, $0.signedAliases, $0.code) = ([signer], ["prod"], .refuse) }
        try #require(try [pair.sites[0].takes("1"), pair.sites[0].takes("2", signed)] == [true, true])
        for model in try ModelReader.list(at: pair.sites[0].replica.point, rows: pair.sites[0].replica.rows) {
            try pair.stage(model, chunks: [signer.id])
        }
        if isSeeded {
            try pair.giveUpFeed()
            while try pair.seedOnce() {}
        }
        try pair.settle()
        try pair.sites[1].run(.force(seen: 1))
        #expect(try ["1", "2"].map { try pair.sites[1].moves("prod", .set($0)) } == [false, true])
    }

    @Test func `no number of harmless files hides one that runs code`() throws {
        var marks = FileMarks()
        for index in 0..<2_000 { marks.append(index % 2 == 0 ? .json : .unknown) }
        #expect(!marks.worst.isCode)
        for mark in [FileMark.pickle, .json, .template] { marks.append(mark) }
        marks = try FileMarks(decoding: marks.encoded())
        #expect(ModelPolicy.CodeRule.templatesOnly.refuses(marks.worst) && marks.each(of: 2_003)[2_000].isCode)
    }
}
