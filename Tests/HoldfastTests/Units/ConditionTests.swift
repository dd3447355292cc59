import NIOCore
import ReplicaCore
import Testing
import Transport

@testable import Holdfast

@Suite struct ConditionTests {
    /// Everything is wrong at once.
    private var facts: ConditionFacts {
        ConditionFacts(
            node: 2, knowsLeader: false, quarantine: ("its history differs", "holdfast cluster rebuild 2"),
            isDiskFull: true, freeBytes: 3 << 20, missingBytes: 7, isVoteWithheld: true,
            cluster: .init(
                silentMembers: [(1, "h:1"), (3, "h:3")], fullQuorum: [2, 3], areHistoriesTied: true,
                isChangingMembers: true, featureVersion: 1,
                knownFeatureVersion: 2,
                site: site {
                    $0.role = .fenced
                    $0.obstacle = "The disk is full."
                    $0.missingVersions = ["m@1"]
                    $0.missingEntries = 3
                    $0.lastDrill = SiteDrillResult(
                        SiteDrill(begun: 0, milliseconds: 1, node: 2, revision: 1, failure: "No quorum.", chunks: 0))
                }))
    }

    private func site(_ change: (inout SiteStatus) -> Void = { _ in }) -> SiteStatus {
        var status = SiteStatus(
            role: .primary, epoch: 1, lineage: "l", link: .connected, revision: 9, peer: [], isFrozen: false)
        change(&status)
        return status
    }

    @Test func `every kind of condition is found, and a sound node has none`() throws {
        var found =
            facts.conditions + [try #require(Condition.noQuorum(of: Members(voters: [1, 2, 3]), answering: [2]))]
        let claim = Claim(Hello(purpose: .consensus, target: 2, identity: PeerIdentity(role: .member, endpoint: "h:1")))
        let claims = Claims(foreign: claim, ahead: claim)
        found +=
            ConditionFacts(node: 2, claims: claims, waitsForPartnerAt: "h:2", cluster: .init(joining: [3])).conditions
        found += ConditionFacts(node: 2, failedRenewal: ("The key is missing.", 9)).conditions
        let token = TokenRecord.first(id: try #require(TokenID("aaaaaaaa")), secretHash: .zero)
        let abuse = AbuseTally.Sign.allCases.compactMap { $0.condition(of: [token], at: 2) }
        found += ConditionFacts(node: 2, trailComplaint: "They differ.", abuse: abuse, cluster: .init()).conditions
        for link in SiteStatus.Link.allCases { found += site { $0.link = link }.conditions }
        found += site { $0.isReplaced = true }.conditions + site { $0.role = .standby }.conditions
        found += site { $0.peerRole = .fenced }.conditions
        found += site { ($0.link, $0.linkFault) = (.unreachable, SiteLink.recovered) }.conditions
        found += ConditionFacts(node: 2, cluster: .init(lostVersions: [("m", "1")], isLastMember: true)).conditions
        let slow = site { ($0.peerRole, $0.peerRevision) = (.standby, 3) }
        found += ConditionFacts(node: 2, cluster: .init(site: slow, overdueRevision: 4)).conditions
        var repository = BackupRepository(
            name: "main", url: "", schedule: BackupSchedule(), isOwn: true, deletes: true, addedMilliseconds: 0,
            standing: .init())
        (repository.standing.hasGap, repository.standing.damaged) = (true, 1)
        repository.standing.failures = ["backup": "The disk is full."]
        found += repository.conditions(at: 1 << 40)
        repository.standing = .init()
        (repository.standing.newestMilliseconds, repository.standing.restorableMilliseconds) = (1 << 40, 0)
        found += repository.conditions(at: 1 << 40)
        repository.standing.newestMilliseconds = 0
        found += repository.conditions(at: 1 << 40)
        repository.isOwn = false
        found += repository.conditions(at: 0)
        // These come from measurements, tokens and a replicated record, which these facts only pass on.
        let passedOn: Set<String> = [
            "node-suspected", "node-slow", "link-slow", "cluster-slow", "disk-filling", "memory-high",
            "open-files-high",
            "token-ending", "short-token-ending", "automation-paused",
            "bucket-unavailable", "bucket-damaged", "bucket-read-only", "bucket-leaving", "bucket-shared",
            "backup-expiring", "bucket-expiring", "bucket-not-held", "bucket-growing", "followers-failing",
            "followers-lagging", "followers-held", "rollout-failed",
        ]
        let expected = Set(ConditionFacts.Kind.allCases.map(\.rawValue)).subtracting(passedOn)
        #expect(Set(found.map(\.id)) == expected)
        #expect(found.filter { $0.id == "node-silent" }.map(\.node) == [1, 3])
        #expect(found.first { $0.id == "quarantined" }?.command == "holdfast cluster rebuild 2")
        #expect(found.allSatisfy { $0.text.hasSuffix(".") })
        let sound = ConditionFacts(node: 2, cluster: .init(featureVersion: 2, knownFeatureVersion: 2, site: site()))
        #expect(sound.conditions.isEmpty)
    }

    @Test func `a silent primary is critical, and a silent standby or a paused link is a warning`() {
        func severities(_ role: SiteStatus.Role, _ link: SiteStatus.Link) -> [Condition.Severity] {
            site { ($0.role, $0.link, $0.recoveryPointSeconds) = (role, link, 1) }.conditions.map(\.severity)
        }
        #expect(severities(.standby, .unreachable) == [.critical])
        #expect(severities(.primary, .unreachable) == [.warning])
        #expect(severities(.primary, .paused) + severities(.standby, .paused) == [.warning, .warning])
    }

    @Test func `a standby lags if it lacks old writes, and not if it is always a few behind`() {
        var ages = RevisionAges()
        let start = NIODeadline.uptimeNanoseconds(0)
        for second: Int64 in 1...3_600 { ages.note(UInt64(second), at: start + .seconds(second)) }
        func lags(at revision: UInt64) -> Bool {
            site { ($0.peerRole, $0.peerRevision) = (.standby, revision) }.isLagging(overdue: ages.overdue)
        }
        #expect([3_599, 3_299, 3_298].map(lags) == [false, false, true])
        ages.note(3_000, at: start + .seconds(3_601))
        #expect(!lags(at: 2_999), "The revisions that a site has given up do not count.")
        let standbys = [300.0, 301].map { seconds in site { ($0.role, $0.recoveryPointSeconds) = (.standby, seconds) } }
        #expect(standbys.map { $0.isLagging(overdue: 0) } == [false, true])
    }

    @Test func `backups lack the models only if no repository saves any`() {
        func repository(without exclude: [String], holdsNone: Bool? = nil) -> BackupRepository {
            var repository = BackupRepository(
                name: "main", url: "", schedule: BackupSchedule(), isOwn: true, deletes: true, addedMilliseconds: 0,
                standing: .init())
            (repository.schedule.exclude, repository.standing.isWithoutModels) = (exclude, holdsNone)
            return repository
        }
        let (bare, partial) = (repository(without: ["*"]), repository(without: ["scratch/*"]))
        let cases = [[bare], [repository(without: ["team/*"], holdsNone: true)], [partial], [bare, partial], []]
        #expect(cases.map { $0.lackOfModels?.severity } == [.warning, .warning, nil, nil, nil])
    }

    @Test func `only a node that is silent for long, and has no successor, is to be replaced`() throws {
        let silent = try #require(ClusterStatus.Node(id: 3, endpoint: "h:3", role: .unreachable).condition)
        let cases: [(successor: UInt64?, now: UInt64)] = [(nil, 29_999), (nil, 30_000), (4, 30_000)]
        let advised = cases.map { silent.withoutHastyAdvice(at: "h:3", successor: $0.successor, now: $0.now) == silent }
        #expect(advised == [false, true, false])
    }

    @Test func `a look between the regular ones begins a condition, and ends none`() {
        var log = ConditionLog()
        let full = Condition(id: "disk-full", severity: .critical, node: 1, text: "5 MiB are free.")
        log.add([full], now: 5)
        for now: UInt64 in 6...9 { log.add([], now: now) }
        log.update([full], now: 10)
        #expect(log.conditions.map(\.since) == [5])
    }

    @Test func `a condition keeps its time until two looks have missed it`() {
        var log = ConditionLog()
        let full = Condition(id: "disk-full", severity: .critical, node: 1, text: "5 MiB are free.")
        var later = full
        later.text = "4 MiB are free."
        log.update([full], now: 10)
        log.update([later], now: 20)
        #expect(log.conditions.map(\.since) == [10] && log.conditions.map(\.text) == [later.text])
        log.update([], now: 30)
        #expect(log.conditions.map(\.since) == [10])
        log.update([full], now: 40)
        #expect(log.conditions.map(\.since) == [10])
        log.update([], now: 50)
        log.update([], now: 60)
        #expect(log.conditions.isEmpty)
        log.update([full], now: 70)
        #expect(log.conditions.map(\.since) == [70])
    }
}
