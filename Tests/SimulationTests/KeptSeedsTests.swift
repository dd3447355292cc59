internal import Testing

/// Seeds that die where a safety check is missing. Each shows what `Tests/mutations` finds when it takes that check out.
///
/// For these mutations, a scripted test fails, but no seed is known:
/// - One cluster: `commit-told-before-it-is-durable`, `damaged-log-asked-in-circles`, `rejections-of-any-stream` and
///   `unconfirmed-writes-count-on`. No seed can show `sole-voter-reads-early`, because the engine has a second check.
/// - A bucket: `bucket-batch-applied-twice`, `bucket-inherited-objects-count` and `bucket-keeps-an-abandoned-put`.
/// - Two sites: `compacted-taken-for-different`, `write-of-a-standby-answered-unlooked`, `forced-again-holds-nothing`,
///   `one-revision-not-seeded`, `served-version-not-pinned-under-a-seed`, `own-promotion-not-believed`,
///   `recovery-point-of-a-later-answer` and `seed-of-another-history`.
///
/// The position, the revisions and the hash of a shipment each stop the same faults. So `ShipmentTests` asks each for its
/// own refusal.
struct KeptSeedsTests {
    @Test(
        "a seed that dies without a safety check lives with it",
        arguments: [
            (1, "told-before-it-is-durable, votes-asked-for-early, log-goes-on-behind-a-snapshot"),
            (1, "written-taken-for-durable, half-an-install-promised, change-done-too-early"),
            (2, "read-before-it-is-applied, commands-outlive-their-leader"),
            (12, "written-during-an-install, votes-before-its-repair, repaired-by-half-a-snapshot"),
            (14, "newcomer-offered-an-old-snapshot"),
            (18, "lost-read-round-waited-for"),
            (19, "compacted-before-the-flush"),
            (53, "recovery-counts-on"),
            (60, "left-behind-its-snapshot"),
            (74, "installed-before-the-vote-is-durable"),
            (112, "lost-snapshot-waited-for"),
        ] as [(UInt64, String)])
    func keptSeed(_ seed: UInt64, _ mutations: String) {
        let violation = Storm.ofWorld(seed).violation
        #expect(violation == nil, "seed \(seed), see \(mutations)")
    }

    @Test(
        "a cluster with a bucket that dies without a rule for deleting lives with it",
        arguments: [
            (1, "bucket-deletes-what-has-a-row, bucket-forgets-what-is-named, bucket-owned-by-a-copy"),
            (1, "bucket-name-used-twice"),
            (81, "bucket-ignores-holds"),
        ] as [(UInt64, String)])
    func keptBucket(_ seed: UInt64, _ mutations: String) {
        let violation = Storm.ofBucket(seed).violation
        #expect(violation == nil, "seed \(seed), see \(mutations)")
    }

    @Test(
        "two sites that die without a safety check live with it",
        arguments: [
            (1, "feed-before-admission-not-counted"),
            (2, "applied-before-commit, recovery-point-before-a-quorum"),
            (8, "followed-with-more, seed-left-behind"),
            (9, "granted-and-used-anywhere"),
            (12, "answered-after-a-higher-epoch"),
        ] as [(UInt64, String)])
    func keptSites(_ seed: UInt64, _ mutations: String) {
        let violation = Storm.ofSites(seed).violation
        #expect(violation == nil, "seed \(seed), see \(mutations)")
    }
}
