internal import NIOCore
internal import ReplicaCore

/// What one site asks the other. A replaced site may still poll and compare hashes: it must learn that it was
/// replaced, and find the writes that only it has.
enum LinkRequests {
    /// A cluster that has a token asks to become the standby.
    static let admit = Request(
        "site.admit", SiteApplicant.self, answers: SiteWelcome.self, for: .enrolling, at: .leader)
    /// Sign my authority, so that your tokens recognise my nodes.
    static let vouch = Request(
        "site.vouch", AuthorityKey.self, answers: SignedAuthority.self, for: .otherSite, at: .leader)
    /// Which published versions may lack chunks at your site? The members look at their disks first.
    static let missingVersions = Request(
        "site.missingVersions", Nothing.self, answers: VersionNames.self, for: .otherSite, at: .leader)
    /// What keeps you from following, and which feature version do you use?
    static let trouble = Request(
        "site.trouble", Nothing.self, answers: StandbyTrouble.self, for: .otherSite, at: .leader)
    /// A client has seen this epoch at the other site. The node answers once its own site has heard of the epoch.
    static let epoch = Request("site.epoch", SiteWord.self, answers: Nothing.self, for: .clients)
    /// Your chain hashes after these revisions.
    static let hashes = Request("site.hashes", RevisionList.self, answers: HashList.self, for: .anySite)
    /// What is being pushed at your site?
    static let uploads = Request("site.uploads", Nothing.self, answers: SiteUploads.self, for: .otherSite)

    // These carry the feed, rows, or thousands of chunk IDs.
    /// Where does your site stand, and what are the next revisions of its feed?
    static let poll = BinaryRequest<SitePoll, SitePollAnswer>(kind: .sitePoll, name: "site.poll", access: .anySite)
    /// The next chunk IDs of an upload; none at the end.
    static let chunks = BinaryRequest<SiteChunksRequest, [ChunkID]>(
        kind: .siteChunks, name: "site.chunks", access: .otherSite)
    /// Your feed does not reach back to this standby. Name the revision that it is seeded to, with its feed row.
    static let seed = BinaryRequest<SiteReport, SeedTarget>(kind: .siteSeed, name: "site.seed", access: .otherSite)
    /// Your rows in those of these ranges that differ.
    static let rows = BinaryRequest<SeedRowsRequest, [SeedOffer]>(
        kind: .siteRows, name: "site.rows", access: .otherSite)

    static var handlers: [Handler] {
        [
            .siteLeader(admit) { (asked, site, _) async throws(HoldfastError) in
                try await site.admit(asked)
            },
            .siteLeader(vouch) { (asked, site, _) async throws(HoldfastError) in try site.vouch(for: asked.key.bytes) },
            .siteLeader(missingVersions) { (_, site, deadline) async throws(HoldfastError) in
                VersionNames(versions: try await site.missingVersions(afterLooking: deadline))
            },
            .siteLeader(trouble) { (_, site, _) async throws(HoldfastError) in
                let state = site.node.state
                var trouble = StandbyTrouble(site.knownStatus(state.site, at: state.applied.revision))
                trouble.primary = trouble.primary.map { known in site.node.connections.stated.withLock { $0 } ?? known }
                trouble.featureVersion = state.featureVersion
                return trouble
            },
            .task(epoch) { (word, call) async throws(HoldfastError) in
                try await call.parts.site.hear(word, deadline: call.deadline - SiteService.answerTime)
                return Nothing()
            },
            .task(hashes) { (asked, call) async throws(HoldfastError) in
                guard asked.revisions.count <= Limits.siteHashesMax else {
                    throw HoldfastError(.invalidArgument, "Ask for at most \(Limits.siteHashesMax) hashes at a time.")
                }
                return try await call.askSite { (source, patience) throws(Refusal) in
                    HashList(hashes: try await source.hashes(after: asked.revisions, patience: patience))
                }
            },
            .task(uploads) { (_, call) async throws(HoldfastError) in
                try await call.askSite { (source, _) throws(Refusal) in source.uploads() }
            },
            answer(poll) { (asked, source, patience) async throws(Refusal) in
                guard Sender.ofCall?.who == .otherSite else {
                    return try await source.answer(toReplaced: asked, patience: patience)
                }
                return try await source.answer(to: asked, patience: patience)
            },
            answer(chunks) { (asked, source, _) async throws(Refusal) in
                try await source.chunks(of: asked.upload, number: asked.number, from: asked.first)
            },
            answer(seed) { (asker, source, patience) async throws(Refusal) in
                try await source.seedTarget(for: asker, patience: patience)
            },
            answer(rows) { (asked, source, patience) async throws(Refusal) in
                try await source.seedOffers(on: asked, patience: patience)
            },
            Handler(.siteChunk, "site.chunk", for: .otherSite, at: .bulk),
        ]
    }

    private static func answer<Input, Answer>(
        _ request: BinaryRequest<Input, Answer>,
        _ body: @escaping @Sendable (Input, SiteSource<NodeServices>, Duration) async throws(Refusal) -> Answer
    ) -> Handler {
        .frame(request.kind, request.name, for: request.access) { (payload, call) async throws(HoldfastError) in
            let input = try request.input(in: payload)
            let answer = try await call.askSite { (source, patience) throws(Refusal) in
                try await body(input, source, patience)
            }
            return .written { answer.encode(into: &$0) }
        }
    }
}

extension Call {
    /// Asks this node about its site. The body is told how long the caller still waits.
    func askSite<Answer>(
        _ body: (SiteSource<NodeServices>, Duration) async throws(Refusal) -> Answer
    ) async throws(HoldfastError) -> Answer {
        try await parts.site.node.answering { () throws(Refusal) in try await body(parts.site.source, deadline.patience)
        }
    }
}

/// A cluster that wants to follow: its name, where its nodes are, and their keys.
struct SiteApplicant: Codable, Sendable {
    var site: SiteID
    var endpoints: [String]
    var keys: SiteKeys
    /// Whether its directory is not encrypted, and no operator has allowed that.
    var lacksEncryption: Bool?
}

/// The public key of a site's authority, as DER.
struct AuthorityKey: Codable, Sendable {
    var key: Base64
}

/// See `SiteVoucher`.
struct SignedAuthority: Codable, Sendable {
    var issuer: Digest
    var certificates: [Base64]
}

/// What a new standby must know about its primary.
struct SiteWelcome: Codable, Sendable {
    /// Where an epoch began in the primary's feed.
    struct Branch: Codable, Sendable {
        var epoch: UInt64
        var revision: Revision
        var hash: Digest
    }

    var site: SiteID
    var endpoints: [String]
    var keys: SiteKeys
    var lineage: Lineage
    var epoch: UInt64
    var branches: [Branch]
}

struct VersionNames: Codable, Sendable {
    /// Each is `NAME@VERSION`.
    var versions: [String]
}

struct RevisionList: Codable, Sendable {
    var revisions: [Revision]
}

struct HashList: Codable, Sendable {
    /// One for each revision that was asked for; zero if the feed does not have it.
    var hashes: [Digest]
}

/// Asks for the chunk IDs of an upload from an ordinal on.
struct SiteChunksRequest: Coded, Sendable {
    static var codedName: String { "request for chunk IDs" }

    var upload: UploadID
    var number: UInt64
    var first: UInt64

    func encode(into writer: inout ByteWriter) {
        writer.identifier(upload)
        writer.varint(number)
        writer.varint(first)
    }

    static func decode(from reader: inout ByteReader) throws(DecodeError) -> SiteChunksRequest {
        SiteChunksRequest(upload: try reader.identifier(), number: try reader.varint(), first: try reader.varint())
    }
}
