internal import Certificates
internal import ChunkReplication
internal import NIOCore
internal import ReplicaCore

/// Requests that one sender carries for another: see `Credential`.
///
/// Invariants:
/// 1. Every node checks the proof itself, for every request. Nobody vouches for a token.
/// 2. The inner request has only the rights of the token, and its refusals are logged under that token.
/// 3. A signature only reads models, and only those that its carrier may read too. So whoever has seen a signed link
///    gains nothing by showing it to a node.
enum ActingRequests {
    /// The S3 keys of the caller, and what else HTTPS clients need.
    static let settings = Request("access.doors", DoorQuestion.self, answers: DoorSettings.self, for: .clients)
    /// Checks and records the read of a chunk whose bytes the caller has at hand.
    static let permit = Request("model.permit", ChunkUse.self, answers: Nothing.self, for: .somewhere(.pull))
    /// Take my `S3Secrets`, and give me yours.
    static let secrets = Request(
        "access.s3Secrets", S3Secrets.List.self, answers: S3Secrets.List.self, for: .either([.members, .otherSite]))

    static var handlers: [Handler] {
        [
            Handler(.acting, "acting", for: .clients, at: .task(pass)),
            Handler(.actingBulk, "acting.bulk", for: .clients, at: .bulk),
            .task(settings) { (asked, call) async throws(HoldfastError) in try await DoorSettings(asked, call) },
            .task(permit) { (asked, call) async throws(HoldfastError) in
                let get = try ChunkGet.decode(ByteBuffer(bytes: asked.chunk.bytes + asked.model.utf8))
                let (gate, pulls) = (call.gate, call.service.pulls)
                let model = try await pulls.allow(get, at: gate, deadline: call.deadline)
                try gate.serve(Int(clamping: asked.bytes), of: model)
                return Nothing()
            },
            .task(secrets) { (asked, call) async throws(HoldfastError) in
                S3Secrets.List(secrets: try await call.service.s3.add(asked.secrets))
            },
        ]
    }

    /// Hands the inner request to the service, which answers it in the place of the outer one. Keeps (2).
    @Sendable private static func pass(_ payload: ByteBuffer, _ call: Call) async throws(HoldfastError) {
        let service = call.service
        var body = payload
        let (kind, sender): (FrameKind, Sender)
        do throws(HoldfastError) {
            let (inner, gate) = try await open(&body, from: call.sender, at: service)
            (kind, sender) = (inner, gate.sender)
        } catch {
            guard error.code == .unauthenticated else { throw error }
            // The refusal is logged already, and the carrier is not to blame for it.
            return service.replica.loop.execute {
                call.reply.acting(for: Sender(.stranger), log: service.parts.accessLog).fail(error)
                service.replies.flush()
            }
        }
        guard [.command, .range, .call, .chunkMessage].contains(kind) else { throw unknownKind }
        var inner = ByteBuffer()
        RequestHead.encode(deadline: call.deadline, into: &inner)
        inner.writeBuffer(&body)
        service.replica.loop.execute { [inner] in
            service.handle(
                kind, inner, from: sender, reply: call.reply.acting(for: sender, log: service.parts.accessLog))
            service.replies.flush()
        }
    }

    /// Opens the payload of an `actingBulk` frame, and checks the right to the inner request.
    static func openBulk(
        _ payload: inout ByteBuffer, from carrier: Sender, at service: RequestService
    ) async throws(HoldfastError) -> (FrameKind, ChunkGate) {
        let (kind, gate) = try await open(&payload, from: carrier, at: service)
        guard kind != .actingBulk else { throw unknownKind }
        try BulkConnection.check(kind, in: service.table, gate)
        return (kind, gate)
    }

    /// Keeps (1) and (3).
    private static func open(
        _ payload: inout ByteBuffer, from carrier: Sender, at service: RequestService
    ) async throws(HoldfastError) -> (FrameKind, ChunkGate) {
        let (proof, claimed, kind) = try Credential.unwrap(&payload)
        let address = carrier.token == nil ? claimed : carrier.address
        switch proof {
        case .token(let text):
            return (kind, ChunkGate(parts: service.parts, sender: try await service.gate.sender(of: text, at: address)))
        case .signature(let signature):
            let signer = try await service.s3.signer(of: signature, at: address, gate: service.gate)
            guard readsModels(kind, payload, service.table) else {
                throw HoldfastError(.permissionDenied, "S3 keys can only read models. Use the token itself.")
            }
            let reader = try lesser(of: signer, and: carrier, service.parts.state)
            return (kind, ChunkGate(parts: service.parts, sender: reader, readsOnlyVersions: true))
        }
    }

    private static func readsModels(_ kind: FrameKind, _ body: ByteBuffer, _ table: RequestTable) -> Bool {
        var body = body
        switch kind {
        case .getChunk, .getPacked: return true
        case .chunkMessage:
            guard case .suspect? = try? ChunkRequest(decoding: Array(buffer: body)) else { return false }
            return true
        case .call:
            guard let handler = (try? CallHead.decode(&body)).flatMap({ table[$0.name] })?.handler else { return false }
            return handler.access == .somewhere(.pull)
                || [AccessRequests.ping.name, AccessRequests.whoami.name].contains(handler.name)
        default: return false
        }
    }

    /// The one who may pull nothing that the other may not; the signer if they are equal.
    private static func lesser(of signer: Sender, and carrier: Sender, _ state: MemberState) throws(HoldfastError)
        -> Sender
    {
        let (signed, carried) = (state.rights(of: signer), state.rights(of: carrier))
        if signed.patterns(of: .pull).allSatisfy({ carried.allows(.models(.pull, $0)) }) { return signer }
        if carried.patterns(of: .pull).allSatisfy({ signed.allows(.models(.pull, $0)) }) { return carrier }
        throw HoldfastError(
            .permissionDenied,
            "These S3 keys may pull models that the gateway's token may not. Give the gateway a token that may pull "
                + "them, or use the address of a node.")
    }

    private static var unknownKind: HoldfastError {
        HoldfastError(.invalidArgument, "Nobody can send a request of this kind for somebody else. Check the client.")
    }
}

struct DoorQuestion: Codable, Sendable {
    /// The first S3 keys need room on the disk, which clients of the Hub can do without.
    var wantsKeys: Bool
}

struct ChunkUse: Codable, Sendable {
    var chunk: ChunkID
    /// `NAME@VERSION`.
    var model: String
    var bytes: UInt32
}

/// What HTTPS clients need to use one node with one token.
package struct DoorSettings: Codable, Sendable {
    package var tokenID: String
    /// Empty unless the caller wanted keys.
    private var secretKey: String
    /// The present authority, as PEM.
    package var certificate: String
    /// The fingerprints of the present authority, and then of the earlier ones.
    package var authorities: [String]
    /// The names and addresses in the node's certificate.
    package var hosts: [String]

    package var keys: S3Keys { S3Keys(accessKey: S3Keys.prefix + tokenID, secretKey: secretKey) }

    fileprivate init(_ asked: DoorQuestion, _ call: Call) async throws(HoldfastError) {
        guard let token = call.sender.token.flatMap({ call.parts.state.access[$0] }) else {
            throw HoldfastError(
                .invalidArgument,
                "S3 keys belong to a token, and this caller has none. See: holdfast access token --help")
        }
        tokenID = token.id.description
        secretKey = asked.wantsKeys ? try await call.service.s3.secretKey(of: token) : ""
        let keys = call.parts.keyring.keys
        let present = keys.root.key.fingerprint
        certificate = keys.root.pem
        authorities = ([present] + keys.authorities.subtracting([present])).map(\.hex)
        hosts = call.parts.keyring.hosts
    }
}

extension Reply {
    /// The same reply, whose refusal is logged under another sender; a stranger's is not logged. On the control loop.
    fileprivate func acting(for sender: Sender, log: AccessLog) -> Reply {
        switch self {
        case .connection(let connection, let id, _):
            connection.carried[id] = sender
            return self
        case .local(let complete):
            return .local { result in
                if case .failure(let error) = result, sender.who != .stranger { log.answered(sender, with: error) }
                complete(result)
            }
        }
    }
}
