internal import Primitives
internal import ChunkReplication
internal import NIOCore
internal import ReplicaCore

/// Requests about models, uploads and chunks.
enum ModelRequests {
    /// The published versions, with the deleted ones that can be undeleted.
    static let list = Request(
        "model.list", ModelFilter.self, answers: ModelList.self, for: .somewhere(.pull),
        on: { $0.name.map { .model(.pull, $0) } ?? .clients }, isOfPrimary: true)
    /// One version, or the newest one that is not deleted.
    static let find = Request(
        "model.find", ModelQuestion.self, answers: ModelVersion.self, for: .somewhere(.pull),
        on: { .model(.pull, $0.name) }, isOfPrimary: true)
    /// The uploads that are neither published nor given up.
    static let uploads = Request(
        "model.uploads", Nothing.self, answers: UploadList.self, for: .clients, isOfPrimary: true)
    /// How many new bytes a quorum can still store.
    static let room = Request(
        "model.room", Nothing.self, answers: PushRoom.self, for: .somewhere(.push), at: .leader, isOfPrimary: true)
    /// Makes an upload a version. Answered once a quorum has every chunk.
    static let publish = Request(
        "model.publish", PublishRequest.self, answers: ModelVersion.self, for: .somewhere(.push),
        on: { .model(.push, $0.name) }, at: .leader, isWrite: true,
        isOfPrimary: true)
    /// The same with `ifLatest`. It has a name of its own, so that an older leader cannot overlook the condition.
    static let publishIf = Request(
        "model.publishIf", PublishRequest.self, answers: ModelVersion.self, for: .somewhere(.push),
        on: { .all([.model(.push, $0.name), .model(.pull, $0.name)]) }, at: .leader, isWrite: true, isOfPrimary: true)
    /// The same if `Placement.needsRefs`, for the same reason.
    static let publishTo = Request(
        "model.publishTo", PublishRequest.self, answers: ModelVersion.self, for: .somewhere(.push),
        on: { .all([.model(.push, $0.name)] + ($0.ifLatest == nil ? [] : [.model(.pull, $0.name)])) }, at: .leader,
        isWrite: true, isOfPrimary: true)

    /// More items than this are written as JSON on a thread of their own: 100 take about 2 ms.
    private static let sharedItemsMax = 100

    static var handlers: [Handler] {
        [
            .read(list) { (asked, view, call) throws(HoldfastError) in try page(asked, view, for: call.rights) },
            .read(find) { (asked, view, call) throws(HoldfastError) in
                var found = try RequestService.rows { () throws(RowError) in try view.model(asked.name, asked.version) }
                if found == nil, Names.isModel(asked.name) {
                    if view.isShared { return nil }
                    found = try view.model(atHomeOf: asked, for: call)
                }
                guard let found, !found.isPartial else {
                    throw HoldfastError(Refusal.noVersion(asked.name, asked.version))
                }
                guard !found.isDeleted else { throw try view.refusal(ofDeleted: found) }
                return try view.judged(found, by: call.parts.state.access.policies)
            },
            .read(uploads) { (_, view, call) throws(HoldfastError) in
                let open = call.parts.state.now.replicated.uploads.all.filter { $0.part == nil }
                let uploads = open.filter(call.gate.rights.mayUse)
                if view.isShared, uploads.count > sharedItemsMax { return nil }
                return UploadList(uploads: uploads.map(UploadStatus.init))
            },
            .task(room) { (_, call) async throws(HoldfastError) in
                let isUnknown = call.parts.chunks.sweeper.bell.isRecent || call.parts.chunks.cache.evicts
                let nodes = isUnknown ? [] : await call.parts.clusterStatus().nodes
                var room = PushRoom(nodes, isQuorum: call.parts.state.now.members.isQuorum)
                room.featureVersion = call.parts.state.now.featureVersion
                return room
            },
            .task(publish) { (asked, call) async throws(HoldfastError) in try await make(asked, if: nil, call) },
            .task(publishIf) { (asked, call) async throws(HoldfastError) in
                try await make(asked, if: asked.ifLatest, call)
            },
            .task(publishTo) { (asked, call) async throws(HoldfastError) in
                try await make(asked, if: asked.ifLatest, call)
            },
            .frame(.chunkMessage, "chunk.message", for: .clients) { (payload, call) async throws(HoldfastError) in
                try await answer(payload, call)
            },
            Handler(.putChunk, "chunk.put", for: .somewhere(.push), at: .bulk),
            Handler(.getChunk, "chunk.get", for: .somewhere(.pull), at: .bulk),
            Handler(.putPacked, "chunk.putPacked", for: .somewhere(.push), at: .bulk),
            Handler(.getPacked, "chunk.getPacked", for: .either([.somewhere(.pull), .otherSite]), at: .bulk),
        ]
    }

    /// Makes a version of an upload.
    private static func make(
        _ asked: PublishRequest, if latest: String?, _ call: Call
    ) async throws(HoldfastError) -> ModelVersion {
        let totals = try asked.totals
        if let refusal = asked.placement?.refusal { throw HoldfastError(refusal) }
        let model = try await call.gate.publish(asked, deadline: call.deadline) {
            (number) async throws(HoldfastError) in
            // The chunks of ended parts may be swept, and then no receipts would ever come.
            if let ends = asked.ends, case let open = call.parts.state.now.replicated.uploads.all,
                open.contains(where: { $0.id == asked.upload }),
                Part.Folder(name: ends.name, of: asked.name, among: open).stamp == 0
            {
                throw HoldfastError(ends.refusal(in: asked.name))
            }
            return try await call.parts.chunks.publish(
                asked.upload, number: number, name: asked.name, version: asked.version, root: asked.root,
                totals: totals, notes: asked.notes ?? VersionNotes(), deadline: call.deadline
            ) { (publication) async throws(HoldfastError) in
                if call.parts.state.now.replicated.hasRefs {
                    publication.placement = asked.placement
                } else if asked.placement?.needsRefs == true {
                    throw HoldfastError(ReplicaCore.Refusal.refsWait)
                }
                publication.ifLatest = latest
                (publication.isCopy, publication.needsListing) = (asked.isCopy == true, asked.needsListing == true)
                // A commit always makes a version, because only a new one can have the label of its folder.
                (publication.ends, publication.reusesLatest) = (asked.ends, asked.ends == nil)
                if asked.version == nil, try await needsOwnVersion(asked, call) {
                    publication.reusesLatest = false
                }
                try await call.inspect(&publication, allowingIncomplete: asked.allowIncomplete)
                if asked.isRetired == true { publication.marks.isRetired = true }
            }
        }
        return ModelVersion(model)
    }

    /// Whether a push makes a version even if the latest one has its content. If that was fetched, the name would go on
    /// following the upstream. A push into a folder also needs a version, unless the latest one is the newest there.
    private static func needsOwnVersion(_ asked: PublishRequest, _ call: Call) async throws(HoldfastError) -> Bool {
        let keeper = call.parts.chunks.keeper
        return try await keeper.readers.run { () throws(HoldfastError) in
            try keeper.rows { rows in
                let latest = try ModelReader.resolve(name: asked.name, version: nil, rows: rows)
                guard let latest, latest.origin.kind != .upstream, latest.record.root == asked.root,
                    let folder = asked.notes?.labels[Part.label]
                else { return latest?.origin.kind == .upstream || asked.notes?.labels[Part.label] != nil }
                return try ModelReader.newest(of: asked.name, in: folder, rows: rows)?.version != latest.version
            }
        }
    }

    /// One page of versions; nil if it is too long for a thread that others share. All pages of a list show one revision.
    private static func page(_ asked: ModelFilter, _ view: borrowing ReadView, for rights: Rights) throws(HoldfastError)
        -> ModelList?
    {
        if let name = asked.name { try NameRules.check(name) }
        var point = view.point
        point.revision = asked.after?.revision ?? point.revision
        guard point.revision <= view.point.revision else {
            throw HoldfastError(.unavailable, "This node does not have revision \(point.revision) yet. Try again.")
        }
        guard point.revision >= point.compactRevision else {
            throw HoldfastError(.compacted, "The history was compacted while the list was read. Try again.")
        }
        // A page of a hidden model passes over all its versions, so it is never short.
        let isShort = asked.stem != nil && asked.name.map { rights.allows(.model(.pull, $0)) } == true
        let limit = view.isShared ? RequestLimits.sharedVersionsMax : RequestLimits.versionsPage
        return try RequestService.rows { () throws(RowError) in
            let found = try ModelReader.page(
                of: asked.name, for: rights, after: asked.after?.key ?? asked.stem,
                limit: isShort ? RequestLimits.stemPage : limit, mustBeWhole: view.isShared && !isShort, at: point,
                rows: view.rows)
            guard let found else { return nil }
            let includesFreed = asked.includesFreed == true
            let shown = found.versions.filter { version in
                (includesFreed || version.record.state != .freed)
                    && (version.origin.kind != .cache
                        || asked.partialPrefix.map(version.version.hasPrefix) == true)
            }
            return ModelList(
                models: try view.withAliases(shown, at: point.revision, findsLatest: true),
                next: found.next.map { ModelList.Place(revision: point.revision, key: $0) },
                includesFreed: includesFreed ? true : nil)
        }
    }

    /// Answers a chunk message. A push sends many, so they have a binary form.
    private static func answer(_ payload: ByteBuffer, _ call: Call) async throws(HoldfastError) -> ByteBuffer {
        var rest = payload
        let request: ChunkRequest
        do throws(DecodeError) {
            request = try ChunkRequest(decoding: rest.readBytes(length: rest.readableBytes) ?? [])
        } catch {
            throw HoldfastError(error, "chunk message")
        }
        if case .have(_, _, _, appliedAtLeast: 0, _) = request {
            // A client cannot say which index its upload has: this node reads on from what the leader has committed now.
            try await call.parts.replica.barrier(deadline: call.deadline)
            // A standby knows uploads too, but what it holds does not count for a publish.
            if let fence = call.parts.state.now.fence { throw fence }
        }
        let answer = await call.gate.answer(request, deadline: call.deadline)
        return ByteBuffer(bytes: answer.encoded())
    }
}

struct ModelFilter: Codable, Sendable {
    /// Nil for the versions of all models.
    var name: String?
    /// Nil for the first page.
    var after: ModelList.Place?
    /// Adds the partial versions whose names begin like this.
    var partialPrefix: String?
    /// True adds the versions that are deleted for good.
    var includesFreed: Bool?
    /// The list begins behind this version's name, and has short pages. Release 0.2.0 ignores it.
    var stem: String?
}

struct ModelQuestion: Codable, Sendable {
    var name: String
    /// A version or an alias; nil for `latest`.
    var version: String?
}

struct ModelList: Codable, Sendable {
    struct Place: Codable, Sendable {
        var revision: Revision
        var key: String
    }

    var models: [ModelVersion]
    /// The `after` of the next page; nil at the end.
    var next: Place?
    /// True if the filter asked for it, and the cluster has feature version 4.
    var includesFreed: Bool?
}

struct UploadList: Codable, Sendable {
    var uploads: [UploadStatus]
}

struct PublishRequest: Codable, Sendable {
    var upload: UploadID
    var name: String
    /// Nil for the next number.
    var version: String?
    /// The root chunk of the manifest.
    var root: ChunkID
    /// What the manifest says of all files together.
    var bytes: UInt64
    var files: UInt64
    var chunks: UInt64
    var notes: VersionNotes?
    /// For `model.publishIf`: the version that `latest` must name, or empty if there must be none.
    var ifLatest: String?
    /// As `Publication.isCopy`. Only a client of release 0.3.0 sends it.
    var isCopy: Bool?
    /// As `Publication.placement`.
    var placement: Placement?
    /// A client of release 0.3.0 sends this for a version that must not move `latest`.
    var isRetired: Bool?
    /// As `Publication.needsListing`. Only a client of release 0.3.0 sends it.
    var needsListing: Bool?
    /// As `PushOptions.allowIncomplete`. Nil for the files of a version that exists somewhere, which are not judged again.
    var allowIncomplete: Bool?
    /// As `Publication.ends`.
    var ends: Part.Folder?
    /// For `model.seal`: the part that the upload becomes.
    var part: Part.Name?

    /// The totals, if a manifest can have them.
    var totals: UploadTotals {
        get throws(HoldfastError) {
            guard bytes <= ModelLimits.modelBytesMax, files <= UInt64(UInt32.max), chunks <= UInt64(UInt32.max) else {
                throw HoldfastError(.invalidArgument, "No version has so many bytes, files or chunks.")
            }
            return UploadTotals(bytes: bytes, files: Int(files), chunks: Int(chunks))
        }
    }
}

extension UploadStatus {
    init(_ info: UploadInfo) {
        self.init(
            upload: info.id.hex, name: info.name, version: info.version, chunks: Int(clamping: info.count),
            touchedMilliseconds: info.lastActive)
    }
}
