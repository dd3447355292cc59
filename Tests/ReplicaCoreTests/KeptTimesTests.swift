import Testing

@testable import ReplicaCore

@Suite struct KeptTimesTests {
    private let decade = 10 * KeptTimes.auditDefault

    @Test func `a setting that is left out changes nothing, and the longest one counts`() {
        let stored = KeptTimes(history: 5, audit: decade)
        #expect(stored.following([KeptTimes(), KeptTimes()], areAll: true, areOfServers: true) == stored)
        let settings = [KeptTimes(history: 9), KeptTimes(history: 7), KeptTimes()]
        #expect(stored.following(settings, areAll: true, areOfServers: true) == KeptTimes(history: 9, audit: decade))
    }

    @Test func `a time gets shorter only when every member has told its settings`() {
        let settings = [KeptTimes(history: 1, audit: decade)]
        #expect(KeptTimes().following(settings, areAll: false, areOfServers: true) == KeptTimes(audit: decade))
        #expect(KeptTimes().following(settings, areAll: true, areOfServers: true) == settings[0])
    }

    @Test func `an upgraded store has no defaults until all its servers have told their settings`() throws {
        var (new, upgraded) = (try TestReplica(), try TestReplica())
        _ = try upgraded.put("k", "v")
        #expect(try upgraded.run(.audit(.retain(KeptTimes(audit: decade)))).refusal != nil)
        try new.run(.raiseFeatures(to: FeatureVersion.sixth))
        try upgraded.run(.raiseFeatures(to: FeatureVersion.sixth))
        let times = try Applier(loading: upgraded.rows).keptTimes
        #expect(times.isInherited && !new.applier.keptTimes.isInherited)
        #expect(times.following([KeptTimes()], areAll: true, areOfServers: false) == times)
        #expect(times.following([KeptTimes(audit: decade)], areAll: false, areOfServers: true) == times)
        #expect(times.following([KeptTimes()], areAll: true, areOfServers: true) == KeptTimes())
    }

    @Test func `the times make no revision in an empty cluster`() throws {
        var replica = try TestReplica()
        try replica.run(.raiseFeatures(to: FeatureVersion.sixth))
        #expect(try replica.run(.audit(.retain(KeptTimes(audit: decade)))) == .done(revision: 0))
        #expect(try Applier(loading: replica.rows).keptTimes.audit == decade)
    }

    @Test func `the standby gets the times of the history and the trail, but not those of the bucket`() throws {
        var pair = try SitePair()
        _ = try pair.sites[0].put("k", "v")
        try pair.sites[0].run(.raiseFeatures(to: FeatureVersion.sixth))
        try pair.sites[0].run(.audit(.retain(KeptTimes(history: 5, audit: decade, grace: 7))))
        try pair.settle()
        #expect(try KeptTimes.shared(in: pair.sites[1].replica.rows) == KeptTimes(history: 5, audit: decade))
    }
}
