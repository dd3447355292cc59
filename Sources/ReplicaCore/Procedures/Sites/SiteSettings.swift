/// How long the procedures of a pair of sites wait, and how much they take at once. The simulator makes it small.
package struct SiteSettings: Sendable {
    // Pauses between two polls.

    /// Of a standby, and while a switchover is under way.
    package var standbyPause = Duration.milliseconds(50)
    /// Where writes come in. Each poll then brings those of this time: one at once would cost the primary a read round
    /// for every few of them.
    package var shippedPause = Duration.milliseconds(20)
    /// Of everybody else.
    package var otherPause = Duration.milliseconds(500)

    /// How often to check whether this site still has the same role.
    package var changePause = Duration.milliseconds(20)
    /// How long a standby may fail to take the next revisions before anybody hears of it. A node that restarts, or a
    /// leader that changes, takes less.
    package var obstaclePatience = Duration.seconds(3)
    /// How long a primary stays frozen without a grant.
    package var freezePatience = Duration.seconds(10)
    /// Time alone ends what is kept for a standby at most this much late.
    package var tickPause = Duration.seconds(60)
    /// How long a client's word of an epoch waits for that of the other site, which this site's leader asks twice a
    /// second.
    package var hearingPatience = Duration.seconds(2)
    /// How long a leader goes on with a seed before it polls again.
    package var seedTime = Duration.seconds(1)
    /// Between two looks at what is being pushed at the primary; and after a disk was found full, since it is not
    /// filled with what may never be published.
    package var earlyPause = Duration.milliseconds(500)
    package var earlyFullPause = Duration.seconds(60)

    /// Bytes of the primary's feed in one answer.
    package var pollBytesMax = UInt64(Limits.sitePollBytesMax)
    /// Bytes of revisions in one command.
    package var shipmentBytesMax = Limits.shipmentBytesMax
    /// Chunk IDs in one answer.
    package var chunksMax = Limits.uploadAddMax / 4
    /// Chunks that are looked for at once.
    package var gatherWindow = 1_024
    /// The same before their version is published: a chunk that the primary does not have yet is one of them.
    package var earlyWindow = 128
    /// Orphans in one answer.
    package var orphansMax = 64

    // Seeds: see `Limits`.

    package var seedLeavesMax = Limits.seedLeavesMax
    package var seedLeafKeysMax = Limits.seedLeafKeysMax
    package var seedLeafBytesMax = Limits.seedLeafBytesMax
    package var seedOffersBytesMax = Limits.seedOffersBytesMax
    package var seedStepBytesMax = Limits.seedStepBytesMax
    package var seedClearRowsMax = Limits.seedClearRowsMax

    package init() {}
}
