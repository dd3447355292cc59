/// Exponential backoff. The bound doubles with every failure, and each pause is drawn at random from the upper half of
/// the bound. So callers that have failed together do not come back together.
package struct RetryPause: Sendable {
    private let bounds: ClosedRange<Duration>
    private var bound: Duration

    /// - Parameter bounds: the bound of the first pause, and the highest bound.
    package init(_ bounds: ClosedRange<Duration> = .milliseconds(20) ... .seconds(5)) {
        self.bounds = bounds
        bound = bounds.lowerBound
    }

    /// Starts from the shortest pause again.
    package mutating func reset() { bound = bounds.lowerBound }

    /// The next pause.
    package mutating func next() -> Duration {
        defer { bound = min(bound * 2, bounds.upperBound) }
        return bound * Double.random(in: 0.5...1)
    }
}
