internal import NIOCore
internal import NIOPosix
internal import Synchronization

/// A value that tasks change, and on which they can wait.
final class Watched<Value: Sendable>: Sendable {
    private struct Waiter {
        var condition: @Sendable (Value) -> Bool
        var promise: EventLoopPromise<Void>
    }

    private struct State {
        var value: Value
        var waiters: [Waiter] = []
    }

    private let state: Mutex<State>

    init(_ value: Value) { state = Mutex(State(value: value)) }

    var value: Value { state.withLock { $0.value } }

    /// Changes the value, and wakes those whose condition holds then.
    @discardableResult
    func update<Answer: Sendable>(_ change: (inout Value) -> Answer) -> Answer {
        let (answer, woken) = state.withLock { state in
            let answer = change(&state.value)
            let value = state.value
            let first = state.waiters.partition { $0.condition(value) }
            defer { state.waiters.removeSubrange(first...) }
            return (answer, state.waiters[first...].map(\.promise))
        }
        for promise in woken { promise.succeed() }
        return answer
    }

    /// The value after the condition has held, or at the deadline. Throws only if the task is cancelled.
    func wait(until deadline: NIODeadline? = nil, for condition: @escaping @Sendable (Value) -> Bool) async throws
        -> Value
    {
        let promise = state.withLock { state -> EventLoopPromise<Void>? in
            if condition(state.value) { return nil }
            let promise = MultiThreadedEventLoopGroup.singleton.next().makePromise(of: Void.self)
            state.waiters.append(Waiter(condition: condition, promise: promise))
            return promise
        }
        guard let promise else { return value }
        let timer = deadline.map { promise.futureResult.eventLoop.scheduleTask(deadline: $0) { promise.succeed() } }
        defer {
            timer?.cancel()
            state.withLock { $0.waiters.removeAll { $0.promise.futureResult === promise.futureResult } }
        }
        try await withTaskCancellationHandler {
            try await promise.futureResult.get()
        } onCancel: {
            promise.fail(CancellationError())
        }
        return value
    }
}

extension Watched<Int> {
    /// Waits until the count is below a limit, and adds one.
    func take(below most: Int) async throws {
        func take(_ count: inout Int) -> Bool {
            guard count < most else { return false }
            count += 1
            return true
        }
        while !update(take) { _ = try await wait { $0 < most } }
    }
}
