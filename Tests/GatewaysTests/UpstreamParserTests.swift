import Foundation
import Holdfast
import NIOCore
import TestSupport
import Testing

@testable import Gateways

struct UpstreamParserTests {
    /// Copies of a text with a few bytes changed, added or removed.
    private func mutations(of text: String) -> [[UInt8]] {
        let rounds = ProcessInfo.processInfo.environment["HOLDFAST_FUZZ_ROUNDS"].flatMap { Int($0) } ?? 1
        var random = SeededRandom(seed: 33)
        let telling = Array("./\\\"0:@%?#<>[ \r\n".utf8)
        return (0..<2_000 * rounds).map { _ in
            var bytes = Array(text.utf8)
            for _ in 0..<Int.random(in: 1...3, using: &random) {
                let place = Int.random(in: 0..<bytes.count, using: &random)
                let any = UInt8.random(in: 0...255, using: &random)
                let new = [UInt8](
                    repeating: any < 64 ? any &* 4 : telling[Int(any) % telling.count], count: Int(any % 3))
                bytes.replaceSubrange(place..<place + Int.random(in: 0...1, using: &random), with: new)
            }
            return bytes
        }
    }

    @Test func aListingThatIsReadHasOnlySafePathsAndIsStoredUnchanged() throws {
        let (id, sha) = (String(repeating: "a", count: 40), String(repeating: "b", count: 64))
        let json = """
            {"format":1,"commit":"\(id)","milliseconds":5,"files":[{"type":"file","path":"a/.b/c","size":3,"oid":"\(id)"},\
            {"type":"file","path":"a/b","lfs":{"oid":"\(sha)","size":9}}]}
            """
        var read = 0
        for bytes in mutations(of: json) {
            guard let listing = try? Listing(decoding: ByteBuffer(bytes: bytes)) else { continue }
            read += 1
            let parts: [String] = listing.files.flatMap { $0.path.components(separatedBy: "/") }
            let isSafe = Set(parts).isDisjoint(with: ["", ".", ".."])
            let stored = try listing.encoded()
            let isUnchanged = try Listing(decoding: stored).encoded() == stored
            #expect(isSafe && isUnchanged, "\(bytes)")
        }
        #expect(read > 0)
    }

    @Test func noLinkPutsMoreThanATargetIntoARequest() throws {
        let page = try #require(UpstreamAddress("https://hub.example/api/tree?cursor=1"))
        let header =
            "<https://hub.example/first>; rel=\"first\", <https://[::1]:8443/api/tree?cursor=a%20b>; rel=\"next\""
        #expect(UpstreamAddress.nextLink(in: [header]) == "https://[::1]:8443/api/tree?cursor=a%20b")
        for bytes in mutations(of: header) {
            let link = UpstreamAddress.nextLink(in: [String(decoding: bytes, as: UTF8.self)])
            guard let next = link.flatMap(page.following) else { continue }
            let isOneWord = (next.origin.authority + next.target).utf8.allSatisfy { $0 > 0x20 && $0 < 0x7f }
            #expect(isOneWord && next.target.hasPrefix("/"), "\(bytes)")
        }
        let followed: [String?] = ["/x", "x", "?y", "//cdn.example/x#z", "https://user@cdn.example/", "ftp://x"].map {
            link in
            page.following(link).map { "\($0.origin)\($0.target)" }
        }
        let wanted: [String?] = [
            "https://hub.example/x", "https://hub.example/api/x", "https://hub.example/api/tree?y",
            "https://cdn.example/x", nil, nil,
        ]
        #expect(followed == wanted)
    }

    @Test(arguments: [
        "hub.example", "http://hub.example", "http://127.0.0.1.example", "https://u:p@hub.example",
        "https://hub.example?x",
    ])
    func anUpstreamNeedsTLSAndAPlainURL(url: String) {
        #expect(throws: HoldfastError.self) { try Upstream(url: url) }
    }
}
