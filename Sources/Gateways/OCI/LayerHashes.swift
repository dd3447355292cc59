internal import FoundationEssentials
internal import Holdfast
internal import Logging
internal import NIOCore
internal import NIOHTTP1

extension Limits {
    /// The versions whose layers are hashed at once. Each holds a few chunks in memory.
    static let hashedVersionsMax = 16
    /// The hashes of layers that stay in memory, at about 250 bytes each. Others are read from disk again.
    static let layerHashesMax = 16_384
}

/// The SHA-256 of layers. Each costs a pass over its files, so it is computed once and kept in a small file.
///
/// 1. A hash is kept under the model's name and the paths, sizes and hashes of the layer's files. A pusher states those
///    hashes, so the pass checks them.
/// 2. A pass goes on when its clients give up. Their next attempt then finds the result.
/// 3. The files are derived data. One that is lost or damaged is computed again.
actor LayerHashes {
    private typealias Waiter = AsyncThrowingStream<[String], any Error>.Continuation

    private let directory: String
    private var recent: [String: String] = [:]
    /// Who waits for each version that is being hashed.
    private var passes: [String: [Waiter]] = [:]

    init(directory: String) { self.directory = directory }

    /// The hashes, if they are all known.
    func known(_ layers: [TarLayer], of model: Model) async throws -> [String]? {
        var hashes: [String] = []
        for layer in layers {
            guard let hash = try await kept(Self.key(of: layer, in: model)) else { return nil }
            hashes.append(hash)
        }
        return hashes
    }

    /// The hashes of all layers of a version. It reads the layers that are not known, with the rights of `model`.
    func computed(_ layers: [TarLayer], of model: Model, logger: Logger) async throws -> [String] {
        let version = "\(model.version.name) \(model.version.root)"
        if passes[version] == nil {
            guard passes.count < Limits.hashedVersionsMax else {
                throw Refusal(
                    .tooManyRequests, code: "TOOMANYREQUESTS",
                    "Holdfast is computing the digests of \(passes.count) other images. Try again soon.",
                    headers: ["Retry-After": "10"])
            }
            Task { await pass(version, layers, model, logger) }
        }
        let (results, waiter) = AsyncThrowingStream.makeStream(of: [String].self)
        passes[version, default: []].append(waiter)
        for try await hashes in results { return hashes }
        throw CancellationError()
    }

    private func pass(_ version: String, _ layers: [TarLayer], _ model: Model, _ logger: Logger) async {
        let result: Result<[String], any Error>
        do {
            var hashes: [String] = []
            for layer in layers {
                let key = try await Self.key(of: layer, in: model)
                if let hash = try await kept(key) {
                    hashes.append(hash)
                    continue
                }
                let hash = try await Self.hash(layer, of: model)
                await keep(hash, as: key, logger)
                hashes.append(hash)
            }
            result = .success(hashes)
        } catch {
            logger.warning(
                "The digests of the image \(model.version.reference) could not be computed.",
                metadata: ["error": "\(error)"])
            result = .failure(error)
        }
        for waiter in passes.removeValue(forKey: version) ?? [] { waiter.yield(with: result) }
    }

    private static func hash(_ layer: TarLayer, of model: Model) async throws -> String {
        var whole = RunningHash()
        for (index, file) in layer.files.enumerated() {
            var own = RunningHash()
            whole.add(layer.head(at: index))
            for try await piece in try model.bytes(of: file.path) {
                let before = own
                async let after = adding(piece, to: before)
                whole = try await adding(piece, to: whole)
                own = try await after
            }
            guard own.hex == file.sha256 else {
                throw HoldfastError(
                    .corrupted,
                    "'\(file.path)' of \(model.version.reference) does not have the SHA-256 that its push stated. "
                        + "Push it again.")
            }
            whole.add(ByteBuffer(repeating: 0, count: Int(TarHeader.padded(file.bytes) - file.bytes)))
        }
        whole.add(ByteBuffer(repeating: 0, count: TarLayer.endBytes))
        return whole.hex
    }

    private static func adding(_ piece: ByteBuffer, to hash: RunningHash) async throws -> RunningHash {
        try await offThePool {
            var hash = hash
            hash.add(piece)
            return hash
        }
    }

    private static func key(of layer: TarLayer, in model: Model) async throws -> String {
        try await offThePool {
            var hash = RunningHash()
            hash.add(ByteBuffer(string: model.version.name))
            for file in layer.files { hash.add(ByteBuffer(string: "\0\(file.sha256) \(file.bytes) \(file.path)")) }
            return hash.hex
        }
    }

    /// The content of a file: the hash, and a check of it.
    private static func record(_ hash: String, as key: String) -> Data {
        Data("\(hash) \(ByteBuffer(string: key + hash).sha256)\n".utf8)
    }

    private func kept(_ key: String) async throws -> String? {
        if let hash = recent[key] { return hash }
        let found = try await offThePool { [directory] () -> String? in
            guard let record = FileManager.default.contents(atPath: "\(directory)/\(key)") else { return nil }
            let hash = String(decoding: record.prefix(64), as: UTF8.self)
            return record == Self.record(hash, as: key) ? hash : nil
        }
        if let found { remember(found, as: key) }
        return found
    }

    private func keep(_ hash: String, as key: String, _ logger: Logger) async {
        remember(hash, as: key)
        do {
            try await offThePool { [directory] in
                try FileManager.default.createDirectory(
                    atPath: directory, withIntermediateDirectories: true, attributes: [.posixPermissions: 0o700])
                try Self.record(hash, as: key).write(to: URL(filePath: "\(directory)/\(key)"))
            }
        } catch {
            logger.warning(
                "The digest of a layer could not be saved in \(directory). It is computed again after a restart.",
                metadata: ["error": "\(error)"])
        }
    }

    private func remember(_ hash: String, as key: String) {
        if recent.count >= Limits.layerHashesMax { recent.removeAll() }
        recent[key] = hash
    }
}
