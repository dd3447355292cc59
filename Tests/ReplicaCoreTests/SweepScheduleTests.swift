import TestRows
import Testing

@testable import ReplicaCore

@Suite struct SweepScheduleTests {
    @Test(arguments: [false, true])
    func `what is compacted during a sweep is swept too`(restarts: Bool) throws {
        var replica = try TestReplica()
        var schedule = SweepSchedule()
        func step() throws {
            var batch = WriteBatch()
            _ = try schedule.step(at: replica.point, rowsMax: 2, rows: replica.rows, into: &batch)
            try replica.rows.write(batch)
        }
        for number in 1...20 { _ = try replica.put("key", "\(number)") }
        for revision in [UInt64(5), 20] {
            try replica.run(.compact(revision: revision))
            schedule.applied(replica.output)
            try step()
        }
        if restarts { schedule = SweepSchedule() }
        for _ in 0..<100 where schedule.isDue { try step() }
        #expect(!schedule.isDue)
        #expect(replica.rows.rows.count { $0.key[0] == UInt8(ascii: "k") } == 1)
    }
}
