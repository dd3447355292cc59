import Testing

@testable import ReplicaCore

extension TestSite {
    @discardableResult
    fileprivate mutating func push(_ content: UInt64, _ version: String? = nil, to name: String = "m") throws -> Outcome
    {
        try publish(name, version, upload: UploadID(1, content), chunks: [ChunkID(0, 0, 0, content)])
    }

    /// Nil if the change was made.
    @discardableResult
    fileprivate mutating func alias(
        _ alias: String, _ step: AliasChange.Step, if condition: AliasChange.Condition = .always
    ) throws -> ErrorCode? {
        try run(.alias(AliasChange(name: "m", alias: alias, step, if: condition))).refusal?.code
    }

    fileprivate func version(_ word: String) throws -> String? {
        try ModelReader.resolve(name: "m", version: word, at: replica.point, rows: replica.rows)?.version
    }

    /// The history of the model, read in small pages.
    fileprivate func history(_ order: RangeQuery.Order = .ascending) throws -> [ModelLogEntry] {
        var all: [ModelLogEntry] = []
        while true {
            let page = try ModelLog.entries(
                of: "m", after: all.last?.place ?? .init(revision: order == .ascending ? 0 : .max), order, limit: 2,
                at: replica.point, rows: replica.rows)
            all += page.entries
            if !page.more { return all }
        }
    }
}

@Suite struct AliasTests {
    /// A site with the versions 1, 2 and 3.
    private func site() throws -> TestSite {
        var site = try TestSite(1)
        for content in UInt64(1)...3 { try site.push(content) }
        return site
    }

    @Test func `of two moves from the same version, only the first one is made`() throws {
        var site = try site()
        #expect(try site.alias("prod", .set("1"), if: .names("1")) == .preconditionFailed)
        #expect(try site.alias("prod", .set("1"), if: .absent) == nil)
        #expect(try site.alias("prod", .set("2"), if: .absent) == .preconditionFailed)
        let moves = ["2", "3"].map { AliasChange(name: "m", alias: "prod", .set($0), if: .names("1")) }
        let outcomes = try site.apply(moves.map { Envelope(time: 1, command: .alias($0)) })
        #expect(outcomes.map(\.refusal?.code) == [nil, .preconditionFailed])
        #expect(try site.version("prod") == "2")
        let before = site.position
        #expect(try site.alias("prod", .set("2")) == nil)
        #expect(site.position == before)
        try site.checkGroupings(seed: 1)
    }

    @Test func `rollbacks go further back, also after a compaction, but not to a deleted version`() throws {
        var site = try site()
        for version in ["1", "2", "latest"] { try site.alias("prod", .set(version)) }
        try site.run(.compact(revision: site.position.revision))
        try site.replica.sweep()
        var other = site
        for version in ["2", "1"] {
            #expect(try site.alias("prod", .rollBack) == nil)
            #expect(try site.version("prod") == version)
        }
        #expect(try site.alias("prod", .rollBack) == .preconditionFailed)
        #expect(try site.history().map(\.version) == ["1", "2", "3", "1", "2", "3", "2", "1"])
        #expect(try site.history(.descending) == site.history().reversed())
        try other.run(.deletion(Deletion("m", ["2"], to: .freed)))
        #expect(try other.alias("prod", .rollBack) == .notFound)
        #expect(try other.alias("test", .set("2")) == .notFound)
        #expect(try other.version("prod") == "3")
    }

    @Test func `an alias and a version never share a name`() throws {
        var site = try site()
        try site.push(4, "best")
        #expect(try site.alias("best", .set("1")) == .alreadyExists)
        for name in ["9", "", "a/b"] { #expect(try site.alias(name, .set("1")) == .invalidArgument) }
        #expect(try site.alias("latest", .delete) == .invalidArgument)
        try site.alias("prod", .set("1"))
        #expect(try site.push(5, "prod").refusal?.code == .alreadyExists)
        #expect(try site.push(6, "latest").refusal?.code == .alreadyExists)
        try site.alias("prod", .delete)
        #expect(try site.alias("prod", .delete) == .notFound)
        #expect(try site.push(7, "prod").refusal == nil)
    }

    @Test func `aliases, rollbacks and notes have limits`() throws {
        var site = try site()
        for number in 0..<Limits.aliasesMax { #expect(try site.alias("a\(number)", .set("3")) == nil) }
        #expect(try site.alias("more", .set("1")) == .resourceExhausted)
        for move in 0...Limits.rollbacksMax { try site.alias("a0", .set("\(1 + move % 2)")) }
        for _ in 0..<Limits.rollbacksMax { #expect(try site.alias("a0", .rollBack) == nil) }
        #expect(try site.alias("a0", .rollBack) == .preconditionFailed)
        let long = String(repeating: "x", count: Limits.messageBytesMax + 1)
        let many = Dictionary(uniqueKeysWithValues: (0...Limits.labelsMax).map { ("k\($0)", "") })
        for notes in [
            VersionNotes(message: long), .init(labels: many), .init(labels: ["k": long]), .init(labels: [long: ""]),
        ] {
            #expect(throws: DecodeError.self) { try VersionNotes(decoding: notes.encoded()) }
        }
    }

    @Test func `a model sees nothing of a model whose name begins with its own`() throws {
        var site = try TestSite(1)
        try site.push(1, "v10")
        try site.push(2, "v9")
        try site.push(3, to: "m/v5")
        try site.push(4, to: "m/z")
        #expect(try site.version("latest") == "v10")
        #expect(try site.history().count == 2)
        var versions: [String] = []
        var after: String?
        repeat {
            let page = try ModelReader.page(
                of: "m", after: after, limit: 1, at: site.replica.point, rows: site.replica.rows)
            versions += page.versions.map(\.version)
            after = page.next
        } while after != nil
        #expect(versions == ["v10", "v9"])
    }

    @Test(arguments: [false, true])
    func `the second site has the history, and can roll back when it takes over`(isSeeded: Bool) throws {
        var pair = try SitePair()
        for content in UInt64(1)...2 {
            let model = try #require(try pair.sites[0].push(content).model)
            try pair.stage(model, chunks: [model.record.root])
        }
        try pair.settle()
        for version in ["2", "1", "2"] { try pair.sites[0].alias("prod", .set(version)) }
        if isSeeded {
            try pair.giveUpFeed()
            while try pair.seedOnce() {}
        }
        try pair.settle()
        #expect(try pair.sites[1].history() == pair.sites[0].history())
        #expect(try pair.sites[1].alias("prod", .rollBack) == .fenced)
        try pair.sites[1].run(.force(seen: 1))
        #expect(try pair.sites[1].alias("prod", .rollBack) == nil)
        #expect(try pair.sites[1].version("prod") == "1")
    }

    @Test func `a seed with aliases that cannot be read is refused`() throws {
        var pair = try SitePair()
        try pair.sites[0].push(1)
        try pair.sites[0].alias("prod", .set("1"))
        try pair.giveUpFeed()
        #expect(try pair.seedOnce())
        var span = try #require(try pair.seedSteps().flatMap(\.spans).first { !$0.rows.isEmpty })
        try #require(span.rows[0].key.starts(with: RowKey.versions(of: RefTable.key(of: "m"), in: .system)))
        span.rows[0].value.append(0)
        #expect(throws: DecodeError.self) { try span.publishes() }
    }
}
