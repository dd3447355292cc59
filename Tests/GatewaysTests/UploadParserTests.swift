import FoundationEssentials
import Holdfast
import NIOCore
import Testing

@testable import Gateways

@Suite struct UploadParserTests {
    /// Gives damaged copies of a good input to `parse`, which may only return or refuse. Returns how many it refused.
    private func refused(mutating seed: [UInt8], _ parse: ([UInt8]) throws -> Void) throws -> Int {
        try parse(seed)
        var (state, count): (UInt64, Int) = (33, 0)
        func next(_ bound: Int) -> Int {
            state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            return Int(state >> 33) % bound
        }
        let factor = ProcessInfo.processInfo.environment["HOLDFAST_FUZZ_ROUNDS"].flatMap { Int($0) } ?? 1
        for _ in 0..<2_000 * factor {
            var bytes = seed
            for _ in 0...next(3) where !bytes.isEmpty {
                let place = next(bytes.count)
                switch next(4) {
                case 0: bytes.remove(at: place)
                case 1: bytes.insert(contentsOf: seed[next(seed.count)...].prefix(48), at: place)
                case 2: bytes[place] = [0, 1, 2, 0x7f, 0xff][next(5)]
                default: bytes[place] ^= 1 << UInt8(next(8))
                }
            }
            do { try parse(bytes) } catch is Refusal { count += 1 }
        }
        return count
    }

    /// An LZ4 frame with one block of the five literals `aebcd`.
    private static let frame: [UInt8] =
        [4, 0x22, 0x4d, 0x18, 0x60, 0x40, 0x82, 6, 0, 0, 0, 0x50] + Array("aebcd".utf8) + [0, 0, 0, 0]

    @Test func `a xorb is read in all three schemes, and a damaged one is refused`() throws {
        var xorb: [UInt8] = [0, 2, 0, 0, 0, 2, 0, 0, 104, 105]
        for scheme: UInt8 in [1, 2] { xorb += [0, 21, 0, 0, scheme, 5, 0, 0] + Self.frame }
        var (rest, plain) = (ByteBuffer(bytes: xorb), [String]())
        while let chunk = try XorbReader.takeChunk(from: &rest) { plain.append(String(buffer: chunk)) }
        #expect(plain == ["hi", "aebcd", "abcde"])
        let count = try refused(mutating: xorb) { bytes in
            var reader = XorbReader()
            for piece in [bytes.prefix(13), bytes.dropFirst(13)] { try reader.add(ByteBuffer(bytes: piece)) }
            _ = try reader.finish()
        }
        #expect(count > 0)
    }

    @Test func `a damaged shard is refused`() throws {
        var shard = ByteBuffer()
        let records: [([UInt8], [UInt32])] = [
            (Array("HFRepoMetaData".utf8), [2, 0, 0, 0]), ([1], [3 << 30, 1, 0, 0]), ([2], [0, 9, 0, 1]),
            ([3], [0, 0, 0, 0]), ([4], [0, 0, 0, 0]), (Array(repeating: 0xff, count: 32), [0, 0, 0, 0]),
        ]
        for (hash, numbers) in records {
            shard.writeBytes(hash + Array(repeating: 0, count: 32 - hash.count))
            for number in numbers { shard.writeInteger(number, endianness: .little) }
        }
        let count = try refused(mutating: Array(buffer: shard)) { bytes in
            var reader = ShardReader()
            for piece in [bytes.prefix(77), bytes.dropFirst(77)] { try reader.add(ByteBuffer(bytes: piece)) }
            _ = try reader.finish()
        }
        #expect(count > 0)
    }

    @Test func `a damaged commit is refused`() throws {
        let lines = """
            {"key":"header","value":{"summary":"s","parentCommit":"abcdef"}}
            {"key":"file","value":{"path":"a/b","encoding":"base64","content":"aGk="}}
            {"key":"lfsFile","value":{"path":"c","oid":"\(ByteBuffer(string: "c").sha256)","size":1}}
            {"key":"deletedFolder","value":{"path":"a/"}}
            {"key":"deletedFile","value":{"path":"c"}}
            """
        let count = try refused(mutating: Array(lines.utf8)) { bytes in
            _ = try Commit(ByteBuffer(bytes: bytes)).applied(to: [ModelFile(path: "a/x", bytes: 1, sha256: "")])
        }
        #expect(count > 0)
    }

    @Test func `only a slash outside brackets ends a part of a pattern`() throws {
        var rules = try IgnoreRules(Array("a[/]b\nc[/d]e\n**\\/f\ng\\/h".utf8))
        let (ignored, kept) = (["cde", "x/f", "x/y/f", "g/h"], ["a/b", "c/e", "x/cde", "f", "x/g/h"])
        #expect(try (ignored + kept).filter { try rules.ignores($0) } == ignored)
    }

    @Test func `a .gitignore leaves out what git leaves out`() throws {
        let text = Array("# no\r\n*.py[cod] \n/top\nlogs/\n!logs/a\na/**/z\nb/**\n!b/keep\n\\#?\n[!a-c]x\n[".utf8)
        let ignored = ["d/e.pyc", "top", "top/a", "d/logs/a", "logs/a", "a/z", "a/1/2/z", "b/c", "#1", "dx"]
        let kept = ["# no", "e.py", "d/top", "logs", "d/a/z", "b", "b/keep", "#12", "bx", "["]
        var rules = try IgnoreRules(text)
        let found = try (ignored + kept).filter { try rules.ignores($0) }
        #expect(found == ignored)
        let count = try refused(mutating: text) { bytes in
            var rules = try IgnoreRules(bytes)
            _ = try rules.ignores("a/logs/e.pyc")
        }
        #expect(count == 0)
    }
}
