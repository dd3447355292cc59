import TestSupport
import Testing

@testable import ReplicaCore

@Suite struct RolloutTests {
    private static let options = Rollout.Options(
        atOnce: 25, isPercent: true, soakMilliseconds: 1_000, deadlineMilliseconds: 60_000)

    /// The rule of one leader, with twelve followers that do at once what the record says.
    private struct Drive {
        var rule = RolloutRule()
        var rollout = Rollout(name: "m", alias: "prod", from: "1", to: "2", id: 5, starter: .owner, options: options)
        var places = Array(UInt64(1)...12)
        var gaps: [String: UInt64] = [:]
        var now: UInt64 = 0
        var reaches: [UInt64?] = []

        mutating func run(_ milliseconds: UInt64, _ change: (inout Fleet.Member) -> Void = { _ in }) {
            for _ in 0..<milliseconds / 100 where rollout.progress.state.isActive {
                now += 100
                let members = places.enumerated().map { number, place in
                    let isInside = rollout.progress.admits(place)
                    var member = Fleet.Member(
                        id: "\(number)", label: "f\(place)", place: place, verdict: isInside ? .healthy : .prepared)
                    member.isSettled = !isInside
                    change(&member)
                    return member
                }
                guard let next = rule.step(rollout, Fleet(members: members, gaps: gaps), now: now) else { continue }
                if next.reach != rollout.progress.reach { reaches.append(next.reach) }
                rollout.progress = next
            }
        }
    }

    @Test func `one follower goes first, then waves, each after its soak`() {
        var drive = Drive()
        drive.run(5_000)
        #expect(drive.rollout.progress.state == .running)
        drive.run(1_000)
        #expect(drive.reaches == [1, 4, 7, 10, 12] && drive.rollout.progress.state == .done)
    }

    @Test func `a group is never split`() {
        var drive = Drive(places: [1, 1, 2, 2, 3, 3, 4, 4, 4, 4, 5, 6])
        drive.run(10_000)
        #expect(drive.reaches == [1, 2, 3, 4, 6])
    }

    @Test func `a failure takes the waves back one by one`() {
        var drive = Drive()
        drive.run(10_000) { if $0.place == 9, $0.verdict == .healthy { $0.verdict = .failed } }
        #expect(drive.reaches == [1, 4, 7, 10, 7, 4, 1, nil])
        #expect(drive.rollout.progress.state == .undone && drive.rollout.progress.reason.contains("f9"))
    }

    @Test func `a follower that is gone, or whose last check is old, is never a success`() {
        for isGone in [true, false] {
            var drive = Drive()
            drive.run(500)
            // A new leader knows only the count.
            drive.rule = RolloutRule()
            drive.run(60_000) { if $0.place == 1 { ($0.isGone, $0.checkAge) = (isGone, 1 << 40) } }
            #expect(drive.reaches == [1] && drive.rollout.progress.state == .running)
            drive.run(2_000) { if $0.place == 1 { ($0.isGone, $0.checkAge) = (isGone, 1 << 40) } }
            #expect(drive.rollout.progress.state == .undone && drive.rollout.progress.reason.contains("deadline"))
        }
    }

    @Test func `a follower that leaves as soon as its wave begins is not replaced by another`() {
        var drive = Drive()
        drive.run(100)
        #expect(drive.reaches == [1])
        drive.run(70_000) { if $0.place == 1 { $0.id = "other" } }
        #expect(drive.rollout.progress.state == .undone && drive.rollout.progress.reason.contains("has left"))
    }

    @Test func `nothing advances while reports have gaps`() {
        var drive = Drive(gaps: ["node": 15_000])
        drive.run(15_000)
        #expect(drive.reaches.isEmpty)
        drive.run(200)
        drive.gaps = ["site": .max]
        drive.run(70_000)
        #expect(drive.reaches == [1, nil] && drive.rollout.progress.reason.contains("deadline. site"))
        #expect(drive.rollout.progress.reason.hasSuffix("may still have the new version."))
    }

    @Test func `a new leader begins the soak again`() {
        var drive = Drive()
        drive.run(1_000)
        drive.rule = RolloutRule()
        drive.run(1_000)
        #expect(drive.reaches == [1])
        drive.run(200)
        #expect(drive.reaches == [1, 4])
    }

    @Test func `a follower that is stuck holds up the way back only once`() {
        var drive = Drive()
        drive.run(61_000 + 6_000) {
            if $0.place == 12, $0.verdict == .healthy { $0.verdict = .failed }
            if $0.place == 12 { $0.isSettled = false }
        }
        #expect(drive.rollout.progress.state == .undone && drive.rollout.progress.reason.contains("f12 has not said"))
    }

    @Test func `a follower that joins late in a long soak does not undo the rollout`() {
        var drive = Drive(places: [5])
        drive.rollout.options.soakMilliseconds = 200_000
        drive.run(150_000)
        drive.places.append(1)
        drive.run(1_000) { if $0.place == 1 { $0.verdict = .loading } }
        drive.run(199_000)
        #expect(drive.rollout.progress.state == .running)
        drive.run(2_000)
        #expect(drive.rollout.progress.state == .done)
    }

    // MARK: The state machine

    /// `prod` names the first of three versions.
    private func ready(features: UInt32) throws -> TestSite {
        var site = try TestSite(1)
        try site.run(.raiseFeatures(to: features))
        for number in UInt64(1)...3 {
            try site.run(.uploadBegin(UploadID(1, number), name: "m", version: nil))
            try site.publish("m", upload: UploadID(2, number), chunks: [Digest(number, 0, 0, 0)])
        }
        try site.run(.alias(AliasChange(name: "m", alias: "prod", .set("1"))))
        return site
    }

    private func started(features: UInt32 = FeatureVersion.fifth) throws -> TestSite {
        var site = try ready(features: features)
        try #require(try site.run(command(.start(version: "2", Self.options))).refusal == nil)
        return site
    }

    private func command(_ step: RolloutCommand.Step) -> Command {
        .rollout(RolloutCommand(name: "m", alias: "prod", step))
    }

    private func record(_ site: TestSite) throws -> Rollout {
        try #require(try Rollout.list(at: site.replica.applier.readPoint, rows: site.replica.rows).first)
    }

    private func table(_ site: TestSite) throws -> RefTable {
        try ModelReader.refs(of: "m", at: site.position.revision, rows: site.replica.rows)
    }

    private func aliases(_ site: TestSite) throws -> [String] {
        try table(site).refs.map { "\($0.name) \($0.version)" }
    }

    private func change(_ alias: String, _ step: AliasChange.Step) -> Command {
        .alias(AliasChange(name: "m", alias: alias, step))
    }

    private func advance(_ site: inout TestSite, to state: Rollout.State) throws -> Outcome {
        try site.run(command(.advance(from: try record(site).revision, to: .init(state: state))))
    }

    @Test func `the alias moves last, in one revision, and can be rolled back`() throws {
        var site = try started()
        #expect(try aliases(site) == ["prod 1", "prod-next 2"])
        let (before, step) = (
            site.position.revision, command(.advance(from: try record(site).revision, to: .init(state: .done)))
        )
        try site.run(step)
        #expect(try aliases(site) == ["prod 2"] && site.position.revision == before + 1)
        #expect(try site.run(step).refusal != nil && site.run(command(.abort)).refusal != nil)
        try site.run(.alias(AliasChange(name: "m", alias: "prod", .rollBack)))
        #expect(try aliases(site) == ["prod 1"])
    }

    @Test func `the log names the starter as the author of the move`() throws {
        var site = try ready(features: FeatureVersion.sixth)
        let start = command(.start(version: "2", Self.options))
        try site.apply([Envelope(time: site.replica.time, command: start, sender: Sender(.owner))])
        #expect(try advance(&site, to: .done).refusal == nil)
        #expect(try ModelChange.read(of: "m", in: site.position.revision, rows: site.replica.rows)?.author == "owner")
    }

    @Test func `a second start, a move of the next alias and a deletion are refused`() throws {
        var site = try started()
        let others: [Command] = [
            command(.start(version: "3", Self.options)), .alias(AliasChange(name: "m", alias: "prod-next", .set("2"))),
            .alias(AliasChange(name: "m", alias: "prod-next", .delete)),
            .deletion(Deletion("m", ["1"], to: .freed, isForced: true)),
            .deletion(Deletion("m", ["3", "2"], to: .deleted, isForced: true)),
        ]
        for other in others { #expect(try site.run(other).refusal?.message.contains("under way") == true, "\(other)") }
    }

    @Test(arguments: ["1", "3"]) func `whoever sets the alias wins`(version: String) throws {
        var site = try started()
        let late = command(.advance(from: try record(site).revision, to: .init(state: .done)))
        try site.run(.alias(AliasChange(name: "m", alias: "prod", .set(version))))
        #expect(try site.run(late).refusal != nil)
        #expect(try aliases(site) == ["prod \(version)"] && record(site).progress.state == .superseded)
    }

    /// `prod` has moved from 1 to 2, and a rollout of 3 is in this state.
    private func startedAgain(_ state: Rollout.State, features: UInt32 = FeatureVersion.sixth) throws -> TestSite {
        var site = try started()
        try #require(try advance(&site, to: .done).refusal == nil)
        try site.run(.raiseFeatures(to: features))
        try #require(try site.run(command(.start(version: "3", Self.options))).refusal == nil)
        try site.run(command(.advance(from: try record(site).revision, to: .init(state: state, reach: 7))))
        return site
    }

    private func rollBack(if condition: AliasChange.Condition = .always) -> Command {
        .alias(AliasChange(name: "m", alias: "prod", .rollBack, if: condition))
    }

    @Test(arguments: [Rollout.State.preparing, .running, .undoing])
    func `a rollback undoes the rollout, and only the next one moves the alias`(state: Rollout.State) throws {
        var site = try startedAgain(state)
        let late = command(.advance(from: try record(site).revision, to: .init(state: .done)))
        guard case .alias(let answer) = try site.run(rollBack()) else {
            Issue.record("The rollback was refused.")
            return
        }
        #expect(answer.kind == .aliasRolledBack && answer.version == "2" && answer.previous == "2")
        let ended = try record(site)
        #expect(ended.progress.state == .undone && ended.progress.reach == nil && !ended.isAlarming)
        #expect(try site.run(late).refusal != nil)
        #expect(try aliases(site) == ["prod 2"])
        try site.run(rollBack())
        #expect(try aliases(site) == ["prod 1"])
    }

    @Test func `a rollback that names the version of a rollout works once, and needs no earlier move`() throws {
        var site = try started()
        try site.run(.raiseFeatures(to: FeatureVersion.sixth))
        #expect(try site.run(rollBack(if: .names("3"))).refusal != nil)
        #expect(try site.run(rollBack(if: .names("2"))).refusal == nil)
        #expect(try site.run(rollBack(if: .names("2"))).refusal != nil)
        #expect(try aliases(site) == ["prod 1"])
    }

    @Test func `before feature version 6, a rollback during a rollout moves the alias`() throws {
        var site = try startedAgain(.running, features: FeatureVersion.fifth)
        try site.run(rollBack())
        #expect(try aliases(site) == ["prod 1"] && record(site).progress.state == .superseded)
    }

    @Test(arguments: [Rollout.State.done, .undone])
    func `with refs, a rollout needs no alias and protects its versions`(end: Rollout.State) throws {
        var site = try started(features: FeatureVersion.sixth)
        #expect(try aliases(site) == ["prod 1"] && table(site).isFollowed("2"))
        #expect(try site.run(change("prod-next", .set("2"))).refusal == nil)
        for other in [change("prod", .prepare("3")), .deletion(Deletion("m", ["2"], to: .deleted, isForced: true))] {
            #expect(try site.run(other).refusal?.message.contains("under way") == true, "\(other)")
        }
        if end == .undone { #expect(try advance(&site, to: .undoing).refusal == nil) }
        #expect(try advance(&site, to: end).refusal == nil && record(site).progress.state == end)
        #expect(
            try aliases(site) == [end == .done ? "prod 2" : "prod 1", "prod-next 2"] && table(site).prepared.isEmpty)
    }

    @Test func `a rollout from before the migration gives its alias back`() throws {
        var site = try started()
        try site.run(.raiseFeatures(to: FeatureVersion.sixth))
        try site.run(change("other", .set("3")))
        #expect(try table(site).since != nil && site.run(change("prod-next", .delete)).refusal != nil)
        #expect(try advance(&site, to: .done).refusal == nil && aliases(site) == ["other 3", "prod 2"])
    }

    @Test(arguments: [FeatureVersion.fifth, FeatureVersion.sixth])
    func `the longest alias can be rolled out with refs, and a tag never`(features: UInt32) throws {
        var site = try ready(features: features)
        let long = String(repeating: "a", count: 64)
        try site.run(change(long, .set("1")))
        try site.run(change("v1", .tag("1")))
        for alias in [long, "v1"] {
            let start = RolloutCommand(name: "m", alias: alias, .start(version: "2", Self.options))
            #expect(
                try (site.run(.rollout(start)).refusal == nil) == (alias == long && features == FeatureVersion.sixth))
        }
    }

    @Test func `a rollout after a Hub upload starts from what the followers serve`() throws {
        var site = try ready(features: FeatureVersion.sixth)
        let (upload, chunk) = (UploadID(3, 1), Digest(4, 0, 0, 0))
        try site.run(.uploadBegin(upload, name: "m", version: nil))
        try site.run(.uploadAdd(upload, first: 0, ids: [chunk]))
        var commit = Publication(
            upload: upload, name: "m", version: nil, root: chunk, bytes: 10, chunks: 1, files: 1,
            durableOn: [1, 2].map { Publication.Receipt(node: $0, incarnation: Incarnation($0, 0)) })
        commit.placement = Placement(committingTo: "prod", parent: "1")
        try #require(try site.run(.publish(commit)).refusal == nil)
        #expect(try table(site).hubMove(of: "prod", in: "m")?.command == "holdfast model alias set m prod 4")
        try #require(try site.run(command(.start(version: "prod", Self.options))).refusal == nil)
        #expect(try aliases(site) == ["prod 1"] && record(site).from == "1" && record(site).to == "4")
        #expect(try advance(&site, to: .done).refusal == nil && aliases(site) == ["prod 4"])
        try site.run(rollBack())
        #expect(try aliases(site) == ["prod 1"])
    }

    @Test(arguments: ["prod", "new"]) func `a prepared move protects its version until it is called off`(alias: String)
        throws
    {
        var site = try ready(features: FeatureVersion.sixth)
        let deletion = Command.deletion(Deletion("m", ["2"], to: .deleted))
        #expect(try site.run(change(alias, .prepare("2"))).refusal == nil && aliases(site) == ["prod 1"])
        #expect(try site.run(deletion).refusal?.message.contains("prepare version 2") == true)
        #expect(try site.run(change(alias, alias == "prod" ? .set("1") : .delete)).refusal == nil)
        #expect(try site.run(deletion).refusal == nil && aliases(site) == ["prod 1"])
    }

    @Test func `the deletion of the model ends the alarm`() throws {
        var site = try started()
        for state in [Rollout.State.undoing, .undone] { #expect(try advance(&site, to: state).refusal == nil) }
        #expect(try site.run(.deletion(Deletion("m", ["1", "2"], to: .freed, isForced: true))).refusal == nil)
        #expect(try !record(site).isAlarming)
    }

    @Test func `the alias never moves after a failure`() throws {
        var site = try started()
        #expect(try advance(&site, to: .undoing).refusal == nil && record(site).isAlarming)
        for state in [Rollout.State.running, .done] { #expect(try advance(&site, to: state).refusal != nil) }
        #expect(try advance(&site, to: .undone).refusal == nil && aliases(site) == ["prod 1"])
        #expect(try site.run(command(.abort)).refusal == nil && !record(site).isAlarming)
        #expect(try Rollout(decoding: record(site).encoded()) == record(site))
    }
}
