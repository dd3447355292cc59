package import NIOCore
package import ReplicaCore

/// The one way to move bytes: these chunks, from there to here. A caller says only how to read and write one chunk.
///
/// Invariants:
/// 1. `write` gets only bytes whose SHA-256 is the chunk's name.
/// 2. No more chunks are under way, and so in memory, than `window` allows.
/// 3. When `copy` returns or throws, nothing of it is still running.
package struct ChunkCopy<Item: Sendable>: Sendable {
    var window: TransferWindow
    /// The length of a chunk, if it is known before the read.
    package var length: @Sendable (Item) async -> Int?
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
    var hash: (@Sendable (ByteBuffer) async throws(HoldfastError) -> Digest)?

    package init(
        window: TransferWindow = TransferWindow(chunks: ModelLimits.pullChunks), rate: SendRate? = nil,
        id: @escaping @Sendable (Item) -> ChunkID, length: @escaping @Sendable (Item) async -> Int? = { _ in nil },
        isThere: @escaping @Sendable (Item) async throws(HoldfastError) -> Bool = { _ in false },
        read: @escaping @Sendable (Item) async throws(HoldfastError) -> ByteBuffer,
        doubt: @escaping @Sendable (Item) async throws(HoldfastError) -> Void = { _ in },
        write: @escaping @Sendable (Item, ByteBuffer) async throws(HoldfastError) -> Void,
        failed: @escaping @Sendable (Item, HoldfastError) async throws(HoldfastError) -> Void = {
            (_, error) throws(HoldfastError) in throw error
        },
        hash: (@Sendable (ByteBuffer) async throws(HoldfastError) -> Digest)? = nil
    ) {
        self.window = window
        self.rate = rate
        self.id = id
        self.isThere = isThere
        self.read = read
        self.doubt = doubt
        self.write = write
        self.failed = failed
        self.length = length
        self.hash = hash
    }

    private func digest(of bytes: ByteBuffer) async throws(HoldfastError) -> Digest {
        if let hash { return try await hash(bytes) }
        return await HashLanes.shared.digest(of: bytes, mayWait: window.isBusy)
    }

    /// Copies the chunks, about in their order. Wrong bytes fail with `corrupted` and the detail `chunk`.
    package func copy(_ items: some Sequence<Item>) async throws(HoldfastError) {
        var rest = items.makeIterator()
        try await window.run(next: { rest.next() }, bytes: length) { try await copy(one: $0) }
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
        let begun = NIODeadline.now()
        func takes(_ bytes: ByteBuffer) async throws(HoldfastError) -> Bool {
            guard try await digest(of: bytes) == id(item) else { return false }  // Keeps (1).
            try await write(item, bytes)
            window.moved(bytes.readableBytes, since: begun)
            return true
        }
        if let bytes = try await shortcut(item) {
            if try await takes(bytes) { return }
            try await misled(item)
        }
        for _ in 0..<2 {
            if Task.isCancelled { throw HoldfastError(wrapping: CancellationError()) }
            let bytes = try await read(item)
            try await rate?.wait(for: bytes.readableBytes)
            if try await takes(bytes) { return }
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
