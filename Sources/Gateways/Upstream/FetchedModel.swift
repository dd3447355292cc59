internal import Primitives
internal import Holdfast
internal import NIOCore

/// What the cluster keeps of one model of the upstream, as one store sees it.
///
/// The cache has an entry for the listing of each commit, and one for each file, which all commits share. The model's
/// `MirrorRecord` says where the upstream's refs point. A file without an entry may still be in an imported version.
struct FetchedModel: Sendable {
    /// Where the cluster has a file.
    struct Place: Sendable {
        var version: ModelVersion
        /// Nil for the one file of an entry.
        var path: String?
    }

    let name: String
    let store: Store
    let catalog: Catalog
    /// Its imported versions, as far as the caller knows them.
    var imports: [ModelVersion] = []

    // MARK: Reading

    /// The record as it is now.
    func state() async throws -> MirrorState {
        try await catalog.read(as: store) { try await $0.mirror(of: name, consistency: $1) }
    }

    /// The entry that keeps the listing of a commit.
    func listing(of commit: String) async throws -> ModelVersion? {
        try await entry(MirrorRecord.listingEntry(of: commit))
    }

    /// The version that has all files of a commit.
    func whole(_ commit: String) -> ModelVersion? { imports.last { $0.commit == commit } }

    /// The listing of a commit, or else its whole version; nil if the cluster has neither.
    func holder(of commit: String) async throws -> ModelVersion? { try await listing(of: commit) ?? whole(commit) }

    /// Reads the listing that an entry keeps.
    func read(_ entry: ModelVersion) async throws -> Listing {
        do {
            guard entry.bytes <= Limits.listingBytesMax else { throw Listing.Fault(what: "is too large") }
            let json = try await catalog.open(entry, as: store).data(of: MirrorRecord.listingPath)
            return try await offThePool { try Listing(decoding: ByteBuffer(bytes: json)) }
        } catch let fault as Listing.Fault {
            throw HoldfastError(
                .incompatible,
                "A listing cannot be used, because it \(fault.what). Remove it with: holdfast model evict "
                    + "\(name)@\(entry.fetchedCommit ?? "")")
        }
    }

    /// For each of these files of a commit, where the cluster has it.
    func places(of files: [HubSnapshot.File], in commit: String) async throws -> [Place?] {
        let names = files.map(\.entry)
        let entries = try await catalog.read(as: store) { try await $0.cacheEntries(names, of: name, consistency: $1) }
        var places: [Place?] = names.map { entries[$0].map { Place(version: $0) } }
        for version in imports where version.fetchedCommit == commit && places.contains(where: { $0 == nil }) {
            let held = try await catalog.open(version, as: store).files
            for index in files.indices where places[index] == nil && held.file(at: files[index].path) != nil {
                places[index] = Place(version: version, path: files[index].path)
            }
        }
        return places
    }

    /// A range of a file of a commit; nil if the cluster lacks the file.
    func kept(_ file: HubSnapshot.File, of commit: String, in range: Range<UInt64>) async throws -> ByteSource? {
        guard let place = try await places(of: [file], in: commit)[0] else { return nil }
        let (holder, path) = try await open(file, at: place)
        return ByteSource(try holder.bytes(of: path, in: range))
    }

    /// Opens the version at a place, and checks that it holds the file.
    func open(_ file: HubSnapshot.File, at place: Place) async throws -> (model: Model, path: String) {
        let model = try await catalog.open(place.version, as: store)
        let found = place.path.map(model.files.file) ?? model.files.first
        guard let found, found.bytes == file.bytes, file.sha256 == nil || file.sha256 == found.sha256 else {
            let removal = place.path == nil ? "evict \(name)" : "delete \(model.version.reference)"
            throw HoldfastError(
                .corrupted,
                "The cluster does not hold '\(file.path)' of \(name) as the upstream lists it. Remove it with: "
                    + "holdfast model \(removal)")
        }
        return (model, found.path)
    }

    /// Whether the cluster has lost bytes of a file.
    func hasLost(_ file: HubSnapshot.File, of commit: String, at place: Place) async throws -> Bool {
        do {
            let (model, path) = try await open(file, at: place)
            if place.path == nil {
                // A push of the entry onto itself asks for each chunk, and reads only those that are missing.
                let source = FileSource(path: path, copying: path, of: try await store.open(place.version))
                _ = try await write(source, as: place.version.version, of: commit, message: place.version.message)
            } else {
                for try await _ in try model.bytes(of: path, in: 0..<file.bytes) {}
            }
            return false
        } catch  where Refusal(error).isLoss {
            return true
        }
    }

    private func entry(_ word: String) async throws -> ModelVersion? {
        try await catalog.read(as: store) { try await $0.cacheEntries([word], of: name, consistency: $1) }[word]
    }

    // MARK: Keeping

    /// The listing of a commit: the kept one, or else the upstream's. `entry` is nil if there is none to read.
    func listing(of commit: Upstream.Commit, from upstream: Upstream) async throws -> (
        listing: Listing, entry: ModelVersion?
    ) {
        do {
            if let entry = try await listing(of: commit.sha) { return (try await read(entry), entry) }
        } catch  where Refusal(error).isLoss {
            // Keeping the upstream's listing again brings the lost bytes back.
        }
        return (try await upstream.listing(of: commit), nil)
    }

    /// Keeps a listing. One that is kept already stays.
    func keep(_ listing: Listing) async throws {
        let json = try await offThePool { Array(buffer: try listing.encoded()) }
        _ = try await write(
            FileSource(path: MirrorRecord.listingPath, content: json),
            as: try await self.listing(of: listing.commit)?.version ?? MirrorRecord.listingEntry(of: listing.commit),
            of: listing.commit, message: "The files of a commit")
    }

    /// Keeps a file, unless the cache has it. `open` is called only once the cluster has agreed to take the bytes.
    ///
    /// - Parameter isLost: pushes the file even if an entry has it, which brings back that entry's bytes.
    /// - Returns: the bytes that the cluster lacked.
    @discardableResult
    func keep<Bytes: AsyncSequence>(
        _ file: HubSnapshot.File, of commit: String, isLost: Bool,
        progress: @escaping @Sendable (TransferProgress) -> Void,
        open: @escaping @Sendable () async throws -> Bytes
    ) async throws -> UInt64 where Bytes.Element == ByteBuffer {
        var (isDamaged, wasTaken) = (false, false)
        while true {
            let kept = try await entry(file.entry)
            if kept != nil, !isLost { return 0 }
            let message = String(decoding: file.path.utf8.prefix(1_000), as: UTF8.self)
            // The entry may have the same file under another path, which its message tells.
            let path = isDamaged ? "damaged" : kept.flatMap { $0.message == message ? nil : $0.message } ?? file.path
            let source = FileSource(path: path, bytes: file.bytes, sha256: file.sha256, open: open)
            do {
                let result = try await write(
                    source, as: kept?.version ?? file.entry, of: commit, message: message, progress)
                if let result { return result.newBytes }
                guard !wasTaken else {
                    throw HoldfastError(
                        .unavailable, "The cache's entry for '\(message)' of \(name) is taken. Try again.")
                }
                wasTaken = true
            } catch let error as HoldfastError where error.details["fault"] != nil && !isDamaged {
                // A push refuses a damaged file of tensors, but a client must get what the upstream has.
                isDamaged = true
            }
        }
    }

    /// Nil if the entry has other content.
    private func write(
        _ file: FileSource, as word: String, of commit: String, message: String,
        _ progress: (@Sendable (TransferProgress) -> Void)? = nil
    ) async throws -> PushResult? {
        let options = PushOptions(entry: word, of: name, commit: commit, message: message)
        do {
            return try await store.push([file], as: name, options: options, progress: progress)
        } catch {
            guard error.code == .alreadyExists else { throw error }
            // If the entry's name is free, the model's name means another model.
            if try await entry(String(word.prefix { $0 != "." })) == nil {
                throw HoldfastError(.preconditionFailed, error.message)
            }
            return nil
        }
    }
}

extension FetchedModel {
    init(_ mirror: History.Mirror, store: Store, catalog: Catalog) {
        self.init(name: mirror.name, store: store, catalog: catalog, imports: mirror.imports)
    }
}

extension HubSnapshot.File {
    /// The name of the cache's entry for this file.
    var entry: String { MirrorRecord.fileEntry(path: path, bytes: bytes, etag: etag) }
}
