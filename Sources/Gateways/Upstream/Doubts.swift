internal import NIOHTTP1
internal import Synchronization

/// The files of which clients have got bytes that were wrong, or were never checked.
///
/// A client whose download is cut asks for the rest. If that is right, it takes the whole file for right.
final class Doubts: Sendable {
    /// What became of the bytes that readers have got from a fetch, up to a place in the file.
    enum Verdict {
        case right
        case wrong(end: UInt64)
        /// The next fetch of this gateway checks them, because it goes on with the same bytes.
        case unchecked(end: UInt64)
    }

    private struct Doubt {
        var end: UInt64
        var isWrong: Bool
        var until = ContinuousClock.now + Limits.doubtTime
    }

    /// By the hash of the file.
    private let doubts = Mutex<[String: Doubt]>([:])

    func note(_ verdict: Verdict, on file: HubSnapshot.File) {
        doubts.withLock { doubts in
            if doubts.count >= Limits.rememberedJobsMax { doubts.remove(at: doubts.startIndex) }
            let old = doubts[file.etag].flatMap { .now < $0.until ? $0 : nil }
            switch verdict {
            case .right: doubts[file.etag] = old?.isWrong == true ? old : nil
            case .wrong(let end): doubts[file.etag] = Doubt(end: max(end, old?.end ?? 0), isWrong: true)
            case .unchecked(let end):
                doubts[file.etag] = Doubt(end: max(end, old?.end ?? 0), isWrong: old?.isWrong == true)
            }
        }
    }

    /// Throws for a client that resumes such a download.
    func check(_ file: HubSnapshot.File, of snapshot: HubSnapshot, range: String?) async throws {
        guard let range, range.hasSuffix("-"), let start = UInt64(range.dropFirst("bytes=".count).dropLast()),
            start > 0,
            let doubt = doubts.withLock({ $0[file.etag] }), start <= doubt.end, .now < doubt.until
        else { return }
        // Somebody else may have fetched the file since. Then nobody checks these bytes.
        if !doubt.isWrong, try await (snapshot.openKept ?? snapshot.open)(file, 0..<1) == nil { return }
        throw Refusal(
            .preconditionFailed,
            "An earlier download of '\(file.path)' may have got wrong bytes from the upstream, so it cannot be resumed. "
                + "Download the file again from its start, with --force-download or force_download=True.")
    }
}
