internal import Primitives
internal import Logging
internal import NIOCore
internal import ReplicaCore
internal import Storage
internal import Synchronization

extension Store {
    /// Like `follow`, but gives a version only when every byte of it is on this node's disk.
    ///
    /// ```swift
    /// for try await version in store.followLocally(try ModelReference(parsing: "llama@prod")) {
    ///     serve(try await store.model(version.reference, consistency: .stale))  // needs no other node
    /// }
    /// ```
    /// The node fetches what it lacks, and keeps trying while nobody can give it or its disk is full. If the reference
    /// moves on meanwhile, the sequence leaves the older version out. A slow caller gets only the newest version.
    ///
    /// With a bucket, the version must fit into the node's cache, or the sequence throws `resourceExhausted`. Give it an
    /// alias: a chunk that is not mapped may leave the cache later, and those of versions with an alias leave last.
    ///
    /// It is for members and local stores. A client has no disk, so its sequence throws `invalidArgument`.
    ///
    /// `consistency` and `allowIncomplete` are as in `follow`.
    public func followLocally(
        _ reference: ModelReference, consistency: ReadConsistency = .linearizable, allowIncomplete: Bool = false
    ) -> LocalVersionSequence {
        LocalVersionSequence(
            store: self, reference: reference, consistency: consistency, allowIncomplete: allowIncomplete)
    }
}

/// The versions of `Store.followLocally(_:consistency:allowIncomplete:)`.
public struct LocalVersionSequence: AsyncSequence, Sendable {
    private typealias Versions = AsyncThrowingStream<ModelVersion, any Error>

    let store: Store
    let reference: ModelReference
    let consistency: ReadConsistency
    let allowIncomplete: Bool

    /// Begins with the present version. The work goes on in the background for as long as the iterator lives.
    public func makeAsyncIterator() -> AsyncIterator {
        let (versions, output) = Versions.makeStream(bufferingPolicy: .bufferingNewest(1))
        let task = Task {
            do {
                try await run(output)
                output.finish()
            } catch {
                output.finish(throwing: error)
            }
        }
        output.onTermination = { _ in task.cancel() }
        return AsyncIterator(versions: versions.makeAsyncIterator())
    }

    /// Delivers one version at a time; not to be used by two tasks at once.
    public struct AsyncIterator: AsyncIteratorProtocol {
        var versions: AsyncThrowingStream<ModelVersion, any Error>.AsyncIterator
        var last: ModelVersion?

        /// The next version; waits for it. Nil when the task was cancelled; throws `HoldfastError`.
        public mutating func next() async throws -> ModelVersion? {
            while let version = try await versions.next() {
                // The reference may have come back from a version that was left out.
                guard version.version != last?.version || version.root != last?.root else { continue }
                last = version
                return version
            }
            return nil
        }
    }

    private func run(_ output: Versions.Continuation) async throws {
        guard let directory = (store.chunkSource as? RoutedChunks)?.directory else {
            throw HoldfastError(
                .invalidArgument, "A client keeps no bytes of models. Use a member, a local store, or a Follower.")
        }
        let wanted = Mutex<ModelVersion?>.Box(nil)
        var work: Task<Void, Never>?
        defer { work?.cancel() }
        for try await version in store.follow(reference, consistency: consistency, allowIncomplete: allowIncomplete) {
            wanted.mutex.withLock { $0 = version }
            // A fetch may take long to end, so nothing waits for it. The lock keeps it from overtaking a newer version.
            work?.cancel()
            work = Task {
                do throws(HoldfastError) {
                    guard try await complete(version, in: directory) else { return }
                    wanted.mutex.withLock { if $0 == version { output.yield(version) } }
                } catch {
                    output.finish(throwing: error)
                }
            }
        }
    }

    private enum Pass {
        case local
        /// A chunk was read, and is not on the disk yet.
        case unfinished
        /// Every chunk was on the disk, but some have made room for the others.
        case evicted
    }

    /// Returns true when the version is local, and false when the task is cancelled.
    private func complete(_ version: ModelVersion, in directory: DataLayout) async throws(HoldfastError) -> Bool {
        var pause = RetryPause()
        var reported: HoldfastError.Code?
        var (unfinished, evicted) = (0, 0)
        while !Task.isCancelled {
            do throws(HoldfastError) {
                switch try await fetchMissingChunks(of: version, into: directory) {
                case .local: return true
                case .evicted: evicted += 1
                case .unfinished:
                    unfinished += 1
                    guard unfinished < 10 else { throw Self.noRoom(for: version) }
                }
            } catch {
                if Task.isCancelled { break }
                if store.isClosed || [.unauthenticated, .permissionDenied].contains(error.code) { throw error }
                if reported != error.code {
                    store.router.logger.warning(
                        "This node lacks a part of \(version.reference). Trying again.", metadata: ["error": "\(error)"]
                    )
                }
                reported = error.code
            }
            // Each further pass would read the whole version from the bucket again.
            guard evicted < 3 else { throw Self.noRoom(for: version) }
            await pause.wait()
        }
        return false
    }

    private static func noRoom(for version: ModelVersion) -> HoldfastError {
        HoldfastError(
            .resourceExhausted,
            "The chunks of \(version.reference) do not stay on this node's disk. Check its room and its cacheBytes.")
    }

    /// Reads what the disk lacks, which makes the node fetch it.
    private func fetchMissingChunks(of version: ModelVersion, into directory: DataLayout) async throws(HoldfastError)
        -> Pass
    {
        let source = store.chunkSource.source(for: version)
        let (manifest, root, parts) = try await VerifiedChunks(source).manifestAndChunks(of: version)
        let all = ([root] + parts + manifest.files.flatMap { manifest.chunks(of: $0).map(\.id) })[...]
        func fromFirstMissing(_ ids: ArraySlice<ChunkID>) async -> ArraySlice<ChunkID> {
            await WorkThreads.models.compute {
                ids.drop { id in
                    directory.noteUse(of: id)
                    return ChunkStore.hasFile(of: id, in: directory.chunks)
                }
            }
        }
        var (rest, fetched) = (all, ChunkID?.none)
        while !Task.isCancelled {
            rest = await fromFirstMissing(rest)
            guard let missing = rest.first else {
                return fetched == nil ? .local : await fromFirstMissing(all).isEmpty ? .local : .evicted
            }
            guard missing != fetched else {
                // Another member may have answered. A node fetches an evicted chunk only if it is asked itself.
                store.router.state.withLock { $0.preferred = 0 }
                break
            }
            _ = try await source.readChunk(missing)
            fetched = missing
        }
        return .unfinished
    }
}
