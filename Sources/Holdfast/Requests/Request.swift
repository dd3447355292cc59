internal import NIOCore
internal import RaftCore
internal import ReplicaCore

/// A request as both ends know it: the client library and other nodes send it, and a `Handler` answers it.
///
/// Its input and its answer travel as JSON. A new field is optional: older nodes pass over it, and newer ones find nil where it is missing.
/// `Docs/Contributing.md` shows how to add a request.
struct Request<Input: Codable & Sendable, Answer: Codable & Sendable>: Sendable {
    /// What the wire, the metrics and messages call it, such as `key.history`.
    let name: String
    /// Who may send it.
    let access: Access
    /// What the sender needs besides, for the names in one input.
    let accessToInput: (@Sendable (Input) -> Access)?
    /// Where the sender sends it. It may reach another node, so a handler that must lead checks that itself.
    let route: Router.Route
    /// Whether it changes something. If no answer comes, the caller is told that it may have happened.
    let isWrite: Bool
    /// Whether, of two sites, only the latest primary may answer it. If the caller asks for less than the newest state, any site may.
    let isOfPrimary: Bool
    /// Whether it stays at a standby that has sent the caller's other requests on to the primary.
    let staysAtSite: Bool

    init(
        _ name: String, _ input: Input.Type, answers: Answer.Type, for access: Access,
        on accessToInput: (@Sendable (Input) -> Access)? = nil, at route: Router.Route = .any,
        isWrite: Bool = false, isOfPrimary: Bool = false, staysAtSite: Bool = false
    ) {
        self.name = name
        self.access = access
        self.accessToInput = accessToInput
        self.route = route
        self.isWrite = isWrite
        self.isOfPrimary = isOfPrimary
        self.staysAtSite = staysAtSite
    }

    /// The payload of a `call` frame, behind the timeout.
    func body(_ input: Input, _ consistency: ReadConsistency) throws(HoldfastError) -> ByteBuffer {
        var body = ByteBuffer()
        CallHead(name: name, consistency: consistency).encode(into: &body)
        body.writeImmutableBuffer(try JSONForm.encode(input))
        return body
    }

    /// Reads the input that a caller sent.
    func input(in payload: ByteBuffer) throws(HoldfastError) -> Input {
        guard payload.readableBytes <= RequestLimits.inputBytesMax else {
            throw HoldfastError(
                .invalidArgument, "The input of '\(name)' is longer than \(RequestLimits.inputBytesMax) bytes.")
        }
        do throws(JSONForm.Fault) {
            return try JSONForm.decode(Input.self, from: payload)
        } catch {
            throw HoldfastError(.invalidArgument, "The input of '\(name)' is malformed: \(error)")
        }
    }

    /// Reads the input, and checks that the caller may use the names in it.
    func input(in payload: ByteBuffer, of call: Call) async throws(HoldfastError) -> Input {
        let input = try input(in: payload)
        guard let needed = accessToInput?(input) else { return input }
        // The grant may be newer than what this node has applied.
        if !call.rights.allows(needed) { await call.service.gate.catchUp() }
        try call.require(needed)
        return input
    }

    /// Reads the answer that a node sent.
    func answer(in payload: ByteBuffer) throws(HoldfastError) -> Answer {
        do throws(JSONForm.Fault) {
            return try JSONForm.decode(Answer.self, from: payload)
        } catch {
            throw HoldfastError(.incompatible, "The node's answer to '\(name)' cannot be read: \(error)")
        }
    }
}

/// A request with its own kind of frame, whose input and answer travel in their binary forms. Any node answers it.
struct BinaryRequest<Input: Coded & Sendable, Answer: Coded & Sendable>: Sendable {
    let kind: FrameKind
    let name: String
    let access: Access

    /// Reads the input that a caller sent.
    func input(in payload: ByteBuffer) throws(HoldfastError) -> Input {
        var reader = ByteReader(Array(buffer: payload))
        do throws(DecodeError) {
            let input = try Input.decode(from: &reader)
            try reader.finish()
            return input
        } catch {
            throw HoldfastError(error, Input.codedName)
        }
    }
}

/// The input of a request that needs none, or the answer of one that has nothing to say. Fields may be added later.
struct Nothing: Codable, Sendable, Hashable {}

/// What stands before the input of a request.
struct CallHead: Sendable, Hashable {
    /// The longest name of a request.
    private static let nameBytesMax = 64

    var name: String
    /// How fresh the state must be that the answer is made from.
    var consistency: ReadConsistency

    func encode(into buffer: inout ByteBuffer) {
        buffer.writeInteger(UInt8(clamping: name.utf8.count))
        buffer.writeString(name)
        buffer.writeInteger(consistency.tag)
        if case .atLeast(let revision) = consistency { buffer.writeInteger(revision, endianness: .little) }
    }

    /// Reads the head; what remains in `buffer` is the input.
    static func decode(_ buffer: inout ByteBuffer) throws(HoldfastError) -> CallHead {
        guard let count = buffer.readInteger(as: UInt8.self), count <= nameBytesMax,
            let name = buffer.readString(length: Int(count)), let tag = buffer.readInteger(as: UInt8.self)
        else { throw HoldfastError(.invalidArgument, "The request has no name. Check the client.") }
        switch tag {
        case ReadConsistency.linearizable.tag: return CallHead(name: name, consistency: .linearizable)
        case ReadConsistency.stale.tag: return CallHead(name: name, consistency: .stale)
        case ReadConsistency.atLeast(0).tag:
            if let revision = buffer.readInteger(endianness: .little, as: UInt64.self) {
                return CallHead(name: name, consistency: .atLeast(revision))
            }
        default: break
        }
        throw HoldfastError(
            .invalidArgument, "The request does not say how fresh the answer must be. Check the client.")
    }
}

// MARK: Sending

extension Router {
    /// Sends a request to the node that answers it, and repeats it as `send` does.
    ///
    /// - Parameter consistency: how fresh the state must be; only requests that read state heed it.
    func call<Input, Answer>(
        _ request: Request<Input, Answer>, _ input: Input, _ consistency: ReadConsistency = .linearizable,
        deadline: NIODeadline, attempt: TimeAmount = .milliseconds(attemptMilliseconds),
        in history: ClientHistory? = nil
    ) async throws(HoldfastError) -> Answer {
        let standby = request.staysAtSite ? toNamedStandby() : nil
        defer { standby?.close() }
        let answer = try await (standby ?? self).send(
            .call, try request.body(input, consistency), to: request.route, deadline: deadline,
            isWrite: request.isWrite,
            attempt: attempt, in: history, needsNewest: request.isOfPrimary && consistency == .linearizable,
            isOfPrimary: request.isOfPrimary,
            needsQuorum: [ClusterRequests.members.name, AuditRequests.head.name].contains(request.name)
                && consistency == .linearizable)
        return try request.answer(in: answer)
    }

    /// The same for a binary request. A later release may add fields at the end of the answer.
    func call<Input, Answer>(
        _ request: BinaryRequest<Input, Answer>, _ input: Input, deadline: NIODeadline
    ) async throws(HoldfastError) -> Answer {
        let answer = try await send(request.kind, .written { input.encode(into: &$0) }, to: .any, deadline: deadline)
        return try Store.decode(answer) { reader throws(DecodeError) in try Answer.decode(from: &reader) }
    }
}

extension RequestTarget {
    /// Sends a request to this node, once.
    func call<Input, Answer>(
        _ request: Request<Input, Answer>, _ input: Input, _ consistency: ReadConsistency = .stale,
        deadline: NIODeadline
    ) async throws(CallFailure) -> Answer {
        let body: ByteBuffer
        do throws(HoldfastError) {
            body = try request.body(input, consistency)
        } catch {
            throw CallFailure(error: error, mayHaveHappened: false)
        }
        let payload = try await call(.call, body, deadline: deadline)
        do throws(HoldfastError) {
            return try request.answer(in: payload)
        } catch {
            throw CallFailure(error: error, mayHaveHappened: true)
        }
    }
}

extension Peers {
    /// Sends a request to another member, once.
    func call<Input, Answer>(
        _ node: NodeID, _ request: Request<Input, Answer>, _ input: Input, deadline: NIODeadline
    ) async throws(CallFailure) -> Answer {
        guard let peer = nodes[node] else {
            throw CallFailure(
                error: HoldfastError(.unavailable, "Node \(node) is not another member of this cluster."),
                mayHaveHappened: false)
        }
        return try await peer.call(request, input, deadline: deadline)
    }

    /// The same for a caller who does not ask whether the request may have been carried out.
    func ask<Input, Answer>(
        _ node: NodeID, _ request: Request<Input, Answer>, _ input: Input, deadline: NIODeadline
    ) async throws(HoldfastError) -> Answer {
        do throws(CallFailure) {
            return try await call(node, request, input, deadline: deadline)
        } catch {
            throw error.error
        }
    }
}
