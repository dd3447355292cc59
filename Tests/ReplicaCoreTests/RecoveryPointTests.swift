import TestSupport
import Testing

@testable import ReplicaCore

/// A moment on a machine that was never suspended. Both clocks show the same.
private func clocks(_ time: UInt64) -> ClockReading { ClockReading(uptime: time, timeOfDay: 1 << 60 + time) }

@Suite struct RecoveryPointTests {
    @Test func `it is unknown until an answer of this leader's own poll is durable`() {
        var point = RecoveryPoint()
        #expect(point.nanoseconds(now: clocks(100)) == nil)
        point.answered(sent: clocks(10), revision: 5, durable: 4)
        #expect(point.nanoseconds(now: clocks(100)) == nil)
        point.advanced(durable: 5, polled: clocks(10))
        #expect(point.nanoseconds(now: clocks(100)) == 90)
        point.answered(sent: clocks(60), revision: 5, durable: 5)
        #expect(point.nanoseconds(now: clocks(100)) == 40)
        point.reset()
        #expect(point.nanoseconds(now: clocks(100)) == nil)
    }

    @Test func `revisions that were shipped before the primary was set back say nothing of its new ones`() {
        var point = RecoveryPoint()
        point.answered(sent: clocks(10), revision: 9, durable: 5)
        // The disks of the primary are set back meanwhile, and it makes other revisions of the same numbers.
        point.answered(sent: clocks(60), revision: 7, durable: 5)
        point.advanced(durable: 7, polled: clocks(10))
        #expect(point.nanoseconds(now: clocks(100)) == nil)
        point.answered(sent: clocks(80), revision: 7, durable: 7)
        #expect(point.nanoseconds(now: clocks(100)) == 20)
    }

    @Test func `after a pause that one clock did not count it is unknown until a later poll is answered`() {
        let second: UInt64 = 1_000_000_000
        func reading(_ uptime: UInt64, _ timeOfDay: UInt64) -> ClockReading {
            ClockReading(uptime: uptime * second, timeOfDay: (1_000 + timeOfDay) * second)
        }
        var point = RecoveryPoint()
        point.answered(sent: reading(10, 10), revision: 5, durable: 5)
        #expect(point.nanoseconds(now: reading(11, 11)) == second)
        #expect(point.nanoseconds(now: reading(19, 19)) == 9 * second, "a pause that both have counted")
        #expect(point.nanoseconds(now: reading(11, 19)) == nil, "the clock since the start stood still")
        #expect(point.nanoseconds(now: reading(19, 11)) == nil, "the time of day did")
        // The poll was sent before the pause and answered after it. The revision in the answer does not include writes
        // that were acknowledged meanwhile.
        point.answered(sent: reading(11, 11), revision: 5, durable: 5)
        #expect(point.nanoseconds(now: reading(12, 20)) == nil)
        point.answered(sent: reading(12, 20), revision: 6, durable: 6)
        #expect(point.nanoseconds(now: reading(13, 21)) == second)
    }

    @Test func `only the primary of the standby's own epoch bounds what may be lost, and only of a feed that it is in`()
    {
        func bounds(
            _ role: SiteRecord.Role = .primary, epoch: UInt64 = 3, seen: UInt64 = 3,
            _ relation: SiteFeed.Relation = .prefix, at own: SiteRecord.Role = .standby
        ) -> Bool {
            var record = SiteRecord()
            (record.role, record.epoch, record.seen) = (own, 3, 3)
            let report = SiteReport(
                site: SiteID(1, 1), role: role, epoch: epoch, seen: seen, lineage: SiteID(1, 1),
                position: SitePosition(revision: 9, hash: Digest(9, 0, 0, 0)))
            let answer = SiteAnswer(report: report, asked: .start, relation: relation, hash: .zero)
            return SiteLink.bounds(answer, at: record)
        }
        #expect(bounds())
        #expect(!bounds(.fenced) && !bounds(.standby), "it acknowledges nothing, and another one may")
        #expect(!bounds(seen: 4), "another one is the primary")
        #expect(!bounds(epoch: 5, seen: 5), "what this site lacks may be of another history")
        #expect(!bounds(.primary, epoch: 3, seen: 3, .diverged) && !bounds(.primary, epoch: 3, seen: 3, .belowFloor))
        #expect(!bounds(at: .fenced) && !bounds(at: .primary))
    }

    /// A primary that acknowledges, polls that are lost, late and answered in any order, a standby that lags: at every instant the kill
    /// of the primary loses nothing that was acknowledged before what is reported.
    @Test(arguments: UInt64(0)..<200) func `it is never better than the truth, at any instant of a kill`(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        var point = RecoveryPoint()
        /// When each revision was acknowledged, from revision 1 on.
        var acknowledged: [UInt64] = []
        var durable: UInt64 = 0
        var polls: [UInt64] = []
        var answers: [(sent: UInt64, revision: UInt64)] = []
        var known = 0
        for now in UInt64(1)...400 {
            switch random.below(6) {
            case 0, 1: acknowledged.append(now)
            case 2: polls.append(now)
            case 3 where !polls.isEmpty:
                let sent = polls.remove(at: random.below(polls.count))
                if !random.chance(1, in: 4) { answers.append((sent, UInt64(acknowledged.count))) }
            case 4 where !answers.isEmpty:
                let place = random.below(answers.count)
                let answer = answers[place]
                if !random.chance(1, in: 5) { answers.remove(at: place) }
                point.answered(sent: clocks(answer.sent), revision: answer.revision, durable: durable)
            case 5:
                let most = answers.map(\.revision).max() ?? durable
                if most > durable { durable += 1 + UInt64(random.below(Int(most - durable))) }
                point.advanced(durable: durable, polled: clocks(now))
            default: break
            }
            if random.chance(1, in: 100) { point.reset() }
            guard let reported = point.nanoseconds(now: clocks(now)) else { continue }
            known += 1
            // The oldest write that would be lost now.
            let lost = acknowledged.dropFirst(Int(durable)).first
            let truth = lost.map { now - $0 } ?? 0
            #expect(reported >= truth, "seed \(seed) now \(now)")
        }
        #expect(known > 0 || seed > 0)
    }
}
