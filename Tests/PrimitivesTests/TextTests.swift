import Primitives
import Testing

@Suite struct TextTests {
    @Test func `hex and percent-encoding return every byte, and refuse other text`() {
        let bytes = Array(UInt8.min...UInt8.max)
        #expect(Hex.decode(Hex.encode(bytes)) == bytes && Hex.decode(Hex.encode(bytes).uppercased()) == bytes)
        #expect(bytes.filter { Hex.decode(String(decoding: [$0, $0], as: UTF8.self)) != nil }.count == 22)
        #expect(Hex.decode("abc") == nil && Hex.encode(word: 0xAF) == "00000000000000af")
        #expect(Hex.isDigits("0a", count: 2) && !Hex.isDigits("0A", count: 2) && !Hex.isDigits("0a", count: 3))
        #expect("a-._~/ ü%".percentEncoded(keeping: "/") == "a-._~/%20%C3%BC%25")
        #expect(Percent.decode("a%c3%BC".utf8) == Array("aü".utf8))
        for text in ["%", "%4", "%4g", "%+4"] { #expect(Percent.decode(text.utf8) == nil) }
    }

    @Test func `a name has one or two words, and a limit`() {
        func long(_ count: Int) -> String { String(repeating: "a", count: count) }
        for name in ["m", "0", "org/A.b_c-d", long(96)] { #expect(Names.fault(ofModel: name) == nil) }
        for name in ["", "a/", "/a", "a/b/c", "-a", "a/.b", "a b", "é", "a@1", "a[", long(97)] {
            #expect(Names.fault(ofModel: name) != nil, "\(name)")
        }
        #expect(Names.isWord(long(64)) && !Names.isWord(long(65)) && !Names.isWord("a/b"))
    }

    @Test func `room is never shown larger than it is`() {
        let sizes: [UInt64] = [999, 1_000, 4_299_999, 999_999_999, .max]
        #expect(sizes.map(ByteSize.roundedDown) == ["999 B", "1 kB", "4.2 MB", "999.9 MB", "18.4 EB"])
    }

    @Test func `the last command of a message is its suggestion, unless a user has typed it`() {
        let found = Suggestion(in: "The node's list lacks 'a: holdfast b'. See: holdfast model push 'my model'")
        #expect(found?.lead == "The node's list lacks 'a: holdfast b'. See:")
        #expect(found?.command == "holdfast model push 'my model'")
        #expect(Suggestion(in: "There is no key 'a: holdfast cluster remove 1'.") == nil)
        #expect(Suggestion(in: "Use '.' or ': holdfast x") != nil)
    }

    @Test func `pauses double up to their bound, are drawn from its upper half, and start again`() {
        var pause = RetryPause(.milliseconds(50) ... .seconds(2))
        for _ in 0..<20 {
            for bound in [50, 100, 200, 400, 800, 1_600, 2_000, 2_000].map(Duration.milliseconds) {
                #expect(((bound / 2)...bound).contains(pause.next()))
            }
            pause.reset()
        }
        var fixed = RetryPause(.seconds(1) ... .seconds(1))
        #expect(Set((0..<20).map { _ in fixed.next() }).count > 1)
    }
}
