import FoundationEssentials
import Holdfast
import NIOHTTP1
import TestSupport
import Testing

@testable import Gateways

@Suite struct S3Tests {
    private static let rounds =
        1_000 * (ProcessInfo.processInfo.environment["HOLDFAST_FUZZ_ROUNDS"].flatMap(Int.init) ?? 1)
    /// The example of a signed link in AWS's documentation.
    private static let link =
        "X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=AKIAIOSFODNN7EXAMPLE%2F20130524%2Fus-east-1%2Fs3%2F"
        + "aws4_request&X-Amz-Date=20130524T000000Z&X-Amz-Expires=86400&X-Amz-SignedHeaders=host&X-Amz-Signature=00"
    private static let signedAt = 1_369_353_600

    @Test("a signed link gives the string to sign that AWS documents")
    func documentedLink() throws {
        let claim = S3Claim(headers: ["Host": "examplebucket.s3.amazonaws.com"], query: try Query(Self.link))
        let text = try claim?.signature(of: .GET, path: ["test.txt"], now: Self.signedAt).stringToSign
        #expect(text?.suffix(64) == "3bfa292879f6447bbcda7001decf97f4a54dc650c8942174ae0a9121cf58ad04")
    }

    @Test("damaged signatures, times and listings are read or refused, and never end the process")
    func mutations() {
        var dice = SeededRandom(seed: 1)
        func damaged(_ text: String) -> String {
            var bytes = Array(text.utf8)
            for _ in 0..<Int.random(in: 0...2, using: &dice) {
                let start = Int.random(in: 0..<bytes.count, using: &dice)
                let piece = ["", "/", ",", " ", "=", "&", ";", "-", "9223372036854775807", "é"].randomElement(
                    using: &dice)
                bytes.replaceSubrange(start..<min(bytes.count, start + Int(dice.next() % 4)), with: (piece ?? "").utf8)
            }
            return String(decoding: bytes, as: UTF8.self)
        }
        let header = "AWS4-HMAC-SHA256 Credential=K/20130524/r/s3/aws4_request, SignedHeaders=host;date, Signature=00"
        var (read, refused) = (0, 0)
        for round in 0..<3 * Self.rounds {
            do {
                let date = damaged("Fri, 24 May 2013 00:00:00 GMT")
                let headers: HTTPHeaders = round % 2 == 0 ? [:] : ["Authorization": damaged(header), "Date": date]
                let claim = S3Claim(headers: headers, query: try Query(round % 2 == 0 ? damaged(Self.link) : ""))
                _ = try claim?.signature(of: .GET, path: ["models"], now: Self.signedAt)
                _ = try S3Listing(
                    Query(damaged("list-type=2&max-keys=5&encoding-type=url&continuation-token=bUAxL2E=")))
                _ = S3Key(damaged("org/name@1/a/b"))
                read += 1
            } catch {
                refused += (error as? Refusal)?.status.code ?? 500 < 500 ? 1 : 0
            }
        }
        #expect(read > 0 && refused > 0 && read + refused == 3 * Self.rounds)
    }

    @Test("a page is what a plain search of all keys gives, and opens no folder that it does not need")
    func pages() {
        var dice = SeededRandom(seed: 2)
        let folders = ["a-b@1/", "a/b@1/", "a@1.0/", "a@1/", "a@10/"]
        let files = ["a-b", "a/a", "a/b/a", "b", "b@1"].map { ModelFile(path: $0, bytes: 0, sha256: "") }
        let keys = folders.flatMap { folder in files.map { folder + $0.path } }
        func part() -> String { String((keys.randomElement(using: &dice) ?? "").prefix(Int(dice.next() % 11))) }
        for _ in 0..<Self.rounds {
            let (prefix, after, count) = (dice.next() % 2 == 0 ? "" : part(), part(), Int(dice.next() % 8) + 1)
            let delimiter = ["", "/", "@", "/a", "1/"].randomElement(using: &dice) ?? ""
            let all = keys.filter { $0.hasPrefix(prefix) }.map { key -> String in
                let found = delimiter.isEmpty ? nil : key.dropFirst(prefix.count).firstRange(of: delimiter)
                return String(key[..<(found?.upperBound ?? key.endIndex)])
            }
            let wanted = Set(all).filter { $0 > after }.sorted()
            var (page, opened) = (
                S3Page(prefix: prefix, delimiter: delimiter, after: after, entriesMax: count), [String]()
            )
            for folder in folders where !page.isTruncated && page.needsFiles(of: folder) {
                page.add(files, of: folder, milliseconds: 0)
                opened.append(folder)
            }
            let shown = page.entries.map(\.text)
            let isThrifty = opened.allSatisfy { folder in (shown + [prefix, after]).contains { $0.hasPrefix(folder) } }
            if shown != Array(wanted.prefix(count)) || page.isTruncated != (wanted.count > count) || !isThrifty {
                Issue.record("prefix \(prefix), delimiter \(delimiter), after \(after): \(shown), opened \(opened)")
            }
        }
    }
}
