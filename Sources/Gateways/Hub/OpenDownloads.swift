internal import Holdfast
internal import NIOCore
internal import NIOHTTP1
internal import Synchronization

/// Remembers recent downloads at branches, so that no client resumes one with the bytes of another file.
///
/// A failed fetch or an outage takes a fetched branch back, just when its clients ask for the rest.
final class OpenDownloads: Sendable {
    /// What clients have got of one file at one address.
    private struct Reads {
        /// The answers that run or were cut.
        var unfinished = 0
        /// They have given no byte from here on.
        var end: UInt64 = 0
        var last = ContinuousClock.now
        /// Whether a client may lack the end of a finished answer, which was still in a buffer when its link broke.
        var hasLongAnswer = false
        var hasRanges = false
        /// As `HubSnapshot.isFallback`, for the last answer.
        var isFallback = false

        var isRecent: Bool { .now < last + Limits.downloadPauseTime }
        var counts: Bool { isRecent || unfinished > 0 && .now < last + Limits.doubtTime }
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
        let others: [String: Reads] = reads.withLock { $0[address] ?? [:] }
        for (etag, other) in others where etag != file.etag && other.counts {
            let isCut = other.unfinished > 0
            let isResume = (isCut || other.hasLongAnswer) && start <= other.end && header.hasSuffix("-")
            // Any range may go on with an earlier one. That is refused only where the Hub itself would not mix files.
            let isOwnDoing = (other.isFallback || snapshot.isFallback) && other.isRecent && (isCut || other.hasRanges)
            guard isResume || isOwnDoing else { continue }
            throw Refusal(
                .preconditionFailed,
                "'\(file.path)' has changed on this branch, so a download cannot be resumed. Download the file again from "
                    + "its start. To avoid this, ask for the commit \(snapshot.commit) instead of the branch.")
        }
    }

    /// Passes an answer on, and notes how far it gets.
    func noting(
        _ source: ByteSource, _ range: Range<UInt64>, at address: String, for file: HubSnapshot.File,
        of snapshot: HubSnapshot
    ) -> ByteSource {
        let (isRange, isFallback) = (range != 0..<file.bytes, snapshot.isFallback)
        let isLong = range.upperBound - range.lowerBound > Limits.atOnceBytesMax
        var position = range.lowerBound
        return ByteSource(next: { [self] in
            guard let piece = try await source.next() else { return nil }
            let begins = position == range.lowerBound
            position += UInt64(piece.readableBytes)
            let ends = position == range.upperBound
            guard piece.readableBytes > 0, isRange || isLong || !(begins && ends) else { return piece }
            update(file.etag, at: address) { [position] reads in
                reads.unfinished += (begins ? 1 : 0) - (ends ? 1 : 0)
                (reads.end, reads.last, reads.isFallback) = (max(reads.end, position), .now, isFallback)
                if isLong { reads.hasLongAnswer = true }
                if isRange { reads.hasRanges = true }
            }
            return piece
        })
    }

    private func update(_ etag: String, at address: String, _ change: (inout Reads) -> Void) {
        reads.withLock { all in
            var files = (all.removeValue(forKey: address) ?? [:]).filter { $1.counts }
            var reads = files.removeValue(forKey: etag) ?? Reads()
            change(&reads)
            if files.count >= Limits.openFilesAtAddressMax, let oldest = files.min(by: { $0.1.last < $1.1.last }) {
                files[oldest.key] = nil
            }
            files[etag] = reads
            if all.count >= Limits.rememberedJobsMax { all.remove(at: all.startIndex) }
            all[address] = files
        }
    }
}
