internal import Dispatch
internal import Glibc
package import NIOCore
internal import Synchronization

/// Uses the memory of large payloads again, because new pages cost twenty times as much as a copy.
///
/// Nobody has to give a buffer back. The pool keeps a reference, and lends the buffer again once that is the only one.
/// So a buffer that somebody still reads is never overwritten. An idle pool keeps nothing.
package final class PayloadPool: Sendable {
    private struct State {
        /// The oldest stands first.
        var kept: [(buffer: ByteBuffer, since: NIODeadline)] = []
        var isSweepDue = false
    }

    package static let shared = PayloadPool()
    /// The payloads that are worth a buffer of the largest size.
    package static let sizes = (2 << 20)...TransportLimits.bulkPayloadBytesMax
    private static let hugePageBytes = 2 << 20
    private static let keptMax = 48
    private static let idleMilliseconds = 500

    private let state = Mutex(State())

    /// An empty buffer with room for `count` bytes. A large buffer is aligned to a huge page after its first `head`
    /// bytes. The chunk in a frame starts there, so direct I/O can write it without a copy.
    package func take(_ count: Int, head: UInt16 = 0) -> ByteBuffer {
        guard Self.sizes.contains(count) else { return ByteBufferAllocator().buffer(capacity: count) }
        var free = state.withLock { state -> ByteBuffer? in
            for index in (0..<state.kept.count).reversed()
            where state.kept[index].buffer.modifyIfUniquelyOwned({ $0.clear() }) != nil {
                return state.kept.remove(at: index).buffer
            }
            return nil
        }
        let (page, headMax) = (Self.hugePageBytes, Int(UInt16.max))
        var buffer = free.take() ?? ByteBufferAllocator().buffer(capacity: headMax + page + Self.sizes.upperBound)
        buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: 0) { room in
            let start = headMax + page - (Int(bitPattern: room.baseAddress) + headMax) % page
            // Small pages work too. Only full huge pages are requested, because a partly used one wastes memory.
            _ = madvise(room.baseAddress?.advanced(by: start), (count - Int(head)) / page * page, MADV_HUGEPAGE)
            return start - Int(head)
        }
        buffer.moveReaderIndex(to: buffer.writerIndex)
        return buffer
    }

    /// A buffer from `take` is filled.
    package func keep(_ buffer: ByteBuffer) {
        guard Self.sizes.contains(buffer.readableBytes) else { return }
        let isSweepDue = state.withLock { state in
            if state.kept.count == Self.keptMax { state.kept.removeFirst() }
            state.kept.append((buffer, .now()))
            return exchange(&state.isSweepDue, with: true)
        }
        if !isSweepDue { sweepLater() }
    }

    private func sweepLater() {
        DispatchQueue.global().asyncAfter(deadline: .now() + .milliseconds(Self.idleMilliseconds)) { [self] in
            let oldest = NIODeadline.now() - .milliseconds(Int64(Self.idleMilliseconds))
            let isSweepDue = state.withLock { state in
                state.kept.removeAll { $0.since < oldest }
                state.isSweepDue = !state.kept.isEmpty
                return state.isSweepDue
            }
            if isSweepDue { sweepLater() }
        }
    }
}
