import CHoldfast
import Glibc
import Synchronization
import TestSupport
import Testing

@testable import HoldfastBase
@testable import ModelFiles

/// Only the first write to a mapped page changes a file's times.
@Suite struct MappedWriterTests {
    private func push(_ scratch: ScratchDirectory, _ folder: String, bytes: Int, changes: Bool) async throws {
        let path = try scratch.write("\(folder)/weights.bin", [UInt8](repeating: 1, count: bytes))
        let descriptor = open(path, O_RDWR | O_CLOEXEC)
        let mapping = try #require(mmap(nil, bytes, PROT_READ | PROT_WRITE, MAP_SHARED, descriptor, 0))
        close(descriptor)
        defer { munmap(mapping, bytes) }
        mapping.storeBytes(of: 2, as: UInt8.self)
        let longAgo = timespec(tv_sec: 1, tv_nsec: 0)
        try #require(utimensat(AT_FDCWD, path, [longAgo, longAgo], 0) == 0)
        let address = Int(bitPattern: mapping)
        let plane = MemoryPlane(beforeSend: { (_, _) in
            if changes { UnsafeMutableRawPointer(bitPattern: address)?.storeBytes(of: 3, as: UInt8.self) }
        })
        do throws(HoldfastError) {
            _ = try await Pusher.push(scratch(folder), as: "m", plane: plane)
        } catch {
            #expect(changes && error.code == .preconditionFailed, "\(error)")
        }
        #expect(plane.state.withLock { $0.published.count } == (changes ? 0 : 1))
    }

    /// Whether the file may still hide writes, `seconds` after its last change.
    private func isDoubted(_ path: String, after seconds: Int) throws -> Bool {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        defer { close(descriptor) }
        var status = stat()
        try #require(fstat(descriptor, &status) == 0)
        status.st_ctim.tv_sec += seconds
        return chf_may_hide_writes_at(descriptor, status.st_ctim) == 1
    }

    private func mountOverlay(in scratch: ScratchDirectory) throws {
        for name in ["lower", "upper", "work", "merged"] { try #require(mkdir(scratch(name), 0o700) == 0) }
        let options = "lowerdir=\(scratch("lower")),upperdir=\(scratch("upper")),workdir=\(scratch("work"))"
        try #require(mount("overlay", scratch("merged"), "overlay", 0, options) == 0)
    }

    @Test func `a time is trusted only once the file system's clock has moved on`() throws {
        let scratch = try ScratchDirectory()
        let path = try scratch.write("weights.bin", [UInt8](repeating: 1, count: 2 << 20))
        #expect(try isDoubted(path, after: 0))
        let isTrustedLater = try !isDoubted(path, after: 700)
        // As on a file system that keeps whole seconds.
        let whole = timespec(tv_sec: time(nil) + 699, tv_nsec: 0)
        try #require(utimensat(AT_FDCWD, path, [whole, whole], 0) == 0)
        #expect(try isDoubted(path, after: 700) && isDoubted(path, after: 800) != isTrustedLater)
    }

    @Test(.enabled(if: ScratchDirectory.canMount, "only root may mount the file system that this needs"))
    func `where writers cannot be seen, a file is doubted for as long as one write may take`() throws {
        let scratch = try ScratchDirectory()
        try mountOverlay(in: scratch)
        defer { umount2(scratch("merged"), Int32(MNT_DETACH)) }
        let path = try scratch.write("merged/weights.bin", [UInt8](repeating: 1, count: 2 << 20))
        #expect(try isDoubted(path, after: 10) && isDoubted(path, after: 599))
        #expect(try !isDoubted(path, after: 600))
    }

    @Test(arguments: [true, false])
    func `a mapped file is pushed only if it stays the same`(changes: Bool) async throws {
        try await push(try ScratchDirectory(), "model", bytes: 3, changes: changes)
    }

    @Test(
        .enabled(if: ScratchDirectory.canMount, "only root may mount the file system that this needs"),
        arguments: [3, 2 << 20], [true, false])
    func `that also holds on the overlay of a container`(bytes: Int, changes: Bool) async throws {
        let scratch = try ScratchDirectory()
        try mountOverlay(in: scratch)
        defer { umount2(scratch("merged"), Int32(MNT_DETACH)) }
        try await push(scratch, "merged", bytes: bytes, changes: changes)
    }

    @Test(.enabled(if: ScratchDirectory.canMount, "only root may mount the file system that this needs"))
    func `a file in memory is refused if a writer maps it only during the push`() async throws {
        let scratch = try ScratchDirectory()
        try #require(mkdir(scratch("memory"), 0o700) == 0)
        try #require(mount("tmpfs", scratch("memory"), "tmpfs", 0, "") == 0)
        defer { umount2(scratch("memory"), Int32(MNT_DETACH)) }
        let path = try scratch.write("memory/weights.bin", [UInt8](repeating: 1, count: 2 << 20))
        let plane = MemoryPlane(beforeSend: { (_, _) in
            let descriptor = open(path, O_RDWR | O_CLOEXEC)
            defer { close(descriptor) }
            guard let page = mmap(nil, 1, PROT_READ | PROT_WRITE, MAP_SHARED, descriptor, 0) else { return }
            // The read maps the page, so the write causes no fault that could change the file's times.
            if page.load(as: UInt8.self) == 1 { page.storeBytes(of: 2, as: UInt8.self) }
            munmap(page, 1)
        })
        let error = await #expect(throws: HoldfastError.self) {
            try await Pusher.push(scratch("memory"), as: "m", plane: plane)
        }
        #expect(error?.code == .preconditionFailed && plane.state.withLock { $0.published.isEmpty })
    }
}
