import Foundation
import NIOCore
import NIOPosix
import ReplicaCore
import TestSupport
import Testing

@testable import ObjectStores

let threads = NIOThreadPool.singleton

extension ScratchDirectory {
    func write(_ bytes: ByteBuffer, to name: String) throws {
        try bytes.withUnsafeReadableBytes { Data($0) }.write(to: URL(filePath: path + "/" + name))
    }

    func buffer(_ name: String) throws -> ByteBuffer {
        try Data(contentsOf: URL(filePath: path + "/" + name)).withUnsafeBytes { ByteBuffer(bytes: $0) }
    }

    /// Runs a shell command in the directory, and returns what it prints.
    @discardableResult
    func run(_ command: String) async throws -> String {
        let script = Script(["sh", "-c", "cd \(path) && { \(command); } > .output && echo done"])
        try #require(try await script.line() == "done", "\(command)")
        defer { unlink(path + "/.output") }
        return String(buffer: try buffer(".output"))
    }
}

/// A program that talks in lines, and ends with its input.
final class Script: Sendable {
    private let input = Pipe()
    private let output = Pipe()

    init(_ arguments: [String]) {
        let process = Process()
        process.executableURL = URL(filePath: "/usr/bin/env")
        process.arguments = arguments
        process.standardInput = input
        process.standardOutput = output
        #expect(throws: Never.self) { try process.run() }
    }

    /// Starts a server of Tests/harness.
    convenience init(server: String, _ arguments: [String] = []) {
        let tests = URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
        self.init(["python3", tests.path + "/harness/" + server] + arguments)
    }

    deinit { try? input.fileHandleForWriting.close() }

    func line() async throws -> String {
        await withCheckedContinuation { continuation in
            Thread.detachNewThread { [output] in
                var bytes = Data()
                while let byte = try? output.fileHandleForReading.read(upToCount: 1), byte.first ?? 10 != 10 {
                    bytes += byte
                }
                continuation.resume(returning: String(decoding: bytes, as: UTF8.self))
            }
        }
    }

    @discardableResult
    func ask(_ code: String) async throws -> String {
        try input.fileHandleForWriting.write(contentsOf: Data((code + "\n").utf8))
        let answer = try await line()
        try #require(!answer.isEmpty, "\(code)")
        return answer
    }
}

/// A store at an address, with short pauses between its attempts.
func s3Store(
    _ url: String, user: String = "liar", secret: String? = nil, silence: Duration = .seconds(30),
    busy: Duration = S3Patience().busy
) throws -> S3Store {
    guard case .s3(let address) = try StoreAddress(parsing: url) else { throw Refusal(.invalidArgument, url) }
    return S3Store(
        address, credentials: S3Credentials(accessKey: user, secretKey: secret ?? user + "-secret", sessionToken: nil),
        threads: threads,
        patience: S3Patience(silence: silence, firstPause: .milliseconds(1), busy: busy, invitation: .seconds(30)))
}

/// Bytes that differ from one piece of 64 KiB to the next.
func sample(_ count: Int) -> ByteBuffer {
    let pattern = [UInt8].random(count: 4099)
    var buffer = ByteBuffer(string: "skipped")
    buffer.moveReaderIndex(to: buffer.writerIndex)
    while buffer.readableBytes < count { buffer.writeBytes(pattern.prefix(count - buffer.readableBytes)) }
    return buffer
}

/// The refusal that the work ends with; nil if it succeeds.
func refusal<Value>(_ work: () async throws -> Value) async -> Refusal? {
    do {
        _ = try await work()
        return nil
    } catch {
        return error as? Refusal ?? Refusal(.incompatible, "\(error)")
    }
}

/// What every store promises.
func checkContract(_ store: some ObjectStore, racers: Int = 8) async throws {
    #expect(try await store.list("") == [])
    #expect(try await store.get("objects/none", bytesMax: 10) == nil)
    let (large, small) = (sample(4 << 20), sample(513))
    try await withThrowingTaskGroup(of: Void.self) { group in
        for number in 0..<20 {
            group.addTask { try await store.put("objects/ab\(number)", number < 8 ? large : small, replacing: false) }
        }
        try await group.waitForAll()
    }
    for name in ["a/b/c", "a-b", "objects/b"] { try await store.put(name, ByteBuffer(), replacing: false) }
    #expect(try await store.get("objects/ab7", bytesMax: 4 << 20) == large)
    #expect(try await store.get("objects/ab8", bytesMax: .max) == small)
    #expect(try await store.get("a/b/c", bytesMax: 0) == ByteBuffer())
    #expect(await refusal { try await store.get("objects/ab8", bytesMax: 512) }?.code == .corrupted)
    #expect(try await store.list("a").map(\.name) == ["a-b", "a/b/c"])
    #expect(try await store.list("objects/ab9") == [StoredObject(name: "objects/ab9", bytes: 513)])
    #expect(try await store.list("objects/ab1").count == 11)
    #expect(try await store.list("objects/").count == 21)
    #expect(try await store.list("none/") == [])

    for name in ["objects/ab0", "a-b"] {
        #expect(await refusal { try await store.put(name, large, replacing: false) }?.code == .alreadyExists)
    }
    try await store.put("a-b", small, replacing: true)
    await store.close()
    #expect(try await store.get("a-b", bytesMax: 513) == small)
    let winners = await withTaskGroup(of: Refusal?.self) { group in
        for _ in 0..<racers { group.addTask { await refusal { try await store.put("race", small, replacing: false) } } }
        return await group.reduce(0) { $0 + ($1?.code == .alreadyExists ? 0 : 1) }
    }
    #expect(winners == 1)
    try await store.delete(["race", "a/b/c"] + (0..<1001).map { "none/\($0)" })
    #expect(try await store.list("").count == 22)

    for name in ["", "../x", "a/../b", "/a", "a//b", "a/", ".", "a b", "é", "a\0b"] {
        #expect(await refusal { try await store.put(name, small, replacing: true) }?.code == .invalidArgument)
        #expect(await refusal { try await store.get(name, bytesMax: 1) }?.code == .invalidArgument)
        #expect(await refusal { try await store.delete([name]) }?.code == .invalidArgument)
    }
    #expect(await refusal { try await store.list("../") }?.code == .invalidArgument)
}
