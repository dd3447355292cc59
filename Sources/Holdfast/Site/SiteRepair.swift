internal import Logging
internal import NIOCore
internal import ReplicaCore

/// Brings back chunks of published versions that no member of this cluster has any more, from the other site: at a standby and at a primary
/// alike. The leader does it, once and at the link's pace; the other members take them from the leader, as they take all that they lack.
final class SiteRepair: Sendable {
    private let node: NodeServices
    private let leader: SiteLeader<NodeServices>
    private let logger: Logger

    /// How often to check whether chunks are missing, in seconds. After failures the pause grows.
    private static let pause: UInt64 = 1
    private static let pauseMax: UInt64 = 60

    init(node: NodeServices, leader: SiteLeader<NodeServices>, logger: Logger) {
        self.node = node
        self.leader = leader
        self.logger = logger
    }

    /// Works while this node leads, until the task is cancelled.
    func run() async {
        var pause = Self.pause
        while !Task.isCancelled {
            do throws(Refusal) {
                try await repairOnce()
                pause = Self.pause
            } catch {
                pause = min(pause * 2, Self.pauseMax)
                logger.warning(
                    "Parts of models are missing here, and the other site does not deliver them.",
                    metadata: ["error": "\(error.message)"])
            }
            try? await Task.sleep(nanoseconds: pause * 1_000_000_000)
        }
    }

    private func repairOnce() async throws(Refusal) {
        guard node.leads, let peer = node.state.site.peer else { return }
        _ = try await leader.missingVersions()
        let (whole, missingBytes) = node.chunks.completeness
        guard missingBytes > 0, leader.snapshot.link == .connected else { return }
        let versions = try await node.read { rows in
            try ModelReader.list(at: ReadPoint(AppliedState(loading: rows)), rows: rows).filter {
                $0.record.state != .freed && $0.publishedRevision > whole
            }
        }
        for version in versions {
            let record = version.record
            let before = node.chunks.figures.siteChunks
            try await node.gather(
                all: record.upload, number: record.uploadNumber, from: peer, window: ChunkLimits.ensureWindow)
            let count = node.chunks.figures.siteChunks - before
            guard count > 0 else { continue }
            logger.notice(
                "The other site delivered parts of models that no node here had.",
                metadata: ["model": "\(version.name)@\(version.version)", "chunks": "\(count)"])
        }
    }
}
