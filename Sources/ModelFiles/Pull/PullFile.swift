internal import CHoldfast
internal import Glibc
internal import HoldfastBase
internal import NIOCore
internal import ReplicaCore
internal import Storage
internal import Synchronization

/// One file while it is pulled: a temporary file that is filled in any order.
///
/// What an interrupted pull left in it is believed only after its hash was taken.
///
/// After a failed write to the disk, Linux keeps the page in its cache as if it were written. Only one fsync reports the
/// error, so the file is removed then. Linux may also forget the error while nobody has the file open.
///
/// Invariants: (1) the temporary file has no other name; (2) every byte in it that counts has matched its chunk's name in
/// this process.
final class PullFile: Sendable {
    /// A smaller file is quicker to read again than to fsync by itself.
    private static let syncedBytesMin: UInt64 = 1 << 20

    private let file: OpenModelFile
    private let place: Staging
    private let name: String
    private let writing = Mutex<Void>(())
    /// Whether an earlier pull left bytes that may be right.
    private let isResumed: Bool
    private let direct: DirectWriter?
    private let trace: WriteTrace
    private let bytes: UInt64
    private let doneBytes = Atomic<UInt64>(0)

    /// Opens the temporary file of `file`. Blocks on the disk.
    init(_ file: Manifest.File, in place: Staging, direct: DirectWriter?, trace: WriteTrace) throws(HoldfastError) {
        self.trace = trace
        bytes = file.bytes
        self.place = place
        let staging = place.directory
        name = place.name(of: file)
        // Keeps (1): with a second name, writing here would change another file.
        if let status = try staging.status(name), !DirectoryHandle.isFile(status) || status.st_nlink != 1 {
            try staging.unlink(name)
        }
        self.file = try place.open(name, flags: O_RDWR | O_CREAT)
        let status = try self.file.status()
        // Another pull has removed the file just after it was opened.
        guard status.st_nlink > 0 else { throw Staging.disturbed(staging.path) }
        guard DirectoryHandle.isFile(status), status.st_nlink == 1 else { throw StandingFile.inTheWay(self.file.path) }
        // This fsync reports a write of the earlier pull that has failed. The file then begins anew.
        isResumed = status.st_size > 0 && fsync(self.file.descriptor) == 0
        if isResumed {
            // The earlier pull may have been killed just after its fsync had failed. So `holds` must ask the disk.
            _ = posix_fadvise(self.file.descriptor, 0, 0, POSIX_FADV_DONTNEED)
        } else if status.st_size > 0, ftruncate(self.file.descriptor, 0) != 0 {
            throw fileError("write", self.file.path, errno)
        }
        // `holds` reads a resumed file through the page cache, while other chunks are written.
        self.direct = isResumed ? nil : direct
        guard ftruncate(self.file.descriptor, off_t(file.bytes)) == 0 else {
            throw fileError("write", self.file.path, errno)
        }
        trace.begin(try self.file.status())
    }

    /// Whether an earlier pull left this chunk whole. Blocks on the disk.
    func holds(_ chunk: Manifest.Chunk, at offset: UInt64) throws(HoldfastError) -> Bool {
        guard isResumed else { return false }
        // SEEK_DATA (3) skips what was never written; where the file system cannot tell, everything is data.
        let data = lseek(file.descriptor, off_t(offset), 3)
        if data < 0, errno == ENXIO { return false }
        if data >= 0, UInt64(data) >= offset + UInt64(chunk.bytes) { return false }
        let bytes = try place.removingAfterFailure(name) { () throws(HoldfastError) in
            try file.read(count: Int(chunk.bytes), at: offset)
        }
        guard bytes.count == Int(chunk.bytes), bytes.withUnsafeBytes({ SHA256.digest(of: $0) }) == chunk.id else {
            return false
        }
        try noteDone(bytes.count)
        return true
    }

    /// Writes a chunk that matched its name: keeps (2). Blocks on the disk.
    func write(_ chunk: ByteBuffer, at offset: UInt64) throws(HoldfastError) {
        guard try place.directory.status(name) != nil else { throw Staging.disturbed(place.directory.path) }
        var failure: HoldfastError?
        // One write at a time: the kernel's lock on a file makes its other writers spin, which costs the hashing its cores.
        writing.withLock { _ in
            chunk.withUnsafeReadableBytes { bytes in
                do throws(HoldfastError) {
                    let before = try file.status()
                    try write(bytes, at: offset)
                    trace.wrote(before: before, after: try file.status())
                } catch {
                    failure = error
                }
            }
        }
        if let failure { throw failure }
        // Only advice: the disk works during the download, so the fsync is short. The fsync reports the errors.
        _ = chf_start_writeout(file.descriptor, off_t(offset), off_t(chunk.readableBytes))
        try noteDone(chunk.readableBytes)
    }

    /// Counts a chunk that is in the file. After the last one, it fsyncs a large file, which is still open then.
    private func noteDone(_ count: Int) throws(HoldfastError) {
        let done = doneBytes.add(UInt64(count), ordering: .acquiringAndReleasing).newValue
        guard done == bytes, bytes >= Self.syncedBytesMin else { return }
        try place.removingAfterFailure(name) { () throws(HoldfastError) in try file.sync() }
        trace.synced()
    }

    private func write(_ bytes: UnsafeRawBufferPointer, at offset: UInt64) throws(HoldfastError) {
        let done: Range<Int>
        do throws(FileError) {
            done = try direct?.write(bytes, to: file.descriptor, path: file.path, at: Int(offset)) ?? 0..<0
        } catch {
            throw fileError(error.action, error.path, error.number)
        }
        for rest in [0..<done.lowerBound, done.upperBound..<bytes.count] {
            try file.write(UnsafeRawBufferPointer(rebasing: bytes[rest]), at: offset + UInt64(rest.lowerBound))
        }
    }
}
