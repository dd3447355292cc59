import Foundation
import NIOCore
import TestSupport
import Testing

@testable import Holdfast

extension TestCluster {
    /// Flips a bit in the middle of every chunk's file of a node.
    func damageChunks(_ id: UInt64) throws {
        let root = "\(directory(id))/chunks"
        for name in try FileManager.default.subpathsOfDirectory(atPath: root)
        where name.split(separator: "/").last.map({ $0.utf8.count >= 62 }) ?? false {
            var bytes = try Data(contentsOf: URL(fileURLWithPath: "\(root)/\(name)"))
            bytes[bytes.count / 2] ^= 1
            try bytes.write(to: URL(fileURLWithPath: "\(root)/\(name)"))
        }
    }

    /// Removes the chunk files of a node.
    func removeChunks(_ id: UInt64) throws {
        let root = "\(directory(id))/chunks"
        for name in try FileManager.default.subpathsOfDirectory(atPath: root)
        where name.split(separator: "/").last.map({ $0.utf8.count >= 62 }) ?? false {
            try FileManager.default.removeItem(atPath: "\(root)/\(name)")
        }
    }

    /// Whether something of a drill is in a node's directory.
    func hasFork(_ id: UInt64) -> Bool { FileManager.default.fileExists(atPath: "\(directory(id))/drill") }
}

extension ClusterTests.SiteTests {
    @Test func `a verification finds that both sites have the same, row by row, and a chunk that rotted`() async throws
    {
        try await withSites { primary, standby, here, there in
            let scratch = try ScratchDirectory()
            for number in 0..<50 { try await here.put(Key("key-\(number % 7)"), "value \(number)") }
            _ = try await here.push(try scratch.model("model", seed: 5), as: "m")
            try await caughtUp(here, there)
            for store in [here, there] {
                try await eventually("it has heard where the other is") {
                    let status = try await store.siteStatus()
                    return status.peerRevision == status.revision
                }
                let found = try await store.verifySite(chunks: nil)
                #expect(found.agreement == .equal && found.isSound)
                #expect(found.firstRevision == 1 && found.revisionsChecked == found.revision)
                #expect(found.chunks > 0 && found.chunksChecked == found.chunks)
            }
            let sample = try await there.verifySite(chunks: 1)
            #expect(sample.chunksChecked == 1 && sample.chunks > 1)
            try standby.damageChunks(1)
            let found = try await there.verifySite(chunks: nil)
            #expect(!found.isSound && !found.badChunks.isEmpty && found.agreement == .equal)
        }
    }

    @Test func `a verification says why the other site could not be asked`() async throws {
        try await withSites { primary, _, here, there in
            try await here.put("a", "1")
            try await caughtUp(here, there)
            try await primary.stop(1)
            let found = try await there.withTimeout(milliseconds: 20_000).verifySite()
            #expect(found.agreement == .unknown && !found.silence.isEmpty && found.isSound)
        }
    }

    @Test func `a drill takes a write on a fork that nobody hears of, and leaves only its result`() async throws {
        try await withSites { primary, standby, here, there in
            let scratch = try ScratchDirectory()
            _ = try await here.push(try scratch.model("model", seed: 9), as: "m")
            try await here.put("a", "1")
            try await caughtUp(here, there)
            let refused = await refusal { _ = try await here.drillSite() }
            #expect(refused?.code == .preconditionFailed, "a primary needs no trial")
            let writer = Task {
                var number = 0
                while !Task.isCancelled {
                    try await here.put("during", "\(number)")
                    number += 1
                }
            }
            let result = try await there.withTimeout(milliseconds: 60_000).drillSite(chunks: 1_000)
            let after = try await there.siteStatus().revision
            writer.cancel()
            _ = await writer.result
            #expect(result.failure == "" && result.hasPassed)
            #expect(result.seconds > 0 && result.revision > 0 && result.chunksChecked > 0)
            #expect(after >= result.revision, "the link went on")
            #expect(!standby.hasFork(1))
            let status = try await there.siteStatus()
            #expect(status.lastDrill == result && status.role == .standby && status.epoch == 1)
            #expect(try await here.siteStatus().role == .primary)
            try await caughtUp(here, there)
            #expect(try await there.get("holdfast-drill", consistency: .stale) == nil)
            #expect(try await standby.statuses().map(\.feedHash) == primary.statuses().map(\.feedHash))
            // The result is replicated state: it is there after a restart.
            try await standby.stop(1)
            try await standby.start(1)
            _ = try await standby.leader()
            #expect(try await there.siteStatus().lastDrill == result)
        }
    }

    @Test func `a drill that fails says why, is remembered as failed, and leaves no fork`() async throws {
        try await withSites { _, standby, here, there in
            let scratch = try ScratchDirectory()
            _ = try await here.push(try scratch.model("model", seed: 9), as: "m")
            try await caughtUp(here, there)
            try standby.damageChunks(1)
            let result = try await there.withTimeout(milliseconds: 60_000).drillSite(chunks: 1_000)
            #expect(!result.hasPassed && !result.failure.isEmpty)
            #expect(!standby.hasFork(1))
            let status = try await there.siteStatus()
            #expect(status.lastDrill == result)
            #expect(status.objections(in: try await there.status()).contains { $0.id == "site-drill-failed" })
        }
    }

    @Test func `a standby that lacks what the primary has passes neither a drill nor a verification`() async throws {
        try await withSites { primary, standby, here, there in
            try await here.put("a", "1")
            try await caughtUp(here, there)
            #expect(try await there.withTimeout(milliseconds: 60_000).drillSite().hasPassed)
            try await pause(there)
            for number in 0..<3 { try await here.put("a", "\(number)") }
            let behind = try await there.withTimeout(milliseconds: 60_000).drillSite()
            #expect(!behind.hasPassed && behind.failure.contains("revision 2; the primary was at revision 5"))
            #expect(try await there.siteStatus().lastDrill == behind)
            for store in [here, there] {
                let found = try await store.withTimeout(milliseconds: 60_000).verifySite()
                #expect(!found.isSound && found.agreement == .equal && found.lack.contains("revision 2;"))
            }
            try await there.pauseSite(false)
            try await caughtUp(here, there)
            #expect(try await there.withTimeout(milliseconds: 60_000).verifySite().isSound)
            try await primary.stop(1)
            let alone = try await there.withTimeout(milliseconds: 60_000).drillSite()
            #expect(!alone.hasPassed && alone.failure.contains("nobody knows what this site lacks"))
        }
    }

    @Test func `a standby says how much of a model has arrived`() async throws {
        try await withSites { _, _, here, there in
            let scratch = try ScratchDirectory()
            let file = scratch("weights")
            try Data((0..<3).flatMap { [UInt8](repeating: $0, count: 4 << 20) }).write(to: URL(fileURLWithPath: file))
            try await pause(there)
            _ = try await here.push(file, as: "m")
            try await there.paceSite(LinkPace(bytesPerSecond: 1))
            try await there.pauseSite(false)
            try await eventually("it names the model") { try await there.siteStatus().copying?.model == "m@1" }
            let copying = try #require(try await there.siteStatus().copying)
            #expect(copying.bytes == 12 << 20 && copying.fetchedBytes < copying.bytes)
            try await there.paceSite(LinkPace())
            try await caughtUp(here, there)
            try await eventually("the copy is over") { try await there.siteStatus().copying == nil }
        }
    }

    @Test func `no switchover goes to a standby that lacks chunks`() async throws {
        try await withSites { primary, standby, here, there in
            let scratch = try ScratchDirectory()
            _ = try await here.push(try scratch.model("model", seed: 12), as: "m")
            try await caughtUp(here, there)
            // So slow that no chunk comes back.
            try await there.paceSite(LinkPace(bytesPerSecond: 1))
            try standby.removeChunks(1)
            let refused = await refusal { try await here.withTimeout(milliseconds: 30_000).switchOverSite() }
            #expect(refused?.code == .preconditionFailed && refused?.message.contains("m@1") == true)
            #expect(try await here.siteStatus().role == .primary)
            try await here.put("a", "writes go on")
        }
    }

    @Test func `a standby that cannot take a model says why, and goes on once it can`() async throws {
        try await withSites { primary, _, here, there in
            let scratch = try ScratchDirectory()
            let directory = try scratch.model("model", seed: 14)
            try await here.put("a", "1")
            try await caughtUp(here, there)
            try await pause(there)
            _ = try await here.push(directory, as: "m", options: PushOptions(version: "1"))
            try primary.removeChunks(1)
            try await here.put("a", "2")
            try await there.pauseSite(false)
            try await eventually("it says what is in the way") { try await !there.siteStatus().obstacle.isEmpty }
            let status = try await there.siteStatus()
            #expect(status.link == .connected, "the primary answers")
            #expect(status.objections(in: try await there.status()).contains { $0.id == "standby-stuck" })
            _ = try await here.push(directory, as: "m", options: PushOptions(version: "1"))
            try await caughtUp(here, there)
            #expect(try await there.siteStatus().obstacle.isEmpty)
        }
    }

    @Test func `a forced promotion counts chunks that vanished a moment ago`() async throws {
        try await withSites(3) { primary, standby, here, there in
            let scratch = try ScratchDirectory()
            _ = try await here.push(try scratch.model("model", seed: 13), as: "m")
            try await caughtUp(here, there)
            try await standby.waitComplete()
            try await eventually("nothing is missing") { try await there.siteStatus().recoveryPointSeconds != nil }
            for id in primary.ids { try await primary.stop(id) }
            for id in standby.ids { try standby.removeChunks(id) }
            let refused = await refusal { try await there.promoteSite(acceptingLossOf: 60_000) }
            #expect(refused?.message.contains("m@1") == true, "\(String(describing: refused))")
            try await there.promoteSite(acceptingLossOf: nil)
            try await there.put("a", "1")
        }
    }

    @Test func `the list of conditions has what went wrong a moment ago`() async throws {
        try await withSites(3) { _, standby, here, there in
            try await here.put("a", "1")
            try await caughtUp(here, there)
            try await pause(there)
            #expect(try await there.status().conditions.contains { $0.id == "site-paused" })
            try await here.put("b", "1")
            try await eventually("the primary says that the standby is behind") {
                try await here.status().conditions.contains { $0.id == "standby-behind" }
            }
            let follower = try await standby.follower()
            try await standby.stop(follower)
            let objections = try await there.siteStatus().objections(in: there.status())
            #expect(objections.filter { $0.id == "node-silent" && $0.node == follower }.count == 1)
        }
    }

    @Test func `chunks that no member has come from the other site, and until then the recovery point is not known`()
        async throws
    {
        try await withSites(3) { primary, standby, here, there in
            let scratch = try ScratchDirectory()
            let directory = try scratch.model("model", seed: 11)
            _ = try await here.push(directory, as: "m")
            try await here.put("a", "1")
            try await caughtUp(here, there)
            try await standby.waitComplete()
            let count = try primary.chunkFiles(1)
            for (site, other, store, far) in [(standby, primary, there, here), (primary, standby, here, there)] {
                // Nobody can deliver the chunks meanwhile.
                for id in other.running { try await other.stop(id) }
                for id in site.ids { try await site.stop(id) }
                for id in site.ids { try site.removeChunks(id) }
                try await site.start()
                try await eventually("it says what is missing") {
                    try await store.siteStatus().missingVersions == ["m@1"]
                }
                if site === standby {
                    let refused = await refusal { try await store.promoteSite(acceptingLossOf: 1_000) }
                    #expect(refused?.message.contains("m@1") == true)
                    let objections = try await store.siteStatus().objections(in: store.status())
                    #expect(objections.contains { $0.id == "site-incomplete" && $0.text.contains("m@1") })
                } else {
                    let unread = await refusal { _ = try await store.verify(ModelReference(parsing: "m")) }
                    #expect(unread?.message.contains("which asks the other site for them") == true)
                }
                try await other.start()
                try await eventually("every chunk is back on every member") {
                    try site.ids.allSatisfy { try site.chunkFiles($0) == count }
                }
                try await eventually("nothing is missing") { try await store.siteStatus().missingVersions.isEmpty }
                try await caughtUp(far, store)
            }
            try await eventually("the recovery point is known") {
                try await there.siteStatus().recoveryPointSeconds != nil
            }
            _ = try await there.pull(ModelReference(parsing: "m"), into: scratch("pulled"), consistency: .stale)
            try expectSameFiles(directory, scratch("pulled"))
        }
    }

    @Test func `what a crash left of a drill is gone after the next start`() async throws {
        let cluster = try TestCluster(1)
        let left = "\(cluster.directory(1))/drill/chunks/ab"
        try FileManager.default.createDirectory(atPath: left, withIntermediateDirectories: true)
        try Data([1]).write(to: URL(fileURLWithPath: left + "/cd"))
        try await cluster.start()
        try await eventually("it is gone") { !cluster.hasFork(1) }
        await cluster.stop()
    }
}
