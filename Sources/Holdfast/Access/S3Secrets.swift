internal import Primitives
internal import CHoldfast
internal import CoreMetrics
internal import Logging
internal import NIOCore
internal import ObjectStores
internal import ReplicaCore
internal import Storage
internal import Synchronization

/// The secrets from which a cluster derives the S3 keys of its tokens, in one file of mode 0600. They are not in the
/// log, so no snapshot and no backup has them. Members give them only to each other, and to the other site.
///
/// A node makes a secret when somebody first asks for keys and no other node has one. Nodes that cannot reach each other
/// may each make one. They need not agree: all keep all, and a signature by any of them counts.
///
/// Invariant: before a node gives out keys, their secret is on its disk, and was offered to all other nodes.
final class S3Secrets: Sendable {
    /// The content of the file, and what nodes send each other.
    struct List: Codable, Sendable {
        var secrets: [Digest]
    }

    private enum Holder: Hashable {
        case member(UInt64)
        case site(SiteID)
    }

    private struct State {
        /// Ascending; nil until the file was read.
        var secrets: [Digest]?
        var saved: [Digest] = []
        /// What each has answered last.
        var known: [Holder: [Digest]] = [:]
    }

    /// Far more than the nodes of two sites can make.
    private static let countMax = 64
    /// A signed link lasts seven days at most, and a download with it may take another.
    private static let signatureSecondsMax = 9 * 86_400

    static var mismatch: HoldfastError {
        HoldfastError(
            .unauthenticated, "The signature fits no S3 keys of this cluster. Get new keys with: holdfast env s3")
    }

    private let parts: NodeParts
    private let state = Mutex(State())
    private let rounds = SharedAnswer<Result<Bool, HoldfastError>>()
    private var path: String { parts.services.directory.layout.root + "/s3-secrets" }

    init(_ parts: NodeParts) { self.parts = parts }

    // MARK: Keys and signatures

    /// The secret key of a token. Keeps the invariant.
    func secretKey(of token: TokenRecord) async throws(HoldfastError) -> String {
        _ = try await exchange()
        if let secret = try await add([]).first { return Self.secretKey(of: token, from: secret) }
        let secret = SHA256.digest(of: (0..<Digest.byteCount).map { _ in UInt8.random(in: 0...255) })
        _ = try await add([secret])
        _ = try await exchange()
        return Self.secretKey(of: token, from: secret)
    }

    /// Who has made a signature. Throws `unauthenticated`, or `unavailable` if other nodes may know better.
    func signer(of signed: S3Signature, at address: String, gate: TokenGate) async throws(HoldfastError) -> Sender {
        var token = try await token(of: signed)
        var isCurrent = true
        if token == nil || !parts.state.freshness.isConfirmed {
            // The token or the secret may have been made a moment ago.
            async let hasCaughtUp = gate.catchUp()
            isCurrent = try await exchange()
            if await !hasCaughtUp { isCurrent = false }
            token = try await self.token(of: signed)
        }
        let refusal = token?.refusal(at: WallClock.milliseconds).map { HoldfastError($0) }
        if let token, refusal == nil { return Sender(.token(token.id), address: address) }
        guard token != nil || isCurrent else {
            throw HoldfastError(
                .unavailable, "This node does not know the S3 keys, and cannot reach the others. Ask another node.")
        }
        let error = refusal ?? Self.mismatch
        parts.replica.figures.tokensRefused.increment()
        parts.accessLog.refusedConnection(of: token.map { .token($0.id) } ?? .stranger, at: address, error.message)
        throw error
    }

    /// The token whose keys have made the signature, by what this node knows now.
    private func token(of signed: S3Signature) async throws(HoldfastError) -> TokenRecord? {
        let scope = signed.scope.split(separator: "/", omittingEmptySubsequences: false)
        guard scope.count == 4, scope[2] == "s3", scope[3] == "aws4_request", Self.isRecent(scope[0]),
            let given = Digest(hex: signed.signature),
            let token = S3Keys.tokenID(of: signed.accessKey).flatMap({ parts.state.access[$0] })
        else { return nil }
        let fits = try await all().contains { secret in
            let made = HMAC.signatureV4(
                of: signed.stringToSign, scope: signed.scope, secretKey: Self.secretKey(of: token, from: secret))
            return chf_same_secret(made, given.bytes, Digest.byteCount) == 1
        }
        return fits ? token : nil
    }

    /// With the token's hash in it, a removed member cannot derive the keys of tokens that were made since.
    private static func secretKey(of token: TokenRecord, from secret: Digest) -> String {
        let message = Array("S3 key of the Holdfast token \(token.id)".utf8) + token.secretHash.bytes
        return String(HMAC.sha256(key: secret.bytes, message).hex.prefix(40))
    }

    /// Whether a signature of this day, `YYYYMMDD`, can still be in use.
    private static func isRecent(_ day: Substring) -> Bool {
        guard let midnight = UTCTime(stamp: day + "T000000Z") else { return false }
        return Int(WallClock.milliseconds / 1_000) - midnight.seconds < signatureSecondsMax
    }

    // MARK: Sharing

    /// Brings the secrets to nodes that were away or have joined since, until the task is cancelled.
    func run() async {
        while await parts.services.sleeps(.seconds(2)) {
            do throws(HoldfastError) {
                guard try await !all().isEmpty else { continue }
                _ = try await exchange()
                _ = try await add([])
            } catch {
                parts.services.logger.warning("This node cannot keep its S3 keys.", metadata: ["reason": "\(error)"])
                guard await parts.services.sleeps(.seconds(60)) else { return }
            }
        }
    }

    /// Fetches the leader's secrets, unless a member has given its own since the start.
    func gather() async throws(HoldfastError) {
        let (now, known) = (parts.state.now, state.withLock { $0.known })
        guard now.leadership.leader != parts.identity.node,
            now.members.everyone.allSatisfy({ known[.member($0)] == nil })
        else { return }
        guard now.leadership.leader != 0 else { throw HoldfastError(.unavailable, "It knows no leader yet.") }
        let answer = try await parts.peers.ask(
            now.leadership.leader, ActingRequests.secrets, List(secrets: try await all()),
            deadline: .now() + .seconds(1))
        _ = try await add(answer.secrets)
        state.withLock { $0.known[.member(now.leadership.leader)] = answer.secrets }
    }

    /// Swaps secrets with all who may have others. Returns whether a quorum has answered since this node started.
    private func exchange() async throws(HoldfastError) -> Bool {
        try await rounds.next { [self] in
            let own: [Digest]
            do throws(HoldfastError) {
                own = try await all()
            } catch {
                return .failure(error)
            }
            let (now, node) = (parts.services.state, parts.identity.node)
            let others = now.members.everyone.filter { $0 != node }
            let holders = others.map(Holder.member) + (now.site.peer.map { [Holder.site($0.site)] } ?? [])
            let known = state.withLock { $0.known }
            await withDiscardingTaskGroup { group in
                for holder in holders where known[holder] != own {
                    group.addTask { await self.swap(own, with: holder, peer: now.site.peer) }
                }
            }
            let heard = state.withLock { state in others.filter { state.known[.member($0)] != nil } }
            return .success(now.members.isQuorum(Set(heard + [node])))
        }.get()
    }

    private func swap(_ own: [Digest], with holder: Holder, peer: SitePeer?) async {
        let (request, list, deadline) = (ActingRequests.secrets, List(secrets: own), NIODeadline.now() + .seconds(1))
        do throws(HoldfastError) {
            let answer: List
            if case .member(let member) = holder {
                answer = try await parts.peers.ask(member, request, list, deadline: deadline)
            } else {
                guard let peer else { return }
                answer = try await parts.services.connections.router(to: peer).call(request, list, deadline: deadline)
            }
            state.withLock { $0.known[holder] = answer.secrets }
            _ = try await add(answer.secrets)
        } catch {
            // `run` tries again.
            parts.services.logger.debug("This node could not share its S3 keys.", metadata: ["reason": "\(error)"])
        }
    }

    // MARK: The file

    /// Adds secrets, and returns all when they are on the disk. If the disk is full, they still count until a restart.
    func add(_ new: [Digest]) async throws(HoldfastError) -> [Digest] {
        _ = try await all()
        let (secrets, isSaved) = state.withLock { state in
            let secrets = Array(Set((state.secrets ?? []) + new).sorted().prefix(Self.countMax))
            state.secrets = secrets
            return (secrets, secrets == state.saved)
        }
        guard !isSaved else { return secrets }
        try await BackupThreads.normal.run { [self] in
            var written: [Digest] = []
            try PrivateFile.replace(path) {
                written = state.withLock { $0.secrets ?? [] }
                return Array(buffer: try JSONForm.encode(List(secrets: written)))
            }
            state.withLock { [written] in $0.saved = written }
        }
        return secrets
    }

    private func all() async throws(HoldfastError) -> [Digest] {
        if let secrets = state.withLock({ $0.secrets }) { return secrets }
        let bytes = try await BackupThreads.normal.run { [path] in try PrivateFile.read(path) }
        // A damaged file counts as empty: the other members have the same.
        let read = bytes.flatMap { try? JSONForm.decode(List.self, from: ByteBuffer(bytes: $0)) }?.secrets ?? []
        return state.withLock { state in
            if state.secrets == nil { (state.secrets, state.saved) = (read, read) }
            return state.secrets ?? []
        }
    }
}
