internal import NIOCore

/// Bounds the memory of commits, and lets those of one model take turns. The cluster orders those of different processes.
actor CommitQueue {
    private var bytes = 0
    private var running: Set<String> = []
    private var waiting: [(name: String, turn: CheckedContinuation<Void, Never>)] = []

    /// Runs `work`, which holds so many bytes. Throws at once if too many are held.
    nonisolated func holding<Value>(_ weight: Int, _ work: () async throws -> Value) async throws -> Value {
        guard await hold(weight) else {
            throw Refusal(.tooManyRequests, "Too many commits wait for their turn. Try again later.")
        }
        defer { Task { await hold(-weight) } }
        return try await work()
    }

    /// Parses one body at a time, because that takes up to three times its size. No model has the empty name.
    nonisolated func parse(_ body: ByteBuffer) async throws -> Commit {
        try await inTurn(of: "") { try await offThePool { try Commit(body) } }
    }

    /// Runs `work` when no other commit to this model runs here, and few others do.
    nonisolated func inTurn<Value>(of name: String, _ work: () async throws -> Value) async throws -> Value {
        await enter(name)
        defer { Task { await leave(name) } }
        try Task.checkCancellation()
        return try await work()
    }

    private func hold(_ more: Int) -> Bool {
        guard bytes + more <= Limits.commitQueueBytesMax else { return false }
        bytes += more
        return true
    }

    private func enter(_ name: String) async {
        await withCheckedContinuation { turn in
            waiting.append((name, turn))
            startNext()
        }
    }

    private func leave(_ name: String) {
        running.remove(name)
        startNext()
    }

    private func startNext() {
        guard running.count < Limits.commitsRunningMax,
            let place = waiting.firstIndex(where: { !running.contains($0.name) })
        else { return }
        let next = waiting.remove(at: place)
        running.insert(next.name)
        next.turn.resume()
    }
}
