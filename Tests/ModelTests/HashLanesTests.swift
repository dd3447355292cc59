import HoldfastBase
import NIOCore
import ReplicaCore
import Storage
import Testing

/// libcrypto is the oracle. Only an optimised build has more than one lane.
@Suite struct HashLanesTests {
    private static let bytes = (0..<400_000).map { (index: Int) in UInt8(truncatingIfNeeded: (index * index) >> 7) }

    @Test(arguments: 1...9) func `streams that stand anywhere in a block get their own digests`(streams: Int) {
        Self.bytes.withUnsafeBytes { all in
            for count in 0..<330 {
                let heads = (0..<streams).map { (lane: Int) -> Range<Int> in
                    let length: Int = (lane * 17 + count) % 131
                    return ((lane * 1_001)..<all.count).prefix(length)
                }
                var hashes = [SHA256](repeating: SHA256(), count: streams)
                for lane in 0..<streams { hashes[lane].update(UnsafeRawBufferPointer(rebasing: all[heads[lane]])) }
                SHA256.update(
                    each: &hashes, from: heads.map { all.baseAddress?.advanced(by: $0.upperBound) }, count: count)
                for (lane, head) in heads.enumerated() {
                    let found = hashes[lane].finish()
                    #expect(found == SHA256.digest(of: Array(all[head.lowerBound..<head.upperBound + count])))
                }
            }
        }
    }

    @Test func `chunks of all lengths that arrive together get their own digests`() async {
        await forEach(0..<300, window: 40) { index in
            let chunk = ByteBuffer(bytes: Self.bytes[index...].prefix(index * 77_773 % 390_000))
            #expect(await HashLanes.shared.digest(of: chunk, mayWait: index % 7 > 0) == SHA256.digest(of: chunk))
        }
    }
}
