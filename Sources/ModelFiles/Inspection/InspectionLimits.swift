package import NIOCore

/// Bounds of what a node spends on looking at a version.
package enum InspectionLimits {
    /// Inspections at once, and those of one sender. Each has a thread, and holds about 12 MiB for a usual model.
    package static let runningMax = 4
    package static let runningOfSenderMax = 2
    /// Inspections that run, or whose result nobody has fetched yet.
    package static let jobsMax = 64
    /// How long one request waits for an inspection, before it tells the client to ask again.
    package static let wait = TimeAmount.seconds(10)
    /// An inspection ends if nobody has asked for it for this long.
    package static let idle = TimeAmount.seconds(60)
    /// Bytes that may be examined, beyond the size of the different chunks that were read: about 10 s of work.
    static let workBytes = 1 << 30
    /// Bytes of repeated chunks that the check of a signature may always hash.
    static let repeatedBytes = 8 << 30
    /// Each different chunk adds this many times its size to `repeatedBytes`.
    static let repeatsOfChunk = 8
    /// Bytes that may be examined for one file. The largest tokenizers have 40 MB.
    static let fileWorkBytes = 256 << 20
    /// The work that the shortest read counts as.
    static let readBytesMin = 256
    /// The beginning of a file in which formats and source code are looked for.
    static let headBytes = 64 << 10
    /// The most that is held whole: a header of 130,000 tensors, a signature of 50,000 files, an unpacked file.
    static let wholeBytesMax = 16 << 20
    /// Files of one version whose headers a reader fetches, because the manifest lacks their tensors.
    static let headersMax = 1_000
    /// The longest index of shards that is read. One of 200,000 tensors has about 20 MB.
    static let indexBytesMax = 64 << 20
    /// Findings against one version, and the files that one finding names.
    static let findingsMax = 100
    /// What each file adds to the work that may go into the verdict on a version, and what an index costs besides its bytes.
    static let workOfFileBytes = 2 << 10
    static let workOfIndexBytes = 1 << 20
    /// Files of a folder among which weights are looked for.
    static let neighboursMax = 1_000
    /// Archives inside each other.
    static let archiveDepthMax = 2
    /// Nesting of a JSON file.
    static let jsonDepthMax = 10_000
    /// Certificates in one signature.
    static let certificatesMax = 8
}
