import NIOCore
import RaftCore
import ReplicaCore
import TestSupport
import Testing

@testable import Holdfast
@testable import Storage

/// A member that lies. It uses the connections of a real member.
private struct Liar {
    let incarnation: Incarnation
    private let peers: Peers

    init(_ id: UInt64, in cluster: TestCluster) throws {
        peers = try #require(try cluster.node(id).replica?.peers as? Peers)
        incarnation = try DataDirectory.readIdentity(DataLayout(cluster.directory(id))).0.incarnation
    }

    /// The answer of another member; nil if it refuses.
    func ask(_ node: UInt64, _ kind: FrameKind, _ body: [UInt8]) async throws -> ByteBuffer? {
        let member = try #require(peers.nodes[node])
        do throws(CallFailure) {
            return try await member.call(kind, ByteBuffer(bytes: body), deadline: .now() + .seconds(10))
        } catch {
            guard error.isAnswer else { throw error }
            return nil
        }
    }

    func ask<Input, Answer>(_ node: UInt64, _ request: Request<Input, Answer>, _ input: Input) async throws -> Answer? {
        try await ask(node, .call, Array(try request.body(input, .stale).readableBytesView)).map {
            try request.answer(in: $0)
        }
    }

    func propose(_ command: Command, at node: UInt64) async throws -> Bool {
        try await ask(node, .command, Envelope(time: 0, command: command).encoded()) != nil
    }
}

extension ClusterTests {
    /// One voice is no quorum, not even a member's.
    @Suite struct OneVoice {
        private func checks(of id: UInt64, _ cluster: TestCluster) async throws -> Int {
            let text = try await cluster.store(id).metrics()
            let line = text.split(separator: "\n").first { $0.hasPrefix("holdfast_feed_checks_total ") }
            return line.flatMap { Double($0.split(separator: " ")[1]) }.map { Int($0) } ?? 0
        }

        @Test func `a publish with receipts that somebody sends is no publish`() async throws {
            try await withCluster { cluster in
                let client = try await cluster.client()
                let upload = UploadID(1, 2)
                let root = ChunkID(1, 2, 3, 4)
                let deadline = NIODeadline.now() + .seconds(20)
                _ = try await client.router.command(.uploadBegin(upload, name: "m", version: nil), deadline: deadline)
                _ = try await client.router.command(.uploadAdd(upload, first: 0, ids: [root]), deadline: deadline)
                try await cluster.agree()
                let one = try await cluster.follower()
                let liar = try Liar(one, in: cluster)
                let publication = Publication(
                    upload: upload, name: "m", version: nil, root: root, bytes: 1, chunks: 1, files: 1,
                    durableOn: cluster.ids.map { .init(node: $0, incarnation: Incarnation($0, 1)) })
                let leader = try await cluster.leader()
                #expect(try await !liar.propose(.publish(publication), at: leader))
                #expect(try await client.models().isEmpty)
                // A member may not say how complete another member is. It may only say this about itself.
                for id in cluster.ids where id != one {
                    let word = Command.complete(node: id, incarnation: Incarnation(id, 1), through: 0)
                    #expect(try await !liar.propose(word, at: leader))
                }
                let own = Command.complete(node: one, incarnation: liar.incarnation, through: 0)
                #expect(try await liar.propose(own, at: leader))
            }
        }

        @Test func `a node that is told that it differs asks the others`() async throws {
            try await withCluster { cluster in
                let client = try await cluster.client()
                for number in 1...5 { try await client.put(Key("k\(number)"), "v") }
                let revision = try await cluster.agree()
                let leader = try await cluster.leader()
                let told = try await cluster.follower()
                let one = try #require(cluster.ids.first { $0 != leader && $0 != told })
                let liar = try Liar(one, in: cluster)
                // The liar says so of a revision that all have, and of one that was never made.
                for number in [revision, revision + 1_000] {
                    let before = try await checks(of: told, cluster)
                    for id in cluster.running where id != one {
                        let told = FeedPlace(revision: number, index: 1)
                        #expect(try await liar.ask(id, NodeRequests.differs, told) != nil)
                    }
                    try await eventually("node \(told) has asked the others") {
                        try await checks(of: told, cluster) > before
                    }
                }
                for status in try await cluster.statuses() { #expect(!status.quarantined) }
            }
        }

        @Test func `sound rows are not given up for anybody`() async throws {
            try await withCluster { cluster in
                let client = try await cluster.client()
                try await client.put("k", "v")
                for id in cluster.ids {
                    let error = await refusal { try await client.rebuild(id) }
                    #expect(error?.code == .preconditionFailed && error?.message.contains("not quarantined") == true)
                }
            }
        }
    }
}
