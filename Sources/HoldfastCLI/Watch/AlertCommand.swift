internal import Holdfast

/// The setting `alertCommand`: a shell command that gets each change of a condition on its standard input.
struct AlertCommand {
    /// One line of JSON. It is flat, and chat services find their message in `text`.
    private struct Alert: Encodable {
        var cluster: String
        /// `began` or `ended`.
        var state: String
        var id: String
        var severity: Condition.Severity
        var node: UInt64?
        var since: UInt64
        var timeMilliseconds: UInt64
        var text: String
        var command: String?
        var automatic: String?
    }

    /// Later alerts wait for the command.
    private static let secondsMax = 10.0

    let text: String

    /// Throws unless the command ends in time with status 0.
    func send(_ event: ClusterEvent, of cluster: String) async throws {
        guard let condition = event.condition else { return }
        let begins = event.kind == ClusterEvent.conditionBegan
        let alert = Alert(
            cluster: cluster, state: begins ? "began" : "ended", id: condition.id, severity: condition.severity,
            node: condition.node, since: condition.since, timeMilliseconds: event.timeMilliseconds, text: event.text,
            command: begins ? condition.command : nil, automatic: begins ? condition.automatic : nil)
        // The shell feeds the pipe, so a command that reads nothing cannot block this process.
        let script = #"printf '%s\n' "$HOLDFAST_ALERT" | /bin/sh -c "$HOLDFAST_ALERT_COMMAND""#
        try await SwitchCommand(text: script, seconds: Self.secondsMax, limitHint: "", owner: "node")
            .run(with: ["HOLDFAST_ALERT": JSON.text(alert), "HOLDFAST_ALERT_COMMAND": text])
    }
}
