extension HoldfastError {
    /// The error as it is, or what a foreign one means: only cancellation reaches here besides our own.
    package init(wrapping error: any Error) {
        if let known = error as? HoldfastError {
            self = known
        } else if error is CancellationError {
            self.init(.unavailable, "The transfer was cancelled.")
        } else {
            self.init(.unavailable, "The transfer failed: \(error)")
        }
    }
}
