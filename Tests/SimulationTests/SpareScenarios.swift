internal import Simulation
internal import Testing

/// Worlds in which only spares replace voters. `SimulatedSpares` checks every replacement.
struct SpareScenarios {
    private static let second: UInt64 = 1_000_000

    /// Makes a world that has two spares and no faults. Seed 1 gives three voters, and seed 3 gives five.
    private func quiet(_ seed: UInt64) throws -> (world: World, leader: UInt64, followers: [UInt64]) {
        let world = World(seed: seed, faultsMax: 0, hasSpares: true)
        let violation = world.run { world.now > 5 * Self.second && world.spareCount == 2 }
        try #require(violation == nil)
        let leader = try #require(world.leader)
        return (world, leader, world.voters.filter { $0 != leader })
    }

    /// Runs for some seconds, and returns how many voters were replaced so far.
    private func replaced(in world: World, after seconds: UInt64) -> Int {
        let end = world.now + seconds * Self.second
        let violation = world.run { world.now > end }
        #expect(violation == nil)
        return world.formerSpares.count
    }

    @Test func sparesKeepTheirRulesInStorms() {
        var replacements = 0
        for seed in UInt64(1)...3 {
            let world = World(seed: seed, hasSpares: true)
            let violation = world.run()
            #expect(violation == nil, "Tests/simulate --spares --only \(seed)")
            replacements += world.formerSpares.count
        }
        #expect(replacements > 0)
    }

    @Test func voterThatAnotherOneReachesStays() throws {
        let (world, leader, followers) = try quiet(1)
        world.cut(leader, followers[0])
        #expect(replaced(in: world, after: 8) == 0)
        // Its absence begins only now.
        world.switchOff(followers[0], for: 100 * Self.second)
        #expect(replaced(in: world, after: 2) == 0)
        #expect(replaced(in: world, after: 6) == 1)
    }

    @Test func pauseAndGapHoldSparesBack() throws {
        let (world, _, followers) = try quiet(1)
        world.pause(true)
        world.switchOff(followers[0], for: 100 * Self.second)
        #expect(replaced(in: world, after: 6) == 0)
        world.pause(false)
        #expect(replaced(in: world, after: 3) == 1)
        world.switchOff(followers[1], for: 100 * Self.second)
        #expect(replaced(in: world, after: 12) == 2)
    }

    @Test func twoMissingVotersAreLeftToAPerson() throws {
        let (world, _, followers) = try quiet(3)
        world.switchOff(followers[0], for: 100 * Self.second)
        world.switchOff(followers[1], for: 8 * Self.second)
        #expect(replaced(in: world, after: 7) == 0)
        #expect(replaced(in: world, after: 6) == 1)
    }

    @Test func newLeaderWaitsAnew() throws {
        let (world, leader, followers) = try quiet(3)
        world.switchOff(followers[0], for: 100 * Self.second)
        #expect(replaced(in: world, after: 2) == 0)
        world.switchOff(leader, for: Self.second / 10)
        #expect(replaced(in: world, after: 2) == 0)
        #expect(replaced(in: world, after: 12) == 1)
    }
}
