internal import ChunkReplication
internal import Logging
internal import ModelFiles
internal import NIOCore
internal import ReplicaCore
internal import Storage
internal import Synchronization

/// Computes the digests of images at the leader, and has the cluster keep them.
///
/// Invariants:
/// 1. No client states a digest, so a reader cannot change what others pull.
/// 2. A pass over a version goes on when its callers give up.
/// 3. Each layer is kept by itself too, so a version that shares a file with another one does not read it again.
final class LayerHashing: Sendable {
    /// The versions that are hashed at once. Each holds a few chunks in memory.
    private static let runningMax = 16
    /// So many results stay in memory, at up to 3 KiB each.
    private static let resultsMax = 1_024
    /// A request waits so long for a pass, and is then sent again.
    static let waitMax = TimeAmount.seconds(1)

    private struct State {
        var running: [Digest: Task<Result<[Digest], HoldfastError>, Never>] = [:]
        var results: [Digest: Result<[Digest], HoldfastError>] = [:]
    }

    private let state = Mutex(State())

    /// Nil if they are not known at the deadline. Without a deadline, no pass begins.
    ///
    /// - Parameter keeps: whether a new pass has the cluster keep its digests, which needs a quorum.
    func digests(of version: ModelVersion, _ parts: NodeParts, until deadline: NIODeadline?, keeps: Bool)
        async throws(HoldfastError) -> [Digest]?
    {
        let key = SHA256.digest(of: Array("\(version.name) \(version.root)".utf8))
        if let kept = try await Self.kept(key, parts) { return kept }
        if let result = take(key, takesFailure: deadline != nil) { return try result.get() }
        guard let deadline else { return nil }
        let pass = state.withLock { state in
            guard state.running[key] == nil, state.running.count < Self.runningMax else { return state.running[key] }
            let pass = Task { await self.pass(key, version, parts, keeps: keeps) }
            state.running[key] = pass
            parts.chunks.cancelAtStop(pass)
            return pass
        }
        guard let pass else {
            throw HoldfastError(
                .overloaded, "The leader is computing the digests of \(Self.runningMax) other images. Try again.")
        }
        guard let result = await pass.value(until: deadline) else { return nil }
        return try (take(key, takesFailure: true) ?? result).get()
    }

    /// A failure is told once, so that the next request tries again.
    private func take(_ key: Digest, takesFailure: Bool) -> Result<[Digest], HoldfastError>? {
        state.withLock { state in
            guard case .failure = state.results[key] else { return state.results[key] }
            return takesFailure ? state.results.removeValue(forKey: key) : nil
        }
    }

    private func pass(_ key: Digest, _ version: ModelVersion, _ parts: NodeParts, keeps: Bool) async -> Result<
        [Digest], HoldfastError
    > {
        let result = await Result.of { () async throws(HoldfastError) -> [Digest] in
            let model = try await Model.load(version, from: parts.chunks, withTensors: false)
            var digests: [Digest] = []
            for layer in TarLayer.layers(of: model.files) {
                let own = layer.key(in: version.name)
                if let kept = try await Self.kept(own, parts) {
                    digests += kept
                } else {
                    digests.append(try await layer.digest(reading: model))
                    if keeps { await Self.keep(digests.suffix(1), as: own, parts) }
                }
            }
            if keeps { await Self.keep(digests, as: key, parts) }
            return digests
        }
        state.withLock { state in
            if state.results.count >= Self.resultsMax { state.results.removeAll() }
            (state.running[key], state.results[key]) = (nil, result)
        }
        return result
    }

    private static func kept(_ key: Digest, _ parts: NodeParts) async throws(HoldfastError) -> [Digest]? {
        let keeper = parts.chunks.keeper
        return try await keeper.readers.run { () throws(HoldfastError) in
            try keeper.rows { rows in try LayerDigests.read(key, rows: rows) }
        }
    }

    /// The digests are right without the row, so a failure only costs another pass.
    private static func keep(_ digests: [Digest], as key: Digest, _ parts: NodeParts) async {
        do throws(HoldfastError) {
            let command = Command.layerDigests(LayerDigests(key: key, digests: digests))
            let outcome = try await parts.chunks.publisher.commands.propose(command, deadline: .now() + .seconds(5))
            if case .refused(let refusal) = outcome { throw HoldfastError(refusal) }
        } catch {
            parts.services.logger.warning(
                "The cluster has not kept the digests of an image.", metadata: ["reason": "\(error)"])
        }
    }
}
