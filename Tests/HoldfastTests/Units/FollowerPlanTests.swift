import Foundation
import ModelFiles
import ReplicaCore
import Testing

@testable import Holdfast
@testable import HoldfastBase

private typealias Bench = FollowerBench

@Suite struct FollowerPlanTests {
    @Test(arguments: [(50, 2, 20), (50, 80, 7), (3, 80, 20), (50, 2, 1)])
    func `versions arrive, however fast the alias moves`(fetchTicks: Int, commandTicks: Int, gap: Int) {
        var bench = Bench()
        (bench.fetchTicks, bench.commandTicks) = (fetchTicks, commandTicks)
        for number in 1...600 / gap {
            bench.move(to: number)
            bench.run(gap)
        }
        #expect(bench.announced.count >= 600 / (fetchTicks + commandTicks + gap) - 1)
        #expect(bench.announced == bench.announced.sorted())
        bench.run(300)
        #expect(bench.current == bench.named)
    }

    @Test func `one move forward ends a fetch, and the version that it leaves is never served`() {
        var bench = Bench.serving()
        bench.fetchTicks = 50
        bench.move(to: 2)
        bench.run(10)
        bench.move(to: 3)
        bench.run(100)
        #expect(bench.switches == [1, 3])
    }

    @Test func `a rollback ends a command that hangs`() {
        var bench = Bench.serving()
        bench.hanging = [2]
        bench.move(to: 2)
        bench.run(20)
        #expect(bench.current == 2 && !bench.plan.status.isSettled)
        bench.move(to: 1, isRollback: true)
        bench.run(1)
        #expect(bench.current == 1)
        bench.run(10)
        #expect(bench.commands == [1, 2, 1] && bench.announced == [1] && bench.plan.status.error == nil)
    }

    @Test func `a refusal in a rollout outlasts restarts, and ends with the rollout`() {
        var bench = Bench.serving()
        bench.roll(7, to: 2, admits: true)
        bench.run(20)
        #expect(bench.plan.status.verdict == .healthy)
        bench.sick = [2]
        bench.run(60)
        #expect(bench.current == 1 && bench.engine == "1" && bench.plan.status.verdict == .failed)
        bench.restart()
        bench.run(10_000)
        #expect(bench.switches == [1, 2] && bench.plan.status.verdict == .failed)
        bench.sick = []
        bench.roll(9, to: 2, admits: true)
        bench.run(20)
        #expect(bench.plan.status.verdict == .healthy)
    }

    @Test func `in a rollout, failures before the first pass are forgiven, and a single one after it is not`() {
        var bench = Bench.serving()
        bench.sick = [2]
        bench.roll(7, to: 2, admits: true)
        bench.run(70)
        bench.sick = []
        bench.run(50)
        #expect(bench.plan.status.verdict == .healthy)
        bench.sick = [2]
        bench.run(50)
        bench.sick = []
        bench.run(200)
        #expect(bench.engine == "1" && bench.plan.status.verdict == .failed)
    }

    @Test func `a version that never passes its check fails after the grace`() {
        var bench = Bench.serving()
        bench.sick = [2]
        bench.roll(7, to: 2, admits: true)
        bench.run(290)
        #expect(bench.plan.status.verdict == .loading)
        bench.run(70)
        #expect(bench.current == 1 && bench.plan.status.verdict == .failed)
    }

    @Test func `outside a rollout, a failing check is reported and changes nothing`() {
        var bench = Bench.serving()
        bench.sick = [1]
        bench.run(200)
        #expect(bench.current == 1 && bench.plan.status.error?.contains("in a row") == true)
        bench.sick = []
        bench.run(60)
        #expect(bench.plan.status.error == nil)
    }

    @Test func `a guest takes only versions that the command has accepted`() {
        var bench = Bench.serving()
        bench.failing = [2]
        bench.move(to: 2)
        bench.run(9)
        (bench.settings.hasCommand, bench.settings.isGuest) = (false, true)
        bench.restart()
        bench.run(100)
        #expect(bench.current == 1 && bench.plan.status.error != nil)
        bench.move(to: 3)
        bench.run(20)
        #expect(bench.current == 1 && bench.plan.status.error != nil)
        (bench.settings.hasCommand, bench.settings.isGuest) = (true, false)
        bench.restart()
        bench.run(20)
        #expect(bench.engine == "3")
        (bench.settings.hasCommand, bench.settings.isGuest) = (false, true)
        bench.restart()
        bench.move(to: 1, isRollback: true)
        bench.run(20)
        #expect(bench.current == 1)
    }

    @Test func `a guest takes back a version whose command has killed the follower`() {
        var bench = Bench.serving()
        bench.hanging = [2]
        bench.move(to: 2)
        bench.run(20)
        (bench.settings.hasCommand, bench.settings.isGuest) = (false, true)
        bench.restart()
        bench.run(100)
        #expect(bench.current == 1 && bench.announced == [1, 1])
    }

    @Test func `a guest takes no rollout for a command that has died, and no version whose retry was cut off`() {
        for isRollout in [true, false] {
            var bench = Bench.serving()
            bench.failing = [2]
            if isRollout { bench.roll(7, to: 2, admits: true) } else { bench.move(to: 2) }
            while bench.commands.count(where: { $0 == 2 }) < (isRollout ? 1 : 2) { bench.run(1) }
            (bench.settings.hasCommand, bench.settings.isGuest) = (false, true)
            bench.restart()
            bench.run(100)
            #expect(bench.current == 1 && !bench.announced.contains(2) && bench.plan.status.verdict != .healthy)
        }
    }

    @Test func `without a command, a stop does not undo a rollback`() {
        var bench = Bench()
        bench.settings.hasCommand = false
        bench.restart()
        for number in [1, 2] {
            bench.move(to: number)
            bench.run(20)
        }
        bench.move(to: 1, isRollback: true)
        bench.stopsAfterSwitch = true
        bench.run(5)
        #expect(bench.hasEnded && bench.current == 1)
    }

    @Test func `without a command and without checks, a switch needs no second save`() {
        var bench = Bench()
        (bench.settings.hasCommand, bench.isUnchecked) = (false, true)
        bench.restart()
        bench.move(to: 1)
        bench.run(20)
        bench.move(to: 2)
        while bench.current != 2 { bench.run(1) }
        #expect(bench.announced == [1, 2] && bench.disk.position == bench.plan.position)
        #expect(bench.plan.status.isSettled && bench.plan.status.behindSince == nil)
    }

    @Test func `on a full disk, the previous version makes room for the repair of a damaged one`() throws {
        var bench = Bench.serving()
        bench.move(to: 2)
        bench.run(20)
        (bench.disk.current, bench.files) = (nil, ["r1"])
        bench.restart()
        bench.run(1)
        try #require(bench.fetch?.fetch.keeping == ["r1", "r2"])
        bench.fetch = nil
        bench.plan.fetchEnded(.failure(HoldfastError(.resourceExhausted, "Full.")), removal: nil, now: bench.now)
        bench.run(20)
        #expect(bench.current == 2 && bench.files == ["r2"])
    }

    @Test(arguments: [(1, true), (4, true), (1, false), (4, false), (3, false)])
    func `only the target of a rollback is trusted, not a version that is set just after it`(
        number: Int, isTarget: Bool
    ) {
        var bench = Bench.serving()
        for (step, isBack) in [(3, false), (2, true)] {
            bench.move(to: step, isRollback: isBack)
            bench.run(20)
        }
        let goal = FollowerPlan.Goal(revision: 9, named: Bench.version(number), isRollback: true, isRestored: isTarget)
        bench.plan.pursue(goal, now: bench.now)
        #expect(bench.plan.wentBack && bench.plan.trusted == (isTarget ? Bench.version(number).identity : nil))
    }

    @Test func `a rollback skips the readers only for a version that has served well`() {
        var bench = Bench.serving()
        (bench.readers, bench.refused) = (.passed, [2])
        for number in [2, 3] {
            bench.move(to: number)
            bench.run(20)
        }
        bench.restart()
        bench.move(to: 2, isRollback: true)
        bench.run(200)
        #expect(bench.switches == [1, 3] && bench.plan.status.error != nil)
        bench.readers = .ended
        bench.move(to: 1, isRollback: true)
        bench.run(20)
        #expect(bench.switches == [1, 3, 1] && bench.plan.status.error == nil)
    }

    @Test func `a rollout waits for a reader, and for one that is loading`() {
        var bench = Bench.serving()
        bench.readers = .ended
        bench.roll(7, to: 2, admits: true)
        bench.run(600)
        #expect(bench.switches == [1] && bench.plan.status.verdict == .loading)
        bench.readers = .loading
        bench.run(600)
        #expect(bench.switches == [1, 2] && bench.plan.status.verdict == .loading)
        bench.readers = .passed
        bench.run(60)
        #expect(bench.plan.status.verdict == .healthy)
    }

    @Test(arguments: [ReadersAnswer.nobody, .passed])
    func `in a rollout, a check does not pass if its readers end without an answer`(before: ReadersAnswer) {
        var bench = Bench.serving()
        bench.readers = before
        bench.roll(7, to: 2, admits: true)
        bench.run(20)
        let passedAt = bench.plan.status.checkedAt
        bench.readers = .ended
        bench.run(50)
        #expect(passedAt != nil && bench.plan.status.checkedAt == passedAt)
        bench.run(200)
        #expect(bench.plan.status.verdict == .failed && bench.engine == "1")
    }

    @Test func `readers are asked about a version that supersedes a rollout`() {
        for (number, trusted) in [(3, nil), (1, Bench.version(1).identity)] {
            var bench = Bench.serving()
            bench.roll(7, to: 2, admits: true)
            bench.run(20)
            bench.move(to: number)
            #expect(bench.plan.trusted == trusted)
        }
    }

    @Test(arguments: [true, false])
    func `an init container takes a rollback whose command has failed, and ends if another alias is barred`(
        isRollback: Bool
    ) {
        var bench = Bench.serving()
        bench.failing = isRollback ? [] : [2]
        bench.move(to: 2)
        bench.run(9)
        if isRollback {
            bench.failing = [1]
            bench.move(to: 1, isRollback: true)
            bench.run(6)
        } else {
            bench.settings.alias = "canary"
        }
        #expect(bench.current != bench.named)
        (bench.settings.hasCommand, bench.settings.endsWhenReady) = (false, true)
        bench.restart()
        bench.run(20)
        #expect(bench.hasEnded && bench.current == 1 && (bench.plan.ending?.failure == nil) == isRollback)
    }

    @Test func `the way back from a rollout that ended during a stop is trusted, whatever its name`() {
        var bench = Bench()
        bench.move(to: 2)
        bench.run(20)
        bench.roll(7, to: 1, admits: true)
        bench.run(20)
        (bench.goal.next, bench.goal.rollout) = (nil, nil)
        bench.restart()
        #expect(bench.current == 1 && bench.plan.trusted == Bench.version(2).identity)
    }

    @Test(arguments: [true, false], [true, false])
    func `a follower keeps its identity through a rollout, also after a reboot or an upgrade`(
        hasSwitched: Bool, isSaved: Bool
    ) {
        var bench = Bench.serving()
        let first = bench.settings.identity
        bench.roll(bench.goal.revision + 1, to: 2, admits: hasSwitched)
        bench.run(20)
        if !isSaved { bench.disk.position?.identity = nil }
        bench.goal.rollout = RolloutReach(id: bench.goal.revision, reach: first.place)
        for boot in ["second", "third"] {
            bench.settings.identity = .init(id: boot, place: 9)
            bench.restart(isAlone: true)
            #expect(bench.plan.status.identity == nil)
            bench.restart()
            bench.run(100)
            #expect(bench.plan.status.identity == first && bench.plan.status.verdict == .healthy)
            bench.settings.unsavedIdentity.id = "other"
        }
        bench.move(to: 2)
        #expect(bench.switches == [1, 2] && bench.plan.status.identity?.id == "third")
    }

    @Test func `a clone from before a rollout has its own place in it`() {
        var bench = Bench.serving()
        bench.goal.revision += 1
        (bench.goal.next, bench.goal.rollout) = (Bench.version(2), RolloutReach(id: bench.goal.revision, reach: 0))
        bench.settings.identity = .init(id: "clone", place: 9)
        bench.restart()
        bench.run(100)
        #expect(bench.switches == [1] && bench.plan.status.identity?.id == "clone")
    }

    @Test func `a rollout that is being undone reaches no new follower`() {
        var bench = Bench.serving()
        (bench.goal.next, bench.goal.rollout) = (Bench.version(2), RolloutReach(id: 7, reach: .max, isUndoing: true))
        bench.restart()
        bench.run(100)
        #expect(bench.switches == [1])
    }

    @Test func `without the cluster, a restarted follower still leaves a rollout's version that fails`() {
        var bench = Bench.serving()
        bench.roll(7, to: 2, admits: true)
        bench.run(20)
        bench.restart(isAlone: true)
        bench.run(50)
        bench.sick = [2]
        bench.run(200)
        #expect(bench.engine == "1")
        bench.restart()
        bench.run(100)
        #expect(bench.switches == [1, 2] && bench.plan.status.verdict == .failed)
    }

    @Test func `a move back waits neither for the version in between, nor for a command from before the first answer`()
    {
        var bench = Bench.serving()
        bench.move(to: 2)
        bench.run(20)
        bench.hanging = [2, 3]
        bench.move(to: 3)
        bench.run(20)
        bench.move(to: 1)
        bench.run(10)
        #expect(bench.engine == "1")
        bench.move(to: 3)
        bench.run(20)
        bench.restart(isAlone: true)
        bench.run(50)
        bench.move(to: 1, isRollback: true)
        bench.run(5)
        #expect(bench.engine == "1")
    }

    // These cases never suspend. Side by side they would take every thread, and stall the tests that have deadlines.
    @Test(.serialized, arguments: UInt64(1)...20)
    func `seeded orders of moves, deletions, failures and restarts keep the rules`(first: UInt64) {
        for seed in first * 10..<first * 10 + 10 {
            var bench = Bench(seed: seed)
            var (newest, rollout) = (1, UInt64(0))
            bench.move(to: 1)
            for _ in 0..<60 {
                bench.fetchTicks = Int.random(in: 0...40, using: &bench.dice)
                bench.commandTicks = Int.random(in: 0...20, using: &bench.dice)
                switch Int.random(in: 0..<12, using: &bench.dice) {
                case 0...4:
                    newest += 1
                    switch Int.random(in: 0..<8, using: &bench.dice) {
                    case 0: bench.failing.insert(newest)
                    case 1: bench.hanging.insert(newest)
                    case 2: bench.sick.insert(newest)
                    default: break
                    }
                    rollout += 1
                    if Int.random(in: 0..<4, using: &bench.dice) > 0 {
                        bench.move(to: newest)
                    } else {
                        bench.roll(rollout, to: newest, admits: true)
                    }
                case 5, 6:
                    guard let left = bench.named, let back = bench.earlier.popLast(), !bench.deleted.contains(back)
                    else { break }
                    let (switches, announced) = (bench.switches.count, bench.announced.count)
                    let isOnDisk =
                        bench.plan.whole["r\(back)"] != nil && !bench.failing.union(bench.hanging).contains(back)
                    bench.move(to: back, isRollback: true)
                    bench.run(1)
                    if isOnDisk { #expect(bench.current == back, "seed \(seed): the rollback waits") }
                    bench.run(50)
                    #expect(
                        !bench.switches[switches...].contains(left), "seed \(seed): it returns to what was rolled back")
                    // Otherwise it may be the best that the follower has.
                    if isOnDisk { #expect(!bench.announced[announced...].contains(left), "seed \(seed)") }
                case 7:
                    if let old = bench.earlier.last, old != bench.named { bench.deleted.insert(old) }
                case 8: bench.restart()
                case 9:
                    bench.plan.stop()
                    bench.run(3)
                    #expect(bench.hasEnded, "seed \(seed): it does not stop")
                    bench.restart()
                default: break
                }
                bench.run(Int.random(in: 0...30, using: &bench.dice))
            }
            #expect(Set(bench.announced).isDisjoint(with: bench.failing.union(bench.hanging)), "seed \(seed)")
            bench.hanging = []
            bench.move(to: newest + 1)
            bench.run(3_400)
            #expect(bench.engine == "\(newest + 1)" && bench.announced.last == newest + 1, "seed \(seed): no progress")
            #expect(bench.files.count <= 2 && bench.plan.status.error == nil, "seed \(seed)")
        }
    }
}
