package import NIOCore
package import ReplicaCore
internal import Storage

/// The one way to move bytes: these chunks, from there to here. A caller says only how to read and write one chunk.
///
/// Invariants:
/// 1. `write` gets only bytes whose SHA-256 is the chunk's name.
/// 2. At most `window` chunks are under way, and so in memory.
/// 3. When `copy` returns or throws, nothing of it is still running.
package struct ChunkCopy<Item: Sendable>: Sendable {
    var window: Int
    /// Limits the speed; nil for none.
    var rate: SendRate?
    /// The chunk that an item stands for.
    var id: @Sendable (Item) -> ChunkID
    /// Whether the chunk is at its place already. It is not read then.
    package var isThere: @Sendable (Item) async throws(HoldfastError) -> Bool
    /// A cheaper way to the bytes, which comes before `read`; nil if there is none. `misled` hears if they are wrong.
    package var shortcut: @Sendable (Item) async throws(HoldfastError) -> ByteBuffer? = { _ in nil }
    package var misled: @Sendable (Item) async throws(HoldfastError) -> Void = { _ in }
    var read: @Sendable (Item) async throws(HoldfastError) -> ByteBuffer
    /// Hears that `read` gave wrong bytes, before the second and last try. If it throws, there is no second try.
    package var doubt: @Sendable (Item) async throws(HoldfastError) -> Void
    package var write: @Sendable (Item, ByteBuffer) async throws(HoldfastError) -> Void
    /// Hears why a chunk was not copied. If it does not throw, the copy goes on with the others.
    package var failed: @Sendable (Item, HoldfastError) async throws(HoldfastError) -> Void
    /// Runs the hashing, off the threads of tasks.
    var hash: @Sendable (ByteBuffer) async throws(HoldfastError) -> Digest

    package init(
        window: Int = ModelLimits.fetchesMax, rate: SendRate? = nil, id: @escaping @Sendable (Item) -> ChunkID,
        isThere: @escaping @Sendable (Item) async throws(HoldfastError) -> Bool = { _ in false },
        read: @escaping @Sendable (Item) async throws(HoldfastError) -> ByteBuffer,
        doubt: @escaping @Sendable (Item) async throws(HoldfastError) -> Void = { _ in },
        write: @escaping @Sendable (Item, ByteBuffer) async throws(HoldfastError) -> Void,
        failed: @escaping @Sendable (Item, HoldfastError) async throws(HoldfastError) -> Void = {
            (_, error) throws(HoldfastError) in throw error
        },
        hash: @escaping @Sendable (ByteBuffer) async throws(HoldfastError) -> Digest = { bytes in
            await WorkThreads.models.compute { SHA256.digest(of: bytes) }
        }
    ) {
        self.window = window
        self.rate = rate
        self.id = id
        self.isThere = isThere
        self.read = read
        self.doubt = doubt
        self.write = write
        self.failed = failed
        self.hash = hash
    }

    /// Copies the chunks, about in their order. Wrong bytes fail with `corrupted` and the detail `chunk`.
    package func copy(_ items: some Sequence<Item>) async throws(HoldfastError) {
        try await forEach(items, window: window) { (item) throws(HoldfastError) in try await copy(one: item) }
    }

    /// Copies one chunk, in the caller's task.
    package func copy(one item: Item) async throws(HoldfastError) {
        do throws(HoldfastError) {
            try await move(item)
        } catch {
            if Task.isCancelled { throw error }
            try await failed(item, error)
        }
    }

    private func move(_ item: Item) async throws(HoldfastError) {
        if try await isThere(item) { return }
        if let bytes = try await shortcut(item) {
            if try await hash(bytes) == id(item) { return try await write(item, bytes) }  // Keeps (1).
            try await misled(item)
        }
        for _ in 0..<2 {
            if Task.isCancelled { throw HoldfastError(wrapping: CancellationError()) }
            let bytes = try await read(item)
            try await rate?.wait(for: bytes.readableBytes)
            if try await hash(bytes) == id(item) { return try await write(item, bytes) }  // Keeps (1).
            try await doubt(item)
        }
        throw HoldfastError(
            .corrupted, "Chunk \(id(item).hex.prefix(12)) arrived damaged twice.", details: ["chunk": id(item).hex])
    }
}

/// Calls `body` for every item, at most `window` at a time. The first error cancels the other calls.
package func forEach<Item: Sendable, Failure: Error>(
    _ items: some Sequence<Item>, window: Int, _ body: @escaping @Sendable (Item) async throws(Failure) -> Void
) async throws(Failure) {
    let failure = await withTaskGroup(of: Failure?.self) { group -> Failure? in
        defer { group.cancelAll() }
        for (place, item) in items.enumerated() {
            if place >= window, case let failure?? = await group.next() { return failure }
            group.addTask {
                do throws(Failure) { try await body(item) } catch { return error }
                return nil
            }
        }
        for await case let failure? in group { return failure }
        return nil
    }
    if let failure { throw failure }
}
