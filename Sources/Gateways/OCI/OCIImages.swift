internal import Holdfast
internal import NIOHTTP1

extension Limits {
    /// The digests whose version is remembered, at about 150 bytes each. Others are searched again.
    static let placedDigestsMax = 65_536
}

/// Makes an image for each version. It also finds a version by a digest.
///
/// It remembers digests only to know which version to open. The caller's own list of versions decides what is served.
actor OCIImages {
    /// The digests in the images of a version.
    private struct Contents {
        var digests: Set<String>
        /// False if the ordinary image is missing, because its layers are not hashed yet.
        var isComplete: Bool
    }

    /// The digests of layers, by the model and the root. The cluster keeps them, and this saves asking it.
    private let hashes = SharedWork<ModelReference, [String]?>()
    /// By the root of the version.
    private var contents: [String: Contents] = [:]
    private var digestCount = 0

    /// Returns the standard OCI image of a version. The first call in a cluster reads all files to compute the digests.
    func image(of model: Model, _ catalog: Catalog, as caller: Store) async throws -> OCIImage {
        let layers = try await offThePool {
            if let obstacle = OCIImage.obstacle(in: model.files) { throw obstacle }
            return TarLayer.layers(of: model.files)
        }
        return OCIImage(layers: layers, hashes: try await computed(of: model, catalog, as: caller))
    }

    private func computed(of model: Model, _ catalog: Catalog, as caller: Store) async throws -> [String] {
        let key = ModelReference(name: model.version.name, version: model.version.root)
        let job = try hashes.job(key) { outcome in
            if case .success = outcome { Limits.cardTime } else { .zero }
        } work: {
            try await caller.layerDigests(of: model, computing: true, atAnyNode: catalog.isStale)
        }
        do {
            guard let found = try await job.value() ?? nil else { throw CancellationError() }
            return found
        } catch let error as HoldfastError where error.code == .overloaded {
            throw Refusal(.tooManyRequests, code: "TOOMANYREQUESTS", error.message, headers: ["Retry-After": "10"])
        }
    }

    /// The manifest or blob that has this digest in one of the versions, and that version.
    func find(
        _ digest: String, isManifest: Bool, in versions: [ModelVersion], _ catalog: Catalog, as caller: Store,
        for visit: Visit
    )
        async throws -> (part: OCIImage.Part, model: Model)?
    {
        // Most people pull a version that has an alias, or a recent one.
        let order = versions.reversed().filter { !$0.aliases.isEmpty } + versions.reversed().filter(\.aliases.isEmpty)
        var (visit, damage) = (visit, (any Error)?.none)
        // From cheap to dear: what is known to have it, what must be opened, and what must be hashed.
        // Only a client of an earlier release or of another site can know a digest that was not computed here. Its pull
        // does not begin with a HEAD for a blob.
        for round in 0..<(isManifest || visit.method == .GET ? 3 : 2) {
            for version in order {
                let known = contents[version.root]
                // This counts in every round, because another request may have filled in a version meanwhile.
                let hasIt = known?.digests.contains(digest) == true
                guard hasIt || round > 0 && known?.isComplete != true else { continue }
                do {
                    let model = try await visit.inTime { try await catalog.open(version, as: caller) }
                    let made = try await images(of: model, hashing: round == 2, catalog, as: caller)
                    let parts = made.flatMap { isManifest ? [$0.manifest] : $0.blobs }
                    if let part = parts.first(where: { $0.digest == digest }) { return (part, model) }
                } catch  where Refusal(error).isLoss || [.badGateway, .notFound].contains(Refusal(error).status) {
                    // One damaged version must not hide the others.
                    damage = error
                }
                visit = visit.renewed()
            }
        }
        if let damage { throw damage }
        return nil
    }

    /// All images of a version. Without `hashing`, the ordinary one is among them only if its layers are hashed.
    private func images(of model: Model, hashing: Bool, _ catalog: Catalog, as caller: Store) async throws -> [OCIImage]
    {
        var (images, layers) = try await offThePool {
            let ollama = OllamaFiles(model.files)
            let canBeImage = OCIImage.obstacle(in: model.files) == nil
            return (ollama.weights.compactMap(ollama.image), canBeImage ? TarLayer.layers(of: model.files) : nil)
        }
        var isComplete = true
        if let layers {
            let found =
                hashing
                ? try await computed(of: model, catalog, as: caller)
                : try await caller.layerDigests(of: model, computing: false, atAnyNode: catalog.isStale)
            if let found { images.append(OCIImage(layers: layers, hashes: found)) }
            isComplete = found != nil
        }
        let digests = Set(images.flatMap { [$0.manifest] + $0.blobs }.map(\.digest))
        if digestCount > Limits.placedDigestsMax { (contents, digestCount) = ([:], 0) }
        let old = contents.updateValue(Contents(digests: digests, isComplete: isComplete), forKey: model.version.root)
        digestCount += digests.count + 1 - (old.map { $0.digests.count + 1 } ?? 0)
        return images
    }
}
