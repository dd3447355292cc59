import NIOCore
import ObjectStores
import ReplicaCore
import Synchronization

@testable import BackupFormat

/// One program's way to a store in memory. Each request waits until the test lets it through.
final class Turnstile: ObjectStore {
    enum Verdict {
        case granted
        /// The write gets no answer. The test may let it arrive later.
        case unanswered
        case crashed
    }

    struct Request: Sendable {
        var verb: String
        var name: String
        var bytes: ByteBuffer?
        let waiter: CheckedContinuation<Verdict, Never>

        /// What the model calls it.
        var label: String { "\(verb) \(name.prefix { $0 != "/" })" }
    }

    private struct State {
        var waiting: [Request] = []
        var hasEnded = false
        var hasCrashed = false
    }

    /// Tells how many uploads run side by side.
    let meter: BackupMeter
    private let store: MemoryStore
    private let rank: @Sendable (String) -> Int
    private let state = Mutex(State())
    private let changes = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))

    /// - Parameter rank: orders the uploads that run side by side, and the names of one deletion.
    init(_ store: MemoryStore, rank: @escaping @Sendable (String) -> Int) {
        (self.store, self.rank) = (store, rank)
        meter = BackupMeter { [changed = changes.continuation] _ in changed.yield() }
    }

    // MARK: For the test

    /// Waits until the program can do nothing more by itself. Returns its next request, or nil if it has ended.
    func next() async -> Request? {
        var changes = changes.stream.makeAsyncIterator()
        while true {
            let (waiting, hasEnded) = state.withLock { ($0.waiting, $0.hasEnded) }
            if hasEnded { return nil }
            if let first = waiting.min(by: { rank($0.name) < rank($1.name) }) {
                let progress = meter.now
                if first.label != "put objects" || waiting.count >= progress.objects - progress.doneObjects {
                    return first
                }
            }
            // Only a cancellation ends the stream.
            guard await changes.next() != nil else { return nil }
        }
    }

    func answer(_ request: Request, _ verdict: Verdict) {
        state.withLock { $0.waiting.removeAll { $0.name == request.name } }
        request.waiter.resume(returning: verdict)
    }

    /// No request reaches the store any more. Returns those that were on their way.
    func crash() -> [Request] {
        let waiting = state.withLock { state in
            state.hasCrashed = true
            return exchange(&state.waiting, with: [])
        }
        for request in waiting { request.waiter.resume(returning: .crashed) }
        return waiting
    }

    func end() {
        state.withLock { $0.hasEnded = true }
        changes.continuation.yield()
    }

    // MARK: For the program

    func list(_ prefix: String) async throws(Refusal) -> [StoredObject] {
        // Nobody writes to these folders in the tests of orders.
        if !["proofs/", "marks/", "damaged/", "feed/"].contains(prefix) { try await pass("list", prefix) }
        return store.list(prefix)
    }

    func get(_ name: String, bytesMax: Int) async throws(Refusal) -> ByteBuffer? {
        // A catalog reads its manifests side by side, so their order is not the test's to choose.
        if !name.hasPrefix("backups/") { try await pass("get", name) }
        return store.get(name, bytesMax: bytesMax)
    }

    func put(_ name: String, _ bytes: ByteBuffer, replacing: Bool) async throws(Refusal) {
        try await pass("put", name, bytes)
        store.put(name, bytes, replacing: replacing)
    }

    func delete(_ names: [String]) async throws(Refusal) {
        for name in names.sorted(by: { rank($0) < rank($1) }) {
            try await pass("delete", name)
            store.delete([name])
        }
    }

    func close() {}

    private func pass(_ verb: String, _ name: String, _ bytes: ByteBuffer? = nil) async throws(Refusal) {
        let verdict = await withCheckedContinuation { waiter in
            state.withLock { state in
                guard !state.hasCrashed else { return waiter.resume(returning: Verdict.crashed) }
                state.waiting.append(Request(verb: verb, name: name, bytes: bytes, waiter: waiter))
            }
            changes.continuation.yield()
        }
        switch verdict {
        case .granted: return
        case .unanswered: throw Refusal(.outcomeUnknown, "The store gave no answer.")
        case .crashed: throw Refusal(.unavailable, "The program has crashed.")
        }
    }
}
