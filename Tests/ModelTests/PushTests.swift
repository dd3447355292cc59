import Foundation
import Glibc
import NIOCore
import ReplicaCore
import Synchronization
import TestSupport
import Testing

@testable import HoldfastBase
@testable import ModelFiles

@Suite struct PushTests {
    private func push(
        _ path: String, _ plane: MemoryPlane, name: String = "m", upload: String? = nil, rate: UInt64? = nil,
        buffers: ChunkBuffers? = nil, progress: (@Sendable (TransferProgress) -> Void)? = nil,
        began: (@Sendable (String) -> Void)? = nil
    ) async throws(HoldfastError) -> PushResult {
        try await Pusher.push(
            path, as: name, upload: upload, rateLimitBytesPerSecond: rate, plane: plane, buffers: buffers,
            progress: progress, began: began)
    }

    @Test func `a directory is pushed with nested paths, empty files and every byte`() async throws {
        let scratch = try ScratchDirectory()
        var random = SeededRandom(seed: 1)
        let weights = safetensors(
            [("a", random.noise(100)), ("big", random.noise(9_000_000)), ("z", random.noise(7))],
            notes: "{\"format\":\"pt\"}")
        try scratch.write("model.safetensors", weights)
        try scratch.write("1_Pooling/config.json", Array("{}".utf8))
        try scratch.write("empty", [])
        try scratch.write("x/y/z.bin", random.noise(4_194_305))
        let plane = MemoryPlane()
        let seen = Mutex<[TransferProgress]>([])
        let begun = Mutex<[String]>([])
        let result = try await push(
            scratch.path, plane, progress: { step in seen.withLock { $0.append(step) } },
            began: { id in begun.withLock { $0.append(id) } })
        plane.checkRules()
        let total = UInt64(weights.count + 2 + 4_194_305)
        #expect(result.model.bytes == total)
        #expect(result.model.files == 4)
        #expect(result.newBytes == total)
        #expect(begun.withLock { $0 } == [result.upload])
        #expect(result.upload.utf8.count == 32)
        let steps = seen.withLock { $0 }.map(\.doneBytes)
        #expect(steps == steps.sorted())
        #expect(steps.first == 0 && steps.last == total)
        let model = try await Model.load(result.model, from: plane)
        #expect(model.files.map(\.path) == ["1_Pooling/config.json", "empty", "model.safetensors", "x/y/z.bin"])
        #expect(
            model.files.map(\.sha256)
                == [digest(Array("{}".utf8)), digest([]), digest(weights), digest(try scratch.read("x/y/z.bin"))].map(
                    \.hex))
        #expect(model.tensors.map(\.name) == ["a", "big", "z"])
        #expect(try await model.data(of: "model.safetensors") == weights)
        #expect(plane.state.withLock { $0.sends.values.allSatisfy { $0 == 1 } })
    }

    @Test func `the same content gives the same root and sends nothing again`() async throws {
        let scratch = try ScratchDirectory()
        var random = SeededRandom(seed: 2)
        let content = random.noise(5_000_000)
        try scratch.write("one/a", content)
        try scratch.write("two/a", content)
        let plane = MemoryPlane()
        let first = try await push(scratch("one"), plane)
        let second = try await push(scratch("two"), plane)
        #expect(first.model.root == second.model.root)
        #expect(first.newBytes == 5_000_000)
        #expect(second.newBytes == 0)
        plane.checkRules()
    }

    @Test func `one file is pushed under its own name`() async throws {
        let scratch = try ScratchDirectory()
        let path = try scratch.write("d/a.bin", [1, 2, 3])
        let plane = MemoryPlane()
        let result = try await push(path, plane)
        #expect(try await Model.load(result.model, from: plane).files.map(\.path) == ["a.bin"])
    }

    @Test func `equal chunks are sent once and count for every place`() async throws {
        let scratch = try ScratchDirectory()
        try scratch.write("zeros", [UInt8](repeating: 0, count: 5 << 22))
        try scratch.write("zeros2", [UInt8](repeating: 0, count: 2 << 22))
        let plane = MemoryPlane()
        let last = Mutex<TransferProgress?>(nil)
        let result = try await push(scratch.path, plane, progress: { step in last.withLock { $0 = step } })
        #expect(result.newBytes == 4 << 20)
        #expect(last.withLock { $0 }?.doneBytes == 7 << 22)
        #expect(result.model.chunks == 3)
        plane.checkRules()
    }

    @Test func `a push that was cut resumes with the same upload and sends only the rest`() async throws {
        let scratch = try ScratchDirectory()
        var random = SeededRandom(seed: 3)
        try scratch.write("a", random.noise(20 << 20))
        let isCut = Atomic(true)
        let plane = MemoryPlane(beforeSend: { (_, number) throws(HoldfastError) in
            if isCut.load(ordering: .relaxed), number > 3 { throw HoldfastError(.unavailable, "the node is gone") }
        })
        let error = await failure { () throws(HoldfastError) in try await push(scratch.path, plane) }
        #expect(error?.code == .unavailable)
        let upload = try #require(error?.details["upload"])
        let held = plane.state.withLock { $0.chunks.count }
        #expect(held >= 1 && held < 5)
        isCut.store(false, ordering: .relaxed)
        let first = Mutex<[UInt64]>([])
        let result = try await push(
            scratch.path, plane, upload: upload, progress: { step in first.withLock { $0.append(step.doneBytes) } })
        #expect(result.upload == upload)
        #expect(result.newBytes == UInt64(5 - held) << 22)
        #expect(plane.state.withLock { Set($0.begun).count } == 1)
        plane.checkRules()
    }

    @Test func `a push whose sends fail ends, though every buffer is on its way`() async throws {
        let scratch = try ScratchDirectory()
        var random = SeededRandom(seed: 9)
        let chunk = random.noise(4 << 20)
        // More chunks than there are buffers, all different.
        try scratch.write("a", (0..<48).flatMap { number in [UInt8(number)] + chunk.dropFirst() })
        let plane = MemoryPlane(beforeSend: { (_, number) throws(HoldfastError) in
            if number > 1 { throw HoldfastError(.resourceExhausted, "the disk is full") }
        })
        let error = await failure { () throws(HoldfastError) in try await push(scratch.path, plane) }
        #expect(error?.code == .resourceExhausted)
        #expect(error?.details["upload"] != nil)
    }

    @Test func `chunks that a lost node took with it are sent again`() async throws {
        let scratch = try ScratchDirectory()
        var random = SeededRandom(seed: 4)
        try scratch.write("a", random.noise(20 << 20))
        let losses = Atomic(0)
        let plane = MemoryPlane(
            beforeSend: { (plane, number) throws(HoldfastError) in
                if number == 4 {
                    // Another node answers from now on: it has nothing.
                    plane.state.withLock { $0.chunks.removeAll() }
                    throw HoldfastError(.notFound, "this node does not know the upload yet")
                }
            },
            beforePublish: { (plane) throws(HoldfastError) in
                if losses.add(1, ordering: .relaxed).newValue == 1 {
                    plane.state.withLock { $0.chunks.removeAll() }
                    throw HoldfastError(.notFound, "chunks are missing")
                }
            })
        let result = try await push(scratch.path, plane)
        #expect(losses.load(ordering: .relaxed) == 2)
        let stored = try await Model.load(result.model, from: plane).data(of: "a")
        #expect(try areEqual(stored, scratch.read("a")))
        plane.checkRules()
    }

    @Test func `lost chunks are sent again several at a time`() async throws {
        let scratch = try ScratchDirectory()
        for number in 0..<6 { try scratch.write("\(number)", [UInt8(number)]) }
        let publishes = Atomic(0)
        let resends = Atomic(0)
        let third = ChunkQueue<Bool>()
        let plane = MemoryPlane(
            beforeSend: { (_, _) throws(HoldfastError) in
                guard publishes.load(ordering: .relaxed) > 0 else { return }
                // No chunk is answered before three are under way.
                if resends.add(1, ordering: .relaxed).newValue == 3 { third.finish() }
                _ = try await third.next()
            },
            beforePublish: { (plane) throws(HoldfastError) in
                guard publishes.add(1, ordering: .relaxed).newValue == 1 else { return }
                plane.state.withLock { $0.chunks.removeAll() }
            })
        let result = try await push(scratch.path, plane)
        #expect(resends.load(ordering: .relaxed) == result.model.chunks)
        plane.checkRules()
    }

    @Test func `a publish that lacks chunks of a lost node is tried again, one that lacks none is not`() async throws {
        let scratch = try ScratchDirectory()
        try scratch.write("a", [1, 2, 3])
        let tries = Atomic(0)
        let loses = MemoryPlane(beforePublish: { (plane) throws(HoldfastError) in
            guard tries.add(1, ordering: .relaxed).newValue == 1 else { return }
            plane.state.withLock { $0.chunks.removeAll() }
            throw HoldfastError(.unavailable, "no quorum holds every chunk")
        })
        let result = try await push(scratch.path, loses)
        #expect(tries.load(ordering: .relaxed) == 2)
        #expect(result.newBytes == 3)
        let refusals = Atomic(0)
        let refuses = MemoryPlane(beforePublish: { (_) throws(HoldfastError) in
            refusals.add(1, ordering: .relaxed)
            throw HoldfastError(.unavailable, "no quorum")
        })
        let error = await failure { () throws(HoldfastError) in try await push(scratch.path, refuses) }
        #expect(error?.code == .unavailable && error?.message == "no quorum")
        #expect(refusals.load(ordering: .relaxed) == 1)
    }

    @Test func `a push goes on at a site that takes over, and sends what is lacking there`() async throws {
        let scratch = try ScratchDirectory()
        var random = SeededRandom(seed: 31)
        // These are more chunks than can be under way at once. So the site changes in the middle of the push.
        try scratch.write("a", random.noise(96 << 20))
        let plane = MemoryPlane(beforeSend: { (plane, number) throws(HoldfastError) in
            guard number == 10 || number == 17 else { return }
            plane.state.withLock { state in
                state.takeOver()
                // Some of the chunks had already reached the other site.
                for id in state.chunks.keys.sorted().prefix(2) { state.chunks[id] = nil }
            }
        })
        let result = try await push(scratch.path, plane)
        #expect(plane.state.withLock { $0.epoch } == 2)
        #expect(plane.state.withLock { Set($0.begun) }.count == 1, "the ID that resumes the push stays the same")
        let stored = try await Model.load(result.model, from: plane).data(of: "a")
        #expect(try areEqual(stored, scratch.read("a")))
        #expect(plane.state.withLock { $0.sends.values.reduce(0, +) } < 2 * result.model.chunks)
        plane.checkRules()
    }

    @Test func `a publish that a change of the site met is done once, whether its answer was lost or it was`()
        async throws
    {
        let scratch = try ScratchDirectory()
        try scratch.write("a", [1, 2, 3])
        for isDone in [false, true] {
            let tries = Atomic(0)
            let meet: @Sendable (MemoryPlane) throws(HoldfastError) -> Void = { (plane) throws(HoldfastError) in
                guard tries.add(1, ordering: .relaxed).newValue == 1 else { return }
                plane.state.withLock { $0.takeOver() }
                throw HoldfastError(.outcomeUnknown, "no answer came")
            }
            let plane = MemoryPlane(
                beforePublish: { (plane) throws(HoldfastError) in if !isDone { try meet(plane) } },
                afterPublish: { (plane) throws(HoldfastError) in if isDone { try meet(plane) } })
            let result = try await push(scratch.path, plane)
            #expect(plane.state.withLock { $0.published } == [result.model])
            // If somebody repeats the command, he gets the same answer, and nothing is published twice.
            let again = try await push(scratch.path, plane, upload: result.upload)
            #expect(again.model == result.model && again.newBytes == 0)
            #expect(result.warnings.isEmpty && again.warnings.map(\.kind) == [.notChecked])
            #expect(plane.state.withLock { $0.published.count } == 1)
            plane.checkRules()
        }
    }

    @Test func `what became of a publish stays unknown until the cluster says it`() async throws {
        let scratch = try ScratchDirectory()
        try scratch.write("a", [1, 2, 3])
        let isGone = Atomic(false)
        let plane = MemoryPlane(
            beforePublish: { (_) throws(HoldfastError) in
                if isGone.load(ordering: .relaxed) { throw HoldfastError(.unavailable, "nobody answers") }
            },
            afterPublish: { (_) throws(HoldfastError) in
                isGone.store(true, ordering: .relaxed)
                throw HoldfastError(.outcomeUnknown, "no answer came")
            })
        let error = await failure { () throws(HoldfastError) in try await push(scratch.path, plane) }
        #expect(error?.code == .outcomeUnknown)
    }

    @Test func `an upload that somebody aborts ends the push, and stays aborted`() async throws {
        let scratch = try ScratchDirectory()
        var random = SeededRandom(seed: 32)
        try scratch.write("a", random.noise(96 << 20))
        let plane = MemoryPlane(beforeSend: { (plane, number) throws(HoldfastError) in
            if number == 10 { plane.state.withLock { $0.uploads = [:] } }
        })
        let error = await failure { () throws(HoldfastError) in try await push(scratch.path, plane) }
        #expect(error?.code == .preconditionFailed && error?.message.contains("aborted") == true)
        #expect(plane.state.withLock { $0.uploads.isEmpty && $0.published.isEmpty })
    }

    @Test func `a node that never keeps chunks ends the push`() async throws {
        let scratch = try ScratchDirectory()
        try scratch.write("a", [1])
        let plane = MemoryPlane(beforePublish: { (_) throws(HoldfastError) in throw HoldfastError(.notFound, "missing")
        })
        let error = await failure { () throws(HoldfastError) in try await push(scratch.path, plane) }
        #expect(error?.code == .notFound)
        let never = MemoryPlane(beforeSend: { (_, _) throws(HoldfastError) in throw HoldfastError(.notFound, "gone") })
        let other = await failure { () throws(HoldfastError) in try await push(scratch.path, never) }
        #expect(other?.code == .notFound)
        #expect(never.state.withLock { $0.sends.values.max() } == ModelLimits.sendAttemptsMax)
    }

    /// What happens to the file while its first chunk is on its way.
    static let changes: [(what: String, code: HoldfastError.Code, change: @Sendable (String) throws -> Void)] = [
        (
            "it grows", .preconditionFailed,
            { path in
                let file = try #require(FileHandle(forWritingAtPath: path))
                try file.seekToEnd()
                try file.write(contentsOf: Data([1]))
            }
        ),
        ("it shrinks", .preconditionFailed, { path in _ = truncate(path, 100) }),
        (
            "it is written in place", .preconditionFailed,
            { path in
                let file = try #require(FileHandle(forWritingAtPath: path))
                try file.write(contentsOf: Data([1]))
                try file.close()
                var times = [timespec(tv_sec: 1, tv_nsec: 0), timespec(tv_sec: 1, tv_nsec: 0)]
                _ = utimensat(AT_FDCWD, path, &times, 0)
            }
        ),
        (
            "it is replaced", .preconditionFailed,
            { path in
                try FileManager.default.copyItem(atPath: path, toPath: path + ".new")
                _ = rename(path + ".new", path)
            }
        ),
        ("it vanishes", .notFound, { path in _ = unlink(path) }),
    ]

    @Test(arguments: changes.indices)
    func `a file that changes or vanishes while it is read fails the push by name`(index: Int) async throws {
        let scratch = try ScratchDirectory()
        var random = SeededRandom(seed: 5)
        let path = try scratch.write("d/weights.bin", random.noise(48 << 20))
        let isDone = Atomic(false)
        let change = Self.changes[index].change
        // The pool is smaller than the file: the reader cannot reach its end before the first chunk was sent.
        let plane = MemoryPlane(beforeSend: { (_, _) throws(HoldfastError) in
            guard !isDone.exchange(true, ordering: .relaxed) else { return }
            do { try change(path) } catch { throw HoldfastError(.unavailable, "the test cannot change the file") }
        })
        let error = await failure { () throws(HoldfastError) in
            try await push(scratch("d"), plane, buffers: ChunkBuffers(bytes: ModelLimits.pushBytesMax / 2))
        }
        #expect(error?.code == Self.changes[index].code, "\(Self.changes[index].what): \(String(describing: error))")
        #expect(error?.message.contains("weights.bin") == true)
        #expect(plane.state.withLock { $0.published.isEmpty })
    }

    @Test func `a link to a file is pushed as that file, under the name of the link`() async throws {
        let plane = MemoryPlane()
        let scratch = try ScratchDirectory()
        try scratch.write("d/sub/blob", [1, 2])
        #expect(symlink("sub/blob", scratch("d/link")) == 0)
        for path in ["d", "d/link"] {
            let model = try await Model.load(try await push(scratch(path), plane).model, from: plane)
            #expect(try await model.data(of: "link") == [1, 2])
        }
    }

    @Test func `other links, pipes and leftovers of a pull are refused by name`() async throws {
        let plane = MemoryPlane()
        for end in ["nowhere", "odd", "/dev/zero"] {
            let links = try ScratchDirectory()
            #expect(symlink(end, links("odd")) == 0)
            let link = await failure { () throws(HoldfastError) in try await push(links.path, plane) }
            #expect(link?.code == .invalidArgument && link?.message.contains("odd'") == true)
        }

        let directories = try ScratchDirectory()
        try directories.write("d/a", [1])
        #expect(symlink(directories("d"), directories("d2")) == 0)
        let directory = await failure { () throws(HoldfastError) in try await push(directories.path, plane) }
        #expect(directory?.message.contains("d2") == true)

        let pipes = try ScratchDirectory()
        #expect(mkfifo(pipes("pipe"), 0o600) == 0)
        let pipe = await failure { () throws(HoldfastError) in try await push(pipes.path, plane) }
        #expect(pipe?.code == .invalidArgument && pipe?.message.contains("pipe") == true)

        let leftovers = try ScratchDirectory()
        try leftovers.write(".holdfast-partial/a", [1])
        let partial = await failure { () throws(HoldfastError) in try await push(leftovers.path, plane) }
        #expect(partial?.message.contains("unfinished pull") == true)

        let empty = try ScratchDirectory()
        #expect(
            await failure { () throws(HoldfastError) in try await push(empty.path, plane) }?.code == .invalidArgument)
        #expect(await failure { () throws(HoldfastError) in try await push(empty("none"), plane) }?.code == .notFound)
        #expect(plane.state.withLock { $0.begun.isEmpty })
    }

    @Test func `a malformed safetensors file fails the push before it begins`() async throws {
        let scratch = try ScratchDirectory()
        try scratch.write("d/m.safetensors", safetensors(json: "{\"w\":{\"dtype\":\"Q9\"}}"))
        let plane = MemoryPlane()
        let error = await failure { () throws(HoldfastError) in try await push(scratch.path, plane) }
        #expect(error?.code == .invalidArgument)
        #expect(error?.message.contains("d/m.safetensors") == true && error?.message.contains("'w'") == true)
        try scratch.write("d/m.safetensors", littleEndian(200_000_000) + [1])
        let large = await failure { () throws(HoldfastError) in try await push(scratch.path, plane) }
        #expect(large?.message.contains("100000000") == true)
        #expect(plane.state.withLock { $0.begun.isEmpty })
    }

    @Test(arguments: ["", "a/b/c", "/a", "a/", "-a", "a b", "ä", "a@1", String(repeating: "a", count: 97)])
    func `a name outside the rules is refused`(name: String) async {
        let error = await failure { () throws(HoldfastError) in try await push("/nowhere", MemoryPlane(), name: name) }
        #expect(error?.code == .invalidArgument)
    }

    @Test func `an upload ID that is none is refused`() async {
        for text in ["", "12", String(repeating: "g", count: 32), String(repeating: "0", count: 34)] {
            let error = await failure { () throws(HoldfastError) in
                try await push("/nowhere", MemoryPlane(), upload: text)
            }
            #expect(error?.code == .invalidArgument)
        }
    }

    @Test func `memory does not grow with the model`() async throws {
        let scratch = try ScratchDirectory()
        var random = SeededRandom(seed: 6)
        try scratch.write("a", random.noise(96 << 20))
        let buffers = ChunkBuffers(bytes: ModelLimits.pushBytesMax / 2)
        let plane = MemoryPlane()
        _ = try await push(scratch.path, plane, buffers: buffers)
        #expect(buffers.peakBytes <= ModelLimits.pushBytesMax / 2)
        #expect(buffers.peakBytes > 0)
        #expect(plane.state.withLock { $0.sendsInFlightPeak } <= 8)
    }

    @Test func `a buffer that comes back is used again`() async throws {
        let scratch = try ScratchDirectory()
        var random = SeededRandom(seed: 8)
        let path = try scratch.write("a", random.noise(8 << 20))
        let file = OpenModelFile(owning: open(path, O_RDONLY), path: path)
        let buffers = ChunkBuffers(bytes: ModelLimits.chunkBytesMax)
        func address(of buffer: ChunkBuffer) -> UInt {
            buffer.bytes.withUnsafeReadableBytes { UInt(bitPattern: $0.baseAddress) }
        }
        let first = try await buffers.take(4 << 20)
        try first.read(4 << 20, of: file, at: 0, changed: HoldfastError(.preconditionFailed, "short"))
        let place = address(of: first)
        buffers.give(first)
        let second = try await buffers.take(4 << 20)
        try second.read(4 << 20, of: file, at: 4 << 20, changed: HoldfastError(.preconditionFailed, "short"))
        #expect(address(of: second) == place)
        #expect(first.bytes.readableBytes == 0)
        #expect(throws: HoldfastError.self) {
            try second.read(1, of: file, at: 8 << 20, changed: HoldfastError(.preconditionFailed, "short"))
        }
    }

    @Test func `whoever waits for bytes is served in order and leaves when cancelled`() async throws {
        let budget = ByteBudget(bytes: 10)
        try await budget.take(8)
        let cancelled = Task { await failure { () throws(HoldfastError) in try await budget.take(5) } }
        cancelled.cancel()
        #expect(await cancelled.value?.code == .unavailable)
        let waiting = Task { () -> Bool in (try? await budget.take(10)) != nil }
        budget.give(8)
        #expect(await waiting.value)
        budget.give(10)
        #expect(budget.peakBytes == 10)
    }

    @Test func `a cancelled push stops and publishes nothing`() async throws {
        let scratch = try ScratchDirectory()
        var random = SeededRandom(seed: 7)
        try scratch.write("a", random.noise(80 << 20))
        let (started, continuation) = AsyncStream.makeStream(of: Void.self)
        let plane = MemoryPlane(beforeSend: { (_, _) throws(HoldfastError) in
            continuation.yield()
            do { try await Task.sleep(for: .seconds(3_600)) } catch { throw HoldfastError(wrapping: error) }
        })
        let path = scratch.path
        let task = Task { await failure { () throws(HoldfastError) in try await push(path, plane) } }
        for await _ in started { break }
        task.cancel()
        let error = await task.value
        #expect(error?.code == .unavailable)
        #expect(error?.details["upload"]?.utf8.count == 32)
        #expect(plane.state.withLock { $0.published.isEmpty })
    }

    @Test func `a rate limit gives every byte its time`() {
        let rate = SendRate(bytesPerSecond: 1_000)
        let start = ContinuousClock.now
        #expect(rate.delay(of: 500, at: start) == .zero)
        #expect(rate.delay(of: 1_000, at: start) == .milliseconds(500))
        #expect(rate.delay(of: 1, at: start + .milliseconds(500)) == .seconds(1))
        // Time that nobody used is not saved up.
        #expect(rate.delay(of: 1, at: start + .seconds(100)) == .zero)
        #expect(rate.delay(of: 1, at: start + .seconds(100)) == .milliseconds(1))
    }
}
