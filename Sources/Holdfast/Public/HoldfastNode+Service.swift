public import ServiceLifecycle

/// In a `ServiceGroup`, a node starts in `run()`, and stops when the group shuts down.
extension HoldfastNode: Service {}

extension Member.Fault {
    /// Like `wait`, but returns nil when the task is cancelled or its service group shuts down.
    func waitUntilShutdown() async -> HoldfastError? {
        await withTaskCancellationOrGracefulShutdownHandler {
            await wait()
        } onCancelOrGracefulShutdown: {
            self.end()
        }
    }
}
