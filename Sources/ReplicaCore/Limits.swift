internal import Primitives

/// Bounds of what one command, row or index may hold, with the sums that led to them.
package enum Limits {
    /// A key: 4 KiB. Escaping may double it in a row key, which RocksDB takes without trouble.
    package static let keyBytesMax = 4 << 10
    /// A value, and all of one transaction: 512 KiB, so that one revision fits one shipment and one frame (8 MiB).
    package static let valueBytesMax = 512 << 10
    /// Keys and values of one transaction's compares and puts: 512 KiB, and room for the largest key
    /// in a put and three compares.
    package static let transactionBytesMax = (512 << 10) + (16 << 10)
    /// Compares, and operations of each list, in one transaction.
    package static let transactionItemsMax = 1_024
    /// How many bytes the reads of one transaction may answer together. The read that reaches this limit ends with
    /// `more`. If a later read finds anything, the transaction is refused.
    package static let transactionReadBytesMax = 1 << 20
    /// A group of entries ends when its transactions have read this much, because their answers wait for its end.
    package static let groupReadBytesMax = 32 << 20
    /// Transactions in one entry, since a group cannot end inside an entry.
    package static let entryTransactionsMax = groupReadBytesMax / transactionReadBytesMax
    /// How many keys one read of a transaction may answer, and how many bytes each of them
    /// counts besides its name and value.
    package static let transactionReadKeysMax: UInt64 = 16_384
    package static let answeredKeyBytes = 32
    /// Bytes of keys and values in the answer of one range read: half of a request frame (8 MiB).
    package static let rangeBytesMax = 4 << 20
    /// Rows that one command may look at. This takes about a quarter of a second, and no other write is applied
    /// meanwhile. A range delete of as many keys as allowed may look at up to ten versions of each.
    package static let commandRowsMax = 1 << 20
    /// How many keys the range deletes of one command may remove. No other write is applied meanwhile.
    package static let deleteRangeKeysMax: UInt64 = 100_000
    /// How long the names of these keys may be together. In memory, each name exists a few times
    /// until the command is applied.
    package static let deleteRangeBytesMax = 8 << 20
    /// One encoded envelope: a transaction, or 16,384 chunk IDs (512 KiB), and the fields around them.
    package static let envelopeBytesMax = (512 << 10) + (64 << 10)
    /// Client sessions: an idle one takes about 200 bytes, so 13 MB in all.
    package static let sessionsMax = 65_536
    /// Sessions dropped at once when there are too many: the search for the oldest is then shared by 1,024 openings.
    package static let sessionsEvictedTogether = 1_024
    /// Sequence numbers that a session may have outstanding, and so answers that it keeps.
    package static let sessionWindow: UInt64 = 4_096
    /// A kept answer: larger ones lose what they read, and say so.
    package static let keptAnswerBytesMax = 1 << 10
    /// All kept answers of a session: its row is written whole once per group.
    package static let keptSessionBytesMax = 256 << 10
    /// All kept answers of all sessions.
    package static let keptBytesMax = 256 << 20
    /// Chunk IDs in one `uploadAdd`: 16,384 × 32 bytes is 512 KiB, and 64 GiB of chunks.
    package static let uploadAddMax = 16_384
    /// Chunks in one command about the bucket. Each costs the apply thread a few reads.
    package static let bucketBatchMax = 256
    /// Objects that the leader deletes after one look at the holds.
    static let bucketSweepMax = 4_096
    /// So long after a put has begun, an erasure expects that its object may still arrive: ten minutes.
    static let bucketPutMillisecondsMax: UInt64 = 600_000
    /// Bad objects whose versions one listing samples. Each sample can be 128 MiB.
    static let bucketSuspectsMax = 32
    /// Other clusters' holds whose age the log keeps. Further ones begin to expire when these have gone.
    static let holdsMax = 64
    /// The log knows so many of its last holds, even if the bucket does not show them: a put may be late.
    static let holdTokensRecent = 16
    /// What one hold names. Beyond that, it holds everything.
    static let holdVersionsMax = 65_536
    static let holdChunksMax = 16_384
    /// Chunks of one upload: 16 TiB in chunks of 4 MiB.
    package static let uploadChunksMax: UInt64 = 4 << 20
    /// Separate ordinal ranges of an open upload: 1,024 × 20 bytes is a 20 KiB row.
    package static let uploadRangesMax = 1_024
    /// Uploads open at once.
    package static let openUploadsMax = 1_024
    /// Parts of one token that wait for a commit, and parts of one version. They take no places of open uploads.
    package static let partsMax = 16_384
    /// The name of a part, in bytes.
    package static let partNameBytesMax = 256
    /// A model's name.
    package static let nameBytesMax = Names.modelBytesMax
    /// A model's version.
    package static let versionBytesMax = Names.wordBytesMax
    /// Versions in one `Deletion`. With their notes and the aliases, its revision fits `shipmentBytesMax`.
    package static let deletionVersionsMax = 32
    /// The bytes of a mirrored model's record.
    static let mirrorRecordBytesMax = 448 << 10
    /// The upstream's branches and tags that a record remembers.
    static let mirrorRefsMax = 2_048
    /// The files of which a record remembers wrong bytes.
    static let wrongFilesMax = 256
    /// The public commits that a record remembers although they have no import yet.
    static let awaitedImportsMax = 16
    /// How long a deleted version can be undeleted.
    package static let deletedMilliseconds: UInt64 = 24 * 3_600_000
    /// Aliases of one model, and the moves of each that rollbacks can undo. Together they are a row of at most 75 kB.
    package static let aliasesMax = 64
    package static let rollbacksMax = 16
    /// Tags of one model. They add at most 132 kB to that row, and the refs of deleted versions as much again.
    package static let tagsMax = 1_000
    /// The message and the labels of a version: less than 5 kB together, and less than 16 kB as JSON.
    package static let messageBytesMax = 1_024
    package static let labelsMax = 16
    package static let labelValueBytesMax = 128
    /// Members of a configuration, counted over every role.
    package static let membersMax = 128
    /// The rows keep the first index of this many terms. An older term cannot be compared.
    package static let termStartsMax = 1_024
    /// The highest ID that a node may have. Other languages can hold it in their largest signed integer, and UInt64 has
    /// room for the next ID.
    package static let nodeIDMax = UInt64(Int64.max)
    /// Indexes, terms and revisions stay below this number. At a million a second, they would reach it after 146,000
    /// years.
    package static let countsEnd: UInt64 = 1 << 62
    /// A dictionary needs about this many extra bytes for each key.
    package static let rememberedKeyBytes = 160
    /// `KnownKeys` may use this much memory. It is enough for about 90,000 short keys.
    package static let knownKeysBytesMax = 16 << 20
    /// `NewestValues` may use this much memory. It is enough for about 40,000 values of 256 bytes.
    package static let newestValuesBytesMax = 24 << 20
    /// `NewestValues` keeps only short values, because the control loop copies the value for each get.
    package static let newestValueBytesMax = 4 << 10
    /// A follower keeps committed entries back for at most so many nanoseconds: some hundred puts under full load.
    package static let heldTimeMax: Int64 = 20_000_000
    /// It keeps back at most so many bytes of them. They take some milliseconds to apply.
    package static let heldBytesMax = 256 << 10
    /// For so many nanoseconds after a read, it keeps nothing back: more reads are likely.
    package static let heldReadGap: Int64 = 1_000_000_000
    /// A group lists at most this many changed keys. If there are more, it says that any key may have changed.
    package static let listedChangesMax = 16_384
    /// Only this many bytes of a key decide which watches wake. So a write needs at most 129 look-ups.
    package static let watchStemBytesMax = 128
    /// Look-ups to find the watches of one group: a few milliseconds. If more are needed, all watches wake.
    package static let watchLookUpsMax = 32_768
    /// Rows that one step of a compaction sweep looks at.
    package static let sweepRowsMax = 4_096
    /// What the entry of one envelope that ships a revision may take above `envelopeBytesMax`: its own fields around an
    /// entry that the largest envelope of a client made.
    package static let shipmentFieldsMax = 8 << 10
    /// Beginnings of epochs that a site remembers: what rejoins after more changes of the
    /// primary compares from there on.
    package static let siteBranchesMax = 16
    /// The highest epoch with its own range of upload numbers: these start at epoch × 2⁴⁸, and must fit 64 bits. Epochs
    /// that begin by force lie above it; see `Applier.firstNumber`.
    package static let siteNumberedEpochMax: UInt64 = 65_535
    /// An epoch that begins by force is at least the time, in milliseconds since 1970, shifted left by so many bits.
    static let siteEpochTimeShift: UInt64 = 10
    /// The latest time that counts for this, in the year 2248. Until then every JSON reader keeps an epoch exact.
    static let siteEpochTimeMax: UInt64 = 1 << 43 - 1
    /// How far above the time a forced epoch may lie: about a second. Two sites that are promoted at the same time get
    /// different places in there.
    static let siteEpochSpread: UInt64 = 1 << 20
    /// A primary begins at most one epoch by force within this time.
    static let siteForceMilliseconds: UInt64 = 60_000
    /// No epoch lies above this number, unless a site believed a lie or had a wrong clock.
    static let siteForcedEpochMax: UInt64 = 1 << 53
    /// How far the other site's epoch may lie above that number, and above every epoch that this site knows. A jump up
    /// to here is believed, even if a lie caused it at the other site: two primaries would be worse.
    package static let siteEpochLeapMax: UInt64 = 1 << 32
    /// How far an epoch of which the other site has only heard may lie above both its own epoch and every epoch that
    /// this site knows. Without a forced promotion, two sites never get so far apart.
    package static let siteHearsayMax: UInt64 = 1 << 10
    /// An address, `HOST:PORT`.
    package static let endpointBytesMax = 512
    /// Addresses of one site.
    package static let siteEndpointsMax = 32
    /// Replaced sites that may still ask whether they were replaced.
    package static let sitesReplacedMax = 8
    /// Certificates of other sites that a node sends in each handshake.
    package static let siteCertificatesMax = 64
    /// One of them. A certificate with a P-256 key has about 450 bytes.
    package static let siteCertificateBytesMax = 1 << 10
    /// Revocations that a standby hears of before it applies them: about 4,000 tokens. They fit one command.
    package static let accessNewsBytesMax = 480 << 10
    /// Entries of one shipment; their bytes end it sooner.
    package static let shipmentEntriesMax = 4_096
    /// Bytes of entries after which a shipment ends, so that it fits an envelope with the largest last entry left out.
    package static let shipmentBytesMax = 256 << 10
    /// Bytes of entries in the answer of one poll: two frames of them would still fit one (8 MiB)
    /// with the largest entry behind.
    package static let sitePollBytesMax = 2 << 20
    /// Chain hashes in one answer: three answers find a place among a quarter of a million revisions.
    package static let siteHashesMax = 256
    /// Revisions that one command rewinds; their bytes may end it sooner.
    package static let rewindRevisionsMax: UInt64 = 256
    /// Bytes of orphans that one command writes, before the last.
    package static let rewindBytesMax = 1 << 20
    /// Keys of one leaf of a seed.
    package static let seedLeafKeysMax = 512
    /// Bytes of one leaf, the first row excepted: the rows of one, the largest value in the last, and the keys
    /// that it lacks fit a command.
    package static let seedLeafBytesMax = 24 << 10
    /// Leaves that are compared in one request, and ranges in one command: two megabytes at most.
    package static let seedLeavesMax = 64
    /// Bytes of rows in one answer, before the last leaf.
    package static let seedOffersBytesMax = 1 << 20
    /// Bytes of ranges in one command that are not the only one in it.
    package static let seedStepBytesMax = 256 << 10
    /// Rows that are looked at by one command that removes a seed: some milliseconds.
    package static let seedClearRowsMax = 8_192
    /// Places in the feed that bytes and age are measured from: each a sixteenth of a cap, and twice as many in all.
    package static let siteMarksMax = 32
    /// Revisions, and bytes of them, that are read back to be counted for a new standby, within one
    /// command: some tens of milliseconds.
    package static let admitRevisionsMax: UInt64 = 1_024
    package static let admitBytesMax: UInt64 = 16 << 20
    /// Windows of the day in a link's pace.
    package static let siteWindowsMax = 16
    /// How long members may take to report a new version as complete, in nanoseconds. They look for each of its chunks
    /// first.
    package static let heldWordTime: UInt64 = 10_000_000_000
    /// How much two clocks may differ about the time that has passed, in nanoseconds. The clocks are read one after the
    /// other, a moment apart.
    package static let clocksApartMax: UInt64 = 100_000_000
    /// Answered polls whose revisions are not durable here yet: at one a second, a standby four minutes behind.
    package static let recoverySamplesMax = 256
}
