internal import Simulation
internal import Testing

/// Two sites in one world.
struct SiteWorldTests {
    @Test("the storms of a few seeds reach all that two sites are about, and break nothing")
    func reach() {
        var sum = SiteTally()
        // `Tests/run long` runs these seeds and more, also those that are not needed here.
        for seed in UInt64(1)...30 where !unreached(sum).isEmpty {
            let sites = TwoSites(seed: seed)
            let violation = sites.run()
            #expect(violation == nil, "seed \(seed)")
            sum += sites.tally
        }
        #expect(unreached(sum) == [])
    }

    /// What the storms have not done often enough.
    private func unreached(_ sum: SiteTally) -> [String] {
        let isReached: [String: Bool] = [
            "acknowledgements": sum.acknowledgements > 100,
            "plannedTakeovers": sum.plannedTakeovers > 0,
            "forcedTakeovers": sum.forcedTakeovers > 0,
            "undone": sum.undone > 0,
            "shippedVersions": sum.shippedVersions > 0,
            "setBacks": sum.setBacks > 0,
            "recoveryPoints": sum.recoveryPoints > 100,
            "seeds": sum.seeds > 3,
            "seedsGivenUp": sum.seedsGivenUp > 0,
            "promotedSeeding": sum.promotedSeeding > 0,
        ]
        return isReached.filter { !$0.value }.keys.sorted()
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
