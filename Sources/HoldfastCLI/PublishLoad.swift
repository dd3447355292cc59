internal import Holdfast

/// Pushes of a tiny model, which show what a new version costs beside its bytes.
struct PublishLoad {
    /// The pushes that are timed, one after the other.
    static let timed = 100
    private static let pushesAtOnce = 16

    /// The directory of the model.
    var path: String
    /// The model's name.
    var name: String

    /// Publishes so many versions as fast as possible.
    func prepare(versions: Int, in store: Store) async throws {
        try await withThrowingTaskGroup(of: Void.self) { group in
            for number in 0..<versions {
                if number >= Self.pushesAtOnce { try await group.next() }
                group.addTask { _ = try await store.push(path, as: name) }
            }
            try await group.waitForAll()
        }
    }

    /// Times the pushes.
    func run(_ store: Store) async throws -> Latencies {
        var samples: [UInt64] = []
        for _ in 0..<Self.timed {
            let begin = ContinuousClock.now
            _ = try await store.push(path, as: name)
            samples.append(KeyLoad.nanoseconds(ContinuousClock.now - begin))
        }
        return Latencies(samples)
    }
}
