import Foundation
import ModelFiles
import ReplicaCore
import Testing

@testable import Holdfast
@testable import HoldfastBase

/// A `FollowerPlan` with a directory, an engine and a cluster around it. Time passes in ticks of 100 ms.
struct FollowerBench {
    struct Dice: RandomNumberGenerator {
        var state: UInt64

        mutating func next() -> UInt64 {
            state &+= 0x9E37_79B9_7F4A_7C15
            var mixed = (state ^ (state >> 30)) &* 0xBF58_476D_1CE4_E5B9
            mixed = (mixed ^ (mixed >> 27)) &* 0x94D0_49BB_1331_11EB
            return mixed ^ (mixed >> 31)
        }
    }

    static let failure = HoldfastError(.preconditionFailed, "It failed.")

    var dice: Dice
    var settings = FollowerPlan.Settings(model: "m", alias: "prod", hasCommand: true, hasCheck: true)
    var plan: FollowerPlan
    var (tick, born) = (0, 0)
    var (fetchTicks, commandTicks) = (3, 2)

    // The cluster.
    var goal = FollowerPlan.Goal(revision: 0)
    var earlier: [Int] = []
    var (rolledBackAt, deleted) = (Revision(0), Set<Int>())
    // The versions whose command fails or hangs, and whose check fails.
    var (failing, hanging, sick) = (Set<Int>(), Set<Int>(), Set<Int>())
    // The machine.
    var disk = FollowerPlan.Disk()
    var files: Set<String> = []
    var job: (job: FollowerPlan.Job, end: Int, isCancelled: Bool)?
    var fetch: (fetch: FollowerPlan.Fetch, end: Int, isCancelled: Bool)?
    var engine: String?
    var readers = ReadersAnswer.nobody
    /// The versions that the readers refuse.
    var refused: Set<Int> = []
    var (commands, announced, switches) = ([Int](), [Int](), [Int]())
    var (hasEnded, stopsAfterSwitch, isUnchecked) = (false, false, false)

    init(seed: UInt64 = 0) {
        dice = Dice(state: seed)
        plan = FollowerPlan(settings, disk)
    }

    var now: Duration { .milliseconds(100 * (tick - born)) }
    var current: Int? { disk.current.flatMap { Int($0.version) } }
    var named: Int? { goal.named.flatMap { Int($0.version) } }

    static func version(_ number: Int) -> ModelVersion {
        let json = """
            {"aliases":[],"bytes":1,"chunks":1,"files":1,"isDeleted":false,"labels":{},"message":"","name":"m",
            "newBytes":1,"publishedMilliseconds":1,"revision":\(number),"root":"r\(number)","version":"\(number)"}
            """
        guard let version = try? JSONDecoder().decode(ModelVersion.self, from: Data(json.utf8)) else {
            preconditionFailure("a version cannot be decoded")
        }
        return version
    }

    mutating func move(to number: Int, isRollback: Bool = false) {
        if let named, !isRollback { earlier.append(named) }
        goal = FollowerPlan.Goal(
            revision: goal.revision + 1, named: Self.version(number), isRollback: isRollback, isRestored: isRollback)
        if isRollback { rolledBackAt = goal.revision }
        plan.pursue(goal, now: now)
        goal.isRollback = false
    }

    mutating func roll(_ id: UInt64, to number: Int, admits: Bool) {
        goal.revision += 1
        (goal.next, goal.rollout) = (Self.version(number), RolloutReach(id: id, reach: admits ? .max : nil))
        plan.pursue(goal, now: now)
    }

    /// As after SIGKILL. With `isAlone`, the cluster does not answer.
    mutating func restart(isAlone: Bool = false) {
        (job, fetch, born, hasEnded) = (nil, nil, tick, false)
        plan = FollowerPlan(settings, disk)
        if !isAlone { plan.pursue(goal, now: now) }
    }

    mutating func run(_ ticks: Int) {
        for _ in 0..<ticks {
            step()
            tick += 1
            if let fetch, fetch.end <= tick || fetch.isCancelled { end(fetch.fetch, isCancelled: fetch.isCancelled) }
            plan.fetchProgressed(now: now)
            step()
            // Jobs other than commands take no time.
            while let job, job.end <= tick || job.isCancelled {
                end(job.job, isCancelled: job.isCancelled)
                step()
            }
        }
    }

    private mutating func step() {
        guard !hasEnded else { return }
        for effect in plan.step(now: now) {
            switch effect {
            case .begin(let new):
                #expect(job == nil, "two jobs run")
                job = (new, tick, false)
                guard case .accept(let version, _) = new, settings.hasCommand, let number = Int(version.version)
                else {
                    break
                }
                #expect(version == disk.current, "a command runs for a version that is not in force")
                commands.append(number)
                job?.end = tick + (hanging.contains(number) ? 3_000 : commandTicks)
                engine = nil
            case .cancelJob: job?.isCancelled = true
            case .fetch(let new):
                #expect(fetch == nil, "two fetches run")
                files.formIntersection(new.keeping.union([disk.current?.root ?? ""]))
                if let previous = disk.previous, !files.contains(previous.root) { disk.previous = nil }
                fetch = (new, tick + (new.version.map { files.contains($0.root) } == false ? fetchTicks : 0), false)
            case .cancelFetch: fetch?.isCancelled = true
            case .tell(let event) where event.kind == .ready || event.kind == .switched:
                #expect(event.version == disk.current?.version, "an event names a version that is not in force")
                #expect(disk.position?.accepted == disk.current?.identity, "a version is announced before it is saved")
                announced += [event.version.flatMap { Int($0) }].compactMap(\.self)
            case .tell: break
            case .end:
                #expect(job == nil && fetch == nil, "something outlives the follower")
                hasEnded = true
            }
        }
        let status = plan.status
        #expect(status.current == disk.current, "the report differs from the directory")
        if status.isSettled, status.error == nil, settings.hasCommand {
            #expect(engine == disk.current?.version, "the report is settled, and the engine has another version")
        }
        #expect(files.count <= 6, "versions pile up")
    }

    private mutating func end(_ ended: FollowerPlan.Fetch, isCancelled: Bool) {
        fetch = nil
        let isGone = ended.version.flatMap { Int($0.version) }.map(deleted.contains) == true
        if let version = ended.version, !isCancelled, !isGone { files.insert(version.root) }
        let error = isGone ? HoldfastError(.notFound, "It is deleted.") : isCancelled ? Self.failure : nil
        plan.fetchEnded(error.map { .failure($0) } ?? .success((1, 1)), removal: nil, now: now)
    }

    private mutating func end(_ ended: FollowerPlan.Job, isCancelled: Bool) {
        job = nil
        var fails = false
        switch ended {
        case .switchTo(let version, var position, let since):
            let number = Int(version.version) ?? 0
            #expect(files.contains(version.root), "a version without files comes into force")
            fails = isCancelled || since.map { rolledBackAt > $0 || deleted.contains(number) } == true
            guard !fails else { break }
            if position.needsReader(version.identity), readers == .ended || refused.contains(number) {
                let details = ["reason": "reader", "readers": readers == .ended ? "none" : "some"]
                return plan.jobEnded(HoldfastError(.preconditionFailed, "No pass.", details: details), disk, now: now)
            }
            switches.append(number)
            if isUnchecked, !position.isCommandOwed { position.accepted = version.identity }
            if stopsAfterSwitch { plan.stop() }
            let new = ServedVersion(
                name: "m", version: version.version, root: version.root, path: "", sinceMilliseconds: 0)
            disk = FollowerPlan.Disk(current: new, previous: disk.current ?? disk.previous, position: position)
        case .accept(let version, _):
            fails = isCancelled || (settings.hasCommand && failing.union(hanging).contains(Int(version.version) ?? 0))
            if !fails, settings.hasCommand { engine = version.version }
        case .pointBack: (disk.current, disk.previous) = (disk.previous, nil)
        case .check(let version): fails = sick.contains(Int(version.version) ?? 0)
        case .save(let position): disk.position = position
        case .inspect, .reopen: break
        }
        plan.jobEnded(fails ? Self.failure : nil, disk, readers: readers, now: now)
    }

    /// A follower that serves version 1.
    static func serving() -> FollowerBench {
        var bench = FollowerBench()
        bench.move(to: 1)
        bench.run(20)
        return bench
    }
}
