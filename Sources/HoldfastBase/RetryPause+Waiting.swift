package import NIOCore
package import Primitives

extension RetryPause {
    /// Pauses, at most until `deadline`; returns early when the task is cancelled.
    package mutating func wait(until deadline: NIODeadline = .distantFuture) async {
        let now = NIODeadline.now()
        let pause = TimeAmount(next())
        let left = deadline > now ? min(pause, deadline - now) : .zero
        // Cancellation ends the pause; every caller looks at it next.
        try? await Task.sleep(nanoseconds: UInt64(max(0, left.nanoseconds)))
    }
}
