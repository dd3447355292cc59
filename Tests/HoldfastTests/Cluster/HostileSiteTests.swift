import Foundation
import NIOCore
import ReplicaCore
import TestSupport
import Testing

@testable import Holdfast

extension ClusterTests.SiteTests {
    /// Any request about sites, with any numbers.
    private func send<Input, Answer>(
        _ request: Request<Input, Answer>, _ input: Input, to store: Store, seconds: Int64 = 5
    ) async throws {
        _ = try await store.router.call(request, input, deadline: .now() + .seconds(seconds))
    }

    @Test func `a stranger's word of an epoch stops no write at either site`() async throws {
        try await withSites { primary, standby, here, there in
            try await here.put("a", "1")
            try await caughtUp(here, there)
            let lineage = try #require(Lineage(hex: try await here.siteStatus().lineage))
            let site = try #require(SiteID(hex: try await there.status().lineage))
            let position = SitePosition(revision: 1, hash: .zero)
            for (store, own, other) in [(here, primary, standby), (there, standby, primary)] {
                let link = try visitor(of: own, as: other.keys(1))
                defer { link.close() }
                for epoch in [UInt64(2), 65_535, .max] {
                    let word = SiteWord(epoch: epoch, lineage: lineage, site: site)
                    let refused = await refusal {
                        try await send(LinkRequests.epoch, word, to: store, seconds: 1)
                    }
                    #expect(refused?.code == .unavailable)
                    for role in [SiteRecord.Role.primary, .standby, .fenced] {
                        let report = SiteReport(
                            site: site, role: role, epoch: epoch, seen: epoch, lineage: lineage, position: position)
                        let poll = SitePoll(report: report, bytesMax: .max, endpoints: ["203.0.113.1:1"])
                        _ = try? await link.call(
                            .sitePoll, .written { poll.encode(into: &$0) }, deadline: .now() + .seconds(5))
                    }
                }
            }
            let (left, right) = (try await here.siteStatus(), try await there.siteStatus())
            #expect(left.role == .primary && left.epochSeen == 1 && right.role == .standby && right.epochSeen == 1)
            #expect(!left.peer.contains("203.0.113.1:1"))
            try await here.put("b", "1")
            try await caughtUp(here, there)
        }
    }

    @Test func `what a site believes of the other one no member may propose to its leader`() async throws {
        try await withSites(3) { primary, _, here, _ in
            let member = try primary.store(try await primary.follower())
            for command in [
                SiteCommand.fence(epoch: 65_535, by: SiteID(5, 5)), .force(seen: 1), .freeze(Identifier(1, 1)),
            ] {
                let refused = await refusal {
                    _ = try await member.router.proposeUnnumbered(.site(command), deadline: .now() + .seconds(1))
                }
                // A member asks again, because the leader may have changed. A busy leader may not have answered the last time.
                #expect(refused?.code == .unavailable || refused?.code == .outcomeUnknown)
            }
            let status = try await here.siteStatus()
            #expect(status.epochSeen == 1 && !status.isFrozen)
            try await here.put("a", "1")
        }
    }

    @Test func `no request about sites ends a node, whatever its numbers`() async throws {
        try await withSites { primary, standby, here, there in
            let scratch = try ScratchDirectory()
            _ = try await here.push(try scratch.model("model", seed: 4), as: "m")
            try await caughtUp(here, there)
            let numbers: [UInt64] = [0, 1, 1 << 32, 1 << 63, .max - 1, .max]
            for (store, own, other) in [(here, primary, standby), (there, standby, primary)] {
                let link = try visitor(of: own, as: other.keys(1))
                defer { link.close() }
                for first in numbers {
                    for second in numbers {
                        let place = SiteVerifier.ChunkPlace(name: "m", version: "1", ordinal: first)
                        try? await send(SiteRequests.verifyRows, RevisionSpan(first: first, through: second), to: store)
                        try? await send(SiteRequests.verifyChunks, ChunkSample(from: place, stride: second), to: store)
                        try? await send(SiteRequests.orphans, OrphanPlace(rewind: first, revision: second), to: store)
                        let chunks = SiteChunksRequest(upload: UploadID(1, 1), number: first, first: second)
                        _ = try? await link.call(
                            .siteChunks, .written { chunks.encode(into: &$0) }, deadline: .now() + .seconds(5))
                    }
                    _ = try await link.call(
                        LinkRequests.hashes, RevisionList(revisions: [first]), deadline: store.deadline)
                    try? await send(SiteRequests.dropOrphans, RewindNumber(rewind: first), to: store)
                    try? await send(SiteRequests.enroll, TokenLife(milliseconds: first), to: store)
                    try? await send(SiteRequests.pace, LinkPace(bytesPerSecond: first), to: store)
                }
            }
            try await here.put("a", "1")
            try await caughtUp(here, there)
        }
    }

    @Test func `a site refuses lists that are too long, and times that no day has`() async throws {
        try await withSites { _, standby, _, there in
            let most = [UInt64](repeating: .max, count: Limits.siteHashesMax)
            try await send(LinkRequests.hashes, RevisionList(revisions: most), to: standby.store(1))
            let hashes = await refusal {
                try await send(LinkRequests.hashes, RevisionList(revisions: most + [1]), to: standby.store(1))
            }
            #expect(hashes?.code == .invalidArgument)
            let endpoints = (0...Limits.membersMax).map { "127.0.0.1:\($0 + 1)" }
            let followed = await refusal { try await there.followSite(at: endpoints, token: "none") }
            #expect(followed?.code == .invalidArgument)
            for (minute, count) in [(-1, 1), (Int.max, 1), (0, Limits.siteWindowsMax + 1)] {
                let window = LinkPace.Window(fromMinute: minute, belowMinute: 9, bytesPerSecond: 1)
                let paced = await refusal {
                    try await there.paceSite(LinkPace(windows: Array(repeating: window, count: count)))
                }
                #expect(paced?.code == .invalidArgument)
            }
        }
    }

    @Test func `a pair whose nodes have other addresses is introduced anew`() async throws {
        try await withSites { primary, standby, here, there in
            try await here.put("a", "1")
            try await caughtUp(here, there)
            // No node answers at the old addresses.
            let site = try #require(SiteID(hex: try await there.status().lineage))
            let lost = SiteCommand.meet(SitePeer(site: site, endpoints: ["127.0.0.1:1"]))
            _ = try await primary.store(1).router.proposeUnnumbered(.site(lost), deadline: .now() + .seconds(5))
            try await eventually("the primary has lost it") { try await here.siteStatus().link == .unreachable }
            let token = try await here.enrollSite()
            try await there.followSite(at: primary.members.values.sorted(), token: token)
            try await eventually("the two hear of each other") { try await here.siteStatus().link == .connected }
            #expect(try await here.siteStatus().peer == standby.members.values.sorted())
        }
    }
}
