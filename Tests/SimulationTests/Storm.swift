internal import Simulation
internal import Synchronization

/// What a seed came to. A seed always gives the same world, so the tests that look at one seed share one run.
struct Storm: Sendable {
    let violation: String?
    let events: Int
    let traceHash: UInt64
    let end: Instant
    let kindsSeen: Int
    /// Only two sites count anything here.
    let tally: SiteTally?

    /// Runs a world to its end.
    init(_ world: World) {
        violation = world.run()
        (events, traceHash, end) = (world.events, world.traceHash, world.now)
        kindsSeen = world.kindsSeen.nonzeroBitCount
        tally = nil
    }

    /// Runs two sites to their end.
    init(_ sites: TwoSites) {
        violation = sites.run()
        (events, traceHash, end) = (sites.events, sites.traceHash, sites.now)
        kindsSeen = sites.kindsSeen.nonzeroBitCount
        tally = sites.tally
    }

    /// The shared run of one site.
    static func ofWorld(_ seed: UInt64) -> Storm { shared("world \(seed)") { Storm(World(seed: seed)) } }

    /// The shared run of two sites.
    static func ofSites(_ seed: UInt64) -> Storm { shared("sites \(seed)") { Storm(TwoSites(seed: seed)) } }

    /// The shared run of one site with a bucket.
    static func ofBucket(_ seed: UInt64) -> Storm {
        shared("bucket \(seed)") { Storm(World(seed: seed, hasBucket: true)) }
    }

    /// Each run has its own lock, so that a test waits only for the seed that it needs.
    private final class Run: Sendable {
        let storm = Mutex<Storm?>(nil)
    }

    private static let runs = Mutex<[String: Run]>([:])

    private static func shared(_ name: String, _ make: () -> Storm) -> Storm {
        let run = runs.withLock { runs in
            let run = runs[name] ?? Run()
            runs[name] = run
            return run
        }
        return run.storm.withLock { known in
            let storm = known ?? make()
            known = storm
            return storm
        }
    }
}
