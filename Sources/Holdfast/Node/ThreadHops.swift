internal import NIOCore

// How a task waits for work on another thread. None of these waits ends early when the task is cancelled.

/// Begins something that calls `complete` once, from any thread, and waits for that call.
func completed<Value: Sendable, Failure: Error>(
    _ begin: (_ complete: @escaping @Sendable (Result<Value, Failure>) -> Void) -> Void
) async throws(Failure) -> Value {
    try await withCheckedContinuation { continuation in begin { continuation.resume(returning: $0) } }.get()
}

extension EventLoop {
    /// Runs `body` on this loop.
    func run<Value: Sendable, Failure: Error>(
        _ body: @escaping @Sendable () throws(Failure) -> Value
    ) async throws(Failure) -> Value {
        try await completed { complete in execute { complete(Result(catching: body)) } }
    }
}

extension LaneThread {
    /// Runs what blocks on a new thread.
    static func run<Value: Sendable, Failure: Error>(
        _ name: String, _ body: @escaping @Sendable () throws(Failure) -> Value
    ) async throws(Failure) -> Value {
        try await completed { complete in start(name) { complete(Result(catching: body)) } }
    }
}
