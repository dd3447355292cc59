import Primitives
import FoundationEssentials
import Holdfast
import NIOCore
import TestSupport
import Testing

@testable import Gateways

/// Gives `check` each sample with a few seeded changes, and returns the first input for which it does not hold.
/// A parser may refuse an input, but only with a status of 4xx.
private func counterexample(_ samples: [String], _ check: (String) throws -> Bool) -> String? {
    let rounds = ProcessInfo.processInfo.environment["HOLDFAST_FUZZ_ROUNDS"].flatMap { Int($0) } ?? 1
    let pieces = [
        "/", "..", "%", "%2e", "%2F", "%ff", "\\", "?", "&", "=", "-", "0", "99999999999", "[", "\"", "é", "",
    ]
    var random = SeededRandom(seed: 1)
    for round in 0..<2_000 * rounds {
        var bytes = Array(samples[round % samples.count].utf8)
        for _ in 0...random.next() % 3 {
            let start = Int.random(in: 0...bytes.count, using: &random)
            let end = min(bytes.count, start + Int.random(in: 0...4, using: &random))
            bytes.replaceSubrange(start..<end, with: pieces[Int.random(in: pieces.indices, using: &random)].utf8)
        }
        let input = String(decoding: bytes, as: UTF8.self)
        do {
            guard try check(input) else { return input }
        } catch {
            guard (400..<500).contains(Refusal(error).status.code) else { return input }
        }
    }
    return nil
}

@Test func `no URL gives a path that leads upwards, or a download without a model's name`() {
    let samples = [
        "/a/b/resolve/main/c%20d?x=1+2&y", "http://h:1/api/models/a/tree/refs%2Fpr/b/", "/v2/resolve/a/b", "/",
    ]
    let found = counterexample(samples) { uri in
        let path = try Target(uri).path
        let again = try Target("/" + path.map { $0.percentEncoded() }.joined(separator: "/")).path
        let isUpwards = path.joined(separator: "/").split(separator: "/").contains("..")
        return again == path && !isUpwards && HubAddress(download: path).map { Names.isModel($0.name) } != false
    }
    #expect(found == nil)
}

@Test func `a range is never empty, and never leaves its file`() {
    let found = counterexample(["bytes=0-0", "bytes=5-", "bytes=-7", "bytes=3-18446744073709551615"]) { header in
        try [0, 1, 6, UInt64.max].allSatisfy { bytes in
            try WebResponse.range(header, of: bytes).map { !$0.isEmpty && $0.upperBound <= bytes } ?? true
        }
    }
    #expect(found == nil)
}

@Test func `JSON is decoded as without the check of its depth, or refused`() {
    let found = counterexample([#"{"a":["b\"[","c\\"],"d":[]}"#]) { json in
        let plain = try? JSONDecoder().decode([String: [String]].self, from: Data(json.utf8))
        return (try? Visit.decode([String: [String]].self, from: ByteBuffer(string: json))) == plain
    }
    #expect(found == nil)
}
