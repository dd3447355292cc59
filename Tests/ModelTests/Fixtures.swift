import Foundation
import Glibc
import NIOCore
import ReplicaCore
import Synchronization
import TestSupport
import Testing

@testable import HoldfastBase
import Storage

/// The bytes of a safetensors file with F32 tensors of the given lengths in elements.
func safetensors(_ tensors: [(name: String, data: [UInt8])], notes: String? = nil) -> [UInt8] {
    var entries: [String] = notes.map { ["\"__metadata__\":\($0)"] } ?? []
    var offset = 0
    var data: [UInt8] = []
    for tensor in tensors {
        let end = offset + tensor.data.count
        entries.append(
            "\"\(tensor.name)\":{\"dtype\":\"U8\",\"shape\":[\(tensor.data.count)],\"data_offsets\":[\(offset),\(end)]}"
        )
        offset = end
        data += tensor.data
    }
    return safetensors(json: "{\(entries.joined(separator: ","))}", data: data)
}

/// The bytes of a safetensors file with this header, whatever it says.
func safetensors(json: String, data: [UInt8] = []) -> [UInt8] {
    littleEndian(UInt64(json.utf8.count)) + Array(json.utf8) + data
}

func littleEndian(_ value: UInt64) -> [UInt8] { (0..<8).map { UInt8(truncatingIfNeeded: value >> (8 * UInt64($0))) } }

/// For large files: unoptimised, `==` takes 20 ms for each MiB.
func areEqual(_ left: [UInt8], _ right: [UInt8]) -> Bool {
    left.count == right.count && memcmp(left, right, left.count) == 0
}

func digest(_ bytes: [UInt8]) -> Digest { bytes.withUnsafeBytes { SHA256.digest(of: $0) } }

/// The error that `body` throws; fails the test if it throws none.
func failure<R>(
    _ body: () async throws(HoldfastError) -> R, sourceLocation: SourceLocation = #_sourceLocation
) async -> HoldfastError? {
    do {
        _ = try await body()
        Issue.record("no error was thrown", sourceLocation: sourceLocation)
        return nil
    } catch {
        return error
    }
}

/// A cluster in memory: enough of an upload plane and chunk source to push, fail and pull.
final class MemoryPlane: UploadPlane, ChunkSource {
    struct State {
        var chunks: [ChunkID: [UInt8]] = [:]
        var uploads: [UploadID: [Int: ChunkID]] = [:]
        /// The chunks that were ever added to an upload. After a takeover, a push adds them again, and another of its
        /// requests may arrive first. A real node tolerates that order, so it is no fault here.
        var everAdded: [UploadID: [Int: ChunkID]] = [:]
        /// The uploads that were published, each with its answer.
        var closed: [UploadID: ModelVersion] = [:]
        /// Rises each time another site takes over.
        var epoch: UInt64 = 0
        var numbers: [UploadID: UInt64] = [:]
        var begun: [UploadID] = []
        var sends: [ChunkID: Int] = [:]
        var sendsInFlight = 0
        var sendsInFlightPeak = 0
        var reads = 0
        var readsByID: [ChunkID: Int] = [:]
        var published: [ModelVersion] = []
        var faults: [String] = []

        /// Another site takes over. It knows the published uploads, but not the open ones.
        mutating func takeOver() {
            epoch += 1
            uploads = [:]
        }

        func requireOpen(_ upload: UploadID) throws(HoldfastError) {
            guard uploads[upload] == nil else { return }
            throw HoldfastError(.notFound, "upload \(upload) is not open")
        }
    }

    let state = Mutex(State())
    /// Called before each send with the number of sends so far; may throw or lose the node's chunks.
    let beforeSend: @Sendable (MemoryPlane, Int) async throws(HoldfastError) -> Void
    /// Called before each publish with the number of publishes so far.
    let beforePublish: @Sendable (MemoryPlane) async throws(HoldfastError) -> Void
    /// Called after each successful publish. If it throws, the answer of the publish is lost.
    let afterPublish: @Sendable (MemoryPlane) async throws(HoldfastError) -> Void
    /// Changes what a read answers.
    let onRead: @Sendable (MemoryPlane, ChunkID, [UInt8]) async throws(HoldfastError) -> [UInt8]
    /// Where chunk files lie, for local planes.
    let directory: String?

    init(
        directory: String? = nil,
        beforeSend: @escaping @Sendable (MemoryPlane, Int) async throws(HoldfastError) -> Void = { (_, _) in },
        beforePublish: @escaping @Sendable (MemoryPlane) async throws(HoldfastError) -> Void = { (_) in },
        afterPublish: @escaping @Sendable (MemoryPlane) async throws(HoldfastError) -> Void = { (_) in },
        onRead: @escaping @Sendable (MemoryPlane, ChunkID, [UInt8]) async throws(HoldfastError) -> [UInt8] = {
            (_, _, bytes) in bytes
        }
    ) {
        self.directory = directory
        self.beforeSend = beforeSend
        self.beforePublish = beforePublish
        self.afterPublish = afterPublish
        self.onRead = onRead
    }

    func begin(_ upload: UploadID, name: String, version: String?, bytes: UInt64) async throws(HoldfastError)
        -> UploadOpening
    {
        state.withLock { state in
            state.begun.append(upload)
            if state.closed[upload] != nil { return .published }
            if state.uploads[upload] == nil {
                state.uploads[upload] = [:]
                state.numbers[upload] = state.epoch << 48 + UInt64(state.begun.count)
            }
            return .open(number: state.numbers[upload] ?? 0)
        }
    }

    func abort(_ upload: UploadID) async throws(HoldfastError) { state.withLock { $0.uploads[upload] = nil } }

    func add(_ upload: UploadID, firstOrdinal: Int, ids: [ChunkID]) async throws(HoldfastError) {
        try state.withLock { (state) throws(HoldfastError) in
            try state.requireOpen(upload)
            for (index, id) in ids.enumerated() {
                state.everAdded[upload, default: [:]][firstOrdinal + index] = id
                let old = state.uploads[upload]?.updateValue(id, forKey: firstOrdinal + index)
                if let old, old != id { state.faults.append("ordinal \(firstOrdinal + index) got another ID") }
            }
        }
    }

    func have(_ upload: UploadID, firstOrdinal: Int, count: Int, checksFiles: Bool) async throws(HoldfastError)
        -> [Bool]
    {
        try state.withLock { (state) throws(HoldfastError) in
            try state.requireOpen(upload)
            return (firstOrdinal..<(firstOrdinal + count)).map { ordinal in
                guard let id = state.uploads[upload]?[ordinal] else {
                    if state.everAdded[upload]?[ordinal] == nil {
                        state.faults.append("have of ordinal \(ordinal) that was not added")
                    }
                    return false
                }
                return state.chunks[id] != nil
            }
        }
    }

    func send(_ upload: UploadID, ordinal: Int, id: ChunkID, bytes: ByteBuffer) async throws(HoldfastError) {
        let number = try state.withLock { (state) throws(HoldfastError) in
            try state.requireOpen(upload)
            if state.everAdded[upload]?[ordinal] != id { state.faults.append("sent before it was added: \(ordinal)") }
            state.sendsInFlight += 1
            state.sendsInFlightPeak = max(state.sendsInFlightPeak, state.sendsInFlight)
            state.sends[id, default: 0] += 1
            return state.sends.values.reduce(0, +)
        }
        defer { state.withLock { $0.sendsInFlight -= 1 } }
        try await beforeSend(self, number)
        let content = Array(bytes.readableBytesView)
        if let directory {
            guard FileManager.default.createFile(atPath: "\(directory)/\(id.hex)", contents: Data(content)) else {
                throw HoldfastError(.unavailable, "the test's chunk file cannot be written")
            }
        }
        state.withLock { state in
            if digest(content) != id { state.faults.append("bytes of \(ordinal) do not match the ID") }
            state.chunks[id] = content
        }
    }

    func newChunks(_ upload: UploadID, count: Int) -> [Int] { Array(0..<count) }

    func publish(
        _ upload: UploadID, name: String, version: String?, root: ChunkID, totals: UploadTotals
    ) async throws(HoldfastError) -> ModelVersion {
        try await beforePublish(self)
        if let model = state.withLock({ $0.closed[upload] }) { return model }
        let model = try state.withLock { (state) throws(HoldfastError) in
            try state.requireOpen(upload)
            let ordinals = state.uploads[upload] ?? [:]
            guard ordinals.count == totals.chunks else {
                throw HoldfastError(.invalidArgument, "\(ordinals.count) chunks were named, not \(totals.chunks)")
            }
            guard ordinals.values.allSatisfy({ state.chunks[$0] != nil }) else {
                throw HoldfastError(.notFound, "chunks are missing")
            }
            let model = ModelVersion(
                name: name, version: version ?? "\(state.published.count + 1)", root: root.hex, revision: 1,
                bytes: totals.bytes, files: totals.files, chunks: totals.chunks, publishedMilliseconds: 0)
            state.published.append(model)
            state.closed[upload] = model
            state.uploads[upload] = nil
            return model
        }
        try await afterPublish(self)
        return model
    }

    func readChunk(_ id: ChunkID) async throws(HoldfastError) -> ByteBuffer {
        let found = state.withLock { state in
            state.reads += 1
            state.readsByID[id, default: 0] += 1
            return state.chunks[id]
        }
        guard let found else { throw HoldfastError(.notFound, "no chunk \(id.hex)") }
        return ByteBuffer(bytes: try await onRead(self, id, found))
    }

    func localFile(of id: ChunkID) -> String? {
        directory.map { "\($0)/\(id.hex)" }
    }

    /// Fails the test for anything that a push did out of order.
    func checkRules(sourceLocation: SourceLocation = #_sourceLocation) {
        #expect(state.withLock { $0.faults } == [], sourceLocation: sourceLocation)
    }
}
