package import HoldfastBase
package import NIOCore
package import ReplicaCore
package import Storage

/// Writes the feed of one timeline into a repository. It reads from the rows and keeps no backlog of its own, so a
/// repository that is away fills no disk. If the cluster forgets history that the archive lacks, there is a gap.
package struct FeedArchive: Sendable {
    let repository: Repository
    let timeline: Timeline

    package init(repository: Repository, timeline: Timeline) {
        self.repository = repository
        self.timeline = timeline
    }

    /// Stores the revisions that follow `revision`, as many as fit a piece; nil if the feed no longer has them.
    ///
    /// - Parameter time: `state` has every write that was acknowledged before.
    package func store(
        after revision: UInt64, of state: AppliedState, at time: UInt64, rows: RowStore
    ) async throws(HoldfastError) -> ArchivePiece? {
        let segment = try await repository.vault.threads.run {
            let segment = try FeedSegment(after: revision, bytesMax: BackupLimits.pieceBytesMax, at: state, rows: rows)
            guard segment == nil || segment?.positions(SHA256.digest) != nil else {
                throw HoldfastError(.corrupted, "The changes after revision \(revision) do not match their hashes.")
            }
            return segment
        }
        guard let segment, let last = try? segment.entries.last?.decoded() else { return nil }
        // More revisions with the same time may follow.
        return try await store(
            [segment], time: last.revision == state.revision ? time : min(time, max(last.time, 1) - 1))
    }

    /// Joins the small pieces of each hour that is over. The sweep then removes them.
    package func join(_ chain: [ArchivePiece], now: UInt64) async throws(HoldfastError) -> [ArchivePiece] {
        var groups: [[ArchivePiece]] = []
        var bytes: UInt64 = 0
        let hour = BackupLimits.joinedMilliseconds
        for piece in chain.prefix(while: { $0.time / hour < now / hour }) {
            if groups.last?.last.map({ $0.time / hour != piece.time / hour }) ?? true
                || bytes + piece.copy.bytes > BackupLimits.joinedBytesMax
            {
                groups.append([])
                bytes = 0
            }
            groups[groups.count - 1].append(piece)
            bytes += piece.copy.bytes
        }
        var joined: [ArchivePiece] = []
        for group in groups where group.count > 1 {
            var segments: [FeedSegment] = []
            for piece in group {
                segments += try Self.segments(
                    in: try await repository.read(piece.copy.name, bytesMax: BackupLimits.largeBytesMax))
            }
            joined.append(try await store(segments, time: group[group.count - 1].time))
        }
        return joined
    }

    private func store(_ segments: [FeedSegment], time: UInt64) async throws(HoldfastError) -> ArchivePiece {
        let (after, through) = (segments[0].after.revision, segments[segments.count - 1].through.revision)
        let vault = repository.vault
        let name = vault.sealed(name: "feed/\(timeline.name)/\(after)-\(through)-\(time)-\(Repository.newRun())")
        let body = await vault.threads.compute { ByteBuffer(bytes: segments.encoded()) }
        let copy = try await vault.upload(await vault.threads.compute { vault.sealed(body, as: name) }, as: name)
        // Soon this is the only copy of these revisions outside the cluster, so it is read back.
        guard let copy, let piece = ArchivePiece(copy) else { throw Vault.damaged(name) }
        do throws(HoldfastError) {
            if try await repository.read(copy, bytesMax: BackupLimits.largeBytesMax) == body { return piece }
        } catch {
            guard error.code == .corrupted else { throw error }
        }
        try await repository.markDamaged([copy])
        throw HoldfastError(
            .unavailable, "The repository confirmed \(name), but did not keep it. Check its server or disk.")
    }

    /// Reads the body of a piece.
    package static func segments(in body: ByteBuffer) throws(HoldfastError) -> [FeedSegment] {
        do throws(DecodeError) {
            return try [FeedSegment](decoding: Array(buffer: body))
        } catch {
            throw HoldfastError(.corrupted, "A piece of the archive cannot be read: \(error)")
        }
    }
}
