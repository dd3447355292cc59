extension Limits {
    /// One uploaded file. The public Hub takes 500 GB.
    static let uploadedFileBytesMax: UInt64 = 1 << 40
    /// Uploads are written, hashed and read back in pieces of this size.
    static let spoolPieceBytes = 1 << 20
    /// The spool leaves as much of its disk free as it holds, and this much more. A node needs that room for the commit.
    static let spoolReserveBytes: UInt64 = 64 << 20
    /// Sessions of the spool: one for each 256 files by Git LFS, and one for each commit by Xet. One token gets half of
    /// this limit, and of the next two.
    static let spoolSessionsMax = 4_096
    /// A session has one open file for each of its transfers that ran at once. hf-xet runs up to 64.
    static let spoolFilesMax = 1_024
    /// Files, xorbs and terms that the spool remembers, at up to 200 bytes each. A terabyte has 16,384 xorbs.
    static let spoolRecordsMax = 1_000_000
    /// How long the spool keeps what a token has sent for a model, once it sends nothing more.
    static let spoolIdleMax = Duration.seconds(3_600)
    /// How long it keeps one unused session while others go on.
    static let spoolAgeMax = Duration.seconds(86_400)
    /// How long it keeps a session that no commit seems to need.
    static let spoolSpareMax = Duration.seconds(60)

    /// The chunks of a xorb, and the bytes of one, as in xet-core.
    static let xorbChunksMax = 8_192
    static let xorbChunkBytesMax = 128 << 10
    /// 64 MiB of chunks, their heads, and a footer.
    static let xorbBytesMax: UInt64 = 65 << 20
    /// hf-xet aims at 64 MiB.
    static let shardBytesMax: UInt64 = 256 << 20

    /// The body of a commit. Clients send only empty files in it, so this is room for 100,000 files.
    static let commitBytesMax = 32 << 20
    /// The changes in a commit, and the memory that each takes. So many fit into the queue beside the largest body.
    static let commitChangesMax = 250_000
    static let commitChangeBytes = 384
    /// The bodies and changes of all commits that run or wait. A body counts with at least `commitBytesMin`, so about 500 fit.
    static let commitQueueBytesMax = 128 << 20
    static let commitBytesMin = 256 << 10
    /// Commits that publish at once. Each holds up to 64 MiB of chunks.
    static let commitsRunningMax = 4
    /// How often a commit begins again because another gateway has moved its branch.
    static let commitAttemptsMax = 64
    /// The longest message of a version.
    static let commitMessageBytesMax = 1_024
    /// The versions in which a commit looks for a file that it names only by its hash.
    static let versionsSearchedMax = 256

    /// A `.gitignore`, and the comparisons that it may cause in one request. Python's usual one needs 2 million.
    static let ignoreBytesMax = 256 << 10
    static let ignoreStepsMax = 50_000_000
    /// Repositories that were made and have no commit yet. The oldest is forgotten first.
    static let newRepositoriesMax = 1_024
    /// Branches without a commit in one of them. A model has no more aliases.
    static let newBranchesMax = 64
}
