internal import ArgumentParser
internal import Foundation
internal import Holdfast

/// `audit [--since TIME] [--by NAME] [--model NAME] [--kind KIND] [--limit N]`, and `audit --verify`.
struct AuditVerb: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "audit",
        abstract: "Show the audit trail, or verify that nobody rewrote it.",
        discussion: """
            Shows changes, refusals and reads of protected models, newest first. With --json, it prints every event, \
            one on each line.

            Example:
              holdfast audit --since 7d --by ci --model 'team-a/*'
              holdfast audit --verify
            """)

    private static let tableRows = 50

    @Option(help: ArgumentHelp("Begin at this time: 30m, 12h, 7d, or 2026-01-31 in UTC.", valueName: "time"))
    var since: String?
    @Option(help: ArgumentHelp("Show what this token did. Give its name or its ID.", valueName: "name"))
    var by: String?
    @Option(help: ArgumentHelp("Show this model, or a prefix that ends with *.", valueName: "name"))
    var model: String?
    @Option(
        help: "Show one kind of event: change, read or refusal.",
        transform: { word in
            guard let kind = AuditEvent.Kind(rawValue: word) else {
                throw ValidationError("Use change, read or refusal.")
            }
            return kind
        })
    var kind: AuditEvent.Kind?
    @Option(help: ArgumentHelp("Show at most N events. A table has \(tableRows) by default.", valueName: "n"))
    var limit: Int?
    @Flag(help: "Read one node's copy of the trail. This needs no quorum.")
    var stale = false
    @Flag(help: "Check the whole trail, and compare it with the standby.")
    var verify = false
    @Option(help: ArgumentHelp("With --verify: ask this standby, whatever the primary says.", valueName: "host:port"))
    var standby: String?
    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func validate() throws {
        guard limit ?? 1 > 0 else { throw ValidationError("--limit must be 1 or more.") }
        guard verify || standby == nil else { throw ValidationError("--standby needs --verify.") }
        if verify, since ?? by ?? model != nil || kind != nil || limit != nil || stale {
            throw ValidationError("--verify checks the whole trail. Leave out the options that select events.")
        }
    }

    func run() async throws {
        if verify { return try await check() }
        let filter = AuditFilter(
            sinceMilliseconds: try since.map { try Units.milliseconds(of: $0, now: Date()) }, by: by, model: model,
            kind: kind)
        let limit = limit ?? (global.json ? .max : Self.tableRows)
        var table = Table(
            [
                ("TIME (UTC)", .right), ("REVISION", .right), ("BY", .left), ("TOKEN", .left), ("FROM", .left),
                ("ACTION", .left), ("SUBJECT", .left), ("DETAIL", .left),
            ], wideOnly: ["REVISION", "TOKEN", "DETAIL"])
        var count = 0
        let silent = try await global.withStore { store in
            try await store.audit(filter, consistency: stale ? .stale : .linearizable) { event in
                count += 1
                guard count <= limit else { return false }
                if global.json { StandardOutput.json(event) } else { table.add(Self.cells(of: event)) }
                return StandardOutput.fault == nil
            }
        }
        if !global.json {
            if count > 0 { table.print() } else { StandardError.line("The audit trail has no such event.") }
            if count > limit { StandardError.line("There are older events. Raise --limit, or export all with --json.") }
        }
        for (node, error) in silent.sorted(by: { $0.key < $1.key }) {
            let reason = Screen.isWide ? " \(error.message)" : ""
            StandardError.line("The reads and refusals of node \(node) are missing: it did not send them.\(reason)")
        }
    }

    private static func cells(of event: AuditEvent) -> [String] {
        let address = event.address
        let host = Screen.isWide ? address : String(address[..<(address.lastIndex(of: ":") ?? address.endIndex)])
        let isRefusal = event.kind == .refusal && event.action != "log.lost"
        return [
            String(Units.time(milliseconds: event.timeMilliseconds).dropLast(Screen.isWide ? 1 : 4)),
            event.revision.map(String.init) ?? "-", event.by, event.tokenID ?? "-", host.isEmpty ? "-" : host,
            (isRefusal ? "refused " : "") + event.action, event.subject, event.detail,
        ]
    }

    // MARK: --verify

    private func check() async throws {
        let result = try await global.withStore { store in
            var there = global
            there.local = nil
            there.endpoint = if let standby { [standby] } else { try await store.auditWitness() }
            guard !there.endpoint.isEmpty else { return try await store.verifyAudit(with: nil) }
            return try await there.withStore { try await store.verifyAudit(with: $0) }
        }
        if global.json { StandardOutput.json(result) } else { Self.lines(of: result).forEach(StandardOutput.line) }
        guard result.isIntact else {
            throw ExitCode(result.difference == nil ? ExitStatus.unavailable : ExitStatus.failed)
        }
    }

    private static func lines(of result: AuditVerification) -> [String] {
        if let revision = result.differingRevision, let difference = result.difference {
            let place = result.standby.first.map { " --endpoint \($0)" } ?? ""
            return [
                "The audit trail was changed. The first revision that differs is \(revision).", difference,
                "Save the evidence: holdfast audit --json\(place)",
            ]
        }
        var lines = [
            result.checked == 0
                ? "The audit trail has no revision yet."
                : "The chain is whole from revision \(result.expiredRevision + 1) through \(result.revision)."
        ]
        if let obstacle = result.obstacle { return lines + ["But no standby confirms it. \(obstacle)"] }
        guard let standby = result.standby.first else {
            return lines + [
                "Nobody confirms it: the cluster says that it has no second site.",
                "So whoever can write to all its disks could have made a new chain.",
            ]
        }
        if let signed = result.signedRevision {
            lines.append("The standby at \(standby) has signed through revision \(signed).")
            if signed < result.revision { lines.append("Nobody has signed the later revisions yet.") }
        }
        return lines
    }
}
