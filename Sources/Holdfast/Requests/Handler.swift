internal import NIOCore
internal import ReplicaCore
internal import Transport

/// An entry of the `RequestTable`: a request, and how this node answers it. The types of input and answer are hidden here.
struct Handler: Sendable {
    /// Answers a request through `Call.reply`. What it throws is the answer, too.
    typealias Body = @Sendable (ByteBuffer, Call) async throws(HoldfastError) -> Void

    /// Who answers it.
    enum Place: Sendable {
        // `RequestService` itself, on the control loop: these are the most frequent requests, and streams.
        case command, range, watch, stopWatch
        /// The `BulkConnection` that it came over.
        case bulk
        /// A task of its own.
        case task(Body)
    }

    /// The kind of its frames: `call`, unless it has a format of its own.
    let kind: FrameKind
    let name: String
    let access: Access
    let place: Place

    /// A request with frames of its own, for what is frequent or moves many bytes.
    init(_ kind: FrameKind, _ name: String, for access: Access, at place: Place) {
        self.kind = kind
        self.name = name
        self.access = access
        self.place = place
    }

    /// A request with frames of its own that a task answers.
    static func frame(
        _ kind: FrameKind, _ name: String, for access: Access,
        _ body: @escaping @Sendable (ByteBuffer, Call) async throws(HoldfastError) -> ByteBuffer
    ) -> Handler {
        Handler(
            kind, name, for: access,
            at: .task { (payload, call) async throws(HoldfastError) in
                call.answer(try await body(payload, call))
            })
    }

    /// Answers in a task of its own.
    static func task<Input, Answer>(
        _ request: Request<Input, Answer>,
        _ body: @escaping @Sendable (Input, Call) async throws(HoldfastError) -> Answer
    ) -> Handler {
        frame(.call, request.name, for: request.access) { (payload, call) async throws(HoldfastError) in
            try JSONForm.encode(try await body(try await request.input(in: payload, of: call), call))
        }
    }

    /// Answers about this node, or passes the request on to the node that it names.
    static func node<Answer>(
        _ request: Request<NodeNumber, Answer>,
        _ body: @escaping @Sendable (Call) async throws(HoldfastError) -> Answer
    ) -> Handler {
        task(request) { (asked, call) async throws(HoldfastError) in
            if asked.node == call.parts.identity.node { return try await body(call) }
            return try await call.parts.peers.ask(asked.node, request, asked, deadline: call.deadline)
        }
    }

    /// Gives one answer to all who ask at about the same time. `hideNames` makes the answer for those who may not see
    /// the names of all models.
    static func shared<Answer>(
        _ request: Request<Nothing, Answer>, _ body: @escaping @Sendable (NodeParts) async -> Answer,
        hideNames: @escaping @Sendable (inout Answer) -> Void = { _ in }
    ) -> Handler {
        let answers = SharedAnswer<Result<ByteBuffer, HoldfastError>>()
        let plainAnswers = SharedAnswer<Result<ByteBuffer, HoldfastError>>()
        // Nobody reads the input: thousands may ask at once.
        return frame(.call, request.name, for: request.access) { (_, call) async throws(HoldfastError) in
            let seesNames = call.rights.seesNamesInStatus
            return try await (seesNames ? answers : plainAnswers).next {
                var answer = await body(call.parts)
                if !seesNames { hideNames(&answer) }
                do throws(HoldfastError) {
                    return .success(try JSONForm.encode(answer))
                } catch {
                    return .failure(error)
                }
            }.get()
        }
    }

    /// Reads rows on a read thread, as fresh as the caller asked for. The body returns nil if a thread that others share would be busy for too
    /// long; then it is called again on another one.
    static func read<Input, Answer>(
        _ request: Request<Input, Answer>,
        _ body: @escaping @Sendable (Input, borrowing ReadView) throws(HoldfastError) -> Answer?
    ) -> Handler {
        read(request) { (input, view, _) throws(HoldfastError) in try body(input, view) }
    }

    /// The same for an answer that depends on who asks.
    static func read<Input, Answer>(
        _ request: Request<Input, Answer>,
        _ body: @escaping @Sendable (Input, borrowing ReadView, Call) throws(HoldfastError) -> Answer?
    ) -> Handler {
        Handler(
            .call, request.name, for: request.access,
            at: .task { (payload, call) async throws(HoldfastError) in
                let input = try await request.input(in: payload, of: call)
                call.service.replica.loop.execute {
                    call.service.read(call.consistency, call.deadline, call.reply) { (view) throws(HoldfastError) in
                        // The read may have waited.
                        try call.require(.all([request.access, request.accessToInput?(input) ?? request.access]))
                        guard let answer = try body(input, view, call) else { return nil }
                        return try JSONForm.encode(answer)
                    }
                }
            })
    }
}

/// One request on its way to its answer.
struct Call: Sendable {
    let service: RequestService
    let sender: Sender
    let consistency: ReadConsistency
    let deadline: NIODeadline
    let reply: Reply

    /// What the handlers of this node use.
    var parts: NodeParts { service.parts }

    /// The chunks as the caller may see them.
    var gate: ChunkGate { ChunkGate(parts: parts, sender: sender) }

    var isMember: Bool { sender.isMember }

    /// What the caller may do now.
    var rights: Rights { parts.state.rights(of: sender) }

    /// Refuses a caller without this access.
    func require(_ access: Access) throws(HoldfastError) { try parts.state.require(access, of: sender) }

    func answer(_ payload: ByteBuffer) { service.replies.post(reply, .success(payload)) }
}

extension Sender {
    /// Whose request this task answers. What the task proposes for that caller carries the caller's name.
    @TaskLocal static var ofCall: Sender?
}
