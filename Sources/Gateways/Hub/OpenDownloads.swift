internal import Primitives
internal import Holdfast
internal import NIOCore
internal import NIOHTTP1
internal import Synchronization

/// The downloads at a branch that their clients may go on with. The rest must not come from another file.
///
/// A failed fetch or an outage takes a fetched branch back, just when its clients ask for the rest.
final class OpenDownloads: Sendable {
    /// What clients have got of one file at one address.
    private struct Reads {
        /// The answers that run or were cut.
        var unfinished = 0
        /// They have given no byte from here on.
        var end: UInt64 = 0
        var until = ContinuousClock.now
        /// For a commit that is not whole here and was read in ranges: its time, and how long such a reader may pause.
        var ranged: (milliseconds: UInt64, until: ContinuousClock.Instant)?
    }

    /// By the address, and then by the hash of the file.
    private let reads = Mutex<[String: [String: Reads]]>([:])

    /// Throws for a client that may have the start of another file from this address.
    func check(_ headers: HTTPHeaders, at address: String, for file: HubSnapshot.File, of snapshot: HubSnapshot) throws
    {
        // A range behind the end counts too: `wget -c` takes 416 for a complete file.
        guard let header = headers.first(name: "Range"), !header.contains("=-"),
            !headers.contains(name: "If-Range"), !headers.contains(name: "If-Match"),
            let start = (try? WebResponse.range(header, of: .max))?.lowerBound, start > 0
        else { return }
        let date: UTCTime? = snapshot.version?.fetched.flatMap { UTCTime(rfc3339: $0.date) }
        let made: UInt64 = date.map { UInt64(clamping: $0.milliseconds) } ?? snapshot.milliseconds
        let others: [String: Reads] = reads.withLock { $0[address] ?? [:] }
        for (etag, other) in others where etag != file.etag && .now < other.until {
            let isResume = other.unfinished > 0 && start <= other.end && header.hasSuffix("-")
            let hasGoneBack = other.ranged.map { made < $0.milliseconds && .now < $0.until } == true
            guard isResume || hasGoneBack else { continue }
            throw Refusal(
                .preconditionFailed,
                "The branch has another '\(file.path)' than when a download of it began. Download the file again from "
                    + "its start, or name the commit \(snapshot.commit) instead of the branch.")
        }
    }

    /// Passes an answer on, and notes how far it gets.
    func noting(
        _ source: ByteSource, _ range: Range<UInt64>, at address: String, for file: HubSnapshot.File,
        of snapshot: HubSnapshot
    ) -> ByteSource {
        let mayGoBack = snapshot.version == nil && range != 0..<file.bytes
        var position = range.lowerBound
        return ByteSource(next: { [self] in
            guard let piece = try await source.next() else { return nil }
            let begins = position == range.lowerBound
            position += UInt64(piece.readableBytes)
            let ends = position == range.upperBound
            guard piece.readableBytes > 0, mayGoBack || !(begins && ends) else { return piece }
            update(file.etag, at: address) { [position] reads in
                reads.unfinished += (begins ? 1 : 0) - (ends ? 1 : 0)
                (reads.end, reads.until) = (max(reads.end, position), .now + Limits.doubtTime)
                if mayGoBack { reads.ranged = (snapshot.milliseconds, .now + Limits.rangePauseTime) }
            }
            return piece
        })
    }

    private func update(_ etag: String, at address: String, _ change: (inout Reads) -> Void) {
        reads.withLock { all in
            var files = (all.removeValue(forKey: address) ?? [:]).filter { .now < $1.until }
            var reads = files.removeValue(forKey: etag) ?? Reads()
            change(&reads)
            if files.count >= Limits.openFilesAtAddressMax, let oldest = files.min(by: { $0.1.until < $1.1.until }) {
                files[oldest.key] = nil
            }
            if reads.unfinished > 0 || reads.ranged != nil { files[etag] = reads }
            guard !files.isEmpty else { return }
            if all.count >= Limits.rememberedJobsMax { all.remove(at: all.startIndex) }
            all[address] = files
        }
    }
}
