import Storage
import TestSupport
import Testing

@Suite struct ChunkCodecTests {
    /// Packs with both kinds of loops, checks that they agree and that the bytes come back, and gives the packed form.
    @discardableResult private func checked(_ raw: [UInt8], base: [UInt8] = [], _ note: Comment) -> [UInt8]? {
        let packed = pack(raw, base: base, usesVectors: true)
        var isRight = packed == pack(raw, base: base, usesVectors: false)
        if let packed {
            isRight = isRight && 32 * packed.count <= 31 * raw.count && packed[0] > 1
            isRight = isRight && [true, false].allSatisfy { unpack(packed, base: base, usesVectors: $0) == raw }
        }
        #expect(isRight, note)
        return packed
    }

    private func pack(_ raw: [UInt8], base: [UInt8], usesVectors: Bool) -> [UInt8]? {
        var space = [UInt8](repeating: 0, count: raw.count)
        let count = space.withUnsafeMutableBytes { space in
            raw.withUnsafeBytes { raw in
                base.withUnsafeBytes { ChunkCodec.pack(raw, base: $0, into: space, usesVectors: usesVectors) }
            }
        }
        return count.map { Array(space[..<$0]) }
    }

    private func unpack(_ packed: [UInt8], base: [UInt8] = [], usesVectors: Bool = true) -> [UInt8]? {
        guard let head = packed.withUnsafeBytes({ ChunkCodec.Head($0) }) else { return nil }
        var raw = [UInt8](repeating: 0xEE, count: head.rawBytes)
        let isWhole = raw.withUnsafeMutableBytes { raw in
            packed.withUnsafeBytes { packed in
                base.withUnsafeBytes { ChunkCodec.unpack(packed, base: $0, into: raw, usesVectors: usesVectors) }
            }
        }
        return isWhole ? raw : nil
    }

    /// Values whose top byte has a sign and one of two exponents, and whose other bytes are random.
    private func weights(_ count: Int, width: Int, _ random: inout SeededRandom) -> [UInt8] {
        var bytes = random.noise(count)
        var place = width - 1
        while place < count {
            bytes[place] = bytes[place] & 0x81 | 0x3C
            place += width
        }
        return bytes
    }

    /// The same values, of which one in `every` has moved to a neighbour.
    private func stepped(_ values: [UInt8], width: Int, every: Int) -> [UInt8] {
        var bytes = values
        var place = 0
        while place < bytes.count {
            bytes[place] ^= 1
            place += width * every
        }
        return bytes
    }

    @Test(arguments: [1, 2, 4]) func `every length comes back, alone and as a difference`(width: Int) {
        var random = SeededRandom(seed: UInt64(width))
        // The second range has every rest of a vector, and the third lies around the end of a block.
        for count in [0...200, 2_000...2_130, 262_143...262_149].joined() {
            let (raw, note) = (weights(count, width: width, &random), Comment("seed \(width), \(count) bytes"))
            let forms = [[], stepped(raw, width: width, every: 1), stepped(raw, width: width, every: 300)].map {
                checked(raw, base: $0, note)?.first
            }
            #expect(count < 2_000 || forms == [2, 3, 3], note)
        }
    }

    @Test(arguments: [1, 2, 4]) func `zeros of both signs, infinities and NaNs keep their bits`(width: Int) {
        // 0, the least number, infinity as F16 and as BF16 or F32, and three NaNs; each with both signs.
        let positive: [UInt32] = [
            0, 1 << (32 - 8 * width), 0x7C00_0000, 0x7F80_0000, 0x7FC0_0000, 0x7F81_0001, .max >> 1,
        ]
        let values = (positive + positive.map { $0 | 1 << 31 }).map { bits in
            withUnsafeBytes(of: bits.littleEndian) { Array($0.suffix(width)) }
        }
        var random = SeededRandom(seed: 7)
        let rest = weights(16_384, width: width, &random)
        // Each of them changes into each other one.
        let raw = values.flatMap { value in values.flatMap { _ in value } } + rest
        let before = values.flatMap { _ in values.flatMap { $0 } }
        let forms = [[], before + rest, before + stepped(rest, width: width, every: 1)].map {
            checked(raw, base: $0, "seed 7")?.first
        }
        #expect(forms == [2, 3, 3])
    }

    @Test func `weights shrink at any offset and among other data, and random bytes are left alone`() throws {
        var random = SeededRandom(seed: 8)
        let values = weights(300_000, width: 2, &random)
        let text = Array(String(repeating: "{\"dtype\": \"BF16\"},\n", count: 20_000).utf8)
        for offset in 0..<4 {
            let packed = try #require(checked(random.noise(offset) + values, "seed 8"))
            #expect(packed.count < values.count * 65 / 100)
        }
        let mixed = text + values + random.noise(300_001) + weights(300_000, width: 4, &random)
        #expect(checked(mixed, "seed 8") != nil)
        #expect(checked(random.noise(300_000), "seed 8") == nil)
    }

    @Test func `a base never makes a chunk larger, and a good one makes the longest chunk tiny`() throws {
        var random = SeededRandom(seed: 9)
        let raw = weights(100_000, width: 2, &random)
        for base in [weights(100_000, width: 4, &random), raw + [0]] {
            #expect(checked(raw, base: base, "seed 9") == checked(raw, "seed 9"))
        }
        let longest = random.noise(4 << 20)
        let step = try #require(checked(longest, base: stepped(longest, width: 2, every: 500_000), "seed 9"))
        #expect(step.count < 400)
        // So many changes do not fit in one list.
        #expect(checked(longest, base: stepped(longest, width: 1, every: 7), "seed 9")?.first == 3)
    }

    @Test func `a form that is cut, too long or without its base is refused`() throws {
        var random = SeededRandom(seed: 10)
        let raw = weights(4_000, width: 2, &random)
        let base = stepped(raw, width: 2, every: 9)
        let packed = try #require(checked(raw, base: base, "seed 10"))
        var refused = [unpack(packed), unpack(packed, base: base + [0])]
        for count in 9...packed.count + 1 where count != packed.count {
            // The head agrees with the new length, so the segments must show the damage.
            var cut = Array((packed + [0]).prefix(count))
            (cut[5], cut[6]) = (UInt8(count & 255), UInt8(count >> 8))
            refused.append(unpack(cut, base: base))
        }
        #expect(refused.allSatisfy { $0 == nil })
    }

    @Test func `a stored form keeps its meaning`() {
        // Two rotated values in raw planes, and 100 times the byte 7 as a zstd frame.
        let head: [UInt8] = [2, 104, 0, 0, 0, 47, 0, 0, 0]
        let values: [UInt8] = [1, 2, 4, 0, 0, 0, 2, 0, 0, 0, 1, 0, 2, 0, 0, 0, 0x7F, 0x80]
        let run: [UInt8] = [0, 1, 100, 0, 0, 0, 10, 0, 0, 0, 0x28, 0xB5, 0x2F, 0xFD, 0x20, 100, 0x23, 3, 0, 7]
        let raw: [UInt8] = [0x80, 0x3F, 0x00, 0xC0]
        #expect(unpack(head + values + run) == raw + [UInt8](repeating: 7, count: 100))
    }
}
