import Logging
import TestSupport

@testable import Holdfast

/// The last log lines of each node of a cluster in this process, for the report of a wait that fails.
final class RecentLog: Sendable {
    private let lines = Shared<[String: [String]]>([:])

    /// A logger for a node. A node that starts again goes on after its old lines.
    func logger(for node: String) -> Logger {
        let handler = Recorder(recent: self, node: node)
        return Logger(label: node) { _ in handler }
    }

    /// The lines of all nodes, each after its node's name.
    var text: String {
        let all = lines.withLock { $0 }
        var text: [String] = []
        for node in all.keys.sorted() {
            for line in all[node] ?? [] { text.append("\(node) logged: \(line)") }
        }
        return text.joined(separator: "\n")
    }

    private func append(_ line: String, of node: String) {
        lines.withLock { (lines: inout [String: [String]]) -> Void in
            let kept = (lines[node] ?? []) + [line]
            lines[node] = Array(kept.suffix(ClusterReports.logLinesMax))
        }
    }

    private struct Recorder: LogHandler {
        let recent: RecentLog
        let node: String
        var logLevel = Logger.Level.info
        var metadata: Logger.Metadata = [:]

        subscript(metadataKey key: String) -> Logger.Metadata.Value? {
            get { metadata[key] }
            set { metadata[key] = newValue }
        }

        func log(event: LogEvent) {
            let fields: Logger.Metadata = metadata.merging(event.metadata ?? [:]) { $1 }
            recent.append("\(event.level) \(event.message) \(fields)", of: node)
        }
    }
}

extension Store {
    /// The status as the node sees it, or why it does not answer.
    func statusText() async -> String {
        do {
            let found = try await withTimeout(milliseconds: 2_000).status()
            return "\(found)"
        } catch {
            return "no status: \(error)"
        }
    }
}
