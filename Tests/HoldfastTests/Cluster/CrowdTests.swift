import Dispatch
import NIOCore
import NIOPosix
import ReplicaCore
import Synchronization
import TestSupport
import Testing
import Transport

@testable import Holdfast

extension ClusterTests {
    /// One client takes as much as it can, and another client wants something too.
    @Suite struct Crowd {
        private func channel(_ endpoint: String, _ token: Token, _ loops: MultiThreadedEventLoopGroup) async throws
            -> RequestChannel
        {
            try await RequestChannel.dial(
                try #require(Endpoint(endpoint)),
                hello: Hello(purpose: .request, identity: PeerIdentity(role: .client), token: token.text),
                on: loops.next(),
                settings: TransportSettings(logger: quiet), deadline: .seconds(5))
        }

        @Test func whoeverHasAllWatchesLosesOneToAnotherClientWithAWord() async throws {
            try await withCluster(1) { cluster in
                let client = try await cluster.client()
                let loops = MultiThreadedEventLoopGroup(numberOfThreads: 1)
                let greedy = try await channel(
                    try #require(cluster.members[1]), cluster.secret.administratorToken, loops)
                let begun = Atomic<Int>(0)
                let refused = Shared<[HoldfastError]>([])
                let request = ByteBuffer.written {
                    WatchRequest(keys: .key([1]), space: .user, from: 0).encode(into: &$0)
                }
                for _ in 0..<(WatchHub.watchesMax + 10) {
                    _ = try greedy.call(
                        FrameKind.watch.rawValue, deadline: .now() + .seconds(60), isStream: true
                    ) { buffer in
                        RequestHead.encode(deadline: .now() + .seconds(60), into: &buffer)
                        buffer.writeImmutableBuffer(request)
                    } completion: { result in
                        guard case .success(let answer) = result else { return }
                        if answer.isLast {
                            refused.withLock { $0.append(ErrorCodec.decode(answer.payload)) }
                        } else {
                            begun.add(1, ordering: .relaxed)
                        }
                    }
                }
                try await eventually("every watch has begun or is refused") {
                    begun.load(ordering: .relaxed) == WatchHub.watchesMax && refused.withLock { $0.count } == 10
                }
                let seen = Task {
                    for try await change in client.watch(.key("k"), from: 1) { return change.keyValue.revision }
                    return 0
                }
                let revision = try await client.put("k", "v").revision
                #expect(try await seen.value == revision)
                let words = refused.withLock { $0 }
                #expect(words.count > 10 && words.allSatisfy { $0.code == .overloaded })
                #expect(words.last?.message.contains("ended this watch, because this client has most") == true)
                greedy.close()
                try await loops.shutdownGracefully()
            }
        }

        @Test func `long reads of one caller keep nobody else waiting, and each sees what was there when it came`()
            async throws
        {
            try await withCluster(1) { cluster in
                let lane = try #require(try cluster.node(1).replica).readLane
                // A node's first client needs the read thread to get in.
                let client = try await cluster.client()
                try await client.put("k", "first")
                let greedy = WaitingSide()
                let modest = WaitingSide()
                let order = Shared<[String]>([])
                let mayBegin = DispatchSemaphore(value: 0)
                defer { mayBegin.signal() }
                lane.submit(of: ObjectIdentifier(greedy)) { _, _ in mayBegin.wait() }
                for _ in 0..<50 {
                    lane.submit(of: ObjectIdentifier(greedy)) { _, _ in
                        // Longer than a turn.
                        let end = NIODeadline.now() + .milliseconds(2)
                        while NIODeadline.now() < end {}
                        order.withLock { $0.append("greedy") }
                    }
                }
                let revision = try await client.put("k", "v").revision
                for _ in 0..<3 {
                    lane.submit(of: ObjectIdentifier(modest)) { view, _ in
                        #expect(view.state.revision == revision)
                        order.withLock { $0.append("modest") }
                    }
                }
                mayBegin.signal()
                try await eventually("all reads are done") { order.withLock { $0.count } == 53 }
                let first = order.withLock { $0.prefix(5) }
                #expect(first.filter { $0 == "modest" }.count == 3, "\(first)")
            }
        }

        /// Somebody who asks.
        private final class WaitingSide: Sendable {}
    }
}
