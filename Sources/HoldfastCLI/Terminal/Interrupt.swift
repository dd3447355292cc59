internal import Foundation

/// Signals and the end of the program.
enum Interrupt {
    /// A reader that goes away must not kill the program: writes then fail and are dropped.
    static func ignoreBrokenPipes() { signal(SIGPIPE, SIG_IGN) }

    /// Whether the program works for a parent that decides what a signal to the whole job means, as Python does.
    private static let isLeftToParent = ProcessInfo.processInfo.environment["HOLDFAST_SIGNALS"] == "ignore"

    /// With `HOLDFAST_SIGNALS=ignore`, ignores what a scheduler sends, and ends with the reader of the output instead.
    static func leaveSignalsToParent() {
        guard isLeftToParent else { return }
        for number in [SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGALRM, SIGXCPU] { signal(number, SIG_IGN) }
        whenReaderLeaves {
            // Unless it waits for a cluster, the program gives up its upload and closes its store in this time.
            sleep(5)
            exit(ExitStatus.interrupted)
        }
    }

    /// Ends the program at once: output has no buffer, and what C libraries do at `exit` would race with RocksDB's threads, which
    /// a store may still be closing.
    static func exit(_ status: Int32) -> Never { _exit(status) }

    /// Ends the program with status 0 as soon as nobody reads its output. For verbs that only print, and wait between
    /// their lines: without it, `watch | head -1` would go on until the next event.
    static func exitWhenReaderLeaves() { whenReaderLeaves { exit(ExitStatus.ok) } }

    private static func whenReaderLeaves(_ action: @escaping @Sendable () -> Void) {
        Thread.detachNewThread {
            var output = pollfd(fd: STDOUT_FILENO, events: 0, revents: 0)
            while poll(&output, 1, -1) < 0, errno == EINTR {}
            if output.revents & Int16(POLLERR | POLLHUP) != 0 { action() }
        }
    }

    /// Runs `body`; on SIGINT runs `onInterrupt` instead of waiting for it, and ends with the status it returns.
    ///
    /// Ending at once is safe: whatever is durable stays so, and a cluster does not depend on its clients.
    static func guarding<Result>(
        _ body: () async throws -> Result, onInterrupt: @escaping @Sendable () -> Int32
    ) async rethrows -> Result {
        let watcher = watch(isLeftToParent ? [] : [SIGINT]) { exit(onInterrupt()) }
        defer { watcher.cancel() }
        return try await body()
    }

    /// Runs `body`, and cancels it on SIGINT or SIGTERM. If it has not ended `limit` later, the program ends.
    static func cancelling(within limit: Duration, _ body: @escaping @Sendable () async throws -> Void) async throws {
        let work = Task(operation: body)
        let watcher = watch([SIGINT, SIGTERM]) {
            work.cancel()
            try await Task.sleep(for: limit)
            StandardError.waitsForReader = false
            StandardError.text("The node did not stop in time, so it ends now. No acknowledged write is lost.")
            exit(ExitStatus.failed)
        }
        defer { watcher.cancel() }
        try await work.value
    }

    /// Calls `action` when one of the signals comes, until the task is cancelled.
    private static func watch(
        _ numbers: [Int32], action: @escaping @Sendable () async throws -> Void
    ) -> Task<Void, any Error> {
        let (signals, continuation) = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
        // Dispatch sources may be used from any thread.
        nonisolated(unsafe) let sources = numbers.map { DispatchSource.makeSignalSource(signal: $0, queue: .global()) }
        for source in sources {
            source.setEventHandler { continuation.yield() }
            source.resume()
        }
        continuation.onTermination = { _ in for source in sources { source.cancel() } }
        return Task { for await _ in signals { try await action() } }
    }
}
