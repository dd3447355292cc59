// The guard for last copies. A call that would destroy the last copy of something that its caller has not named finds
// out what that is, and passes it to `refuse(losing:)`. Only `allowingLoss: true` skips that.
extension HoldfastError {
    private static let lossDetail = "losses"
    /// A thousand names of versions fit into any answer of a node.
    private static let lossesMax = 1_000
    private static let lossesInMessageMax = 5

    /// What a call would have destroyed, if it was refused for that reason. Nothing has changed then. To go on, repeat
    /// the call with `allowingLoss: true`.
    public var losses: [String]? { details[Self.lossDetail]?.split(separator: "\n").map(String.init) }

    /// Throws `preconditionFailed` with these `losses`, unless there are none.
    package static func refuse(losing losses: [String]) throws(HoldfastError) {
        guard !losses.isEmpty else { return }
        func first(_ count: Int) -> [String] {
            losses.prefix(count).map { $0.replacing("\n", with: " ") }
                + (losses.count > count ? ["and \(losses.count - count) more"] : [])
        }
        throw HoldfastError(
            .preconditionFailed,
            "Nothing was changed, because this would destroy the last copy of: "
                + "\(first(lossesInMessageMax).joined(separator: "; ")). To go on, add --yes, or allowingLoss in Swift.",
            details: [lossDetail: first(lossesMax).joined(separator: "\n")])
    }
}
