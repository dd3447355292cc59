import ReplicaCore
import Synchronization
import TestSupport
import Testing

@testable import Holdfast

extension ClusterTests {
    @Suite struct KeptTimesTests {
        @Test func `any member lengthens a time, and only all of them shorten it`() {
            let (none, short, long) = (KeptTimes(), KeptTimes(audit: 5), KeptTimes(audit: 10 * KeptTimes.auditDefault))
            for kept in [none, long] {
                #expect(Timekeeper.wish(of: [short, none, none], members: 3, kept: kept) == none)
                #expect(Timekeeper.wish(of: [short, short], members: 3, kept: kept) == none)
                #expect(Timekeeper.wish(of: [short, short, short], members: 3, kept: kept) == short)
                #expect(Timekeeper.wish(of: [short, short, long], members: 3, kept: kept) == long)
            }
            #expect(Timekeeper.wish(of: [long], members: 3, kept: short) == long)
            #expect(Timekeeper.wish(of: [short, none], members: 2, kept: KeptTimes(audit: 4)) == short)
        }

        @Test func `the setting of one member is stored, and outlasts that member`() async throws {
            let decade = 10 * Int(KeptTimes.auditDefault)
            let isFirst = Shared(true)
            try await withCluster(configure: {
                if isFirst.withLock({ exchange(&$0, with: false) }) { $0.auditMilliseconds = decade }
            }) { cluster in
                for id in cluster.ids {
                    try await eventually("node \(id) has the time") {
                        try cluster.node(id).member?.state.now.keptTimes.audit == UInt64(decade)
                    }
                }
                for id in cluster.ids {
                    try await cluster.stop(id)
                    try await cluster.start(id)
                }
                let leader = try #require(try cluster.node(try await cluster.leader()).member)
                await leader.housekeeping.round()
                #expect(try await leader.housekeeping.times.spans().audit == UInt64(decade))
            }
        }
    }
}
