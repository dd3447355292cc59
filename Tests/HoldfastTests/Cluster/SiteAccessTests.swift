import Certificates
import NIOCore
import NIOPosix
import ReplicaCore
import TestSupport
import Testing
import Transport

@testable import Holdfast

/// Who may use the link, and what becomes of tokens at the other site.
extension ClusterTests.SiteTests {
    /// Asks the nodes of a cluster with the keys of some node, and without a token.
    func visitor(of cluster: TestCluster, as keys: NodeKeys) throws -> RemoteNode {
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        let endpoint = try #require(cluster.running.first.flatMap { cluster.members[$0] }.flatMap { Endpoint($0) })
        return RemoteNode(
            endpoint, loops: ClientLoops(request: loop, bulk: [loop]), settings: try keys.settings, check: { _ in nil },
            greeting: { purpose, _ in
                .success(
                    Hello(purpose: purpose, identity: PeerIdentity(role: .client, featureVersion: FeatureVersion.known))
                )
            })
    }

    /// Why a request is refused; nil if it is answered.
    private func code(_ body: (NIODeadline) async throws -> Any) async throws -> HoldfastError.Code? {
        do {
            _ = try await body(.now() + .seconds(30))
            return nil
        } catch let failure as CallFailure {
            return failure.error.code
        }
    }

    private func linkCode(_ node: RemoteNode) async throws -> HoldfastError.Code? {
        try await code { try await node.call(LinkRequests.uploads, Nothing(), deadline: $0) }
    }

    /// A poll for the whole feed, in the name of a standby.
    private func poll(as standby: Store) async throws -> SitePoll {
        let status = try await standby.siteStatus()
        let report = SiteReport(
            site: try #require(SiteID(hex: try await standby.status().lineage)), role: .standby, epoch: status.epoch,
            seen: status.epoch, lineage: try #require(Lineage(hex: status.lineage)), position: .start)
        return SitePoll(report: report, bytesMax: 1 << 20, endpoints: [])
    }

    /// Waits until a new client that has only this token reads the key `a` from a cluster.
    private func reads(_ cluster: TestCluster, as token: Token) async throws {
        let client = try await cluster.client(cluster.running, as: token)
        try await eventually("\(token) works at the site \(cluster.name)") {
            do {
                return try await client.text("a", consistency: .stale) != nil
            } catch let error as HoldfastError where error.code == .unauthenticated {
                return false
            }
        }
    }

    @Test func `the other site is no member and no administrator, and no token polls (CVE-2021-37219)`() async throws {
        try await withSites { primary, standby, here, there in
            let site = try visitor(of: primary, as: standby.keys(1))
            let stranger = try visitor(of: primary, as: .stranger())
            defer { for node in [site, stranger] { node.close() } }
            #expect(try await linkCode(site) == nil)
            #expect(try await linkCode(stranger) == .unauthenticated)
            let put = Envelope(time: 0, command: .put(key: [1], value: [1], lease: 0)).encoded()
            let codes = [
                try await code { try await site.call(.command, ByteBuffer(bytes: put), deadline: $0) },
                try await code { try await site.call(SiteRequests.enroll, TokenLife(milliseconds: 9), deadline: $0) },
                try await code { try await site.call(NodeRequests.compare, Nothing(), deadline: $0) },
            ]
            #expect(codes == [.permissionDenied, .permissionDenied, .permissionDenied])
            // The primary has signed the standby's authority. That makes no node of the standby a member.
            let keys = try standby.keys(1)
            let signed = try #require(try standby.node(1).replica).state.now.site.trust.certificates
            let chain = try keys.inventing(2).chain(for: PrivateKey().publicKey, as: .node(2)) + signed
            #expect(CertificateChain(chain)?.leads(to: primary.secret.administratorToken.authority, at: nil) == true)
            #expect(try primary.keys(1).proof(in: chain, Roster()).node == nil)
            let poll = try await poll(as: there)
            let polled = await refusal {
                _ = try await here.router.call(LinkRequests.poll, poll, deadline: here.deadline)
            }
            #expect(polled?.code == .permissionDenied)
        }
    }

    @Test func `the link outlasts new authorities at both sites, and removed members lose it`() async throws {
        try await withSites(2) { primary, standby, here, there in
            try await here.put("a", "1")
            let old = try await here.createToken("old", role: "reader")
            for (own, other, store) in [(standby, primary, there), (primary, standby, here)] {
                let gone = try await own.follower()
                let keys = try own.keys(gone)
                let removed = try visitor(of: other, as: keys)
                let invented = try visitor(of: other, as: keys.inventing(9))
                defer { for node in [removed, invented] { node.close() } }
                try await eventually("a member has the link") { try await linkCode(removed) == nil }
                _ = try await store.removeMember(gone)
                try await own.stop(gone)
                try await eventually("its open connection is lost") { try await linkCode(removed) == .unauthenticated }
                #expect(try await linkCode(invented) == .unauthenticated)
                try await eventually("a node that joins later has the link") {
                    let stays = try own.keys(own.running[0])
                    let new = try visitor(of: other, as: stays.inventing(9))
                    defer { new.close() }
                    return try await linkCode(new) == nil && stays.root != keys.root
                }
            }
            let new = try await here.createToken("new", role: "reader")
            #expect(new.authority != old.authority)
            for token in [old, new] { try await reads(standby, as: token) }
        }
    }

    @Test func `tokens outlive their site, and a replaced site gets no data under any name`() async throws {
        try await withSites { primary, standby, here, there in
            try await here.put("a", "1")
            let token = try await here.createToken("ci", role: "reader")
            try await reads(standby, as: token)
            let replaced = try visitor(of: standby, as: primary.keys(1))
            defer { replaced.close() }
            #expect(try await linkCode(replaced) == nil)
            try await primary.stop(1)
            try await there.promoteSite(acceptingLossOf: nil)
            try await withCluster(1) { third in
                let new = try await third.client()
                try await new.followSite(at: standby.members.values.sorted(), token: there.enrollSite())
                try await reads(third, as: token)
                try await eventually("the old site has lost the link") {
                    try await linkCode(replaced) == .permissionDenied
                }
                let poll = try await poll(as: new)
                let polled = try await code {
                    try await replaced.call(.sitePoll, .written { poll.encode(into: &$0) }, deadline: $0)
                }
                #expect(polled == .preconditionFailed)
            }
        }
    }

    @Test func `a revocation reaches the standby, and outlasts its promotion (CVE-2020-12797)`() async throws {
        try await withSites { primary, standby, here, there in
            try await here.put("a", "1")
            var tokens: [String: Token] = [:]
            for name in ["paused", "behind", "unheard"] {
                tokens[name] = try await here.createToken(name, role: "reader")
            }
            func awaitRefusal(of name: String) async throws {
                let token = try #require(tokens[name])
                let client = try await standby.client(as: token)
                try await eventually("the standby has heard") {
                    do {
                        _ = try await client.get("a", consistency: .stale)
                        return false
                    } catch let error as HoldfastError where error.code == .unauthenticated {
                        return true
                    }
                }
            }
            let token = try await here.createToken("crossed", role: "reader")
            try await reads(standby, as: token)
            let client = try await standby.client(as: token)
            #expect(try await client.text("a", consistency: .stale) == "1")
            try await here.revokeToken("crossed")
            try await caughtUp(here, there)
            #expect(await refusal { _ = try await client.get("a", consistency: .stale) }?.code == .unauthenticated)

            let scratch = try ScratchDirectory()
            try await there.paceSite(LinkPace(bytesPerSecond: 1))
            _ = try await here.push(try scratch.model("model", seed: 7), as: "m")
            try await eventually("the model is on its way") { try await there.siteStatus().copying != nil }
            try await here.revokeToken("behind")
            try await awaitRefusal(of: "behind")
            try await there.pauseSite(true)
            try await here.revokeToken("paused")
            try await awaitRefusal(of: "paused")

            try await standby.stop(1)
            try await here.revokeToken("unheard")
            try await primary.stop(1)
            try await standby.start()
            let back = try await there.promoteSite(acceptingLossOf: nil)
            #expect(back.isEmpty)
            let ended = try await there.tokens().filter { $0.state == .revoked }.map(\.name)
            #expect(ended.sorted() == ["behind", "crossed", "paused"])
            try await primary.start()
            let old = try primary.store(1)
            try await eventually("the old primary is fenced") { try await old.siteStatus().role == .fenced }
            try await old.rejoinSite()
            var revoked: [String] = []
            for case .token(let token) in try await old.siteOrphans().flatMap(\.changes) where token.state == .revoked {
                revoked.append(token.name)
            }
            #expect(revoked == ["behind", "paused", "unheard"])
        }
    }
}
