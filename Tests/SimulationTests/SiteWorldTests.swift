internal import Simulation
internal import Testing

/// Two sites in one world.
struct SiteWorldTests {
    @Test("the storms of a few seeds reach all that two sites are about, and break nothing")
    func reach() {
        var sum = SiteTally()
        for seed in UInt64(1)...30 {
            let sites = TwoSites(seed: seed)
            let violation = sites.run()
            #expect(violation == nil, "seed \(seed)")
            sum += sites.tally
        }
        #expect(sum.acknowledgements > 100)
        #expect(sum.plannedTakeovers > 0)
        #expect(sum.forcedTakeovers > 0)
        #expect(sum.undone > 0)
        #expect(sum.shippedVersions > 0)
        #expect(sum.setBacks > 0)
        #expect(sum.recoveryPoints > 100)
        #expect(sum.seeds > 3)
        #expect(sum.seedsGivenUp > 0)
        #expect(sum.promotedSeeding > 0)
    }

    @Test(
        "two sites have their storm, some thousand events and three kinds of fault at least",
        arguments: [1, 7] as [UInt64])
    func size(_ seed: UInt64) {
        let sites = TwoSites(seed: seed)
        #expect(sites.run() == nil)
        #expect(sites.now >= 35_000_000)
        #expect(sites.events >= 4_000)
        #expect(sites.climate.kinds.count >= 3)
        #expect(sites.kindsSeen.nonzeroBitCount >= 2)
    }
}
