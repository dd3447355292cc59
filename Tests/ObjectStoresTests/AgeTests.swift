import Primitives
import NIOCore
import ReplicaCore
import TestSupport
import Testing

@testable import ObjectStores

struct AgeTests {
    @Test(arguments: [0, 1, 65535, 65536, 65537, 131_072, 4 << 20])
    func `age opens our files, and we open its files`(size: Int) async throws {
        let (scratch, plain) = (try ScratchDirectory(), sample(size))
        let file = try await scratch.run("age-keygen 2>/dev/null")
        let key = try AgeKey(parsing: file)
        #expect(file.hasSuffix("\n" + key.text + "\n"))
        try scratch.write(ByteBuffer(string: file), to: "key")
        try scratch.write(key.encrypt(plain), to: "ours")
        try await scratch.run(
            "age -d -i key ours > plain && age -r $(age-keygen 2>/dev/null | age-keygen -y) -r $(age-keygen -y key) "
                + "plain > theirs")
        #expect(try scratch.buffer("plain") == plain)
        #expect(try key.decrypt(scratch.buffer("theirs")) == plain)
    }

    @Test func `every changed byte, every cut and another key are found`() throws {
        let key = AgeKey()
        let good = Array(try key.encrypt(sample(20)).readableBytesView)
        var bad = [good + [0], Array(try AgeKey().encrypt(sample(20)).readableBytesView)]
        for index in good.indices {
            var bytes = good
            bytes[index] ^= 1
            bad += [bytes, Array(good[..<index])]
        }
        for bytes in bad {
            #expect(#expect(throws: Refusal.self) { try key.decrypt(ByteBuffer(bytes: bytes)) }?.code == .corrupted)
        }
        var withoutLastPiece = try key.encrypt(sample(65537))
        withoutLastPiece.moveWriterIndex(to: withoutLastPiece.writerIndex - 17)
        #expect(throws: Refusal.self) { try key.decrypt(withoutLastPiece) }
    }

    @Test func `a mistyped key is refused, and no key is ever shown`() throws {
        let key = AgeKey()
        #expect(try AgeKey(parsing: "# note\r\n\r\n \(key.text) \r\n") == key)
        let mistyped = key.text.dropLast() + (key.text.last == "Q" ? "P" : "Q")
        for text in ["", String(mistyped), key.text + "\n" + key.text, key.text.lowercased(), "AGE-SECRET-KEY-1"] {
            let error = #expect(throws: Refusal.self) { try AgeKey(parsing: text) }
            #expect(error?.message.uppercased().contains(key.text.dropFirst(16).prefix(20)) == false)
        }
        #expect("\(key) \(String(reflecting: key))" == "an age key an age key")
    }

    @Test func `keyed hashes agree with RFC 4231 and RFC 5869`() throws {
        #expect(
            HMAC.sha256(key: Array("Jefe".utf8), Array("what do ya want for nothing?".utf8)).hex
                == "5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843")
        let message = Array("Test Using Larger Than Block-Size Key - Hash Key First".utf8)
        #expect(
            HMAC.sha256(key: Array(repeating: 0xaa, count: 131), message).hex
                == "60e431591ee0b67f0d8a26aacbf5b77f8e0bc6213728c5140546040f0ee37f54")
        #expect(
            Hex.encode(HMAC.derive(from: Array(repeating: 0x0b, count: 22), purpose: ""))
                == "8da4e775a563c18f715f802a063c5a31b8a11f5c5ee1879ec3454e5f3c738d2d")
        let secret = [UInt8].random(count: 32)
        let key = try AgeKey(parsing: Bech32.encode(secret, prefix: "AGE-SECRET-KEY-"))
        #expect(key.derived("names") == HMAC.derive(from: secret, purpose: "names"))
    }
}
