import TestSupport
import Transport
import Certificates
import Foundation
import ReplicaCore
import Storage
import Testing

@testable import Holdfast
@testable import HoldfastBase

/// Nodes that start as `holdfast serve` does, each place on a port of its own.
private final class Places: Sendable {
    let scratch: ScratchDirectory
    let addresses: [String]
    private let nodes = Shared<[HoldfastNode]>([])
    private let recentLog = RecentLog()

    private init() throws {
        scratch = try ScratchDirectory()
        addresses = try freePorts(4).map { "127.0.0.1:\($0)" }
    }

    static func with(_ body: (Places) async throws -> Void) async throws {
        let places = try Places()
        ClusterReports.add(places) { say in await places.report(to: say) }
        await #expect(throws: Never.self) { try await body(places) }
        ClusterReports.remove(places)
        for node in places.nodes.withLock({ $0 }) { await node.stop() }
    }

    /// Asks as a client, because the tests stop nodes themselves, and a stopped node has no store.
    private func report(to say: @Sendable (String) -> Void) async {
        say(recentLog.text)
        let tokens: [Token] = (try? scratch.tokens) ?? []
        for address in addresses {
            do {
                let client = try HoldfastNode(.client([address], tokens), logger: quiet)
                try await client.start()
                let status = await client.store.statusText()
                say("\(address): \(status)")
                await client.stop()
            } catch {
                say("\(address): no status: \(error)")
            }
        }
    }

    @discardableResult
    func serve(_ name: String, at place: Int, join: Int? = nil, token: Token? = nil, knowsOthers: Bool = false)
        async throws -> HoldfastNode
    {
        var configuration = NodeConfiguration(.member(directory: scratch(name)))
        configuration.foundsCluster = true
        configuration.listen = addresses[place]
        configuration.join = join.map { [addresses[$0]] } ?? []
        if join != nil { configuration.joinToken = try token ?? scratch.tokens.first }
        if knowsOthers { configuration.tokens = try scratch.tokens }
        let node = try HoldfastNode(configuration, logger: recentLog.logger(for: "\(name) at \(addresses[place])"))
        try await node.start()
        nodes.withLock { $0.append(node) }
        await node.ready()
        return node
    }

    /// Makes a local store with one key.
    func fill(_ name: String) async throws {
        let local = try HoldfastNode(NodeConfiguration(.local(directory: scratch(name))), logger: quiet)
        try await local.start()
        _ = try await local.store.put("key", Array(name.utf8))
        await local.stop()
    }
}

extension HoldfastNode {
    fileprivate func shows(_ condition: String) async throws {
        try await eventually("the status shows \(condition)") {
            try await store.status().conditions.contains { $0.id == condition }
        }
    }
}

extension ClusterTests {
    @Suite struct FoundingTests {
        @Test func `a local store moves and grows, and a join that was interrupted keeps its ID`() async throws {
            try await Places.with { places in
                try await places.fill("a")
                try await places.serve("a", at: 3).stop()
                try FileManager.default.copyItem(atPath: places.scratch("a/rows"), toPath: places.scratch("early"))
                let first = try await places.serve("a", at: 0)
                // The leader has accepted the node, which died in the middle of its formatting.
                let note = try Preparation(
                    at: places.scratch("b"), endpoint: places.addresses[1], join: [places.addresses[0]]
                ).note
                let (key, token) = (PrivateKey(), try await first.store.createJoinToken())
                try KeyFiles(DataLayout(places.scratch("b"))).write(KeyFiles.Secrets(key: key.secret))
                let asking = try HoldfastNode(.client([places.addresses[0]], [token]), logger: quiet)
                try await asking.start()
                _ = try await asking.store.carryOut(
                    JoinRequests.join,
                    Applicant(endpoint: note.endpoint, incarnation: note.incarnation, key: Base64(key.publicKey.der)))
                await asking.stop()
                for name in ["formatting", "log"] { try Data().write(to: URL(filePath: places.scratch("b/" + name))) }
                #expect(try await places.serve("b", at: 1, join: 0, token: token).id == 2)
                try await first.shows("waits-for-partner")
                let third = try await places.serve("c", at: 2, join: 1)
                try await eventually("three vote") {
                    try await first.store.members().members.allSatisfy { $0.role == .voter }
                }
                #expect(try await third.store.members().members.map(\.endpoint) == Array(places.addresses[..<3]))
                #expect(try await third.store.get("key")?.value == Array("a".utf8))

                // As after a crash, the rows are from before the growth.
                await first.stop()
                try FileManager.default.removeItem(atPath: places.scratch("a/rows"))
                try FileManager.default.moveItem(atPath: places.scratch("early"), toPath: places.scratch("a/rows"))
                let local = await #expect(throws: HoldfastError.self) { try await places.fill("a") }
                #expect(local?.message.contains("one of several nodes") == true)
            }
        }

        @Test
        func `a member that comes late stops an empty cluster at its peer's address, and only warns one with data`()
            async throws
        {
            try await Places.with { places in
                try await places.fill("a")
                let first = try await places.serve("a", at: 0)
                try await places.serve("b", at: 1, join: 0).stop()
                await first.stop()

                let empty = try await places.serve("empty", at: 0, knowsOthers: true)
                try await places.serve("b", at: 1)
                try await eventually("the empty node gives up") { (try? await empty.store.members()) == nil }
                #expect(await empty.failure()?.message.contains("--join \(places.addresses[1]) --replace 1") == true)
                await empty.stop()
                let again = await #expect(throws: HoldfastError.self) {
                    try await places.serve("empty", at: 0, knowsOthers: true)
                }
                #expect(again?.message.contains("Is the disk mounted?") == true)

                try await places.fill("full")
                let joining = await #expect(throws: HoldfastError.self) {
                    try await places.serve("full", at: 2, join: 1)
                }
                #expect(joining?.message.contains("a cluster of its own") == true)
                let full = try await places.serve("full", at: 0, join: 0, knowsOthers: true)
                try await full.shows("address-claimed")
                #expect(try await full.store.get("key")?.value == Array("full".utf8))
            }
        }

        @Test func `a forged claim ends no empty node, which shows the claim and gets no token of another cluster`()
            async throws
        {
            try await Places.with { places in
                try await places.fill("old")
                let client = try HoldfastNode(.client([places.addresses[0]], try places.scratch.tokens), logger: quiet)
                let hello = Hello(
                    purpose: .consensus, target: 1, identity: PeerIdentity(role: .member, nodeID: 2, endpoint: "a:1"))
                let forger = Task {
                    // Nobody listens at first.
                    while !Task.isCancelled {
                        _ = try? await refusedHello(hello, at: places.addresses[0], as: .stranger(2))
                    }
                }
                defer { forger.cancel() }
                let empty = try await places.serve("empty", at: 0, knowsOthers: true)
                try await empty.shows("address-claimed")
                try await client.start()
                #expect(await refusal { try await client.store.put("k", "v") }?.code == .unauthenticated)
                await client.stop()
                #expect(try await empty.store.put("k", "v").revision == 1)
            }
        }

        @Test func `the nodes of a cluster that has grown copy a damaged database from each other`() async throws {
            try await Places.with { places in
                try await places.fill("a")
                let nodes = [
                    try await places.serve("a", at: 0), try await places.serve("b", at: 1, join: 0),
                    try await places.serve("c", at: 2, join: 0),
                ]
                try await eventually("three vote") {
                    try await nodes[0].store.members().members.allSatisfy { $0.role == .voter }
                }
                // After a crash, the rows of a node that joined may not show yet that it is a member.
                let unflushed = try RowStore(path: places.scratch("unflushed"))
                #expect(try nodes[2].member.map { try MemberStores.hasPeers($0.stores.directory, unflushed) } == true)
                for (place, name) in ["a", "b"].enumerated() {
                    await nodes[place].stop()
                    let rows = try RowsPlace(DataLayout(places.scratch(name))).current()
                    try Data("damaged".utf8).write(to: URL(filePath: rows + "/CURRENT"))
                    #expect(try await places.serve(name, at: place).store.get("key")?.value == Array("a".utf8))
                }
            }
        }

        @Test func `a copy from the time when a node was alone says that the cluster has grown`() async throws {
            try await Places.with { places in
                try await places.fill("a")
                try await places.serve("a", at: 0).stop()
                try FileManager.default.copyItem(atPath: places.scratch("a"), toPath: places.scratch("copy"))
                let first = try await places.serve("a", at: 0)
                try await places.serve("b", at: 1, join: 0)
                await first.stop()
                try await places.serve("copy", at: 0).shows("old-disk")
            }
        }
    }
}
