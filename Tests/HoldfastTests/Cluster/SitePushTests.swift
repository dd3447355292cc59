import NIOCore
import NIOPosix
import TestSupport
import Testing
import Transport

@testable import Holdfast

/// Carries requests to a node. It loses the answer to the first publish, after something else has happened.
private final class ForgetfulTarget: RequestTarget {
    private let node: RemoteNode
    private let meanwhile: Shared<(@Sendable () async throws -> Void)?>

    var name: String { node.name }

    init(_ node: RemoteNode, meanwhile: @escaping @Sendable () async throws -> Void) {
        self.node = node
        self.meanwhile = Shared(meanwhile)
    }

    func call(_ kind: FrameKind, _ body: ByteBuffer, deadline: NIODeadline) async throws(CallFailure) -> ByteBuffer {
        let answer = try await node.call(kind, body, deadline: deadline)
        var rest = body
        guard kind == .call, (try? CallHead.decode(&rest))?.name == ModelRequests.publish.name,
            let meanwhile = meanwhile.withLock({ $0 })
        else { return answer }
        self.meanwhile.withLock { $0 = nil }
        do {
            try await meanwhile()
        } catch {
            Issue.record("what was to happen meanwhile failed: \(error)")
        }
        throw CallFailure(error: HoldfastError(.unavailable, "the answer was lost"), mayHaveHappened: true)
    }

    func watch(
        _ request: WatchRequest, deadline: NIODeadline,
        take: @escaping @Sendable (Result<WatchFrame, HoldfastError>) -> Void
    ) async throws(CallFailure) -> @Sendable () -> Void {
        try await node.watch(request, deadline: deadline, take: take)
    }
}

extension ClusterTests.SiteTests {
    @Test(arguments: [true, false])
    func `a push goes on when the other site becomes the primary`(isPlanned: Bool) async throws {
        try await withSites { _, _, here, there in
            let scratch = try ScratchDirectory()
            let directory = try scratch.model("model", seed: 41, bytes: 5_000_000)
            try await here.put("a", "1")
            try await caughtUp(here, there)
            let done = Shared<UInt64>(0)
            let push = Task {
                try await here.push(
                    directory, as: "m", options: PushOptions(rateLimitBytesPerSecond: 8_000_000),
                    progress: { step in done.withLock { $0 = step.doneBytes } })
            }
            try await eventually("a part of it is there") { done.withLock { $0 } > 0 }
            if isPlanned {
                try await here.switchOverSite()
            } else {
                try await there.promoteSite(acceptingLossOf: nil)
            }
            #expect(done.withLock { $0 } < 30_000_000, "the push is still under way")
            let result = try await push.value
            #expect(try await there.siteStatus().role == .primary)
            #expect(try await there.models().map(\.upload) == [result.model.upload])
            #expect(try await there.resolve(ModelReference(name: result.model.name)) == result.model)
            _ = try await there.pull(ModelReference(parsing: "m"), into: scratch("pulled"))
            try expectSameFiles(directory, scratch("pulled"))
        }
    }

    @Test func `a publish whose answer was lost in a switchover is not done again`() async throws {
        try await withSites { primary, _, here, there in
            let scratch = try ScratchDirectory()
            let directory = try scratch.model("model", seed: 42)
            let loop = MultiThreadedEventLoopGroup.singleton.next()
            let tokens = ClientTokens(try primary.tokens)
            let make: Router.MakeTarget = { endpoint, history in
                tokens.remote(
                    endpoint, loops: ClientLoops(request: loop, bulk: [loop]),
                    settings: TransportSettings(logger: quiet),
                    history: history)
            }
            let history = ClientHistory()
            let endpoint = try #require(primary.members[1].flatMap { Endpoint($0) })
            let node = try #require(make(endpoint, history) as? RemoteNode)
            let target = ForgetfulTarget(node) { try await here.switchOverSite() }
            let router = Router([target], learns: true, logger: quiet, history: history, makeTarget: make)
            let store = Store(
                router: router, chunkSource: RoutedChunks(router: router, timeout: .seconds(20), directory: nil),
                timeoutMilliseconds: 20_000)
            let result = try await store.push(directory, as: "m")
            #expect(try await there.siteStatus().role == .primary)
            #expect(try await there.models().map(\.upload) == [result.model.upload])
            #expect(try await there.resolve(ModelReference(name: result.model.name)) == result.model)
            router.close()
            node.close()
        }
    }
}
