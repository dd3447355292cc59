internal import Primitives
internal import Holdfast
internal import NIOCore
internal import NIOHTTP1
internal import Synchronization

extension Limits {
    /// Downloads share what the cluster has said of its history for so long.
    static let historyTime = Duration.seconds(1)
}

/// Remembers recent downloads, so that no client goes on with the bytes of another file.
///
/// A range request may continue an earlier download. If the file has changed since then, the request is refused.
/// The exception is a change by an ordinary write: the Hub and S3 allow that too, and new readers must get the new file.
final class OpenDownloads: Sendable {
    /// The file that a request gets at a name.
    struct Answer: Sendable {
        /// A hash, because a path may be long.
        fileprivate let address: String
        fileprivate let file: HubSnapshot.File
        fileprivate let commit: String
        fileprivate let sight: Sight?
        /// A branch of the upstream also changes when a fetch fails, or when the gateway asks again.
        fileprivate let followsUpstream: Bool
        fileprivate let mayBeFromStandby: Bool

        /// A small fetched file has git's ID until its commit is whole, and then its SHA-256. The two cannot be compared.
        ///
        /// - Parameter isProbe: the client asks for the first byte, only to learn the size.
        fileprivate func hasFile(of other: Answer, isProbe: Bool) -> Bool {
            let isIncomparable = (file.sha256 == nil) != (other.file.sha256 == nil)
            return file.etag == other.file.etag || isIncomparable && commit == other.commit
                || isProbe && isIncomparable && file.bytes == other.file.bytes
        }
    }

    /// What clients have got of one file at one address.
    private struct Reads {
        /// The one that began last.
        var answer: Answer
        /// Whether an ordinary write is known to have replaced that answer.
        var isReplaced = false
        /// The answers that run or were cut.
        var unfinished = 0
        /// They have given no byte from here on.
        var end: UInt64 = 0
        var last = ContinuousClock.now
        /// When an answer of each site last gave bytes.
        var lastOfPrimary, lastOfStandby: ContinuousClock.Instant?
        /// Whether a client may lack the end of a finished answer, which was still in a buffer when its link broke.
        var hasLongAnswer = false

        var isRecent: Bool { .now < last + Limits.downloadPauseTime }
        var counts: Bool { isRecent || unfinished > 0 && .now < last + Limits.doubtTime }

        func includes(_ time: ContinuousClock.Instant?) -> Bool {
            time.map { last < $0 + Limits.downloadPauseTime } == true
        }
    }

    private let refusesResumes: Bool
    /// By the address, and then by the hash of the file.
    private let reads = Mutex<[String: [String: Reads]]>([:])
    private let lastHome = Mutex<(home: ModelHome, until: ContinuousClock.Instant)?>(nil)

    /// - Parameter refusesResumes: also after an ordinary write. S3 clients ask for their last part as if they resumed.
    init(refusesResumes: Bool) { self.refusesResumes = refusesResumes }

    /// Throws for a client that may have a part of another file from this name and revision.
    ///
    /// - Parameter advice: how a client avoids that refusal.
    func admit(
        _ headers: HTTPHeaders, to file: HubSnapshot.File, of snapshot: HubSnapshot, at name: String,
        _ revision: String, advice: String, in catalog: Catalog, as caller: Store
    ) async throws -> Answer {
        let word = HubRevision.word(of: revision)
        var sight: Sight?
        if let version = snapshot.version {
            sight = Sight(of: version, as: word, when: try await recentHome(of: version.name, in: catalog, as: caller))
        }
        let answer = Answer(
            address: ByteBuffer(string: "\(name) \(revision) \(file.path)").sha256, file: file, commit: snapshot.commit,
            sight: sight,
            followsUpstream: snapshot.version.map { $0.isFetched && !$0.aliases.contains(word) } ?? true,
            mayBeFromStandby: snapshot.mayBeFromStandby)
        // A range behind the end counts too: `wget -c` takes 416 for a complete file.
        guard let header = headers.first(name: "Range"), let range = try? WebResponse.range(header, of: .max) else {
            return answer
        }
        guard range.lowerBound > 0 || range.upperBound < longestFile(at: answer) else {
            // A client that reads in parts may go on to ask for the next one.
            if !header.hasSuffix("-") { update(answer, begins: true) { _ in } }
            return answer
        }
        let namesFile = headers.contains(name: "If-Range") || headers.first(name: "If-Match") ?? "*" != "*"
        func check() async throws {
            guard !namesFile,
                try await mayMix(answer, range, isOpenEnded: header.hasSuffix("-"), in: catalog, as: caller)
            else { return }
            throw Refusal(
                .preconditionFailed,
                "'\(file.path)' has changed under this name, so a download cannot be resumed. Download the file again "
                    + "from its start. To avoid this, \(advice).")
        }
        // A range counts before its first byte, which may be slow. A refused one does not count.
        // The second check finds a range of another file that was recorded during the first check.
        try await check()
        update(answer, begins: true) { _ in }
        try await check()
        return answer
    }

    /// A range that has the whole new file may be meant as the first part of a longer old one.
    private func longestFile(at answer: Answer) -> UInt64 {
        let earlier = reads.withLock { $0[answer.address]?.values.map(\.answer.file.bytes).max() }
        return max(earlier ?? 0, answer.file.bytes)
    }

    /// All models have one history, so the answer for any of them serves.
    private func recentHome(of name: String, in catalog: Catalog, as caller: Store) async throws -> ModelHome? {
        if let (home, until) = lastHome.withLock({ $0 }), .now < until { return home }
        let until = ContinuousClock.now + Limits.historyTime
        guard let home = try await catalog.home(of: name, as: caller) else { return nil }
        lastHome.withLock { $0 = (home, until) }
        return home
    }

    private func mayMix(
        _ answer: Answer, _ range: Range<UInt64>, isOpenEnded: Bool, in catalog: Catalog, as caller: Store
    ) async throws -> Bool {
        let others: [String: Reads] = reads.withLock { $0[answer.address] ?? [:] }
        for (etag, other) in others where other.counts && !answer.hasFile(of: other.answer, isProbe: range == 0..<1) {
            let mayBeRest = (other.unfinished > 0 || other.hasLongAnswer) && (1...max(1, other.end)) ~= range.lowerBound
            if refusesResumes, mayBeRest, isOpenEnded { return true }
            guard other.isRecent || mayBeRest && isOpenEnded, !other.isReplaced else { continue }
            guard try await isWrite(from: other, to: answer, in: catalog, as: caller) else { return true }
            reads.withLock { $0[answer.address]?[etag]?.isReplaced = true }
        }
        return false
    }

    /// Whether only an ordinary write can have led from the old file to the new one.
    private func isWrite(from old: Reads, to new: Answer, in catalog: Catalog, as caller: Store) async throws -> Bool {
        guard let sight = old.answer.sight, !old.answer.followsUpstream, !new.followsUpstream else { return false }
        if old.includes(old.lastOfStandby) || new.mayBeFromStandby {
            // One site must have given both answers. The primary may have failed again just after the new one.
            guard !old.includes(old.lastOfPrimary), new.mayBeFromStandby,
                try await !catalog.reachesPrimary(for: sight.reference.name, as: caller),
                try await new.sight?.mayBeLost(in: catalog, as: caller) != true
            else { return false }
        }
        return try await !sight.mayBeLost(in: catalog, as: caller)
    }

    /// Passes an answer on, and notes how far it gets.
    func noting(_ source: ByteSource, _ range: Range<UInt64>, of answer: Answer) -> ByteSource {
        let isRange = range != 0..<answer.file.bytes
        let isLong = range.upperBound - range.lowerBound > Limits.atOnceBytesMax
        var position = range.lowerBound
        return ByteSource(next: { [self] in
            guard let piece = try await source.next() else { return nil }
            let begins = position == range.lowerBound
            position += UInt64(piece.readableBytes)
            let ends = position == range.upperBound
            guard piece.readableBytes > 0, isRange || isLong || !(begins && ends) else { return piece }
            update(answer, begins: begins) { [position] reads in
                reads.unfinished += (begins ? 1 : 0) - (ends ? 1 : 0)
                reads.end = max(reads.end, position)
                if isLong { reads.hasLongAnswer = true }
            }
            return piece
        })
    }

    private func update(_ answer: Answer, begins: Bool, _ change: (inout Reads) -> Void) {
        reads.withLock { all in
            var files = (all.removeValue(forKey: answer.address) ?? [:]).filter { $1.counts }
            var reads = files.removeValue(forKey: answer.file.etag) ?? Reads(answer: answer)
            if begins { (reads.answer, reads.isReplaced) = (answer, false) }
            reads.last = .now
            if answer.mayBeFromStandby { reads.lastOfStandby = reads.last } else { reads.lastOfPrimary = reads.last }
            change(&reads)
            if files.count >= Limits.openFilesAtAddressMax, let oldest = files.min(by: { $0.1.last < $1.1.last }) {
                files[oldest.key] = nil
            }
            files[answer.file.etag] = reads
            if all.count >= Limits.rememberedJobsMax { all.remove(at: all.startIndex) }
            all[answer.address] = files
        }
    }
}
