internal import ReplicaCore

/// What came of trying whether a standby could take over.
public struct SiteDrillResult: Codable, Sendable, Equatable {
    /// When it began: milliseconds since 1970.
    public var begunMilliseconds: UInt64
    /// From then until the fork had taken a write, or had failed.
    public var seconds: Double
    /// The node that was forked.
    public var node: UInt64
    /// The revision that the fork was at.
    public var revision: Revision
    /// Chunks that were read and compared with their names.
    public var chunksChecked: UInt64
    /// Why it failed; empty if it passed.
    public var failure: String

    /// Whether the fork did all that a primary must.
    public var hasPassed: Bool { failure.isEmpty }

    /// Refuses a result that no sound node sends.
    func checked() throws(HoldfastError) -> SiteDrillResult {
        guard (0...Double(UInt64.max) / 1_000).contains(seconds) else {
            throw HoldfastError(.incompatible, "The node says that a drill took \(seconds) seconds.")
        }
        return self
    }

    init(_ drill: SiteDrill) {
        begunMilliseconds = drill.begun
        seconds = Double(drill.milliseconds) / 1_000
        node = drill.node
        revision = drill.revision
        chunksChecked = drill.chunks
        failure = drill.failure
    }
}

extension Store {
    /// Tries whether this standby could take over: its leader forks itself into a directory and a lineage of its own, holds the feed's hash
    /// against it, loads a model, verifies a sample of chunks, and takes a write. The fork is destroyed, whatever came of it; the link goes on
    /// all the while. The result is kept in `siteStatus`.
    ///
    /// - Parameter chunks: about how many chunks to verify.
    /// - Returns: what came of it; one that failed is no error.
    /// - Throws: `preconditionFailed` where this site is no standby; `alreadyExists` where a drill is under way.
    public func drillSite(chunks: UInt64 = 64) async throws(HoldfastError) -> SiteDrillResult {
        try await carryOut(SiteRequests.drill, DrillSample(chunks: chunks)).checked()
    }
}
