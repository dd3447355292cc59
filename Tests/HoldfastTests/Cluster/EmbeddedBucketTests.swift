import Foundation
import ReplicaCore
import TestSupport
import Testing

@testable import Holdfast

/// An S3 server on loopback, which also ends with its input.
private struct BucketServer {
    let location: BackupLocation
    private let process = Process()

    init() throws {
        let output = Pipe()
        let tests = String(#filePath.dropLast("HoldfastTests/Cluster/EmbeddedBucketTests.swift".count))
        process.executableURL = URL(filePath: "/usr/bin/env")
        process.arguments = ["python3", tests + "harness/liar.py"]
        (process.standardInput, process.standardOutput) = (Pipe(), output)
        try process.run()
        let port = String(decoding: output.fileHandleForReading.availableData.prefix { $0 != 10 }, as: UTF8.self)
        location = BackupLocation(
            url: "s3://bucket/p?endpoint=http://127.0.0.1:" + port,
            key: try String(contentsOfFile: tests + "BackupTests/Golden/key", encoding: .utf8),
            credentials: .init(accessKey: "liar", secretKey: "liar-secret"))
    }

    func stop() { process.terminate() }
}

extension ClusterTests {
    @Suite(.timeLimit(.minutes(3))) struct EmbeddedBuckets {
        @Test func `a member reads evicted chunks whomever it asks first, and gives no version that does not stay`()
            async throws
        {
            let server = try BucketServer()
            defer { server.stop() }
            let limit = 7_000_000
            try await withCluster(configure: { ($0.cacheBytes, $0.bucketDelayMilliseconds) = (limit, 200) }) {
                cluster in
                let client = try await cluster.client()
                try await eventually("the feature version has risen") {
                    try await client.status().featureVersion == FeatureVersion.known
                }
                _ = try await client.setBucket(server.location)
                let files = try cluster.scratch.model("large", seed: 1, tensors: 6, bytes: 2_200_000)
                _ = try await client.push(files, as: "m")
                try await eventually("the caches are within their limit") {
                    let status = try #require(try await client.bucketStatus())
                    return status.waitingBytes == 0 && status.nodes.allSatisfy { $0.cacheBytes ?? .max <= limit }
                }
                let (store, reference) = (try cluster.store(1), ModelReference(name: "m"))
                let model = try await store.model(reference)
                for tensor in 0..<6 {
                    store.router.state.withLock { $0.preferred = 1 }
                    _ = try await model.tensor("t\(tensor)")
                }
                let error = await refusal { for try await _ in store.followLocally(reference) { break } }
                #expect(error?.code == .resourceExhausted)
            }
        }
    }
}

extension ClusterTests.SiteTests {
    @Test func `a client of the standby leaves the primary's bucket alone, also after a write`() async throws {
        let server = try BucketServer()
        defer { server.stop() }
        try await withSites { _, _, here, there in
            try await eventually("the feature version has risen") {
                try await here.status().featureVersion == FeatureVersion.known
            }
            _ = try await here.setBucket(server.location)
            try await there.put("sent on", "to the primary")
            #expect(try await there.bucketStatus() == nil)
            #expect(await refusal { try await there.leaveBucket() } != nil)
            #expect(try await here.bucketStatus()?.isLeaving == false)
        }
    }
}
