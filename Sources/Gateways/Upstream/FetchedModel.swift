internal import Primitives
internal import Holdfast
internal import NIOCore

/// What the cluster keeps of one model of the upstream, as one store sees it.
///
/// Everything is a version of the model, so rights, quotas, policies, backups and the standby treat it like a push:
///
///     partial-list-COMMIT    the listing of a commit, labelled with the revision that named it
///     partial-file-KEY       one file, for all commits that have it
///     COMMIT                 the whole commit, once every file is there
///     partial-name           under another name of the upstream's model: a pointer to this one
///
/// The name of a deleted version cannot be used again, so each of these is followed by `NAME.2`, `NAME.3` and so on.
/// A listing also gets its next name when another branch comes to name its commit. The numbers can have gaps,
/// because a replay, an extract and an import from a bucket leave deleted versions behind.
struct FetchedModel: Sendable {
    /// Where the cluster has a file.
    struct Place: Sendable {
        var version: ModelVersion
        /// Nil for the one file of a partial version.
        var path: String?
    }

    private static let listPrefix = FetchedVersion.listingPrefix

    let name: String
    let store: Store
    let catalog: Catalog

    // MARK: Reading

    /// The partial versions that keep single files.
    func keptFiles() async throws -> [ModelVersion] {
        try await catalog.read(as: store) {
            try await $0.everyVersion(of: name, partialPrefix: FetchedVersion.filePrefix, consistency: $1)
        }.filter { $0.isPartial && !$0.isDeleted }
    }

    /// The version that keeps the listing of a commit.
    func listing(of commit: String) async throws -> ModelVersion? { try await find(Self.listPrefix + commit).kept }

    /// The whole version of a commit.
    func whole(_ commit: String) async throws -> ModelVersion? { try await find(commit).kept }

    /// Reads the listing that a version keeps. If the cluster has lost its bytes, the upstream gives them again.
    func read(_ version: ModelVersion, mendingFrom source: (upstream: Upstream, name: String)? = nil) async throws
        -> Listing
    {
        do {
            guard version.bytes <= Limits.listingBytesMax else { throw Listing.Fault(what: "is too large") }
            let json = try await catalog.open(version, as: store).data(of: Listing.path)
            return try await offThePool { try Listing(decoding: ByteBuffer(bytes: json)) }
        } catch let fault as Listing.Fault {
            throw HoldfastError(
                .incompatible,
                "A listing cannot be used, because it \(fault.what). Delete it with: holdfast model delete \(version.reference)"
            )
        } catch  where Refusal(error).isLoss {
            guard let source, let fetched = version.fetched else { throw error }
            let listing = try await source.upstream.listing(
                of: .init(name: source.name, sha: fetched.commit, lastModified: fetched.date))
            let json = try await offThePool { Array(buffer: try listing.encoded()) }
            guard
                try await publish([FileSource(path: Listing.path, content: json)], Self.options(again: version)) != nil
            else {
                throw HoldfastError(
                    .unavailable,
                    "A listing is lost, and the upstream now lists other files for its commit. Try again, or delete it "
                        + "with: holdfast model delete \(version.reference)")
            }
            return listing
        }
    }

    /// Where the cluster has a file of a commit, if it does.
    func place(of file: HubSnapshot.File, in commit: String) async throws -> Place? {
        if let part = try await find(Self.stem(of: file)).kept { return Place(version: part) }
        return try await whole(commit).map { Place(version: $0, path: file.path) }
    }

    /// A range of a file of a commit; nil if the cluster lacks the file.
    func kept(_ file: HubSnapshot.File, of commit: String, in range: Range<UInt64>) async throws -> ByteSource? {
        guard let place = try await place(of: file, in: commit) else { return nil }
        let (holder, path) = try await open(file, at: place)
        return ByteSource(try holder.bytes(of: path, in: range))
    }

    /// Opens the version at a place, and checks that it holds the file.
    func open(_ file: HubSnapshot.File, at place: Place) async throws -> (model: Model, path: String) {
        let model = try await catalog.open(place.version, as: store)
        let found = place.path.map(model.files.file) ?? model.files.first
        guard let found, found.bytes == file.bytes, file.sha256 == nil || file.sha256 == found.sha256 else {
            throw HoldfastError(
                .corrupted,
                "\(model.version.reference) does not hold '\(file.path)' as the upstream lists it. Delete it with: "
                    + "holdfast model delete \(model.version.reference)")
        }
        return (model, found.path)
    }

    /// Whether the cluster has lost bytes of a file.
    func hasLost(_ file: HubSnapshot.File, at place: Place) async throws -> Bool {
        do {
            let (model, path) = try await open(file, at: place)
            if place.path == nil {
                // A push of the version onto itself asks for each chunk, and reads only those that are missing.
                _ = try await publish(
                    [FileSource(path: path, copying: path, of: try await store.open(place.version))],
                    Self.options(again: place.version))
            } else {
                for try await _ in try model.bytes(of: path, in: 0..<file.bytes) {}
            }
            return false
        } catch  where Refusal(error).isLoss {
            return true
        }
    }

    /// What the versions are called that keep this file. The ending counts, because policies go by it too.
    static func stem(of file: HubSnapshot.File) -> String {
        let ending = file.path.lastIndex(of: ".").map { file.path[$0...].lowercased() } ?? ""
        let key = ByteBuffer(string: "\(file.etag) \(file.bytes) \(ending)").sha256
        return FetchedVersion.filePrefix + key.prefix(40)
    }

    /// The first fetched version of this stem that is not deleted, or else the first free name.
    private func find(_ stem: String) async throws -> (kept: ModelVersion?, name: String) {
        var number = 1
        while true {
            let word = Self.word(stem, number)
            let found = try await catalog.read(as: store) { try await $0.version(word, of: name, consistency: $1) }
            guard let found else {
                let later = try await catalog.read(as: store) {
                    try await $0.fetchedVersion(of: name, continuing: stem + ".", $1)
                }
                return (later, later?.version ?? word)
            }
            if !found.isDeleted, found.version == word, found.fetchedCommit != nil { return (found, word) }
            number += 1
        }
    }

    private static func word(_ stem: String, _ number: Int) -> String { number == 1 ? stem : "\(stem).\(number)" }

    // MARK: Keeping

    /// Sees to it that the cluster knows what a revision names, and has the listing.
    ///
    /// Somebody else may keep another commit meanwhile. Only a new question shows whose answer was the later one.
    func keep(_ first: Sighting, from upstream: Upstream) async throws -> ModelVersion {
        var seen = first
        for _ in 0..<Limits.commitAttemptsMax {
            let kept = try await keepListing(seen, from: upstream)
            let word = Resolver.word(of: seen.revision)
            let since = try await catalog.everyVersion(of: name, as: store).filter {
                $0.fetched?.revision.map(Resolver.word) == word && $0.revision > seen.askedAt
            }
            guard since.contains(where: { $0.fetchedCommit != seen.commit.sha }), let last = since.map(\.revision).max()
            else { return kept }
            let commit = try await upstream.commit(of: first.commit.name, at: first.revision)
            guard commit.name == first.commit.name else { break }
            seen = Sighting(commit: commit, revision: first.revision, askedAt: last)
        }
        throw HoldfastError(.unavailable, "\(name)@\(first.revision) is changing at the upstream. Try again.")
    }

    private func keepListing(_ seen: Sighting, from upstream: Upstream) async throws -> ModelVersion {
        let commit = seen.commit
        if let known = seen.listing(among: try await catalog.everyVersion(of: name, as: store)) { return known }
        let listing =
            if let kept = try await listing(of: commit.sha) {
                try await read(kept, mendingFrom: (upstream, commit.name))
            } else {
                try await upstream.listing(of: commit)
            }
        let json = try await offThePool { Array(buffer: try listing.encoded()) }
        // The upstream may have taken long, and another gateway may know more by now.
        let history = try await catalog.everyVersion(of: name, as: store)
        if let known = seen.listing(among: history) { return known }
        let stem = Self.listPrefix + commit.sha
        let taken = Set(history.map(\.version).filter { $0.hasPrefix(stem) })
        let words = (1...taken.count + Limits.commitAttemptsMax).map { Self.word(stem, $0) }
        for word in words where !taken.contains(word) {
            var options = options(word, "The files of \(seen.revision) at \(upstream)", listing)
            options.labels.merge(commit.card.labels) { $1 }
            options.labels[FetchedVersion.revisionLabel] = seen.revision
            options.labels[FetchedVersion.upstreamNameLabel] = commit.name
            // Another gateway may have taken the name, also for another revision.
            let kept = try await publish([FileSource(path: Listing.path, content: json)], options)?.model
            if let kept, kept.fetched?.revision == seen.revision { return kept }
        }
        throw HoldfastError(.unavailable, "Other gateways keep taking the names of the listings of \(name). Try again.")
    }

    /// Points this name to the listing's model.
    func point(at listing: ModelVersion) async throws {
        var labels = ModelVersion.labels(
            fetching: name, commit: listing.fetchedCommit ?? "", date: listing.fetched?.date ?? "")
        labels[FetchedVersion.sameAsLabel] = listing.name
        let options = PushOptions(
            version: try await find(FetchedVersion.pointerName).name, message: "Another name of \(listing.name)",
            labels: labels)
        _ = try await publish([FileSource(path: "name.txt", content: Array(listing.name.utf8))], options)
    }

    /// Keeps a file, unless the cluster has it. `open` is called only once the cluster has agreed to take the bytes.
    ///
    /// - Parameter isLost: pushes the file even if a version has it, which brings back that version's bytes.
    /// - Returns: the bytes that the cluster lacked.
    @discardableResult
    func keep<Bytes: AsyncSequence>(
        _ file: HubSnapshot.File, of listing: Listing, isLost: Bool,
        progress: @escaping @Sendable (TransferProgress) -> Void,
        open: @escaping @Sendable () async throws -> Bytes
    ) async throws -> UInt64 where Bytes.Element == ByteBuffer {
        var isDamaged = false
        var refused: String?
        while true {
            let (kept, word) = try await find(Self.stem(of: file))
            if kept != nil, !isLost { return 0 }
            guard word != refused else {
                throw HoldfastError(.unavailable, "The name \(name)@\(word) is taken. Try again.")
            }
            let message = String(decoding: file.path.utf8.prefix(1_000), as: UTF8.self)
            // The kept version may have the same file under another path, which its message tells.
            let path = isDamaged ? "damaged" : kept.flatMap { $0.message == message ? nil : $0.message } ?? file.path
            let options = kept.map(Self.options(again:)) ?? self.options(word, message, listing)
            let source = FileSource(path: path, bytes: file.bytes, sha256: file.sha256, open: open)
            do {
                if let result = try await publish([source], options, progress) { return result.newBytes }
                refused = word
            } catch let error as HoldfastError where error.details["fault"] != nil && !isDamaged {
                // A push refuses a damaged file of tensors, but a client must get what the upstream has.
                isDamaged = true
            }
        }
    }

    /// Publishes the whole commit. No bytes are moved. `places` has those of all files that are not empty.
    func publishWhole(_ listing: Listing, from places: [Int: Place], allowIncomplete: Bool = true) async throws
        -> PushResult
    {
        var (sources, holders) = ([FileSource](), [String: Model]())
        for (index, file) in listing.files.enumerated() {
            if let place = places[index] {
                let (_, path) = try await open(file, at: place)
                let model =
                    if let known = holders[place.version.version] { known } else { try await store.open(place.version) }
                holders[place.version.version] = model
                sources.append(FileSource(path: file.path, copying: path, of: model))
            } else {
                sources.append(FileSource(path: file.path, content: []))
            }
        }
        let (kept, word) = try await find(listing.commit)
        // S3 and the command line take the exact name first, so this version would hide the pushed model.
        if kept == nil, case let home = try await store.home(of: name), home.wasPushed, home.pushed != [name] {
            throw HoldfastError(
                .preconditionFailed, "Somebody has pushed \(name) in another letter case, so it is not fetched.")
        }
        // From feature version 5, the publish checks this too.
        guard try await self.listing(of: listing.commit) != nil else {
            throw HoldfastError(.preconditionFailed, "Somebody has deleted \(name)@\(listing.commit) during its fetch.")
        }
        let card = ModelCard(of: listing.commit, among: try await catalog.everyVersion(of: name, as: store))
        do {
            var options = options(word, Upstream.message, listing)
            options.labels.merge(card?.lastingLabels ?? [:]) { $1 }
            (options.needsListing, options.allowIncomplete) = (true, allowIncomplete)
            return try await store.push(sources, as: name, options: options)
        } catch {
            guard let fault = error.details["fault"], let path = error.details["file"] else { throw error }
            throw HoldfastError(
                error.code,
                "The upstream's '\(path)' is not valid (\(fault)), so this commit of \(name) cannot become a version or "
                    + "latest. Hub clients get it anyway. For other clients, import it with --exclude and --as.",
                details: error.details)
        }
    }

    /// The places of all files that are not empty, by their indexes. The search begins at `start` and goes round, and
    /// it ends at the first file that the cluster lacks.
    func places(in listing: Listing, from start: Int = 0) async throws -> (found: [Int: Place], missing: Int?) {
        var found: [Int: Place] = [:]
        for step in listing.files.indices {
            let index = (start + step) % listing.files.count
            guard listing.files[index].bytes > 0 else { continue }
            guard let place = try await place(of: listing.files[index], in: listing.commit) else { return ([:], index) }
            found[index] = place
        }
        return (found, nil)
    }

    /// Returns push options that label a version as fetched from the listing's commit.
    func options(_ version: String, _ message: String, _ listing: Listing) -> PushOptions {
        let date = UTCTime(milliseconds: listing.milliseconds).rfc3339
        return Self.options(version, message, ModelVersion.labels(fetching: name, commit: listing.commit, date: date))
    }

    private static func options(again version: ModelVersion) -> PushOptions {
        options(version.version, version.message, version.labels)
    }

    private static func options(_ version: String, _ message: String, _ labels: [String: String]) -> PushOptions {
        var options = PushOptions(version: version, message: message, labels: labels)
        options.allowsCredentials = true  // The upstream has published these files already.
        return options
    }

    /// Nil if other content has the name of the version.
    func publish(
        _ files: [FileSource], _ options: PushOptions, _ progress: (@Sendable (TransferProgress) -> Void)? = nil
    ) async throws -> PushResult? {
        var options = options
        options.isStored = true
        do {
            return try await store.push(files, as: name, options: options, progress: progress)
        } catch {
            guard error.code == .alreadyExists else { throw error }
            // If the version's name is free, the model's name means another model.
            if let word = options.version, try await store.version(word, of: name) == nil {
                throw HoldfastError(.preconditionFailed, error.message)
            }
            return nil
        }
    }
}
