/// How long a test waits for a condition, unless it names another time.
package let defaultWaitSeconds = 30

/// Waits for a condition. At the deadline it throws, and the error has the reports of all clusters that run.
package func eventually(
    _ what: String, seconds: Int = defaultWaitSeconds, file: String = #fileID, line: Int = #line,
    _ condition: () async throws -> Bool
) async throws {
    if try await becomesTrue(within: seconds, condition) { return }
    let failure = "\(file):\(line) waited \(seconds) s in vain for this: \(what)"
    throw Unexpected(([failure] + (await ClusterReports.gather())).joined(separator: "\n"))
}

/// Asks until the condition holds; false at the deadline.
package func becomesTrue(within seconds: Int, _ condition: () async throws -> Bool) async throws -> Bool {
    let deadline = ContinuousClock.now + .seconds(seconds)
    // Many conditions ask every node for its status. So the pauses grow, or the asking takes the nodes' processors.
    var pauseMilliseconds = 5
    while true {
        let begin = ContinuousClock.now
        if try await condition() { return true }
        guard ContinuousClock.now < deadline else { return false }
        // A costly condition, such as one that starts a process, gets a third of the time.
        let rest = min(begin.duration(to: .now) * 2, .milliseconds(300))
        try await Task.sleep(for: max(rest, .milliseconds(pauseMilliseconds)))
        pauseMilliseconds = min(pauseMilliseconds + 5, 50)
    }
}
