internal import Holdfast

/// Pushes of a tiny model, which show what a new version costs beside its bytes.
struct PublishLoad {
    /// The pushes that are timed, one after the other.
    static let timed = 100
    private static let pushesAtOnce = 16
    private static let bytes = 1_024

    /// The directory of the model.
    var path: String
    /// The model's name.
    var name: String

    /// Publishes so many versions as fast as possible. Each has a name: without one, equal files make no new version.
    func prepare(versions: Int, in store: Store) async throws {
        try TransferLoad.makeModel(at: path, bytes: Self.bytes)
        try await withThrowingTaskGroup(of: Void.self) { group in
            for number in 0..<versions {
                if number >= Self.pushesAtOnce { try await group.next() }
                var options = PushOptions()
                options.version = "\(number + 1)"
                group.addTask { [options] in _ = try await store.push(path, as: name, options: options) }
            }
            try await group.waitForAll()
        }
    }

    /// Times pushes of new bytes.
    func run(_ store: Store) async throws -> Latencies {
        var samples: [UInt64] = []
        for _ in 0..<Self.timed {
            try TransferLoad.makeModel(at: path, bytes: Self.bytes)
            let begin = ContinuousClock.now
            _ = try await store.push(path, as: name)
            samples.append(KeyLoad.nanoseconds(ContinuousClock.now - begin))
        }
        return Latencies(samples)
    }
}
