import RaftCore
import Storage
import TestSupport
import Testing

@Suite struct LogGrowthTests {
    private var options: LogOptions {
        var options = smallOptions(segmentBytes: 65_536)
        options.firstSegmentBytes = 8192
        return options
    }

    private func written(_ entries: [Entry]) throws -> ScratchDirectory {
        let directory = try ScratchDirectory()
        try LogStore.format(directory: directory.path, identity: 5, options: options)
        let log = try RunningLog(directory.path, options: options)
        try log.persist(entries)
        log.store.close()
        let again = try RunningLog(directory.path, options: options)
        #expect(try again.all() == entries)
        again.store.close()
        return directory
    }

    @Test func `segments begin small and double up to the largest size`() throws {
        let files = try written(entries(1...50, term: 1, bytes: 3000)).files()
        #expect((1...6).map { files["segment-00000\($0)"]?.count } == [8192, 8192, 16_384, 32_768, 65_536, 65_536])
    }

    @Test func `an entry that fits no spare segment gets a larger one`() throws {
        let large = entries(1...1, term: 1, bytes: 60_000)
        let files = try written(large + entries(2...5, term: 1, bytes: 3000)).files()
        #expect(files.values.contains { $0.count == 65_536 })
    }

    @Test func `a segment that was cut to the size of a smaller one is damage`() throws {
        let directory = try written(entries(1...5, term: 1, bytes: 3000))
        var files = try directory.files()
        files["segment-000003"]?.removeLast(8192)
        // Without the ring, only the segment's own header shows the loss.
        files["headers"] = nil
        try directory.write(files)
        #expect(throws: LogError.corrupted(index: 4, detail: "segment 3 ends at byte 8192")) {
            _ = try LogStore.open(directory: directory.path, options: options)
        }
    }
}
