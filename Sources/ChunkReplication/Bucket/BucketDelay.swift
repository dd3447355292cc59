internal import Primitives
package import HoldfastBase
package import NIOCore

/// A fault of the bucket that may pass. It travels in an error's detail `ChunkFault.bucket`. A node answers within
/// seconds, and the client waits, because only the client knows whether a transfer has begun.
package enum BucketDelay: String, Sendable {
    /// The server throttles, fails or is slow.
    case busy
    /// Only this object gets the status 500.
    case failing
    case silent

    package init?(_ error: HoldfastError) { self.init(rawValue: error.details[ChunkFault.bucket] ?? "") }

    /// As `ChunkFault.bucketFailed`.
    package func error(_ reason: String) -> HoldfastError {
        var error = ChunkFault.bucketFailed(reason)
        error.details[ChunkFault.bucket] = rawValue
        return error
    }

    /// How long one step of a transfer that has begun waits.
    private var patience: TimeAmount {
        switch self {
        case .busy: .seconds(180)
        case .failing: .seconds(75)
        case .silent: .seconds(25)
        }
    }

    /// Repeats a step while the bucket delays it. A new transfer waits only for a busy bucket, and half its `timeout`.
    package static func outlasting<Value>(
        hasBegun: @autoclosure () -> Bool = true, timeout: TimeAmount = .zero,
        _ step: () async throws(HoldfastError) -> Value
    ) async throws(HoldfastError) -> Value {
        let begun = NIODeadline.now()
        let brief = TimeAmount.nanoseconds(min(timeout, ChunkLimits.fetchWait).nanoseconds / 2)
        var (pause, last) = (RetryPause(), BucketDelay?.none)
        while true {
            do throws(HoldfastError) {
                return try await step()
            } catch {
                // A request may time out behind others that wait for the bucket.
                if error.code != .deadlineExceeded { last = BucketDelay(error) }
                guard let last, !Task.isCancelled else { throw error }
                let end = begun + (hasBegun() ? last.patience : last == .busy ? brief : .zero)
                guard NIODeadline.now() < end else { throw error }
                await pause.wait(until: end)
            }
        }
    }
}

extension Task where Failure == Never {
    /// The task's value; nil at the deadline, or if the caller is cancelled. The task goes on.
    package func value(until deadline: NIODeadline) async -> Success? {
        let (values, sink) = AsyncStream<Success>.makeStream()
        Task<Void, Never> { sink.yield(await self.value) }
        let timer = Task<Void, any Error> {
            let left = max(deadline - NIODeadline.now(), .milliseconds(1))
            try await Task<Never, Never>.sleep(for: .nanoseconds(left.nanoseconds))
            sink.finish()
        }
        defer { timer.cancel() }
        for await value in values { return value }
        return nil
    }
}
