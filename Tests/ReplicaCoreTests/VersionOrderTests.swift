import Testing

@testable import ReplicaCore

@Suite struct VersionOrderTests {
    private func isAscending(_ versions: [String], featureVersion: UInt32) -> Bool {
        let order = VersionOrder(featureVersion: featureVersion)
        return versions.indices.allSatisfy { left in
            versions.indices.allSatisfy { order.precedes(versions[left], versions[$0]) == (left < $0) }
        }
    }

    @Test(arguments: [
        ["v0.9", "v1.0.0-alpha", "v1.0.0-alpha.1", "v1.0.0-beta.2", "v1.0.0-beta.11", "v1.0.0-rc1", "v1.0.0"],
        ["1.0.dev1", "1.0a1", "1.0b2", "1.0rc1.dev1", "1.0rc1", "1.0", "1.0.1", "1.1rc1"],
        ["1.0.0-SNAPSHOT", "1.0.0-M1", "1.0.0_RC9", "1.0.0-rc.10", "1.0", "1.0.0"],
        ["v2-preview", "v2", "v2-fp16", "2"], ["v1-chat-rc1", "v1-chat"], ["1.5", "1.5b"], ["v3", "v3a1f"],
        ["v1", "v1-present"],
    ])
    func `a pre-release comes before its release`(versions: [String]) {
        #expect(isAscending(versions, featureVersion: FeatureVersion.fourth))
    }

    @Test func `the new order holds from the command after the rise, also in the same group`() throws {
        var site = try TestSite(1)
        for (number, version) in ["1.0", "1.0-rc1"].enumerated() {
            try site.publish("m", version, upload: UploadID(1, UInt64(number)), chunks: [ChunkID(0, 0, 0, 1)])
        }
        func alias(_ name: String) -> Command {
            .alias(AliasChange(name: "m", alias: name, .set("latest"), if: .always))
        }
        let commands = [alias("before"), .raiseFeatures(to: FeatureVersion.fourth), alias("after")]
        try site.apply(commands.map { Envelope(time: site.replica.time, command: $0) })
        let named = try ["before", "after"].map {
            try ModelReader.resolve(name: "m", version: $0, rows: site.replica.rows)?.version
        }
        #expect(named == ["1.0-rc1", "1.0"])
    }

    @Test func `the first feature version keeps its order, so that old and new members agree`() {
        let versions = ["1-a", "1.9", "1.10", "1_a", "a", "v01", "v1", "v1-rc1", "v2", "v10", "v10a", "0", "2", "10"]
        #expect(isAscending(versions, featureVersion: FeatureVersion.first))
    }
}
