internal import CHoldfast
internal import Glibc
internal import Synchronization

/// Writes large blocks past the kernel's page cache (`O_DIRECT`), from buffers that it uses again.
///
/// That saves the time to get new pages, and pushes no model out of the cache. The price is that the first reader waits
/// for the disk. So it leaves a slow disk to the cache, where processor time is not the limit anyway.
///
/// The caller must write the remaining bytes itself, and must sync the file.
package final class DirectWriter: Sendable {
    /// Pages and file system blocks have at most 64 KiB. So direct and cached writes never share a page.
    static let blockBytes = 64 << 10
    /// One huge page, which a disk takes in one request.
    private static let bufferBytes = 2 << 20

    private struct State {
        /// The addresses of the free buffers. There are never more buffers than writers.
        var free: [UInt] = []
        var writers = 0
        var pace = DiskPace()
    }

    private let state = Mutex(State())

    package init() {}

    deinit {
        for address in state.withLock({ $0.free }) { UnsafeMutableRawPointer(bitPattern: address)?.deallocate() }
    }

    /// Writes the whole blocks among `bytes`, which belong at `offset`. Nobody else may use the descriptor meanwhile.
    ///
    /// - Returns: the part of `bytes` that is written. It is empty if the disk is slow, or the file system refuses.
    package func write(
        _ bytes: UnsafeRawBufferPointer, to descriptor: Int32, path: String, at offset: Int
    ) throws(FileError) -> Range<Int> {
        let start = (Self.blockBytes - offset % Self.blockBytes) % Self.blockBytes
        let end = bytes.count - (offset + bytes.count) % Self.blockBytes
        guard start < end, state.withLock({ $0.pace.isFast(at: .now) }), chf_set_direct(descriptor, 1) == 0 else {
            return 0..<0
        }
        let (buffer, begun) = (takeBuffer(), ContinuousClock.now)
        var (done, failure) = (start, Int32(0))
        while done < end, failure == 0 || failure == EINTR {
            let rest = bytes[done..<end]
            var piece = UnsafeRawBufferPointer(rebasing: rest.dropLast(rest.count % Self.bufferBytes))
            // Whole huge pages, as those of a received chunk, need no copy.
            if piece.isEmpty || Int(bitPattern: piece.baseAddress) % Self.bufferBytes != 0 {
                buffer.copyMemory(from: UnsafeRawBufferPointer(rebasing: rest.prefix(buffer.count)))
                piece = UnsafeRawBufferPointer(rebasing: buffer.prefix(rest.count))
            }
            let count = pwrite(descriptor, piece.baseAddress, piece.count, off_t(offset + done))
            (done, failure) = count < 0 ? (done, errno) : (done + count, 0)
        }
        state.withLock { state in
            state.pace.wrote(done - start, in: begun.duration(to: .now) / state.writers, at: .now)
            state.writers -= 1
            state.free.append(UInt(bitPattern: buffer.baseAddress))
        }
        let reset = chf_set_direct(descriptor, 0)
        // With EINVAL, the file system says that it takes no such write.
        let number = failure == 0 || failure == EINVAL ? reset : failure
        guard number == 0 else { throw FileError(action: "write", path: path, number: number) }
        return start..<done
    }

    private func takeBuffer() -> UnsafeMutableRawBufferPointer {
        let kept = state.withLock { state in
            state.writers += 1
            return state.free.popLast()
        }
        if let kept { return .init(start: UnsafeMutableRawPointer(bitPattern: kept), count: Self.bufferBytes) }
        let made = UnsafeMutableRawBufferPointer.allocate(byteCount: Self.bufferBytes, alignment: Self.bufferBytes)
        // Only advice: small pages work too.
        _ = madvise(made.baseAddress, made.count, MADV_HUGEPAGE)
        return made
    }
}

/// Whether a disk is fast enough for direct writes.
struct DiskPace {
    /// A disk below this speed counts as slow. Hard disks and most cloud volumes are below it.
    private static let bytesPerSecondMin = 200e6
    /// A fast disk may stall for so long.
    private static let arrearsMax = Duration.milliseconds(500)
    /// After this time, a slow disk is tried again.
    private static let pause = Duration.seconds(30)

    /// How far the latest writes have fallen behind that speed.
    private var arrears = Duration.zero
    private var slowUntil: ContinuousClock.Instant?

    func isFast(at now: ContinuousClock.Instant) -> Bool { slowUntil.map { $0 <= now } ?? true }

    mutating func wrote(_ bytes: Int, in time: Duration, at now: ContinuousClock.Instant) {
        arrears = max(.zero, arrears + time - .seconds(Double(bytes) / Self.bytesPerSecondMin))
        if arrears > Self.arrearsMax { (arrears, slowUntil) = (.zero, now + Self.pause) }
    }
}
