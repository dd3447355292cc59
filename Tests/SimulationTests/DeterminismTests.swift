internal import Simulation
internal import Testing

/// A failing seed is worth nothing unless it fails again.
struct DeterminismTests {
    @Test("the same seed gives the same world, event by event", arguments: [3, 7, 9] as [UInt64])
    func sameSeed(_ seed: UInt64) {
        let first = Storm.ofWorld(seed)
        let second = Storm(World(seed: seed))
        #expect(first.violation == nil)
        #expect(second.violation == nil)
        #expect(first.events == second.events)
        #expect(first.traceHash == second.traceHash)
    }

    @Test("the same seed gives the same two sites, event by event", arguments: [3, 8] as [UInt64])
    func sameSites(_ seed: UInt64) {
        let first = Storm.ofSites(seed)
        let second = Storm(TwoSites(seed: seed))
        #expect(first.violation == nil)
        #expect(second.violation == nil)
        #expect(first.events == second.events)
        #expect(first.traceHash == second.traceHash)
    }

    @Test("another seed gives another world")
    func otherSeed() {
        #expect(Storm.ofWorld(3).traceHash != Storm.ofWorld(9).traceHash)
    }

    @Test("a seed is a minute, ten thousand events and three kinds of fault at least", arguments: [3, 5] as [UInt64])
    func size(_ seed: UInt64) {
        let world = Storm.ofWorld(seed)
        #expect(world.violation == nil)
        #expect(world.end >= 60_000_000)
        #expect(world.events >= World.eventsMin)
        #expect(world.kindsSeen >= World.kindsMin)
    }
}
