internal import HoldfastBase
internal import NIOCore
internal import ReplicaCore
internal import Synchronization

/// The chunks that the streams of one caller and one version have fetched last, or will need next.
///
/// Invariants:
/// 1. All streams of a process together keep at most `ModelLimits.recentChunksMax` chunks, and the growth of one window.
/// 2. A caller gets only chunks that it has fetched itself, and only while a node allows it to read them.
/// 3. Nobody waits for room. The chunks that a stalled reader expects lose their place after a moment.
struct RecentChunks: Sendable {
    private typealias Fetch = Task<Result<ByteBuffer, HoldfastError>, Never>

    private struct Entry {
        var owner: String
        var chunk: Manifest.Chunk
        var fetch: Fetch
        /// Until then, a reader is on its way to this chunk.
        var expectedUntil = NIODeadline.distantPast

        var isExpected: Bool { .now() < expectedUntil }
    }

    /// The entry that was used last stands last.
    private static let entries = Mutex<[Entry]>([])
    private let chunks: VerifiedChunks
    private let owner: String

    init(_ chunks: VerifiedChunks, of version: ModelVersion) {
        self.chunks = chunks
        owner = "\(version.reference) \(chunks.source.caller ?? "\(UInt64.random(in: 0 ... .max))")"
    }

    /// Begins to fetch a chunk of the file at `path`, if there is room for it. `width` is the stream's window.
    func expect(_ chunk: Manifest.Chunk, of path: String, width: Int) {
        Self.entries.withLock { entries in
            guard place(of: chunk, in: entries) == nil,
                entries.count(where: \.isExpected) < max(ModelLimits.expectedChunksMax, width + 1)
            else { return }
            var entry = fetching(chunk, of: path)
            entry.expectedUntil = .now() + .milliseconds(ModelLimits.expectedMilliseconds)
            Self.add(entry, to: &entries)
        }
    }

    /// The checked bytes of a chunk, of which the caller uses `count`.
    func take(_ chunk: Manifest.Chunk, of path: String, using count: Int) async throws(HoldfastError) -> ByteBuffer {
        let (fetch, isFresh) = Self.entries.withLock { entries in
            let found = place(of: chunk, in: entries).map { entries.remove(at: $0) }
            var entry = found ?? fetching(chunk, of: path)
            entry.expectedUntil = .distantPast
            Self.add(entry, to: &entries)
            return (entry.fetch, found?.isExpected ?? true)
        }
        let bytes = try await fetch.value.get()
        if !isFresh { try await chunks.source.permit(chunk.id, bytes: count) }  // Keeps (2).
        return bytes
    }

    private func place(of chunk: Manifest.Chunk, in entries: [Entry]) -> Int? {
        entries.firstIndex { $0.owner == owner && $0.chunk == chunk }
    }

    /// The fetch has a task of its own, because it must not end with the first of its readers.
    private func fetching(_ chunk: Manifest.Chunk, of path: String) -> Entry {
        let fetch = Fetch {
            do throws(HoldfastError) {
                return .success(try await chunks.read(chunk.id, bytes: Int(chunk.bytes), of: path))
            } catch {
                Self.entries.withLock { $0.removeAll { $0.owner == owner && $0.chunk == chunk } }
                return .failure(error)
            }
        }
        return Entry(owner: owner, chunk: chunk, fetch: fetch)
    }

    /// Keeps (1) and (3).
    private static func add(_ entry: Entry, to entries: inout [Entry]) {
        let growth = max(entries.count(where: \.isExpected) - ModelLimits.expectedChunksMax, 0)
        while entries.count >= ModelLimits.recentChunksMax + growth {
            entries.remove(at: entries.firstIndex { !$0.isExpected } ?? 0)
        }
        entries.append(entry)
    }
}
