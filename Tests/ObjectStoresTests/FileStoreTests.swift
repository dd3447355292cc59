import NIOCore
import ReplicaCore
import TestSupport
import Testing

@testable import ObjectStores

struct DirectoryStoreTests {
    let scratch: ScratchDirectory
    let store: DirectoryStore

    init() throws {
        scratch = try ScratchDirectory()
        store = DirectoryStore(path: scratch.path + "/root", threads: threads)
    }

    @Test func `a directory keeps the contract, in files that only their owner can read`() async throws {
        try await store.makeRoot()
        try await checkContract(store)
        #expect(try await scratch.run("find root -perm /077 -o -name '*~*'") == "")
    }

    @Test func `a missing root is never made, and never looks empty`() async throws {
        #expect(await refusal { try await store.list("a/") }?.message.contains("is it mounted?") == true)
        #expect(await refusal { try await store.get("a", bytesMax: 1) }?.code == .unavailable)
        #expect(await refusal { try await store.put("a/b", sample(1), replacing: false) }?.code == .unavailable)
        #expect(await refusal { try await store.delete(["a"]) }?.code == .unavailable)
        #expect(try await scratch.run("ls") == "")
    }

    @Test func `links, pipes and foreign names are no objects`() async throws {
        try await scratch.run(
            "mkdir root out && touch out/x 'root/a b' && ln -s ../out root/folder && ln -s ../out/x root/file "
                + "&& mkfifo root/pipe")
        #expect(try await store.list("") == [])
        for name in ["file", "pipe"] { #expect(try await store.get(name, bytesMax: 9) == nil) }
        // A link in place of a folder must not pass for an empty folder.
        #expect(await refusal { _ = try await store.list("folder/") } != nil)
        #expect(await refusal { _ = try await store.get("folder/x", bytesMax: 9) } != nil)
        #expect(await refusal { try await store.put("folder/y", sample(1), replacing: true) } != nil)
        try await store.put("file", sample(1), replacing: true)
        #expect(await refusal { try await store.delete(["folder/x"]) } != nil)
        #expect(try await scratch.run("ls out; cat out/x") == "x\n")
    }

    @Test func `only old drafts are leftovers`() async throws {
        try await scratch.run("mkdir -p root/a && cd root/a && touch .draft~new && touch -d 2001-01-01 .draft~old kept")
        #expect(try await store.list("").map(\.name) == ["a/kept"])
        try await store.removeLeftovers(olderThanSeconds: 3600)
        #expect(try await scratch.run("LC_ALL=C ls -A root/a") == ".draft~new\nkept\n")
    }
}

struct TarStoreTests {
    let scratch: ScratchDirectory
    var path: String { scratch.path + "/b.tar" }

    init() throws { scratch = try ScratchDirectory() }

    @Test func `a tar file keeps the contract, and tar unpacks it into a directory store`() async throws {
        let store = try TarStore(creating: path, threads: threads)
        try await checkContract(store)
        try await store.put(String(repeating: "n", count: 100), sample(512), replacing: false)
        let size = try await store.finish()
        await store.abandon()
        #expect(try await scratch.run("ls; stat -c '%a %s' b.tar") == "b.tar\n600 \(size)\n")
        #expect(try await scratch.run("mkdir root && tar xf b.tar -C root 2>&1") == "")
        let read = try TarStore(reading: path, threads: threads)
        let unpacked = DirectoryStore(path: scratch.path + "/root", threads: threads)
        #expect(read.bytes == size)
        for other in [read, unpacked] as [any ObjectStore] {
            #expect(try await other.list("") == store.list(""))
            for name in ["a-b", "objects/ab3"] {
                #expect(try await other.get(name, bytesMax: .max) == store.get(name, bytesMax: .max))
            }
        }
        #expect(await refusal { try await read.put("x", sample(1), replacing: true) }?.code == .permissionDenied)
        #expect(await refusal { try await read.delete(["x"]) }?.code == .permissionDenied)
    }

    @Test func `a writer harms neither another writer nor a finished file`() async throws {
        try await scratch.run("echo precious > other && ln other b.tar.new")
        let store = try TarStore(creating: path, threads: threads)
        #expect(await refusal { try TarStore(creating: path, threads: threads) }?.code == .unavailable)
        try await scratch.run("cp other b.tar")
        #expect(await refusal { try await store.finish() }?.code == .alreadyExists)
        await store.abandon()
        #expect(await refusal { try TarStore(creating: path, threads: threads) }?.code == .alreadyExists)
        #expect(try await scratch.run("ls; cat b.tar") == "b.tar\nother\nprecious\n")
    }

    @Test func `every change outside the content is found`() async throws {
        #expect(await refusal { try TarStore(reading: path, threads: threads) }?.code == .notFound)
        let store = try TarStore(creating: path, threads: threads)
        try await store.put("objects/a", sample(500), replacing: false)
        _ = try await store.finish()
        let good = Array(try scratch.buffer("b.tar").readableBytesView)
        func open(_ bytes: [UInt8]) async throws -> Refusal? {
            try scratch.write(ByteBuffer(bytes: bytes), to: "b.tar")
            return await refusal { try TarStore(reading: path, threads: threads) }
        }
        #expect(try await open(good) == nil)
        for index in Array(0..<512) + Array(1012..<1030) + [1536, 2047] {
            var bytes = good
            bytes[index] ^= 1
            #expect(try await open(bytes)?.code == .corrupted, "\(index)")
        }
        let cuts = [300, 512, 1024, 1536, 2047].map { Array(good[..<$0]) }
        for bytes in cuts + [good + [0], good + TarFormat.end, Array(good[..<1024]) + good] {
            #expect(try await open(bytes) == TarFormat.damaged(path))
        }
        #expect(try await open(Array("hello".utf8)) == TarFormat.foreign(path))
        #expect(try await open(Array("HOFLSNAP".utf8))?.message.contains("another format") == true)
    }
}
