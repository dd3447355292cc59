internal import Simulation
internal import Testing

/// Two sites in one world.
struct SiteWorldTests {
    @Test("the storms of a few seeds reach all that two sites are about, and break nothing")
    func reach() throws {
        var sum = SiteTally()
        // `Tests/run long` runs these seeds and more, also those that are not needed here.
        // First come the seeds that other tests run anyway.
        let shared: [UInt64] = [1, 2, 3, 7, 8, 9, 12]
        for seed in shared + (1...30).filter({ !shared.contains($0) }) where !unreached(sum).isEmpty {
            let sites = Storm.ofSites(seed)
            #expect(sites.violation == nil, "seed \(seed)")
            sum += try #require(sites.tally)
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
        let sites = Storm.ofSites(seed)
        #expect(sites.violation == nil)
        #expect(sites.end >= 35_000_000)
        #expect(sites.events >= 4_000)
        #expect(TwoSites(seed: seed).climate.kinds.count >= 3)
        #expect(sites.kindsSeen >= 2)
    }
}
