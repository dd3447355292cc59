import Foundation
import Glibc
import Synchronization
import TestSupport
import Testing

@testable import HoldfastBase
@testable import ModelFiles

@Suite struct PullUpdateTests {
    private let plane = MemoryPlane()
    private let target: ScratchDirectory

    init() throws { target = try ScratchDirectory() }

    private func version(_ files: [String: UInt8]) async throws -> ModelVersion {
        let scratch = try ScratchDirectory()
        for (path, byte) in files { try scratch.write(path, [byte]) }
        return try await Pusher.push(scratch.path, as: "m", plane: plane).model
    }

    @discardableResult
    private func pull(_ files: [String: UInt8], only: [String] = [], force: Bool = false) async throws -> PullResult {
        try await Puller.pull(try await version(files), from: plane, into: target.path, files: only, force: force)
    }

    /// The files that a user sees.
    private func found() throws -> [String: UInt8] {
        var files: [String: UInt8] = [:]
        for path in try FileManager.default.subpathsOfDirectory(atPath: target.path) where !path.hasPrefix(".") {
            files[path] = FileManager.default.contents(atPath: target(path))?.first
        }
        return files
    }

    private func forgeRecord(_ files: [(String, UInt8)]) throws {
        let entries = files.map { PullRecord.Entry(key: Array($0.0.utf8), bytes: 1, sha256: digest([$0.1])) }
        try target.write(ModelPath.recordName, PullRecord(entries: Set(entries)).encoded())
    }

    @Test func `pulled files are replaced or removed, and the user's own stay`() async throws {
        try target.write("d/notes", [9])
        try target.write("copy", [5])
        try await pull(["a": 1, "d/b": 2, "e/f/g": 3, "copy": 5])
        #expect(try await pull(["a": 4]).removed == ["d/b", "e/f/g"])
        #expect(try found() == ["a": 4, "d/notes": 9, "copy": 5])
        #expect(!target.exists("e") && !target.exists(ModelPath.stagingName))
    }

    @Test(arguments: ["same", "changed", "removed"])
    func `an edited file stops the pull before anything changes`(name: String) async throws {
        try await pull(["same": 1, "changed": 2, "removed": 3])
        try target.write(name, [9])
        let before = try found()
        let next: [String: UInt8] = ["same": 1, "changed": 4, "added": 5]
        let error = await #expect(throws: HoldfastError.self) { try await pull(next) }
        #expect(error?.code == .alreadyExists && error?.message.contains("/\(name)'") == true)
        #expect(try found() == before && !target.exists(ModelPath.stagingName))
        try await pull(next, force: true)
        #expect(try found() == next)
    }

    @Test(arguments: ["changed", "removed", "added"])
    func `a file that is written during the download is not lost`(name: String) async throws {
        try await pull(["changed": 2, "removed": 3])
        let next = try await version(["changed": 4, "added": 5])
        let path = target(name)
        let error = await #expect(throws: HoldfastError.self) {
            try await Puller.pull(next, from: plane, into: target.path) { step in
                if step.phase == .placing { _ = FileManager.default.createFile(atPath: path, contents: Data([9, 9])) }
            }
        }
        #expect(error?.code == .preconditionFailed)
        #expect(try found() == ["changed": 2, "removed": 3].merging([name: 9]) { $1 })
    }

    @Test(arguments: ["changed", "removed"])
    func `an edit through a mapping during the download is not lost`(name: String) async throws {
        try await pull(["changed": 2, "removed": 2])
        let next = try await version(["changed": 4])
        let descriptor = open(target(name), O_RDWR | O_CLOEXEC)
        let mapping = try #require(mmap(nil, 1, PROT_READ | PROT_WRITE, MAP_SHARED, descriptor, 0))
        close(descriptor)
        defer { munmap(mapping, 1) }
        // Only this first write changes the file's times.
        mapping.storeBytes(of: 2, as: UInt8.self)
        let address = Int(bitPattern: mapping)
        let error = await #expect(throws: HoldfastError.self) {
            try await Puller.pull(next, from: plane, into: target.path) { step in
                if step.phase == .placing {
                    UnsafeMutableRawPointer(bitPattern: address)?.storeBytes(of: 9, as: UInt8.self)
                }
            }
        }
        #expect(error?.code == .preconditionFailed)
        #expect(try found() == ["changed": 2, "removed": 2].merging([name: 9]) { $1 })
    }

    @Test func `an edit that sets the old time again is not lost`() async throws {
        try await pull(["changed": 2])
        let (next, path) = (try await version(["changed": 4]), target("changed"))
        Self.spoil(path, with: 2)
        let error = await #expect(throws: HoldfastError.self) {
            try await Puller.pull(next, from: plane, into: target.path) { step in
                if step.phase == .placing { Self.spoil(path) }
            }
        }
        #expect(try error?.code == .preconditionFailed && found() == ["changed": 9])
    }

    @Test func `a temporary file that changes after its fsync replaces nothing`() async throws {
        try await pull(["a": 2])
        let (next, staging) = (try await version(["a": 1]), target(ModelPath.stagingName))
        let error = await #expect(throws: HoldfastError.self) {
            try await Puller.pull(next, from: plane, into: target.path) { step in
                guard step.phase == .placing, let names = try? FileManager.default.contentsOfDirectory(atPath: staging)
                else { return }
                for name in names { Self.spoil("\(staging)/\(name)") }
            }
        }
        #expect(try error?.code == .preconditionFailed && found() == ["a": 2])
    }

    @Test(arguments: [2, 9] as [UInt8])
    func `a file that is touched after its second hash is refused only if its bytes differ`(byte: UInt8) async throws {
        try await pull(["a": 2])
        let (root, path) = (try DirectoryHandle.create(path: target.path), target("a"))
        Self.spoil(path, with: 2)
        let plan = try await PullPlan(
            [], isWhole: true, in: root, force: false, meter: TransferMeter(totalBytes: 0, progress: nil))
        try await plan.checkForHiddenEdits(touchedOnly: false)
        var (before, now) = (stat(), stat())
        try #require(lstat(path, &before) == 0)
        repeat {
            Self.spoil(path, with: byte)
            try #require(lstat(path, &now) == 0)
        } while (now.st_ctim.tv_sec, now.st_ctim.tv_nsec) == (before.st_ctim.tv_sec, before.st_ctim.tv_nsec)
        let refusal: HoldfastError?
        do throws(HoldfastError) {
            try await plan.checkForHiddenEdits(touchedOnly: true)
            refusal = nil
        } catch {
            refusal = error
        }
        #expect(refusal?.code == (byte == 2 ? nil : .preconditionFailed))
    }

    @Test(arguments: [true, false])
    func `a hidden edit of a file that stays fails the pull`(force: Bool) async throws {
        try await pull(["same": 1])
        let (next, path) = (try await version(["same": 1, "new": 2]), target("same"))
        Self.spoil(path, with: 1)
        let error = await #expect(throws: HoldfastError.self) {
            try await Puller.pull(next, from: plane, into: target.path, force: force) { step in
                if step.phase == .placing { Self.spoil(path) }
            }
        }
        #expect(try error?.code == .preconditionFailed && found()["same"] == 9)
    }

    @Test func `a follower does not take a linked file that has changed during the fetch`() async throws {
        let shelf = VersionShelf(try FollowerHome(target.path, model: "m", layout: .plain))
        _ = try await shelf.build(try await version(["same": 1]), as: "a", like: nil, from: plane, progress: nil)
        let (next, old) = (try await version(["same": 1, "new": 2]), target("versions/a/same"))
        let error = await #expect(throws: HoldfastError.self) {
            _ = try await shelf.build(next, as: "b", like: "a", from: plane) { step in
                if step.doneBytes == 2 { Self.spoil(old) }
            }
        }
        #expect(error?.code == .preconditionFailed && !target.exists("versions/b"))
        _ = try await shelf.build(next, as: "b", like: "a", from: plane, progress: nil)
        #expect(try found().filter { $0.key.hasPrefix("versions/b/") } == ["versions/b/same": 1, "versions/b/new": 2])
    }

    /// Overwrites the first byte. It always sets the same `mtime`, far from any that a pull leaves.
    private static func spoil(_ path: String, with byte: UInt8 = 9) {
        #expect(chmod(path, 0o600) == 0)
        let descriptor = open(path, O_WRONLY | O_CLOEXEC)
        defer { close(descriptor) }
        let longAgo = timespec(tv_sec: 1, tv_nsec: 1)
        #expect(write(descriptor, [byte], 1) == 1 && futimens(descriptor, [longAgo, longAgo]) == 0)
    }

    @Test func `a file becomes a directory and back, unless the user has something in it`() async throws {
        for files: [String: UInt8] in [["a": 1], ["a/b/c": 2], ["a": 3], ["a/b": 4]] {
            try await pull(files)
            #expect(try found() == files)
        }
        try target.write("a/mine", [9])
        await #expect(throws: HoldfastError.self) { try await pull(["a": 1], force: true) }
        #expect(try found() == ["a/b": 4, "a/mine": 9])
    }

    @Test func `a download that fails leaves the old version whole, and the next pull tidies up`() async throws {
        try await pull(["a": 1, "b": 2])
        let next = try await version(["a": 3, "z": 4])
        plane.state.withLock { $0.chunks[digest([4])] = nil }
        await #expect(throws: HoldfastError.self) { try await Puller.pull(next, from: plane, into: target.path) }
        #expect(try found() == ["a": 1, "b": 2])
        try await pull(["a": 1, "b": 2])
        #expect(!target.exists(ModelPath.stagingName))
    }

    @Test func `any version can follow a pull that stopped between two files`() async throws {
        try await pull(["a": 1, "z": 2])
        let next = try await version(["a": 3, "b": 4, "z": 5])
        let root = try DirectoryHandle.create(path: target.path)
        let files = try await VerifiedChunks(plane).manifest(of: next).files
        var plan = try await PullPlan(
            files, isWhole: true, in: root, force: false, meter: TransferMeter(totalBytes: 3, progress: nil))
        let staging = try Staging(in: root, for: files, tidying: true)
        for (file, byte) in zip(files, [3, 4] as [UInt8]) {
            try target.write("\(ModelPath.stagingName)/\(staging.name(of: file))", [byte])
        }
        #expect(throws: HoldfastError.self) { try plan.carryOut(from: staging, fetched: [:]) }
        #expect(try found() == ["a": 3, "b": 4, "z": 2])
        try await pull(["a": 6])
        #expect(try found() == ["a": 6])
    }

    @Test func `single files change nothing else, mix no versions, and belong to later pulls`() async throws {
        try await pull(["a": 1, "b": 2])
        let mixture = await #expect(throws: HoldfastError.self) {
            try await pull(["a": 3, "c": 4], only: ["c"], force: true)
        }
        #expect(mixture?.details["file"] == target("a") && !target.exists("c"))
        #expect(try await pull(["a": 1, "c": 4], only: ["c"]).files.map(\.path) == ["c"])
        #expect(try found() == ["a": 1, "b": 2, "c": 4])
        let error = await #expect(throws: HoldfastError.self) { try await pull(["a": 3], only: ["c"]) }
        #expect(error?.code == .notFound)
        try await pull(["a": 3])
        #expect(try found() == ["a": 3])
    }

    @Test(arguments: [
        "te/model.safetensors", "te/pytorch_model.bin.index.json", "te/model.fp16-00001-of-00002.safetensors",
        "te/adapter_config.json",
    ])
    func `no pull leaves weights that a loader could take for the version's`(rival: String) async throws {
        let own: [String: UInt8] = [
            "model.safetensors": 9, "te/optimizer.pt": 9, "te/model.bin.old": 9, "te/q8.gguf": 9,
        ]
        for (path, byte) in own { try target.write(path, [byte]) }
        try target.write(rival, [9])
        let files: [String: UInt8] = ["te/pytorch_model.bin": 1, "te/vocab.txt": 2]
        for only in [[], ["te"]] {
            let error = await #expect(throws: HoldfastError.self) { try await pull(files, only: only, force: true) }
            #expect(error?.details["file"] == target(rival) && !target.exists("te/vocab.txt"))
        }
        try await pull(files, only: ["te/vocab.txt"])
        #expect(unlink(target(rival)) == 0)
        try await pull(files)
        #expect(try found() == own.merging(files) { $1 })
        // The weights of an earlier pull are removed, and so are no rivals.
        #expect(try await pull(["te/tf_model.h5": 3]).removed == files.keys.sorted())
    }

    @Test func `a forged record reaches nothing outside the directory`() async throws {
        let outside = try ScratchDirectory()
        // A combining mark makes one character of itself and the slash before it.
        for name in ["x", "\u{301}x"] { try Data([7]).write(to: URL(fileURLWithPath: outside(name))) }
        for path in [outside("x"), "../.." + outside("x")] {
            try forgeRecord([(path, 7)])
            let error = await #expect(throws: HoldfastError.self) { try await pull(["a": 1]) }
            #expect(error?.message.contains("damaged") == true)
            try await pull(["a": 1], force: true)
        }
        #expect(symlink(outside.path, target("link")) == 0)
        try forgeRecord([("link/x", 7), ("link/\u{301}x", 7), ("link", 7)])
        try await pull(["a": 1], force: true)
        #expect(unlink(target(ModelPath.recordName)) == 0 && symlink(outside("x"), target(ModelPath.recordName)) == 0)
        await #expect(throws: HoldfastError.self) { try await pull(["a": 2], force: true) }
        #expect(try outside.read("x") == [7] && outside.read("\u{301}x") == [7] && target.exists("link"))
    }

    @Test func `a pulled directory is pushed as the version that it was`() async throws {
        let pulled = try await pull(["a": 1, "d/b": 2])
        #expect(try await Pusher.push(target.path, as: "m", plane: plane).model.root == pulled.model.root)
    }
}
