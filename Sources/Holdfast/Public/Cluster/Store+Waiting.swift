/// Calls of a store are under way, and none of them has been answered for a while.
public struct Delay: Sendable, Hashable {
    /// How long this has lasted.
    public var milliseconds: Int
    /// What is wrong and what to do, if no node answers or there is no quorum; nil otherwise.
    public var reason: String?
}

extension Store {
    /// Tells a program that a person waits for why its calls take long. Run it in one task beside them, and cancel it at the end.
    ///
    /// - Parameters:
    ///   - failsFast: if the first calls find no node or no quorum for 1.3 seconds, they and all later calls throw
    ///     `unavailable`. A write that may have happened throws `outcomeUnknown`. Once the cluster has served this store,
    ///     every call has its whole timeout.
    ///   - report: is called several times a second during a wait, and with nil after it.
    public func observeWaiting(failsFast: Bool, report: @Sendable (Delay?) -> Void) async {
        await router.observeWaiting(failsFast: failsFast, report: report)
    }
}
