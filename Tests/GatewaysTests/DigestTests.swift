import NIOCore
import Testing

@testable import Gateways

@Test func `hashes of pieces are those of FIPS 180`() {
    var (sha1, sha256) = (RunningHash(.sha1), RunningHash())
    for piece in ["a", "", "bc"] {
        sha1.add(ByteBuffer(string: piece))
        sha256.add(ByteBuffer(string: piece))
    }
    #expect(sha1.hex == "a9993e364706816aba3e25717850c26c9cd0d89d")
    #expect(sha256.hex == "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad")
}
