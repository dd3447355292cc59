import NIOCore
import Testing

@testable import Transport

@Suite struct PayloadPoolTests {
    @Test func `a buffer is not overwritten while somebody reads a slice of it`() {
        let pool = PayloadPool()
        var slices: [ByteBuffer?] = []
        for value in UInt8(0)..<6 {
            var buffer = pool.take(3 << 20)
            #expect(buffer.readableBytes == 0)
            buffer.writeRepeatingByte(value, count: 3 << 20)
            pool.keep(buffer)
            if value % 2 == 0 { slices.append(buffer.getSlice(at: buffer.readerIndex + 100, length: 1)) }
        }
        #expect(slices.map { $0?.readableBytesView.first } == [0, 2, 4])
    }

    @Test func `a chunk begins a huge page behind any head, and a free buffer is used again`() {
        let pool = PayloadPool()
        let starts = [0, 1, 60, UInt16.max].map { head in
            var buffer = pool.take(Int(head) + 4 << 20, head: head)
            buffer.writeRepeatingByte(7, count: Int(head) + 4 << 20)
            pool.keep(buffer)
            return buffer.withUnsafeReadableBytes { Int(bitPattern: $0.baseAddress) + Int(head) }
        }
        #expect(starts.allSatisfy { $0 % (2 << 20) == 0 })
        #expect(Set(starts).count == 1)
    }
}
