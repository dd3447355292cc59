@testable import ReplicaCore

/// Every interleaving of two small sites and what is on its way between them: breadth first, each state once. A message may be lost,
/// come late, and come again and again: it leaves the network only by being lost. What a site has proposed is such a message too.
///
/// Sites and messages are kept in tables and named by their places there; what a site does with a message is worked out once.
struct SmallModel {
    /// Four places of messages. `SIMD4` would do, but it is very slow in an unoptimised build.
    struct Lanes: Equatable {
        var (first, second, third, fourth) = (SmallModel.none, SmallModel.none, SmallModel.none, SmallModel.none)

        subscript(lane: Int) -> Int32 {
            get { lane == 0 ? first : lane == 1 ? second : lane == 2 ? third : fourth }
            set {
                if lane == 0 { first = newValue }
                if lane == 1 { second = newValue }
                if lane == 2 { third = newValue }
                if lane == 3 { fourth = newValue }
            }
        }

        func contains(_ message: Int32) -> Bool {
            first == message || second == message || third == message || fourth == message
        }

        var sorted: Lanes {
            var set = self
            if set.first > set.second { (set.first, set.second) = (set.second, set.first) }
            if set.third > set.fourth { (set.third, set.fourth) = (set.fourth, set.third) }
            if set.first > set.third { (set.first, set.third) = (set.third, set.first) }
            if set.second > set.fourth { (set.second, set.fourth) = (set.fourth, set.second) }
            if set.second > set.third { (set.second, set.third) = (set.third, set.second) }
            return set
        }
    }

    /// Places of the sites, and of the messages on their way, ascending.
    struct World: Hashable {
        var sites: (Int32, Int32)
        var messages: Lanes

        static func == (left: World, right: World) -> Bool {
            left.sites.0 == right.sites.0 && left.sites.1 == right.sites.1 && left.messages == right.messages
        }

        func hash(into hasher: inout Hasher) {
            // One call of the hasher, because each is slow in an unoptimised build.
            var mixed = Int(sites.0) &* 1_000_003 &+ Int(sites.1)
            mixed = (mixed &* 1_000_003 &+ Int(messages.first)) &* 1_000_003 &+ Int(messages.second)
            mixed = (mixed &* 1_000_003 &+ Int(messages.third)) &* 1_000_003 &+ Int(messages.fourth)
            hasher.combine(mixed)
        }
    }

    /// What a run of the model came to.
    struct Report {
        var states = 0
        /// Distinct pairs of sites, whatever is on its way.
        var pairs = 0
        /// The first rule found broken, and the shortest way there.
        var fault: String?
    }

    /// A site after a message, and what it has sent.
    private typealias Step = (site: Int32, sent: [Int32])

    private static let none: Int32 = .max

    let bounds: SmallSite.Bounds
    let messagesMax: Int
    /// Why two sites together break a rule; nil if they do not.
    let fault: (SmallSite, SmallSite) -> String?

    private var sites: [SmallSite] = []
    private var places: [SmallSite: Int32] = [:]
    private var messages: [SmallMessage] = []
    private var messagePlaces: [SmallMessage: Int32] = [:]
    private var aloneSteps: [Int32: [Int32]] = [:]
    private var polls: [Int32: Int32] = [:]
    private var deliveries: [Int64: [Step]] = [:]

    init(
        bounds: SmallSite.Bounds, messagesMax: Int, fault: @escaping (SmallSite, SmallSite) -> String?
    ) {
        self.bounds = bounds
        self.messagesMax = min(messagesMax, 4)
        self.fault = fault
    }

    /// Looks at everything that can come of two sites.
    mutating func run(_ first: SmallSite, _ second: SmallSite) -> Report {
        var report = Report()
        let start = World(sites: (intern(first), intern(second)), messages: Lanes())
        var parents: [World: World] = [start: start]
        var order = [start]
        var pairs: Set<Int64> = []
        var next = 0
        while next < order.count {
            let world = order[next]
            next += 1
            if pairs.insert(Int64(world.sites.0) << 32 | Int64(world.sites.1)).inserted,
                let fault = fault(of: world)
            {
                report.fault = fault + "\n" + trace(to: world, parents)
                break
            }
            forEachSuccessor(of: world) { successor in
                guard parents[successor] == nil else { return }
                parents[successor] = world
                order.append(successor)
            }
        }
        report.states = next
        report.pairs = pairs.count
        return report
    }

    private func fault(of world: World) -> String? {
        let (left, right) = (sites[Int(world.sites.0)], sites[Int(world.sites.1)])
        return left.fault ?? right.fault ?? fault(left, right)
    }

    /// This runs for every state. It counts with `while`, because a `for` loop is slow in an unoptimised build.
    private mutating func forEachSuccessor(of world: World, _ visit: (World) -> Void) {
        forEachStep(at: 0, in: world, visit)
        forEachStep(at: 1, in: world, visit)
        var lane = 0
        while lane < messagesMax, world.messages[lane] != SmallModel.none {
            var fewer = world.messages
            fewer[lane] = SmallModel.none
            visit(World(sites: world.sites, messages: fewer.sorted))
            lane += 1
        }
    }

    /// What the site at `place` can do: act alone, poll, or take a message.
    private mutating func forEachStep(at place: Int, in world: World, _ visit: (World) -> Void) {
        let site = place == 0 ? world.sites.0 : world.sites.1
        let other = place == 0 ? world.sites.1 : world.sites.0
        func with(_ next: Int32, _ messages: Lanes) -> World {
            World(sites: place == 0 ? (next, other) : (other, next), messages: messages)
        }
        for next in alone(site) { visit(with(next, world.messages)) }
        let poll = poll(of: site)
        if let more = inserting(poll, into: world.messages) { visit(with(site, more)) }
        var lane = 0
        while lane < messagesMax, world.messages[lane] != SmallModel.none {
            let message = world.messages[lane]
            lane += 1
            guard messages[Int(message)].to == place else { continue }
            for (next, sent) in deliver(message, to: site) {
                if next != site { visit(with(next, world.messages)) }
                for one in sent {
                    if let more = inserting(one, into: world.messages) { visit(with(next, more)) }
                }
            }
        }
    }

    private func inserting(_ message: Int32, into set: Lanes) -> Lanes? {
        var set = set
        if set.contains(message) { return nil }
        guard set[messagesMax - 1] == SmallModel.none else { return nil }
        set[messagesMax - 1] = message
        return set.sorted
    }

    // MARK: Tables

    private mutating func intern(_ site: SmallSite) -> Int32 {
        if let place = places[site] { return place }
        sites.append(site)
        places[site] = Int32(sites.count - 1)
        return Int32(sites.count - 1)
    }

    private mutating func intern(_ message: SmallMessage) -> Int32 {
        if let place = messagePlaces[message] { return place }
        messages.append(message)
        messagePlaces[message] = Int32(messages.count - 1)
        return Int32(messages.count - 1)
    }

    private mutating func poll(of site: Int32) -> Int32 {
        if let known = polls[site] { return known }
        let asking = sites[Int(site)]
        let poll = intern(SmallMessage(to: 1 - asking.place, content: .poll(asking.report)))
        polls[site] = poll
        return poll
    }

    private mutating func alone(_ site: Int32) -> [Int32] {
        if let known = aloneSteps[site] { return known }
        let steps = sites[Int(site)].alone(bounds).map { intern($0) }
        aloneSteps[site] = steps
        return steps
    }

    private mutating func deliver(_ message: Int32, to site: Int32) -> [Step] {
        let key = Int64(message) << 32 | Int64(site)
        if let known = deliveries[key] { return known }
        var steps: [Step] = []
        func add(_ step: (SmallSite, [SmallMessage])) {
            let place = intern(step.0)
            let sent = step.1.map { intern($0) }
            if !steps.contains(where: { $0.site == place && $0.sent == sent }) { steps.append((place, sent)) }
        }
        let now = sites[Int(site)]
        for waits in [false, true] {
            switch messages[Int(message)].content {
            case .poll(let poll): if !waits { add((now, [now.answer(to: poll)])) }
            case .answer(let answer, let feed):
                for rejoins in [false, true] {
                    add(now.answered(answer, feed: feed, rejoins: rejoins, waits: waits))
                }
            case .proposal(let command):
                var next = now
                next.apply(command)
                add((next, []))
            }
        }
        deliveries[key] = steps
        return steps
    }

    // MARK: What happened

    private func trace(to world: World, _ parents: [World: World]) -> String {
        var lines: [String] = []
        var world = world
        while true {
            let sites = [world.sites.0, world.sites.1].map { place in
                let site = self.sites[Int(place)]
                let record = site.record
                return "\(record.role) \(record.epoch)/\(record.seen) \(site.feed) orphans \(site.orphans)"
                    + (record.switchover.map { $0.grant == nil ? " frozen" : " granted" } ?? "")
            }
            let count = (0..<4).count { world.messages[$0] != SmallModel.none }
            lines.append(sites.joined(separator: "  |  ") + "  |  \(count) on the way")
            guard let parent = parents[world], parent != world else { break }
            world = parent
        }
        return lines.reversed().joined(separator: "\n")
    }
}
