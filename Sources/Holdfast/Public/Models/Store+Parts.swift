internal import Primitives
internal import NIOCore
internal import ReplicaCore

/// The share of one writer in a version. A quorum has its bytes, but nobody sees it before `Store.commit`.
///
///     try await store.push("./shard", as: "team/run", folder: "step-100", part: rank, attempt: job)  // on every rank
///     try await store.commit(ModelReference(name: "team/run"), folder: "step-100", parts: 8, attempt: job)  // then on one
public struct ModelPart: Encodable, Sendable, Hashable {
    /// The model's name.
    public var name: String
    /// The folder that it waits in.
    public var folder: String
    /// Its number. Nil for a file that Python's file system has written, which is a part of its own.
    public var part: Int?
    /// The path of that file.
    public var file: String?
    /// The run of the job that has written it.
    public var attempt: String?
    /// How many files it has.
    public var files: Int
    /// The bytes of its files.
    public var bytes: UInt64
    /// The ID of its upload. `Store.abortUpload` takes it.
    public var upload: String
    /// For a listed part: how often its number or file was written since the folder was last committed.
    public var writes: Int?
    /// For a part that was just pushed: the bytes that had to be sent.
    public var newBytes: UInt64 = 0
    /// For a part that was just pushed: as `PushResult.warnings`.
    public var warnings: [PushWarning] = []

    fileprivate init(_ named: Part.Name, of name: String, files: Int, bytes: UInt64, upload: String, writes: Int? = nil)
    {
        (self.name, folder, part, attempt) = (name, named.folder, Int(named.part), named.attempt)
        file = part == nil ? String(named.part.dropFirst()) : nil
        (self.files, self.bytes, self.upload, self.writes) = (files, bytes, upload, writes)
    }

    /// What a push with `PushOptions.part` has made.
    fileprivate init(_ result: PushResult, _ named: Part.Name) {
        let model = result.model
        self.init(named, of: model.name, files: model.files, bytes: model.bytes, upload: result.upload)
        // Other parts have the rest of a download.
        (newBytes, warnings) = (result.newBytes, result.warnings.filter { $0.kind != .missingFiles })
    }
}

extension Store {
    /// Pushes a directory or a file as one part of a version. It returns when a quorum holds every byte.
    ///
    /// The part replaces an earlier one of the same folder and number. A folder that gets no commit expires, as an
    /// upload does. A version, a message and labels belong to the commit, so `options` must have none.
    ///
    /// - Parameters:
    ///   - part: counts from 0.
    ///   - attempt: the same on all writers, and new for each run of the job. Then no commit mixes two runs.
    @discardableResult
    public func push(
        _ path: String, as name: String, folder: String, part: Int, attempt: String,
        options: PushOptions = PushOptions(), progress: (@Sendable (TransferProgress) -> Void)? = nil
    ) async throws(HoldfastError) -> ModelPart {
        var options = options
        let named = try Part.Name(folder: folder, number: part, attempt: attempt)
        options.part = named
        return ModelPart(try await push(path, as: name, options: options, progress: progress), named)
    }

    /// Publishes the parts 0 to `count` - 1 of a folder as one new version, with the label `folder`. It sends no
    /// weights. The same step ends all parts of the folder.
    ///
    /// - Parameters:
    ///   - attempt: the attempt that all parts must belong to; nil for any one.
    ///   - allowIncomplete: as in `PushOptions`. It also lets further parts of the attempt stay out.
    /// - Throws: `notFound`, naming the parts that are missing; `preconditionFailed` if the parts belong to two attempts,
    ///   or if there are more; `invalidArgument` if two parts have different files of one path, or if the files do not
    ///   make a whole model.
    @discardableResult
    public func commit(
        _ target: ModelReference, folder: String, parts count: Int, attempt: String? = nil, message: String = "",
        labels: [String: String] = [:], allowIncomplete: Bool = false
    ) async throws(HoldfastError) -> PushResult {
        guard (1...Limits.partsMax).contains(count) else {
            throw HoldfastError(.invalidArgument, "A version has 1 to \(Limits.partsMax) parts, and not \(count).")
        }
        return try await commit(
            target, folder: folder, attempt: attempt, message: message, labels: labels, allowIncomplete: allowIncomplete
        ) {
            (choice) throws(HoldfastError) in
            try choice.numbered(count, attempt: attempt, allowIncomplete: allowIncomplete)
        }
    }

    /// The same for the parts that are named after these files, which must have these lengths. The caller knows that
    /// it has just written all of them.
    package func commit(
        _ target: ModelReference, folder: String, files: [String: UInt64], message: String, labels: [String: String]
    ) async throws(HoldfastError) -> PushResult {
        try await commit(target, folder: folder, attempt: nil, message: message, labels: labels, allowIncomplete: false)
        {
            (choice) throws(HoldfastError) in (try choice.named(files), [])
        }
    }

    /// The parts that wait for a commit, of one model or of all, in the order in which they were begun.
    public func parts(of name: String? = nil) async throws(HoldfastError) -> [ModelPart] {
        if let name { try NameRules.check(name) }
        return try await listParts(PartFilter(name: name)).parts.map {
            ModelPart(
                $0.part.name, of: $0.name, files: Int(clamping: $0.part.files), bytes: $0.bytes,
                upload: $0.upload.hex, writes: Int(clamping: $0.part.writes))
        }
    }

    /// Throws before the first byte if a push with these options cannot become a part.
    func checkPart(_ options: PushOptions, of name: String) throws(HoldfastError) {
        guard let part = options.part else { return }
        try NameRules.check(name)
        if let refusal = part.refusal { throw HoldfastError(refusal) }
        guard options.version == nil, options.message.isEmpty, options.labels.isEmpty, options.ifLatest == nil else {
            throw HoldfastError(.invalidArgument, "A part has no version, message or labels. Give them to the commit.")
        }
    }

    private func commit(
        _ target: ModelReference, folder: String, attempt: String?, message: String, labels: [String: String],
        allowIncomplete: Bool,
        choose: (PartChoice) throws(HoldfastError) -> (parts: [ListedPart], warnings: [PushWarning])
    ) async throws(HoldfastError) -> PushResult {
        let name = target.name
        try NameRules.check(name)
        guard labels[Part.label] ?? folder == folder else {
            throw HoldfastError(.invalidArgument, "The commit sets the label '\(Part.label)'. Choose another key.")
        }
        let notes = VersionNotes(message: message, labels: labels.merging([Part.label: folder]) { $1 })
        if let refusal = Part.Name(folder: folder, part: "0", attempt: attempt).refusal ?? notes.refusal {
            throw HoldfastError(refusal)
        }
        if let version = target.version, let taken = try await takenVersion(version, of: name) {
            throw HoldfastError(.alreadyExists, "\(taken.reference) exists, and a commit makes a new version.")
        }
        // Made before the parts are listed, so that all steps belong to one history of the cluster.
        var plane = RoutedUploads(store: self, notes: notes)
        let listed = try await listParts(PartFilter(name: name, folder: folder))
        let (chosen, warnings) = try choose(PartChoice(listed.parts, of: name, in: folder))
        let joined = try JoinedParts(try await manifests(of: chosen))
        try await checkPolicies(of: name, for: joined.paths)
        (plane.ends, plane.allowIncomplete) = (listed.folder, allowIncomplete)
        var result = try await Pusher.commit(joined, as: name, version: target.version, plane: plane, giveUp: giveUp)
        result.warnings += warnings + result.model.warningsIfIncomplete
        if target.version != nil { result.warnings += await warningsIfNotLatest(result) }
        return result
    }

    /// All pages together. The folder is as at the first page, so a commit notices every later change.
    private func listParts(_ filter: PartFilter) async throws(HoldfastError) -> PartList {
        var (asked, all) = (filter, PartList(parts: [], hasMore: false))
        while true {
            let page = try await router.call(PartRequests.list, asked, deadline: deadline)
            (all.parts, all.folder) = (all.parts + page.parts, all.folder ?? page.folder)
            guard page.hasMore, let last = page.parts.last, last.number > asked.after else { return all }
            asked.after = last.number
        }
    }

    private func manifests(of parts: [ListedPart]) async throws(HoldfastError) -> [(String, Manifest)] {
        do {
            return try await withThrowingTaskGroup(of: (Int, Manifest).self) { group in
                var read: [(Int, Manifest)] = []
                for (place, listed) in parts.enumerated() {
                    if place >= ModelLimits.partReadsMax, let done = try await group.next() { read.append(done) }
                    group.addTask { (place, try await PartChunks(store: self, listed: listed).manifest()) }
                }
                for try await done in group { read.append(done) }
                return read.sorted { $0.0 < $1.0 }.map { (parts[$0].shownName, $1) }
            }
        } catch {
            throw HoldfastError(wrapping: error)
        }
    }
}

/// Reads the chunks of a part's manifest from the leader.
private struct PartChunks: ChunkSource {
    let store: Store
    let listed: ListedPart

    func manifest() async throws(HoldfastError) -> Manifest {
        let model = ModelVersion(
            part: listed.part.name, of: listed.name, root: listed.part.root, bytes: listed.bytes,
            files: Int(clamping: listed.part.files))
        do throws(HoldfastError) {
            return try await VerifiedChunks(self).manifest(of: model)
        } catch {
            guard error.code == .notFound else { throw error }
            throw HoldfastError(.notFound, "Part \(listed.shownName) was committed, replaced or lost meanwhile.")
        }
    }

    func readChunk(_ id: ChunkID) async throws(HoldfastError) -> ByteBuffer {
        let asked = PartChunk(upload: listed.upload, chunk: id)
        let answer = try await store.router.call(PartRequests.manifest, asked, deadline: store.deadline)
        return ByteBuffer(bytes: answer.bytes.bytes)
    }

    func localFile(of id: ChunkID) -> String? { nil }
}

extension ModelVersion {
    /// Describes a part to the code that pushes and reads versions.
    init(part: Part.Name, of name: String, root: ChunkID, bytes: UInt64, files: Int) {
        self.init(
            name: name, version: "/" + part.folder, root: root.hex, revision: 0, bytes: bytes, files: files, chunks: 0,
            publishedMilliseconds: 0)
    }
}

extension Part.Name {
    /// The name of the part with this number.
    fileprivate init(folder: String, number: Int, attempt: String?) throws(HoldfastError) {
        guard (0..<Limits.partsMax).contains(number) else {
            throw HoldfastError(.invalidArgument, "A part has a number from 0 to \(Limits.partsMax - 1).")
        }
        guard attempt != nil else {
            throw HoldfastError(
                .invalidArgument,
                "A part needs --attempt, so that no part of a crashed job can get into a later version. Give all "
                    + "writers the same ID, and a new one at each start of the job.")
        }
        self.init(folder: folder, part: String(number), attempt: attempt)
    }

    /// The name of the part that has only this file.
    init(folder: String, file: String) { self.init(folder: folder, part: "/" + file, attempt: nil) }
}

extension PushOptions {
    /// Makes the push the part with this number.
    package mutating func makePart(_ number: Int, in folder: String, attempt: String?) throws(HoldfastError) {
        part = try Part.Name(folder: folder, number: number, attempt: attempt)
    }

    /// Makes the push of one file a part that is named after the file.
    package mutating func makePart(ofFile path: String, in folder: String) {
        part = Part.Name(folder: folder, file: path)
    }

    /// The part that a push with these options has made; nil if it has made a version.
    package func part(from result: PushResult) -> ModelPart? { part.map { ModelPart(result, $0) } }
}
