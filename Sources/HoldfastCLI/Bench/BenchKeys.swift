internal import Holdfast

/// The keys of one benchmark.
struct BenchKeys {
    /// How many keys.
    var count: Int
    /// The length of a value in bytes; every value is its own random bytes.
    var valueBytes: Int
    /// Clients that each wait for one request.
    var clients: Int
    /// Every key begins with this, so the run touches no other keys.
    var prefix: String

    /// Operations of one transaction, and its bytes: well below what a transaction may have (512 KiB).
    private static let keysPerTransaction = 256
    private static let bytesPerTransaction = 256 << 10

    /// How many keys a run takes if nobody says: 4,000, but no more than 64 MiB of values. The run deletes them, and
    /// 10,000 deletions raise a warning about its token.
    static func usualCount(valueBytes: Int) -> Int { min(4_000, (64 << 20) / max(valueBytes, 1)) }

    /// The key with this number.
    func key(_ number: Int) -> Key { Key("\(prefix)\(number)") }

    /// Writes every key so many times, over the stores; returns the seconds that it took.
    func write(times: Int, to stores: [Store]) async throws -> Double {
        let begin = ContinuousClock.now
        for round in 0..<times {
            try await change(in: stores, bytes: valueBytes) { number in
                .put(key(number), RandomBytes(seed: UInt64(round) << 32 + UInt64(number) + 1).array(valueBytes))
            }
        }
        return (ContinuousClock.now - begin).inSeconds
    }

    /// Deletes the keys one by one, because there may be too many for one range.
    func remove(from stores: [Store]) async throws {
        try await change(in: stores, bytes: 0) { .delete(.key(key($0))) }
    }

    private func change(
        in stores: [Store], bytes: Int, _ operation: @escaping @Sendable (Int) -> Transaction.Operation
    ) async throws {
        let step = max(1, min(Self.keysPerTransaction, Self.bytesPerTransaction / (prefix.utf8.count + 16 + bytes)))
        // More would only wait, and might be refused.
        let writers = min(clients, 16)
        try await withThrowingTaskGroup(of: Void.self) { group in
            for writer in 0..<writers {
                let store = stores[writer % stores.count]
                group.addTask {
                    for first in stride(from: writer * step, to: count, by: writers * step) {
                        let operations = (first..<min(first + step, count)).map(operation)
                        _ = try await store.transaction(Transaction(then: operations))
                    }
                }
            }
            try await group.waitForAll()
        }
    }
}
