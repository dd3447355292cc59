import Glibc
import TestSupport
import Testing

@testable import Storage

@Suite struct DirectWriterTests {
    private static let block = DirectWriter.blockBytes

    /// Writes the bytes as a caller does, and returns the part that went past the cache.
    private func write(_ bytes: [UInt8], at offset: Int, to file: borrowing OpenFile) throws -> Range<Int> {
        let (descriptor, path) = (file.descriptor, file.path)
        let done = try bytes.withUnsafeBytes { try DirectWriter().write($0, to: descriptor, path: path, at: offset) }
        try file.write(Array(bytes[..<done.lowerBound]), at: offset)
        try file.write(Array(bytes[done.upperBound...]), at: offset + done.upperBound)
        return done
    }

    @Test(.enabled(if: ScratchDirectory.bypassesCache, "the temporary directory must take direct writes"))
    func `pieces of any length and order make the file, and exactly their whole blocks bypass the cache`() throws {
        let scratch = try ScratchDirectory()
        var random = SeededRandom(seed: 5)
        let lengths = [Self.block, Self.block - 1, 1, 0, 13, Self.block, 2 * Self.block, (4 << 20) + 5, 70_001]
        let ends = lengths.reduce(into: [0]) { $0.append($0[$0.count - 1] + $1) }
        let content = random.noise(ends[lengths.count])
        let file = try OpenFile(scratch("file"), O_RDWR | O_CREAT)
        for (start, end) in Array(zip(ends, ends.dropFirst())).shuffled(using: &random) {
            let done = try write(Array(content[start..<end]), at: start, to: file)
            let blocks = stride(from: 0, to: end, by: Self.block).filter { $0 >= start && $0 + Self.block <= end }
            #expect(Array(stride(from: start + done.lowerBound, to: start + done.upperBound, by: Self.block)) == blocks)
        }
        #expect(try cachedBytes(of: file.path) <= 6 * Self.block)
        #expect(try bytes(of: file.path).elementsEqual(content))
    }

    @Test(.enabled(if: ScratchDirectory.bypassesCache, "the temporary directory must take direct writes"))
    func `a whole huge page and the blocks behind it bypass the cache`() throws {
        let scratch = try ScratchDirectory()
        var random = SeededRandom(seed: 6)
        let content = random.noise((4 << 20) - 5)
        let aligned = UnsafeMutableRawBufferPointer.allocate(byteCount: content.count, alignment: 2 << 20)
        defer { aligned.deallocate() }
        aligned.copyBytes(from: content)
        let file = try OpenFile(scratch("file"), O_RDWR | O_CREAT)
        let done = try DirectWriter().write(.init(aligned), to: file.descriptor, path: file.path, at: 0)
        #expect(done == 0..<(4 << 20) - Self.block)
        #expect(try cachedBytes(of: file.path) == 0)
        #expect(try bytes(of: file.path).elementsEqual(content[done]))
    }

    @Test(.enabled(if: ScratchDirectory.canMount, "only root may mount the file system that this needs"))
    func `a file system without direct writes leaves all bytes to the caller`() throws {
        let scratch = try ScratchDirectory()
        try #require(mount("ramfs", scratch.path, "ramfs", 0, nil) == 0)
        defer { umount2(scratch.path, Int32(MNT_DETACH)) }
        let content = [UInt8](repeating: 7, count: 3 * Self.block)
        let file = try OpenFile(scratch("file"), O_RDWR | O_CREAT)
        let done = try write(content, at: 0, to: file)
        #expect(done.isEmpty)
        #expect(try bytes(of: file.path).elementsEqual(content))
    }

    @Test func `a slow disk is left to the cache for a while, but a short stall changes nothing`() {
        var (pace, now) = (DiskPace(), ContinuousClock.now)
        func write(megabytes: Int, perSecond speed: Int) {
            now += .seconds(megabytes) / speed
            pace.wrote(megabytes * 1_000_000, in: .seconds(megabytes) / speed, at: now)
        }
        for _ in 0..<20 {
            write(megabytes: 4, perSecond: 10)
            write(megabytes: 200, perSecond: 1_000)
            #expect(pace.isFast(at: now))
        }
        for _ in 0..<50 { write(megabytes: 4, perSecond: 125) }
        #expect(!pace.isFast(at: now + .seconds(20)) && pace.isFast(at: now + .seconds(30)))
    }
}
