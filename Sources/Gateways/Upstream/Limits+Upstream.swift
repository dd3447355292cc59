extension Limits {
    /// The upstream may be silent for so long. It is less than `answerTime`, so that the client learns the reason.
    static let upstreamSilence = Duration.seconds(7)
    /// The same for an import, for which no client waits. A mirror may first have to fetch the file itself.
    static let importSilence = Duration.seconds(30)
    /// Fewer bytes than this do not end a silence, so single bytes cannot hold a fetch for ever.
    static let upstreamProgressBytesMin = 1 << 10
    /// So many bytes are read from a spool at a time.
    static let upstreamPieceBytes = 1 << 20
    static let redirectsMax = 8
    /// How often the download of one file goes on after it broke off.
    static let resumesMax = 100

    /// The Hub recommends at most 100,000 files for a repository, and lists 1,000 on a page.
    static let listedFilesMax = 100_000
    static let listingPagesMax = 1_000
    /// All pages together. An entry of the Hub has about 300 bytes.
    static let listingBytesMax = 64 << 20
    /// 16 TiB. The sizes of a listing can so be added without an overflow.
    static let listedFileBytesMax: UInt64 = 1 << 44
    /// The longest name of a branch or a tag. It is kept in a label.
    static let upstreamRevisionBytesMax = 128

    /// If the cluster knows what a branch named before, the upstream gets this time to say what it names now.
    static let branchTime = Duration.seconds(3)
    /// So many branches are looked up at a time, and so many files are fetched or wait for it.
    static let upstreamJobsMax = 256
    /// So many files are fetched at a time: half of the uploads that a token may have open.
    static let fetchesMax = 64
    /// A large file waits while so many are fetched, because its push takes up to 64 MiB. A Hub client asks for 8.
    static let largeFetchesMax = 16
    static let smallFetchBytesMax: UInt64 = 4 << 20
    /// An import fetches so many files at a time.
    static let importFetchesMax = 4
    /// A reader gets the last bytes of its range only when the file is kept.
    static let heldBytes: UInt64 = 4 << 10
    /// Meanwhile it gets one of them after each such time, but never the last. Clients give up after 10 s of silence.
    static let heldByteTime = Duration.seconds(3)
    /// The readers of a commit's last file wait so long for its whole version.
    static let wholeVersionTime = Duration.seconds(3)
    /// After the cluster has refused a whole version, a gateway waits so long before it offers that again.
    static let wholeVersionPause = Duration.seconds(60)
}
