internal import Synchronization

/// The clusters that run in this process. When a wait fails, each tells its nodes' last log lines and status.
///
/// A wait does not know its cluster, so the clusters of tests that run beside it report as well.
package enum ClusterReports {
    /// Passes lines to its argument. It gives the log lines first, because a node may never answer.
    package typealias Report = @Sendable (_ say: @Sendable (String) -> Void) async -> Void

    /// How many log lines of a node a report shows.
    package static let logLinesMax = 20

    private static let reports = Mutex<[ObjectIdentifier: Report]>([:])
    /// A report may wait too. If that wait fails, it must not ask for reports again.
    @TaskLocal private static var isGathering = false

    /// Sets the report of a cluster.
    package static func add(_ cluster: AnyObject, _ report: @escaping Report) {
        let key = ObjectIdentifier(cluster)
        reports.withLock { $0[key] = report }
    }

    /// Forgets a cluster that stops.
    package static func remove(_ cluster: AnyObject) {
        let key = ObjectIdentifier(cluster)
        reports.withLock { $0[key] = nil }
    }

    /// The lines of all reports, as far as they come within ten seconds.
    package static func gather() async -> [String] {
        guard !isGathering else { return [] }
        let drafts = reports.withLock { Array($0.values) }.map { report in
            let draft = Draft()
            // The task is not a child, so that a node that hangs cannot hold up the failure.
            Task {
                await $isGathering.withValue(true) { await report { line in draft.lines.withLock { $0.append(line) } } }
                draft.isDone.store(true, ordering: .releasing)
            }
            return draft
        }
        _ = try? await becomesTrue(within: 10) { drafts.allSatisfy { $0.isDone.load(ordering: .acquiring) } }
        return drafts.flatMap { draft in draft.lines.withLock { $0 } }
    }

    private final class Draft: Sendable {
        let lines = Mutex<[String]>([])
        let isDone = Atomic(false)
    }
}
