import RaftCore
import TestRows
import TestSupport
import Testing

@testable import ReplicaCore

extension TokenRecord {
    /// A token whose ID is made from its name.
    static func test(
        _ name: String, _ kind: Kind = .client, role: String = "", models: [String] = [], expires: UInt64? = nil
    ) throws -> TokenRecord {
        TokenRecord(
            id: try #require(TokenID((name + "00000000").prefix(8))), kind: kind, name: name,
            secretHash: Digest(1, 2, 3, 4),
            role: role, models: try models.map { try NamePattern($0) }, expires: expires)
    }

    fileprivate func becomes(_ state: State) -> AccessCommand { .setState(id, state, isLocal: isLocal) }
}

extension TestReplica {
    @discardableResult
    mutating func run(_ command: Command, as token: TokenRecord, session: UInt64 = 0) throws -> Outcome {
        let envelope = Envelope(
            session: session, sequence: 1, lowestUnanswered: 1, time: time, command: command,
            sender: Sender(.token(token.id)))
        return try #require(try apply([envelope]).first)
    }

    /// Returns why the command was refused, if so. Checks that a restart would find the same table.
    fileprivate mutating func ask(_ command: AccessCommand, as token: TokenRecord? = nil) throws -> ErrorCode? {
        let outcome = if let token { try run(.access(command), as: token) } else { try run(.access(command)) }
        #expect(try Applier(loading: rows).access == applier.access)
        return outcome.refusal?.code
    }

    fileprivate mutating func make(_ token: TokenRecord) throws -> TokenRecord {
        try #require(try ask(.create(token)) == nil)
        return token
    }

    fileprivate func lets(_ token: TokenRecord, _ access: Access = .clients) -> Bool {
        applier.access.refusal(of: access, for: .token(token.id), at: time) == nil
    }
}

@Suite struct AccessTests {
    private let put = Command.put(key: [1], value: [2], lease: 0)

    private func role(_ name: String, _ verbs: [Verb], _ models: String) throws -> AccessCommand {
        .setRole(RoleRecord(name: name, grants: [GrantRecord(verbs, models: [try NamePattern(models)])]))
    }

    @Test func `every command starts refused (etcd CVE-2026-33413, Ray CVE-2023-48022)`() throws {
        var replica = try TestReplica()
        #expect(try replica.ask(.setRole(RoleRecord(name: "none", grants: []))) == nil)
        let idle = try replica.make(.test("idle", role: "none"))
        let join = try replica.make(.test("join", .join, expires: 5_000))
        var random = SeededRandom(seed: 1)
        let own: [AccessCommand] = [
            .create(idle), .deleteRole("none"), try role("r", [], "*"), .shareFirst, .found(idle.id, secretHash: .zero),
            .use(join.id, .join, by: .zero), idle.becomes(.active),
        ]
        let harmless = [Command.openSession, .closeSession, .transaction(Transaction(compares: [], then: []))]
        for command in own.map(Command.access) + (0..<500).map({ _ in random.command() }) {
            for who in [Sender.Who.stranger, .otherSite, .token(join.id)] {
                #expect(replica.applier.access.refusal(of: command.access, for: who, at: 0) != nil, "\(command)")
            }
            #expect(replica.lets(idle, command.access) == harmless.contains(command), "\(command)")
        }
    }

    @Test func `a write behind a revocation in the same entry is refused`() throws {
        var replica = try TestReplica()
        let token = try replica.make(.test("ci", role: "publisher"))
        let write = Envelope(time: 1, command: put, sender: Sender(.token(token.id)))
        let outcomes = try replica.apply([write, Envelope(time: 1, command: .access(token.becomes(.revoked))), write])
        #expect(outcomes.map(\.refusal?.code) == [nil, nil, .unauthenticated])
        #expect(try replica.ask(token.becomes(.active)) == .preconditionFailed)
        #expect(try replica.ask(.create(token)) == nil && !replica.lets(token))
    }

    @Test func `a stamp equals an encoded sender, and a client session is its sender's alone`() throws {
        var replica = try TestReplica()
        let (one, other) = (
            try replica.make(.test("one", role: "publisher")), try replica.make(.test("two", role: "publisher"))
        )
        let sender = Sender(.token(one.id), address: "10.0.0.1:5")
        var bytes = Envelope(time: 1, command: put).encoded()
        Envelope.stamp(sender, onto: &bytes)
        #expect(try Envelope(decoding: bytes) == Envelope(time: 1, command: put, sender: sender))
        try replica.run(.openSession, as: one, session: 7)
        let done = try replica.run(put, as: one, session: 7)
        try replica.restart()
        #expect(try replica.run(.openSession, as: other, session: 7).refusal?.code == .alreadyExists)
        #expect(try replica.run(put, as: other, session: 7).refusal?.code == .sessionExpired)
        #expect(try replica.run(.closeSession, as: other, session: 7).refusal?.code == .sessionExpired)
        #expect(try replica.run(put, as: one, session: 7) == done && done.refusal == nil)
    }

    @Test func `nobody gives away more than they have (MinIO CVE-2025-62506 and CVE-2024-24747)`() throws {
        var replica = try TestReplica()
        let root = try replica.make(.test("root", role: "administrator"))
        let lead = try replica.make(.test("lead", role: "administrator", models: ["a/*"]))
        #expect(try replica.ask(role("wide", [.pull], "*")) == nil)
        #expect(try replica.ask(role("own", [.pull], "a/*"), as: lead) == nil)
        var local = try TokenRecord.test("x", role: "own")
        local.isLocal = true
        let wider: [AccessCommand] = [
            .create(try .test("x", role: "reader")), .create(try .test("x", role: "reader", models: ["a*"])),
            .create(try .test("x", .join, expires: 2_000)), .create(try .test("x", .enrolment, expires: 2_000)),
            .create(local),
            try role("own", [.pull], "*"), try role("own", [.members], "a/*"), try role("wide", [.pull], "a/*"),
            .deleteRole("wide"), .shareFirst,
        ]
        for command in wider { #expect(try replica.ask(command, as: lead) == .permissionDenied, "\(command)") }
        #expect(try replica.ask(root.becomes(.revoked), as: lead) == .notFound)
        #expect(try replica.ask(role("reader", [.push], "*"), as: root) == .invalidArgument)
        #expect(try replica.ask(role("copy", [.snapshot, .pull], "a/*"), as: root) == .invalidArgument)
        let made = try TokenRecord.test("x", role: "own")
        #expect(try replica.ask(.create(made), as: lead) == nil)
        #expect(replica.lets(made, .model(.pull, "a/m")) && !replica.lets(made, .model(.push, "a/m")))
        #expect(try replica.ask(.deleteRole("own"), as: lead) == .preconditionFailed)
        #expect(try replica.ask(made.becomes(.revoked), as: made) == nil)
        #expect(try replica.ask(.deleteRole("own"), as: lead) == nil)
    }

    @Test func `a token cannot outlive itself, even in its last millisecond (Vault CVE-2021-32923)`() throws {
        var replica = try TestReplica()
        let brief = try replica.make(.test("brief", role: "administrator", expires: 1_001))
        #expect(try replica.ask(role("small", [.pull], "a")) == nil)
        let lasting = try replica.make(.test("lasting", role: "small"))
        #expect(try replica.ask(lasting.becomes(.suspended), as: brief) == nil)
        let longer: [AccessCommand] = [
            .create(try .test("x", role: "reader")), .create(try .test("x", role: "reader", expires: 1_002)),
            try role("small", [.pull], "*"), lasting.becomes(.active),
        ]
        for command in longer { #expect(try replica.ask(command, as: brief) == .permissionDenied, "\(command)") }
        #expect(try replica.ask(.create(.test("x", role: "reader", expires: 1_001)), as: brief) == nil)
        #expect(try replica.ask(.create(.test("brief", role: "administrator")), as: brief) == nil)
        replica.time = 1_001
        #expect(try replica.run(put, as: brief).refusal?.code == .unauthenticated)
    }

    @Test func `the tokens of a site make no revision, and without any nobody gets in (NATS CVE-2023-47090)`() throws {
        var replica = try TestReplica()
        let first = TokenRecord.first(id: try #require(TokenID("first000")), secretHash: .zero)
        #expect(try replica.ask(.found(first.id, secretHash: .zero)) == nil && replica.lets(first, .everything))
        let join = try replica.make(.test("join", .join, expires: 2_000))
        #expect(try replica.ask(.use(join.id, .enrolment, by: .zero)) == .unauthenticated)
        for _ in 0..<2 { #expect(try replica.ask(.use(join.id, .join, by: .zero)) == nil) }
        #expect(try replica.ask(.use(join.id, .join, by: Digest(1, 1, 1, 1))) == .unauthenticated)
        #expect(try replica.ask(first.becomes(.suspended)) == .preconditionFailed)
        #expect(try replica.ask(first.becomes(.revoked), as: first) == nil)
        for again in [AccessCommand.found(first.id, secretHash: .zero), .shareFirst] {
            #expect(try replica.ask(again) == nil)
        }
        #expect(try replica.run(put, as: first).refusal?.code == .unauthenticated)
        #expect(replica.point.revision == 0)
    }

    @Test func `a full table forgets only a token that has ended, and never gives its ID out again`() throws {
        var replica = try TestReplica()
        let (root, old) = (
            try replica.make(.test("root", role: "administrator")), try TokenRecord.test("old", role: "none")
        )
        try replica.run(.access(.setRole(RoleRecord(name: "none", grants: []))))
        try replica.run(.access(.create(old)), as: root)
        for number in 2..<AccessLimits.tokensMax {
            let token = try TokenRecord.test("\(number)x", role: "none")
            replica.applier.access.take(.token(token.id, token))
        }
        let new = Command.access(.create(try .test("new", role: "none")))
        #expect(try replica.run(new, as: root).refusal?.code == .resourceExhausted)
        try replica.run(.access(old.becomes(.revoked)))
        #expect(try replica.run(new, as: root).refusal == nil && replica.applier.access[old.id] == nil)
        #expect(try replica.run(.access(.create(old))).refusal?.code == .alreadyExists)
    }

    @Test func `a check names the rule`() throws {
        var replica = try TestReplica()
        let token = try replica.make(.test("ci", role: "publisher", models: ["team-a/*"]))
        func check(_ verb: Verb, _ name: String) -> String {
            let answer = replica.applier.access.check(token, verb, on: NamePattern(exactly: name), at: 0)
            return "\(answer.isAllowed) \(answer.reason)"
        }
        #expect(check(.push, "team-a/m") == "true The role publisher grants this token push on the models 'team-a/*'.")
        #expect(
            check(.deleteNow, "team-a/m")
                == "false The role publisher does not grant delete-now on the models 'team-a/m'.")
        #expect(
            check(.get, "k")
                == "false The role publisher grants get on the keys '*', but this token is limited to the models 'team-a/*'."
        )
    }

    /// A replica that has version 1 of each of these models.
    private func replica(withModels names: [String]) throws -> TestReplica {
        var replica = try TestReplica()
        let record = ModelRecord(root: .zero, bytes: 1, chunks: 1, files: 1, upload: .zero, uploadNumber: 1, time: 1)
        _ = try replica.put("k", "v")
        var batch = WriteBatch()
        for name in names {
            var (row, head) = (RowKey.versions(of: ModelName.key(name, "1"), in: .system), [UInt8]())
            RowKey.append(revision: 1, to: &row)
            VersionRecord.encodePut(time: 1, createRevision: 1, version: 1, lease: 0, into: &head)
            batch.put(row, head + record.encoded())
        }
        try replica.rows.write(batch)
        return replica
    }

    @Test func `hidden models change no page of a list, wherever it begins (MLflow CVE-2026-2734)`() throws {
        let names = ["a", "a/x", "ax", "b/1", "b/2", "bx", "cx", "dx", "e", "x"]
        let visible = names.filter { !$0.contains("x") }
        let (with, without) = (try replica(withModels: names), try replica(withModels: visible))
        let rights = Rights(try .test("t", models: ["a", "b/*", "e"]), role: .administrator)
        for (name, limit) in [(String?.none, UInt64(1)), (nil, 2), (nil, 3), (nil, 4), ("a", 1)] {
            func page(after: String?, in replica: TestReplica) throws -> (names: [String], next: String?) {
                let page = try ModelReader.page(
                    of: name, for: rights, after: after, limit: limit, mustBeWhole: false, at: replica.point,
                    rows: replica.rows)
                return (page?.versions.map(\.name) ?? [], page?.next)
            }
            for after in names { #expect(try page(after: after, in: with) == page(after: after, in: without)) }
            var (listed, after) = ([String](), String?.none)
            repeat {
                let found = try page(after: after, in: with)
                (listed, after) = (listed + found.names, found.next)
            } while after != nil
            #expect(listed == (name == nil ? visible : ["a"]))
        }
    }

    @Test func `a change of the members that still waits ends with its token`() throws {
        var replica = try TestReplica()
        #expect(try replica.ask(.found(try #require(TokenID("first000")), secretHash: .zero)) == nil)
        let token = try replica.make(.test("op", role: "operator"))
        for (node, code) in [(4, nil), (5, .unauthenticated)] as [(UInt64, ErrorCode?)] {
            let stamp = ConfigurationStamp(time: replica.time, sender: Sender(.token(token.id)))
            let context = stamp.added(to: MemberAddress.encode(replica.addresses([node])))
            let change = ConfigurationChange([.init(.addLearner, node)], context: context)
            #expect(try replica.configure(MembershipChange(change))?.code == code)
            #expect(try replica.ask(token.becomes(.revoked)) == nil)
        }
    }

    @Test func `no token has the name of another as its ID, so a revocation cannot hit a decoy`() throws {
        var (real, decoy) = (
            try TokenRecord.test("a", role: "reader"), try TokenRecord.test("deployer", role: "reader")
        )
        (real.name, decoy.name) = ("deployer", "decoy")
        for (first, second) in [(real, decoy), (decoy, real)] {
            var replica = try TestReplica()
            _ = try replica.make(first)
            #expect(try replica.ask(.create(second)) == .alreadyExists)
        }
    }

    @Test(arguments: [false, true])
    func `tokens, roles and revocations reach the standby (Consul CVE-2020-12797)`(isSeeded: Bool) throws {
        var pair = try SitePair()
        let (old, new) = (try TokenRecord.test("old", role: "reader"), try TokenRecord.test("new", role: "own"))
        try pair.sites[0].run(.access(.create(old)))
        try pair.settle()
        for command in [old.becomes(.revoked), try role("own", [.push], "m"), .create(new)] {
            try pair.sites[0].run(.access(command))
        }
        if isSeeded {
            try pair.giveUpFeed()
            while try pair.seedOnce() {
                try pair.sites[1].replica.restart()
                #expect(pair.sites[1].replica.lets(old) && !pair.sites[1].replica.lets(new))
            }
        }
        try pair.settle()
        #expect(!pair.sites[1].replica.lets(old) && pair.sites[1].replica.lets(new, .model(.push, "m")))
        #expect(try pair.sites[1].replica.ask(new.becomes(.revoked)) == .fenced)
        #expect(try pair.sites[1].replica.ask(.setState(new.id, .revoked, isLocal: true)) == .preconditionFailed)
        #expect(try pair.sites[1].replica.ask(.create(.test("join", .join, expires: 9))) == nil)
    }

    @Test func `a rewind takes the tokens back with the revisions`() throws {
        var pair = try SitePair()
        let (old, new) = (try TokenRecord.test("old", role: "reader"), try TokenRecord.test("new", role: "reader"))
        try pair.sites[0].run(.access(.create(old)))
        try pair.settle()
        let common = pair.sites[0].position.revision
        for command in [old.becomes(.revoked), .create(new)] { try pair.sites[0].run(.access(command)) }
        try pair.sites[1].run(.force(seen: 1))
        try pair.settle()
        try pair.sites[0].run(.rewind(SiteRewind(from: pair.sites[0].position, revision: common)))
        #expect(pair.sites[0].replica.lets(old) && !pair.sites[0].replica.lets(new))
    }

    @Test func `an isolated node shows data for ten minutes, and its status for ever`() {
        let minute: UInt64 = 60_000_000_000
        var freshness = AccessFreshness(startedAt: 0)
        freshness.confirm(at: minute)
        #expect(!freshness.isDue(at: minute + 1) && freshness.isDue(at: 2 * minute))
        #expect(freshness.refusal(of: .model(.pull, "m"), at: 11 * minute - 1) == nil)
        #expect(freshness.refusal(of: .model(.pull, "m"), at: 11 * minute)?.code == .unavailable)
        #expect(freshness.refusal(of: .cluster(.status), at: 99 * minute) == nil)
    }
}
