internal import Certificates
internal import Logging
internal import NIOCore
internal import ReplicaCore
internal import Synchronization
internal import Transport

/// Why one attempt at a request failed.
struct CallFailure: Error {
    var error: HoldfastError
    /// The request may have been carried out all the same.
    var mayHaveHappened: Bool
    /// The node said so itself.
    var isAnswer = false
    /// A node is there, but it did not accept the connection.
    var isRefusedHello = false
    /// Nobody listens at the address.
    var isGone = false
}

/// Who answers requests: a node across the network, or the one in this process.
protocol RequestTarget: AnyObject, Sendable {
    /// `HOST:PORT`, or a name for messages.
    var name: String { get }
    /// Sends one request and returns the answer's payload.
    func call(
        _ kind: FrameKind, _ body: ByteBuffer, deadline: NIODeadline
    ) async throws(CallFailure) -> ByteBuffer
    /// Starts a watch. `take` gets every frame in order and at most one failure, the last. Returns how to stop it.
    func watch(
        _ request: WatchRequest, deadline: NIODeadline,
        take: @escaping @Sendable (Result<WatchFrame, HoldfastError>) -> Void
    ) async throws(CallFailure) -> @Sendable () -> Void
}

/// One other node: its request and bulk connections, dialled when they are first needed and again after they ended.
final class RemoteNode: RequestTarget {
    private enum Line {
        case idle
        case dialling([CheckedContinuation<Result<RequestChannel, TransportError>, Never>])
        /// Once the channel has ended, this counts as `idle`.
        case open(RequestChannel)
        /// The node has no room for a bulk connection. Calls fail without a dial until this time.
        case refused(TransportError, until: NIODeadline)
        case closed
    }

    let endpoint: Endpoint
    private let lines: [Purpose: Mutex<Line>.Box]
    private let extras: ExtraConnections
    private let loops: ClientLoops
    private let settings: TransportSettings
    private let greeting: @Sendable (Purpose, _ chain: [[UInt8]]) -> Result<Hello, TransportError>
    /// Checks the answer to a hello before the first request. A member refuses a node with another disk than before. A
    /// client refuses a node of another history.
    private let check: @Sendable (PeerIdentity) -> TransportError?
    /// Runs when one end has not accepted who the other is, before the calls hear of it.
    private let onRefusal: @Sendable () -> Void
    /// The commands under way, and whether the last of them closes the connections.
    private let commands = Mutex((count: 0, isRetired: false))

    var name: String { "\(endpoint)" }

    init(
        _ endpoint: Endpoint, loops: ClientLoops, settings: TransportSettings,
        check: @escaping @Sendable (PeerIdentity) -> TransportError?,
        onRefusal: @escaping @Sendable () -> Void = {},
        greeting: @escaping @Sendable (Purpose, _ chain: [[UInt8]]) -> Result<Hello, TransportError>
    ) {
        self.endpoint = endpoint
        self.loops = loops
        self.settings = settings
        self.greeting = greeting
        self.check = check
        self.onRefusal = onRefusal
        lines = [.request: .init(.idle), .bulk: .init(.idle)]
        extras = ExtraConnections(threads: loops.bulk.all.count)
    }

    func call(
        _ kind: FrameKind, _ body: ByteBuffer, deadline: NIODeadline
    ) async throws(CallFailure) -> ByteBuffer {
        guard kind == .command || kind == .acting else { return try await send(kind, body, deadline: deadline) }
        let isRetired = commands.withLock {
            $0.count += $0.isRetired ? 0 : 1
            return $0.isRetired
        }
        if isRetired { throw failure(Self.closed) }
        defer {
            let isLast = commands.withLock {
                $0.count -= 1
                return $0 == (0, true)
            }
            if isLast { close() }
        }
        return try await send(kind, body, deadline: deadline)
    }

    private func send(
        _ kind: FrameKind, _ body: ByteBuffer, deadline: NIODeadline
    ) async throws(CallFailure) -> ByteBuffer {
        let first = try await channel(kind.purpose, deadline: deadline)
        let channel = kind.purpose == .bulk ? leastBusy(besides: first) : first
        do throws(CallFailure) {
            return try await send(kind, body, over: channel, deadline: deadline)
        } catch {
            // An extra connection may have given way to another client. And only the connection on which a pull has begun
            // may finish a version that was deleted meanwhile. Every bulk request may be repeated.
            let mayWork = error.isAnswer ? error.error.code == .notFound && kind != .putChunk : channel.isClosed
            guard channel !== first, mayWork, .now() < deadline else { throw error }
            return try await send(kind, body, over: first, deadline: deadline)
        }
    }

    private func send(
        _ kind: FrameKind, _ body: ByteBuffer, over channel: RequestChannel, deadline: NIODeadline
    ) async throws(CallFailure) -> ByteBuffer {
        // Chunks that compress well make a window grow on a slow link too.
        if kind.purpose == .bulk, extras.isFast || channel.outstandingCount >= ChunkLimits.peerChunks.lowerBound {
            channel.allowOvertime()
        }
        let result = await withUnsafeContinuation { (continuation: AnswerContinuation) in
            do throws(TransportError) {
                if kind == .putChunk {
                    // Brings its head, so that its megabytes need no copy.
                    try channel.call(
                        kind.rawValue, deadline: deadline, payload: body, summed: ChunkPut.headBytes
                    ) { continuation.resume(returning: $0) }
                    return
                }
                try channel.call(kind.rawValue, deadline: deadline) { buffer in
                    RequestHead.encode(deadline: deadline, into: &buffer)
                    buffer.writeImmutableBuffer(body)
                } completion: {
                    continuation.resume(returning: $0)
                }
            } catch {
                continuation.resume(returning: .failure(error))
            }
        }
        switch result {
        case .success(let answer):
            if kind.purpose == .bulk { extras.moved(body.readableBytes + answer.payload.readableBytes) }
            return try Self.payload(of: answer)
        case .failure(let error): throw failure(error)
        }
    }

    func watch(
        _ request: WatchRequest, deadline: NIODeadline,
        take: @escaping @Sendable (Result<WatchFrame, HoldfastError>) -> Void
    ) async throws(CallFailure) -> @Sendable () -> Void {
        let channel = try await channel(.request, deadline: deadline)
        let body = ByteBuffer.written { request.encode(into: &$0) }
        let name = self.name
        do throws(TransportError) {
            let id = try channel.call(FrameKind.watch.rawValue, deadline: deadline, isStream: true) { buffer in
                RequestHead.encode(deadline: deadline, into: &buffer)
                buffer.writeImmutableBuffer(body)
            } completion: { result in
                take(Self.frame(of: result, from: name))
            }
            return {
                channel.cancel(id)
                var stop = ByteBuffer()
                RequestHead.encode(deadline: .now() + .seconds(5), into: &stop)
                stop.writeInteger(id, endianness: .little)
                // Best effort: a watch whose connection is gone has ended with it.
                _ = try? channel.call(
                    FrameKind.stopWatch.rawValue, deadline: .now() + .seconds(5), payload: stop, completion: { _ in })
            }
        } catch {
            throw failure(error)
        }
    }

    /// Connects now, instead of with the first request.
    func connect(deadline: NIODeadline) async throws(CallFailure) {
        _ = try await channel(.request, deadline: deadline)
    }

    /// Tells `heard` whether a node runs at this address. See `Knock`.
    func knock(_ heard: @escaping @Sendable (Bool) -> Void) {
        guard !endpoint.isSocket, loops.dials.begin() else { return }
        Knock.send(to: endpoint, on: loops.request, patience: .milliseconds(Router.attemptMilliseconds)) { [loops] in
            heard($0)
            loops.dials.end()
        }
    }

    /// Closes the connections; calls under way, those that wait for a connection among them, and later ones fail.
    func close() {
        extras.close()
        for line in lines.values {
            let before = line.mutex.withLock { line in
                defer { line = .closed }
                return line
            }
            switch before {
            case .open(let channel): channel.close()
            case .dialling(let waiting): for continuation in waiting { continuation.resume(returning: Self.isClosed) }
            case .idle, .refused, .closed: break
            }
        }
    }

    /// Closes the connections as soon as no command waits for its answer, and sends no new one. Another site could not
    /// tell what has become of a command that is cut off, because sessions do not cross sites.
    func retire() {
        let isIdle = commands.withLock {
            $0.isRetired = true
            return $0.count == 0
        }
        if isIdle { close() }
    }

    /// Closes the bulk connection if no call uses it. The next call dials again.
    func closeIdleBulkLine() {
        guard case .open(let channel)? = lines[.bulk]?.mutex.withLock({ $0 }), channel.outstandingCount == 0 else {
            return
        }
        channel.close()
    }

    /// Fails the calls that wait for the request connection. They have sent nothing. Dialling goes on, for later calls.
    func stopWaitingForConnection() {
        let waiting = lines[.request]?.mutex.withLock { line -> [LineContinuation] in
            guard case .dialling(let waiting) = line else { return [] }
            line = .dialling([])
            return waiting
        }
        for continuation in waiting ?? [] {
            continuation.resume(returning: .failure(.unreachable(endpoint: name, message: "it does not answer")))
        }
    }

    // MARK: Lines

    private typealias AnswerContinuation = UnsafeContinuation<Result<Answer, TransportError>, Never>
    private typealias LineContinuation = CheckedContinuation<Result<RequestChannel, TransportError>, Never>

    private static var closed: TransportError { .notSent("the node is closed") }
    private static var isClosed: Result<RequestChannel, TransportError> { .failure(closed) }

    private func channel(_ purpose: Purpose, deadline: NIODeadline) async throws(CallFailure) -> RequestChannel {
        guard let line = lines[purpose] else {
            preconditionFailure("a remote node has no line for \(purpose)")
        }
        if let open = line.mutex.withLock({ line -> RequestChannel? in
            if case .open(let channel) = line, !channel.isClosed { return channel }
            return nil
        }) {
            return open
        }
        let result = await withCheckedContinuation { (continuation: LineContinuation) in
            enum Step { case dial, wait, have(RequestChannel), fail(TransportError) }
            let step = line.mutex.withLock { line -> Step in
                switch line {
                case .open(let channel) where !channel.isClosed: return .have(channel)
                case .closed: return .fail(Self.closed)
                case .refused(let error, let until) where .now() < until: return .fail(error)
                case .idle, .open, .refused:
                    line = .dialling([continuation])
                    return .dial
                case .dialling(let waiting):
                    line = .dialling(waiting + [continuation])
                    return .wait
                }
            }
            switch step {
            case .wait: break
            case .have(let channel): continuation.resume(returning: .success(channel))
            case .fail(let error): continuation.resume(returning: .failure(error))
            case .dial: dial(purpose, line, deadline: deadline)
            }
        }
        switch result {
        case .success(let channel): return channel
        case .failure(let error): throw failure(error)
        }
    }

    private func dial(_ purpose: Purpose, _ line: Mutex<Line>.Box, deadline: NIODeadline) {
        guard loops.dials.begin() else { return close() }
        Task {
            defer { loops.dials.end() }
            let made = await open(purpose, deadline: deadline)
            let waiting = line.mutex.withLock { line -> [LineContinuation]? in
                guard case .dialling(let waiting) = line else { return nil }
                line = .idle
                if case .success(let channel) = made { line = .open(channel) }
                // A crowd that asked again at once would keep the node busy with handshakes.
                if purpose == .bulk, case .failure(let error) = made, case .refused(.overloaded, _) = error {
                    line = .refused(error, until: .now() + .milliseconds(.random(in: 1_000...6_000)))
                }
                return waiting
            }
            guard let waiting else {
                // Closed meanwhile: whoever waited has been told.
                if case .success(let channel) = made { channel.close() }
                return
            }
            for continuation in waiting { continuation.resume(returning: made) }
        }
    }

    /// The bulk connection for the next request.
    private func leastBusy(besides first: RequestChannel) -> RequestChannel {
        let (channel, dials) = extras.pick(besides: first)
        for _ in 0..<dials where loops.dials.begin() {
            Task {
                defer { loops.dials.end() }
                let made = await open(.bulk, isExtra: true, deadline: .now() + settings.handshakeDeadline)
                if case .success(let extra) = made {
                    // Behind a load balancer, the address may lead to another node.
                    let (peer, known) = (extra.connection.peer, first.connection.peer)
                    if (peer.nodeID, peer.incarnation) == (known.nodeID, known.incarnation) { return extras.add(extra) }
                    extra.close()
                }
                settings.logger.debug("This process does without an extra connection.", metadata: ["peer": "\(name)"])
                extras.add(nil)
            }
        }
        return channel
    }

    /// Makes a connection, and checks who has answered.
    private func open(_ purpose: Purpose, isExtra: Bool = false, deadline: NIODeadline) async
        -> Result<RequestChannel, TransportError>
    {
        let greet: Greeting = { [greeting] chain in
            greeting(purpose, chain).map { hello in
                var hello = hello
                hello.isExtra = isExtra
                return hello
            }
        }
        do throws(TransportError) {
            let channel = try await RequestChannel.dial(
                endpoint, purpose: purpose, greeting: greet, on: loops.loop(for: purpose), settings: settings,
                deadline: max(deadline - .now(), .milliseconds(100)))
            guard let refusal = impostor(on: channel.connection) ?? check(channel.connection.peer) else {
                return .success(channel)
            }
            channel.close(.local("\(refusal)"))
            return .failure(refusal)
        } catch {
            switch error {
            case .untrusted, .refused(.unauthenticated, _): onRefusal()
            default: break
            }
            return .failure(error)
        }
    }

    /// Refuses a member that poses as another one.
    private func impostor(on connection: Connection) -> TransportError? {
        guard let node = CertificateChain(connection.peerChain.prefix(1))?.node, node != connection.peer.nodeID
        else { return nil }
        return .untrusted("The node at \(name) has the certificate of node \(node), but claims to be another node.")
    }

    // MARK: Answers

    private static func payload(of answer: Answer) throws(CallFailure) -> ByteBuffer {
        if answer.header.kind == FrameKind.success.rawValue { return answer.payload }
        let error = ErrorCodec.decode(answer.payload)
        throw CallFailure(error: error, mayHaveHappened: error.code == .outcomeUnknown, isAnswer: true)
    }

    private static func frame(
        of result: Result<Answer, TransportError>, from name: String
    ) -> Result<WatchFrame, HoldfastError> {
        switch result {
        case .failure(let error):
            return .failure(HoldfastError(.unavailable, "The watch has ended. \(error.sentence(about: name))"))
        case .success(let answer):
            guard answer.header.kind == FrameKind.event.rawValue else {
                return .failure(ErrorCodec.decode(answer.payload))
            }
            var payload = answer.payload
            var reader = payload.byteReader()
            do throws(DecodeError) {
                return .success(try WatchFrame.decode(from: &reader))
            } catch {
                return .failure(HoldfastError(error, "watch frame"))
            }
        }
    }

    private func failure(_ error: TransportError) -> CallFailure {
        let code: HoldfastError.Code
        switch error {
        case .refused(.otherCluster, _), .refused(.otherBootstrap, _), .refused(.otherLineage, _),
            .refused(.otherIncarnation, _), .refused(.notMember, _), .refused(.protocolVersion, _):
            code = .incompatible
        case .overloaded, .refused(.overloaded, _): code = .overloaded
        case .refused(.unauthenticated, _): code = .unauthenticated
        case .tooLarge: code = .invalidArgument
        case .deadlineExceeded: code = .deadlineExceeded
        default: code = .unavailable
        }
        var failure = CallFailure(
            error: HoldfastError(code, error.sentence(about: name), details: ["endpoint": name]),
            mayHaveHappened: error.mayHaveHappened)
        if case .refused = error { failure.isRefusedHello = true }
        if case .connectionRefused = error { failure.isGone = true }
        return failure
    }
}

extension FrameKind {
    /// The purpose of the connection that carries requests of this kind.
    var purpose: Purpose {
        switch self {
        case .consensus, .logFloor, .snapshotRefused: .consensus
        case .putChunk, .getChunk, .putPacked, .getPacked, .siteChunk, .snapshotPart, .backupObject, .actingBulk: .bulk
        default: .request
        }
    }
}

extension Mutex where Value: ~Copyable {
    /// A mutex that can stand in a dictionary.
    final class Box: Sendable {
        let mutex: Mutex<Value>

        init(_ value: consuming sending Value) { mutex = Mutex(value) }
    }
}

/// The event loops of a process' outgoing requests: small ones on one, chunks on the others.
struct ClientLoops: Sendable {
    let request: any EventLoop
    let bulk: Rotation<any EventLoop>
    /// Accepts connections and does the TLS of clients; nil in a process that has no port.
    var clients: (any EventLoop)?
    let dials = PendingDials()

    init(request: any EventLoop, bulk: [any EventLoop], clients: (any EventLoop)? = nil) {
        (self.request, self.bulk, self.clients) = (request, Rotation(bulk), clients)
    }

    func loop(for purpose: Purpose) -> any EventLoop { purpose == .bulk ? bulk.next() : request }
}

extension CallFailure: CustomStringConvertible {
    var description: String { error.message }
}
