import Foundation
import NIOCore
import NIOPosix
import RaftCore
import ReplicaCore
import TestSupport
import Testing
import Transport

@testable import ChunkReplication
@testable import Holdfast
@testable import HoldfastBase
@testable import Storage

extension ClusterTests {
    /// Everything that comes from outside may be wrong, and one voice is no quorum.
    @Suite struct Outsiders {
        /// The identity of a stranger who knows everything that the cluster tells anybody.
        private func stranger(
            _ id: UInt64, in cluster: TestCluster, at endpoint: String = "127.0.0.1:1", configurationIndex: UInt64 = 0
        ) async throws -> PeerIdentity {
            let known = try #require(cluster.running.first)
            let (identity, _) = try DataDirectory.readIdentity(DataLayout(cluster.directory(known)))
            return PeerIdentity(
                role: .member, cluster: identity.cluster, bootstrap: identity.bootstrap.bytes, nodeID: id,
                incarnation: (0..<16).map { _ in UInt8.random(in: 1...255) }, endpoint: endpoint,
                featureVersion: FeatureVersion.known, configurationIndex: configurationIndex)
        }

        private func withTwoOfThree(_ body: (TestCluster) async throws -> Void) async throws {
            let cluster = try TestCluster(3)
            do {
                for id in [UInt64(1), 2] { try await cluster.start(id) }
                _ = try await cluster.leader()
                try await body(cluster)
            } catch {
                await cluster.stop()
                throw error
            }
            await cluster.stop()
        }

        // MARK: Who is a member

        @Test func `whoever first says that it is node 3, with the secret, does not keep node 3 out`() async throws {
            try await withTwoOfThree { cluster in
                let (liar, keys) = (try await stranger(3, in: cluster), try cluster.secret.keys(3))
                for id in [UInt64(1), 2] {
                    let endpoint = try #require(cluster.members[id])
                    #expect(
                        try await refusedHello(Hello(purpose: .consensus, identity: liar), at: endpoint, as: keys)
                            == nil)
                }
                try await cluster.start(3)
                try await cluster.client([3]).put("k", "v")
                try await cluster.agree()
                // The cluster has now found node 3's disk at its address, and accepts no other disk.
                for id in [UInt64(1), 2] {
                    let endpoint = try #require(cluster.members[id])
                    let code = try await refusedHello(
                        Hello(purpose: .consensus, identity: liar), at: endpoint, as: keys)
                    #expect(code == .otherIncarnation)
                }
            }
        }

        @Test func `what a member says does not count before it was found at its address`() async throws {
            try await withTwoOfThree { cluster in
                let client = try await cluster.client([1, 2])
                try await client.put("k", "v")
                let term = try await client.status().term
                let (liar, keys) = (try await stranger(3, in: cluster), try cluster.secret.keys(3))
                for id in [UInt64(1), 2] {
                    let endpoint = try #require(cluster.members[id])
                    let speaker = try await Speaker.say(
                        Hello(purpose: .consensus, identity: liar), at: endpoint, as: keys)
                    speaker.send(.consensus) {
                        ConsensusCodec.encode(
                            Message(.appendEntries, to: id, from: 3, term: term + 1_000, logTerm: 0, index: 0),
                            into: &$0)
                    }
                    speaker.send(.consensus) {
                        ConsensusCodec.encode(
                            Message(.requestVoteResponse, to: id, from: 3, term: term + 1_000, reject: true), into: &$0)
                    }
                    // The node handles frames in order. So if it accepts the hello that follows, it has handled this
                    // one.
                    _ = try await refusedHello(Hello(purpose: .consensus, identity: liar), at: endpoint, as: keys)
                    try await speaker.stop()
                }
                try await client.put("k", "w")
                #expect(try await client.status().term < term + 1_000)
            }
        }

        @Test func `a founding member that never started is removed, and then it stays away`() async throws {
            try await withTwoOfThree { cluster in
                let client = try await cluster.client([1, 2])
                try await client.put("k", "v")
                try await client.removeMember(3)
                let members = try await client.members()
                #expect(members.members.map(\.id) == [1, 2] && members.removed == [3] && members.nextID == 4)
                try await client.put("k", "w")
                try await cluster.start(3)
                #expect(try await cluster.node(3).failure()?.message.contains("removed") == true)
            }
        }

        @Test func `a founding member that never started is replaced`() async throws {
            let elastic = try ElasticCluster(founders: 3)
            do {
                for id in [UInt64(1), 2] { try await elastic.base.start(id) }
                let client = try await elastic.base.client([1, 2])
                try await client.put("k", "v")
                try await elastic.start(joining: 4)
                try await client.replaceMember(3, with: 4, endpoint: try elastic.endpoint(4))
                #expect(try await client.members().members.map(\.id) == [1, 2, 4])
                #expect(try await client.members().members.map(\.role) == [.voter, .voter, .voter])
                #expect(try await elastic.node(4).store.text("k") == "v")
            } catch {
                await elastic.stop()
                throw error
            }
            await elastic.stop()
        }

        @Test(arguments: [RefusalCode.removed, .otherIncarnation, .featureVersion])
        func `one voice does not take a node out of its cluster`(code: RefusalCode) async throws {
            let cluster = try TestCluster(3)
            let liar = try await FakeNode(at: try #require(cluster.members[3]), as: try cluster.keys(3), refusing: code)
            do {
                for id in [UInt64(1), 2] { try await cluster.start(id) }
                _ = try await cluster.leader()
                let before = liar.hellos.withLock { $0 }
                try await eventually("both asked it again") { liar.hellos.withLock { $0 } > before + 6 }
                try await cluster.client([1, 2]).put("k", "v")
                for id in [UInt64(1), 2] {
                    #expect(!FileManager.default.fileExists(atPath: DataLayout(cluster.directory(id)).removed))
                }
            } catch {
                await cluster.stop()
                try await liar.stop()
                throw error
            }
            await cluster.stop()
            try await liar.stop()
        }

        /// Says hello in the names of forty nodes that node 1 has signed in secret. All state the address of `liar`.
        private func invent(_ liar: FakeNode, in cluster: TestCluster, at endpoint: String) async throws -> [Speaker] {
            try await eventually("the secret is out of use") { try !cluster.keys(1).trust.isShared }
            var speakers: [Speaker] = []
            for id in UInt64(100)..<140 {
                let identity = try await stranger(id, in: cluster, at: liar.endpoint, configurationIndex: .max)
                speakers.append(
                    try await Speaker.say(
                        Hello(purpose: .consensus, identity: identity), at: endpoint,
                        as: try cluster.keys(1).inventing(id)))
            }
            return speakers
        }

        @Test func `a member dials no node that somebody invents`() async throws {
            try await withCluster(1) { cluster in
                let liar = try await FakeNode(at: "127.0.0.1:0", refusing: .removed)
                let speakers = try await invent(liar, in: cluster, at: try #require(cluster.members[1]))
                try await cluster.client().put("k", "v")
                let peers = try #require(try cluster.node(1).replica?.peers as? Peers)
                #expect(peers.nodes.isEmpty && liar.hellos.withLock { $0 } == 0)
                for speaker in speakers { try await speaker.stop() }
                try await liar.stop()
            }
        }

        @Test
        func `a node that waits to be added dials few that somebody invents, and forgets them with their connections`()
            async throws
        {
            try await withElasticCluster { elastic in
                try await elastic.start(joining: 2)
                let peers = try #require(try elastic.node(2).replica?.peers as? Peers)
                // At the address that they state, a process says that node 2 was removed.
                let liar = try await FakeNode(at: "127.0.0.1:0", refusing: .removed)
                let speakers = try await invent(liar, in: elastic.base, at: try elastic.endpoint(2))
                #expect(peers.nodes.count <= 17)
                for speaker in speakers { try await speaker.stop() }
                try await eventually("only node 1 is dialled") { peers.nodes.count == 1 }
                try await liar.stop()
                #expect(liar.hellos.withLock { $0 } > 0)
                #expect(!FileManager.default.fileExists(atPath: DataLayout(elastic.base.directory(2)).removed))
            }
        }

        // MARK: Numbers and sizes

        @Test func `no number of a node ends a process`() async throws {
            try await withCluster(1) { cluster in
                let client = try await cluster.client()
                let port = try freePorts(1)[0]
                for id in [UInt64.max, 1 << 63] {
                    let error = await refusal { try await client.addLearner(id, endpoint: "127.0.0.1:\(port)") }
                    #expect(error?.code == .invalidArgument)
                    _ = await refusal { try await client.promote(id) }
                    _ = await refusal { try await client.removeMember(id) }
                    _ = await refusal { try await client.transferLeadership(to: id) }
                }
                let highest = UInt64(Int64.max)
                try await client.addLearner(highest, endpoint: "127.0.0.1:\(port)")
                #expect(try await client.members().nextID == 2, "what was never used, below the highest")
                try await client.removeMember(highest)
                #expect(try await client.members().removed == [highest])
                for text in [
                    "127.0.0.1; rm -rf x:1", "a b:1", "\u{1B}[31m:1", String(repeating: "a", count: 300) + ":1",
                ] {
                    let error = await refusal { try await client.addLearner(5, endpoint: text) }
                    #expect(error?.code == .invalidArgument)
                }
            }
        }

        @Test func `no number in a request of a member ends a process`() async throws {
            try await withTwoOfThree { cluster in
                let client = try await cluster.client([1, 2])
                try await client.put("k", "v")
                let leader = try await cluster.leader()
                let endpoint = try #require(cluster.members[leader].flatMap { Endpoint($0) })
                let loops = MultiThreadedEventLoopGroup(numberOfThreads: 1)
                let speaker = try #require(cluster.running.first { $0 != leader })
                let peers = try #require(try cluster.node(speaker).replica?.peers as? Peers)
                // Sites have their own tests, and watches have more than one answer.
                let others = FrameKind.allCases.filter { (70...89).contains($0.rawValue) } + [.watch]
                let bodies = boundaries
                for purpose in [Purpose.request, .bulk] {
                    let channel = try await RequestChannel.dial(
                        endpoint, hello: peers.introduction.hello(purpose, to: leader), on: loops.next(),
                        settings: try cluster.keys(speaker).settings, deadline: .seconds(5))
                    for kind in FrameKind.allCases where kind.purpose == purpose && !others.contains(kind) {
                        try await forEach(bodies, window: 16) { (body) throws(HoldfastError) in
                            do {
                                _ = try await channel.call(kind.rawValue, deadline: .now() + .seconds(10)) {
                                    $0.writeInteger(UInt32(1), endianness: .little)
                                    $0.writeBytes(body)
                                }
                            } catch {
                                throw HoldfastError(wrapping: error)
                            }
                        }
                    }
                    guard purpose == .request else { continue }
                    // A status waits a second for node 3.
                    for name in try requestNames() where name != ClusterRequests.status.name {
                        for input in numberedInputs {
                            _ = try await channel.call(FrameKind.call.rawValue, deadline: .now() + .seconds(10)) {
                                $0.writeInteger(UInt32(1), endianness: .little)
                                CallHead(name: name, consistency: .atLeast(.max)).encode(into: &$0)
                                $0.writeString(input)
                            }
                        }
                    }
                    channel.close()
                }
                try await loops.shutdownGracefully()
                try await client.put("k", "w")
            }
        }

        private func requestNames() throws -> [String] {
            let names = RequestTable.handlers.filter { $0.kind == .call }.map(\.name)
            try #require(names.count > 20)
            return names
        }

        /// Inputs that fit every request, with one number at all places where numbers stand.
        private var numberedInputs: [String] {
            [0, 1, 1 << 32, 1 << 63, UInt64.max].map { number in
                let fields = [
                    "node", "old", "index", "revision", "after", "limit", "ageMilliseconds", "bytes", "files", "chunks",
                ].map { "\"\($0)\":\(number)" }
                let texts =
                    #""key":"aw==","name":"m","upload":"\#(UploadID(1, 2).hex)","root":"\#(Digest.zero.hex)","endpoint":"a:1""#
                let feature = UInt32(clamping: number)
                return "{\(fields.joined(separator: ",")),\(texts),\"featureVersion\":\(feature),"
                    + "\"new\":{\"node\":\(number),\"endpoint\":\"a:1\"}}"
            }
        }

        /// Bodies of up to six numbers, each at one end of its range. Each body is sent alone and after a tag.
        private var boundaries: [[UInt8]] {
            let numbers: [[UInt8]] = [0, 7, 1 << 32, 1 << 63, UInt64.max].map { number in
                writtenAlone { $0.varint(number) }
            }
            var bodies: [[UInt8]] = []
            for number in numbers + [[UInt8](repeating: 0, count: 8), [UInt8](repeating: 255, count: 8)] {
                for count in 0...6 {
                    let fields = (0..<count).flatMap { _ in number }
                    bodies.append(fields)
                    for tag in UInt8(1)...6 {
                        bodies.append([tag] + fields)
                        // The same after an identifier, as in messages about uploads.
                        bodies.append([tag] + [UInt8](repeating: 1, count: 16) + fields)
                    }
                }
            }
            return bodies
        }

        @Test func `a command that no frame could carry to the others is refused, and writes go on`() async throws {
            try await withCluster { cluster in
                let client = try await cluster.client(timeoutMilliseconds: 5_000)
                try await client.put("k", "v")
                func command(_ last: Int) -> [UInt8] {
                    func keys(_ count: Int) -> KeyScope {
                        .range(
                            from: Key([UInt8](repeating: 1, count: count)),
                            below: Key([UInt8](repeating: 2, count: count)))
                    }
                    let reads =
                        (0..<1_022).map { _ in Transaction.Operation.get(keys(4_096), limit: 0) } + [
                            .get(keys(last), limit: 0)
                        ]
                    return Envelope(time: 0, command: .transaction(Transaction(then: reads).command)).encoded()
                }
                // This command just fits the frame of a request. With the bytes that an append adds, it fits no frame.
                let wanted = TransportLimits.framePayloadBytesMax - 60
                let encoded = command(1_000 + (wanted - command(1_000).count) / 2)
                #expect((wanted - 2...wanted).contains(encoded.count))
                // On a busy machine, sending 8 MiB can time out. So the test tries again until a node answers.
                var error: HoldfastError?
                try await eventually("a node has answered") {
                    error = await refusal {
                        _ = try await client.router.send(
                            .command, ByteBuffer(bytes: encoded), to: .leader, deadline: .now() + .seconds(3))
                    }
                    return error?.code != .deadlineExceeded
                }
                #expect(error?.code == .invalidArgument)
                try await client.put("k", "w")
                try await cluster.agree()
            }
        }

        @Test func `a version cannot be published with more bytes than a manifest can name`() async throws {
            try await withCluster(1) { cluster in
                let uploads = RoutedUploads(store: try await cluster.client())
                let material = Material(seed: 1, count: 1).withManifest
                let (upload, id) = (material.upload, material.root)
                try await uploads.begin(upload, name: "m", version: nil)
                try await uploads.add(upload, firstOrdinal: 0, ids: material.ids)
                for (place, chunk) in material.chunks.enumerated() {
                    try await uploads.send(upload, ordinal: place, id: material.ids[place], bytes: chunk)
                }
                for bytes in [UInt64.max, 1 << 51] {
                    let error = await refusal {
                        _ = try await uploads.publish(
                            upload, name: "m", version: nil, root: id,
                            totals: UploadTotals(bytes: bytes, files: 1, chunks: 3))
                    }
                    #expect(error?.code == .invalidArgument)
                }
                _ = try await uploads.publish(
                    upload, name: "m", version: nil, root: id, totals: material.totals)
            }
        }

        @Test(arguments: [UInt32(0), 1, .max])
        func `no timeout of a request ends a process`(milliseconds: UInt32) async throws {
            try await withCluster(1) { cluster in
                let client = try await cluster.client()
                try await client.put("k", "v")
                let endpoint = try #require(cluster.members[1].flatMap { Endpoint($0) })
                let loops = MultiThreadedEventLoopGroup(numberOfThreads: 1)
                let channel = try await RequestChannel.dial(
                    endpoint,
                    hello: Hello(
                        purpose: .request, identity: PeerIdentity(role: .client),
                        token: cluster.secret.administratorToken.text), on: loops.next(),
                    settings: TransportSettings(logger: quiet), deadline: .seconds(5))
                let put = Envelope(time: 0, command: .put(key: [1], value: [2], lease: 0)).encoded()
                let requests: [(FrameKind, [UInt8])] = [
                    (.command, put), (.range, written { RangeQuery(.key([107])).encode(into: &$0) }),
                    (.chunkMessage, ChunkRequest.locate([]).encoded()),
                    (.call, try call(ModelRequests.list, ModelFilter())),
                    (.call, try call(ModelRequests.uploads, Nothing())),
                    (.call, try call(ClusterRequests.status, Nothing())),
                    (.call, try call(ClusterRequests.members, Nothing())),
                    (.call, try call(ClusterRequests.promote, NodeNumber(1))),
                    (.call, try call(ClusterRequests.transferLeadership, NodeNumber(1))),
                    (.call, try call(NodeRequests.metrics, Nothing())),
                    (.call, try call(NodeRequests.scrubReport, NodeNumber(1))),
                ]
                for (kind, body) in requests {
                    // If the request leaves the node no time, the answer may say so.
                    _ = try await channel.call(kind.rawValue, deadline: .now() + .seconds(10)) {
                        $0.writeInteger(milliseconds, endianness: .little)
                        $0.writeBytes(body)
                    }
                }
                channel.close()
                try await loops.shutdownGracefully()
                try await client.put("k", "w")
            }
        }

        private func call<Input, Answer>(_ request: Request<Input, Answer>, _ input: Input) throws -> [UInt8] {
            Array(try request.body(input, .linearizable).readableBytesView)
        }

        private func written(_ query: (inout ByteWriter) -> Void) -> [UInt8] {
            var writer = ByteWriter()
            ReadConsistency.linearizable.encode(into: &writer, query)
            return writer.bytes
        }

        private func writtenAlone(_ body: (inout ByteWriter) -> Void) -> [UInt8] {
            var writer = ByteWriter()
            body(&writer)
            return writer.bytes
        }

        // MARK: Clients

        @Test func `no number in a node's answer ends its client`() async throws {
            let answers: [String: any Encodable & Sendable] = [
                ModelRequests.list.name: ModelList(models: [
                    ModelVersion(
                        name: "m", version: "1", root: "", revision: .max, bytes: .max, files: .max, chunks: .max,
                        publishedMilliseconds: .max)
                ]),
                ModelRequests.uploads.name: UploadList(uploads: [
                    UploadStatus(upload: "", name: "m", version: nil, chunks: .max, touchedMilliseconds: .max)
                ]),
                ClusterRequests.members.name: MembershipReport(
                    cluster: "c", bootstrap: .zero, lineage: .zero,
                    first: [MemberAddress(node: 1, endpoint: "a:1"), MemberAddress(node: 1, endpoint: "a:1")],
                    members: Members(voters: [.max]), addresses: [MemberAddress(node: .max, endpoint: "a:1")],
                    removed: [.max], nextID: .max, featureVersion: 1),
            ]
            let fake = try await FakeNode { kind, body in
                switch kind {
                case .command:
                    let envelope = try? Envelope(decoding: body)
                    let outcome: Outcome =
                        switch envelope?.command {
                        case .delete: .deleted(revision: .max, count: .max)
                        case .transaction:
                            .transaction(
                                TransactionResult(revision: .max, succeeded: true, results: [.deleted(count: .max)]))
                        default: .done(revision: .max)
                        }
                    return ByteBuffer(bytes: outcome.encoded())
                case .call:
                    var rest = ByteBuffer(bytes: body)
                    let answer = (try? CallHead.decode(&rest)).flatMap { answers[$0.name] }
                    return answer.flatMap { try? JSONForm.encode($0) } ?? ByteBuffer()
                default: return ByteBuffer()
                }
            }
            let client = try HoldfastNode(.client([fake.endpoint], [FakeNode.secret.administratorToken]), logger: quiet)
            try await client.start()
            _ = try await client.store.delete("k")
            _ = try await client.store.transaction(Transaction(then: [.delete(.prefix("k"))]))
            #expect(try await client.store.models().map(\.bytes) == [.max])
            #expect(try await client.store.uploads().count == 1)
            #expect(try await client.store.members().nextID == .max)
            // The answer names the first members twice. A directory made from it would end its node at every start.
            let scratch = try ScratchDirectory()
            let keys = try NodeKeys.stranger(7)
            let answer = JoinAnswer(
                node: 7, cluster: try await client.store.membership(.stale), trust: Base64(keys.trust.encoded()))
            let joined = await refusal { try answer.format(scratch("data"), key: keys.key, address: nil) }
            #expect(joined != nil && !FileManager.default.fileExists(atPath: scratch("data")))
            await client.stop()
            try await fake.stop()
        }
    }
}
