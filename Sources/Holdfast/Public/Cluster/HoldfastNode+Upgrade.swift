internal import Storage

/// What an upgrade has done: the document of `holdfast node upgrade`.
public struct UpgradeReport: Sendable, Hashable {
    /// The node whose directory it is.
    public var node: UInt64
    /// The cluster's name.
    public var cluster: String
    /// False if the directory had today's format already.
    public var wasUpgraded: Bool
    /// Names the secret that the node has taken, and must be the same for all members. Nil if it has taken none.
    public var secretID: String?
    /// What is not as it was before, in sentences.
    public var warnings: [String] = []
}

extension HoldfastNode {
    /// Brings the directory of a stopped node of the early release, commit c1337bc, to today's format. A local node does
    /// this by itself. Call it again after an interruption; the early release opens the directory until it succeeds.
    ///
    /// - Parameter secret: the same for all members. A single member needs none. Until the node has met the others,
    ///   another call replaces it.
    /// - Throws: `invalidArgument` if a secret is needed; else as `start` does.
    public static func upgrade(
        directory: String, secret: FoundingSecret? = nil
    ) async throws(HoldfastError) -> UpgradeReport {
        try await LaneThread.run("hf-upgrade") { () throws(HoldfastError) in try Upgrade.run(directory, secret: secret)
        }
    }
}
