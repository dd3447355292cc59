internal import ArgumentParser
internal import Foundation
internal import Holdfast

/// `events [--since TIME] [--limit N] [--watch]`.
struct EventsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "events",
        abstract: "Show what happened, and what the cluster did by itself.",
        discussion: """
            Shows starts, leaders, members, conditions and automatic actions with their reasons, oldest first. It \
            needs no quorum. With --json, it prints one event on each line.

            Example:
              holdfast events --since 12h
            """)

    private static let usualCount = 50

    @Option(help: ArgumentHelp("Begin at this time: 30m, 12h, 7d, or 2026-01-31 in UTC.", valueName: "time"))
    var since: String?
    @Option(help: ArgumentHelp("Show the newest N events. Without --since or --json: \(usualCount).", valueName: "n"))
    var limit: Int?
    @Flag(help: "Keep running, and print each new event.")
    var watch = false
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func validate() throws {
        guard limit ?? 1 > 0 else { throw ValidationError("--limit must be 1 or more.") }
    }

    func run() async throws {
        let start = try since.map { try Units.milliseconds(of: $0, now: Date()) }
        let count = limit ?? (global.json || since != nil ? .max : Self.usualCount)
        try await global.withStore { store in
            let events = try await store.events(sinceMilliseconds: start)
            if events.isEmpty, !global.json, !watch { StandardError.line("There is no such event.") }
            if events.count > count, limit == nil { StandardError.line("There are older events. Add --since 30d.") }
            events.suffix(count).forEach(show)
            guard watch else { return }
            Interrupt.exitWhenReaderLeaves()
            try await Interrupt.guarding {
                try await follow(store, after: events, since: start)
            } onInterrupt: {
                ExitStatus.ok
            }
        }
    }

    /// Prints new events, also after an outage. Those of a node that was cut off come late, so no time says what is new.
    private func follow(_ store: Store, after known: [ClusterEvent], since start: UInt64?) async throws {
        var marks = Dictionary(known.map { ($0.node, $0.number) }, uniquingKeysWith: max)
        var isAnswered = true
        while StandardOutput.fault == nil {
            try await Task.sleep(for: .seconds(1))
            do throws(HoldfastError) {
                for event in try await store.events(sinceMilliseconds: start, limit: 200)
                where event.number > marks[event.node] ?? 0 {
                    marks[event.node] = event.number
                    show(event)
                }
                isAnswered = true
            } catch {
                guard [.unavailable, .deadlineExceeded].contains(error.code) else { throw error }
                if exchange(&isAnswered, with: false) { StandardError.line("\(error.message) The watch goes on.") }
            }
        }
    }

    private func show(_ event: ClusterEvent) {
        guard !global.json else { return StandardOutput.json(event) }
        let severity = event.kind == ClusterEvent.conditionBegan ? event.condition?.severity.rawValue : nil
        let mark = event.isAutomatic ? "automatic" : severity ?? ""
        let head =
            Units.time(milliseconds: event.timeMilliseconds) + "  "
            + mark.padding(toLength: 11, withPad: " ", startingAt: 0)
        let columns = Screen.columns(of: STDOUT_FILENO).map { max($0 - head.count, 30) }
        let lines = ([event.text] + event.reasons.map { "- " + $0 }).map(Visible.line).flatMap { line in
            columns.map { Screen.wrapped(line, columns: $0).components(separatedBy: "\n") } ?? [line]
        }
        let indent = "\n" + String(repeating: " ", count: head.count)
        StandardOutput.bytes(Array((head + lines.joined(separator: indent) + "\n").utf8))
    }
}
