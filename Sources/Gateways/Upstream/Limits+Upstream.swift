extension Limits {
    /// The upstream may be silent for so long. It is less than `answerTime`, so that the client learns the reason.
    static let upstreamSilence = Duration.seconds(7)
    /// The same for an import, and for a download that has begun. A mirror may first have to fetch the file itself.
    static let longSilence = Duration.seconds(60)
    /// These wait so long if the upstream asks for it. The Hub counts requests in windows of five minutes.
    static let namedWait = Duration.seconds(600)
    /// The upstream is left alone for an hour at most, whatever it asks for.
    static let namedWaitSecondsMax = 3_600
    /// One request asks for so many bytes of a file, and so many such ranges are under way or wait in memory.
    static let rangeBytes: UInt64 = 8 << 20
    static let rangesMax = 4
    /// An import keeps what has arrived of a file that is larger than this.
    static let partFileBytesMin: UInt64 = 1 << 20
    /// What has arrived stays for a day. If the disk is full, it goes after ten minutes.
    static let (partFileSecondsMax, partFileIdleSeconds) = (86_400, 600)
    /// Fewer bytes than this do not end a silence, so single bytes cannot hold a fetch for ever.
    static let upstreamProgressBytesMin = 1 << 10
    /// So many bytes are read from a spool at a time.
    static let upstreamPieceBytes = 1 << 20
    static let redirectsMax = 8
    /// How often the download of one range goes on after it broke off.
    static let resumesMax = 100

    /// The Hub recommends at most 100,000 files for a repository, and lists 1,000 on a page.
    static let listedFilesMax = 100_000
    static let listingPagesMax = 1_000
    /// All pages together. An entry of the Hub has about 300 bytes.
    static let listingBytesMax = 64 << 20
    /// The keys and values in one page of a listing. The Hub has 18 for a file.
    static let listingValuesMax = listedFilesMax * 30
    /// 16 TiB. The sizes of a listing can so be added without an overflow.
    static let listedFileBytesMax: UInt64 = 1 << 44
    /// The longest value of a label, and the longest name of a branch or a tag.
    static let labelBytesMax = 128

    /// If the cluster knows what a branch named before, the upstream gets this time to say what it names now.
    static let branchTime = Duration.seconds(3)
    /// After the upstream has failed, a gateway serves what is kept for so long before it asks again.
    static let outageTime = Duration.seconds(30)
    /// With nothing kept, a request waits so long for the upstream. It is less than `answerTime`.
    static let lookTime = Duration.seconds(8)
    /// A gateway tells the cluster once in this time that it has read an entry of the cache.
    static let useTime = Duration.seconds(3_600)
    /// So many answers of the upstream are remembered, and so many files whose readers got wrong bytes.
    static let rememberedJobsMax = 10_000
    /// For so long, nobody may resume a download that has got wrong bytes.
    static let doubtTime = Duration.seconds(86_400)
    /// The Hub keeps larger files in Git LFS.
    static let gitFileBytesMax: UInt64 = 10 << 20
    /// A client whose last answer seemed whole is expected back for so long.
    static let downloadPauseTime = Duration.seconds(600)
    /// No client resumes an answer of this size, which is that of one TLS record.
    static let atOnceBytesMax: UInt64 = 16 << 10
    /// Downloads are remembered for so many different files at one branch and path.
    static let openFilesAtAddressMax = 8
    /// So many of the ranges that were cut are remembered for one file.
    static let doubtedRangesMax = 256
    /// So many branches are looked up at a time, and so many files are fetched or wait for it.
    static let upstreamJobsMax = 256
    /// So many files are fetched at a time: half of the uploads that a token may have open.
    static let fetchesMax = 64
    /// A large file waits while so many are fetched, because its push and its ranges take up to 96 MiB. A Hub client asks for 8.
    static let largeFetchesMax = 16
    static let smallFetchBytesMax: UInt64 = 4 << 20
    /// An import fetches so many files at a time.
    static let importFetchesMax = 4
    /// A reader gets the last bytes of its range only when the file is kept.
    static let heldBytes: UInt64 = 4 << 10
    /// Meanwhile it gets one of them after each such time, but never the last. Clients give up after 10 s of silence.
    static let heldByteTime = Duration.seconds(3)
    /// A reader that waits looks so often at what it can send.
    static let readerTick = Duration.seconds(1)
    /// A reader that has had no byte for so long gets its first ones by a request of its own. One fetch makes so many.
    static let leadTime = Duration.seconds(5)
    static let leadsMax = 64
    /// The readers of a fetched file wait so long for the refs that may serve its commit from then on.
    static let advanceTime = Duration.seconds(3)
}
