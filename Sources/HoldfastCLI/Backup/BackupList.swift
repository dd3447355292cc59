internal import ArgumentParser
internal import Foundation
internal import Holdfast

/// `backup list`.
struct BackupList: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List the backups, their checks, and the times that you can restore.",
        discussion: """
            The most important figure is the age of the newest backup that was verified (proven).

            Example:
              holdfast backup list
              holdfast backup list --repository file:///mnt/backups --key backup.key
            """)

    /// Without `--wide`, the table has the newest so many.
    private static let rowsMax = 20

    @OptionGroup
    var place: RepositoryOptions

    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func run() async throws {
        var isFirst = true
        try await place.each(global) { backups, own in
            if let own, !global.json {
                if !exchange(&isFirst, with: false) { StandardOutput.line("") }
                StandardOutput.unbroken("Repository '\(own.name)': \(own.url)")
            }
            let catalog: BackupCatalog
            do {
                catalog = try await backups.catalog()
            } catch {
                if let own, own.isOwn, !global.json {
                    Report.print(
                        ["The repository cannot be read. This is what the cluster last saw there:"]
                            + Self.proofs(own.standing.provenMilliseconds))
                }
                throw error
            }
            if global.json {
                for warning in own?.warnings ?? [] { StandardError.line(warning) }
                return StandardOutput.json(RepositoryDocument(repository: own?.name, body: catalog))
            }
            print(catalog)
            Report.print(warnings(catalog, own))
        }
    }

    private func print(_ catalog: BackupCatalog) {
        guard !catalog.backups.isEmpty else { return Report.print(["There is no backup yet."]) }
        let hasSeveral = Set(catalog.backups.map(\.clusterID)).count > 1
        var table = Table(
            [
                ("ID", .left), ("TIME", .left), ("CLUSTER", .left), ("KIND", .left), ("REVISION", .right),
                ("SIZE", .right), ("SENT", .right), ("PROVEN", .left),
            ],
            wideOnly: hasSeveral ? ["KIND", "REVISION", "SENT"] : ["CLUSTER", "REVISION", "SENT"])
        let shown = catalog.backups.suffix(Screen.isWide ? .max : Self.rowsMax)
        for backup in shown {
            table.add([
                backup.id, Units.time(milliseconds: backup.timeMilliseconds), String(backup.clusterID.prefix(8)),
                backup.kind.rawValue, String(backup.revision), Units.bytes(backup.bytes), Units.bytes(backup.sentBytes),
                (backup.damage != nil
                    ? "DAMAGED" : backup.lackingVersions != nil ? "INCOMPLETE" : backup.proven?.rawValue ?? "-")
                    + (backup.exclude.isEmpty ? "" : " *") + (backup.isGivenUp == true ? " !" : ""),
            ])
        }
        table.print()
        var lines =
            shown.count < catalog.backups.count
            ? ["Add --wide to see the \(catalog.backups.count - shown.count) older ones."] : []
        if shown.contains(where: { !$0.exclude.isEmpty }) { lines.append("* This backup leaves out some models.") }
        if let limit = catalog.bucketGraceMillisecondsMax {
            lines.append(
                "For backups that lack a deleted version, the bucket keeps it for up to \(Units.age(seconds: Double(limit) / 1e3))."
            )
            lines.append("Erasing, purging, or removing the repository from the cluster ends that sooner.")
        }
        if shown.contains(where: { $0.isGivenUp == true }) {
            lines.append("! This backup has writes that were given up in a forced promotion.")
        }
        let ranges = catalog.ranges.filter { $0.keysUntilMilliseconds / 1_000 >= ($0.fromMilliseconds + 999) / 1_000 }
        let unsaved = catalog.ranges.flatMap { $0.unsavedVersions ?? [] }
        let isWhole = unsaved.isEmpty && catalog.backups.allSatisfy { $0.lackingVersions == nil }
        let limit = catalog.backups.allSatisfy(\.exclude.isEmpty) ? "" : ", except for the models that are left out"
        if !ranges.isEmpty {
            lines += [
                "",
                isWhole
                    ? "Every moment can be restored\(limit):" : "These moments can be restored, but some lack models:",
            ]
        }
        var reached: UInt64?
        for range in ranges.suffix(Screen.isWide ? .max : 8) {
            if let reached, reached < range.fromMilliseconds, !hasSeveral { lines.append("  (a gap)") }
            reached = max(reached ?? 0, range.keysUntilMilliseconds)
            lines.append(
                "  from \(Units.time(milliseconds: range.fromMilliseconds + 999)) until \(Units.time(milliseconds: range.keysUntilMilliseconds))"
                    + (hasSeveral ? " of \(range.clusterID.prefix(8))" : ""))
            if range.modelsUntilMilliseconds == 0 {
                lines.append("    but every backup of that time lacks models")
            } else if range.modelsUntilMilliseconds < range.keysUntilMilliseconds {
                lines.append(
                    "    with all models only until \(Units.time(milliseconds: range.modelsUntilMilliseconds))")
            }
        }
        lines += unsaved.suffix(Screen.isWide ? .max : 8).map {
            "Revisions \($0.fromRevision) to \($0.throughRevision) lack \($0.version), which is deleted and in no backup."
        }
        if unsaved.count > 8, !Screen.isWide {
            lines.append("Add --wide to see \(unsaved.count - 8) more such versions.")
        }
        for range in catalog.ranges.suffix(Screen.isWide ? .max : 8) {
            guard let first = range.givenUpFromRevision, let backup = range.lastBackup else { continue }
            lines.append(
                "A forced promotion gave up the last writes of the old primary. Of these, the repository has revisions "
                    + "\(first) to \(range.throughRevision), until \(Units.time(milliseconds: range.keysUntilMilliseconds)). To "
                    + "get their keys: holdfast backup extract \(backup) --revision \(range.throughRevision) --keys PREFIX --dry-run"
            )
        }
        Report.print(lines + [""] + Self.proofs(catalog.provenMilliseconds))
    }

    /// The age of the newest proven backup, by level.
    private static func proofs(_ proven: [String: UInt64]) -> [String] {
        let now = Date().timeIntervalSince1970
        return ["Age of the newest backup that was proven:"]
            + BackupLevel.allCases.dropFirst().map { level in
                let age = proven[level.rawValue].map { Units.age(seconds: now - Double($0) / 1e3) } ?? "none is proven"
                return "  " + level.rawValue.padding(toLength: 11, withPad: " ", startingAt: 0) + age
            }
    }

    private func warnings(_ catalog: BackupCatalog, _ own: BackupRepository?) -> [String] {
        var lines: [String] = []
        // No schedule runs in a store that a command opens for a moment.
        var isServed = true
        if case .local? = try? global.place() { isServed = false }
        if isServed, let schedule = own?.schedule, schedule.verifySeconds > 0, schedule.sampleBytes > 0,
            let bytes = catalog.backups.map(\.bytes).max()
        {
            let rounds = (Double(bytes) / Double(schedule.sampleBytes)).rounded(.up)
            lines.append(
                "The regular checks read every byte of a backup within \(Units.age(seconds: rounds * Double(schedule.verifySeconds)))."
            )
        }
        lines += catalog.unreadable.map { "WARNING: Backup \($0) is damaged, and cannot be listed." }
        lines += catalog.backups.compactMap { backup in
            backup.damage.map { "WARNING: Backup \(backup.id) is damaged. \($0)" }
        }.suffix(5)
        lines += catalog.backups.compactMap(\.incompleteWarning).suffix(5)
        lines += catalog.backups.compactMap(\.orphanWarning).suffix(1)
        return lines + (own?.warnings ?? [])
    }
}

extension BackupSummary {
    /// Names what an incomplete backup lacks.
    var incompleteWarning: String? {
        lackingVersions.map {
            "WARNING: Backup \(id) is incomplete. The cluster lacked parts of \($0.joined(separator: ", "))."
        }
    }

    var orphanWarning: String? {
        lacksOrphan.map { _ in "WARNING: Backup \(id) lacks the weights of an orphan. See: holdfast site orphans list" }
    }
}

extension BackupRepository {
    /// What needs a person.
    var warnings: [String] {
        var lines = standing.failures.sorted { $0.key < $1.key }.map {
            "WARNING: The last \($0.key) has failed. \($0.value)"
        }
        if let rule = standing.expiringRule {
            lines.append(
                "WARNING: The lifecycle rule \(rule) of the bucket will delete parts of all backups. Remove it.")
        }
        if standing.hasDamagedArchive {
            lines.append("WARNING: The last check found that the archive has lost some moments.")
        }
        if standing.hasGap { lines.append("WARNING: The archive has a gap, which only the next backup ends.") }
        if let id = standing.vanished {
            lines.append(
                "WARNING: Backup \(id) has disappeared. If you know why, end this warning: holdfast backup forget \(id) --repository \(name)"
            )
        }
        if !isOwn {
            lines.append(
                "WARNING: This cluster writes nothing here. If it was recovered or copied, and takes the place of the old "
                    + "one, resume the schedule. If it was restored, or has lost the key, give it the key: holdfast "
                    + "backup init '\(url)' --key FILE")
        } else if schedule.isPaused {
            lines.append("The schedule is paused. Start it with: holdfast backup schedule resume --repository \(name)")
        }
        return lines
    }
}

/// `backup show ID`.
struct BackupShow: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "show",
        abstract: "Show what one backup holds.",
        discussion: """
            With --wide, it also shows the settings of the nodes.

            Example:
              holdfast backup show 3f9c2a71d4e8b605
            """)

    @Argument(help: "The backup. Its first four digits are enough.")
    var id: String

    @OptionGroup
    var place: RepositoryOptions

    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func run() async throws {
        try await place.each(global, isSingle: true) { backups, _ in
            let details = try await backups.details(of: id)
            if global.json { return StandardOutput.json(details) }
            let backup = details.backup
            let nodes = details.nodes.sorted { ($0.key.count, $0.key) < ($1.key.count, $1.key) }
            var lines: [String] = [
                "backup    \(backup.id), \(backup.kind.rawValue)",
                "time      \(Units.time(milliseconds: backup.timeMilliseconds))",
                "cluster   \(backup.cluster) (\(Table.hash(backup.clusterID))), at revision \(backup.revision)",
                "hash      \(Table.hash(backup.hash))",
                "keys      \(Units.bytes(details.rowBytes)), with their history",
                "size      \(Units.bytes(backup.bytes)), of which it sent \(Units.bytes(backup.sentBytes))",
                "release   \(backup.release)\(details.hasProgram ? ", with its program" : "")",
                "proven    " + (backup.damage.map { "DAMAGED. \($0)" } ?? backup.proven?.rawValue ?? "not yet"),
            ]
            if backup.isGivenUp == true { lines.append("history   given up in a forced promotion") }
            if let warning = backup.incompleteWarning { lines.append(warning) }
            if let warning = backup.orphanWarning { lines.append(warning) }
            for (id, settings) in nodes {
                lines.append(
                    "node \(id)\(String(repeating: " ", count: max(1, 5 - id.count)))\(settings["listen", default: ""])"
                )
                if Screen.isWide { lines += settings.map { "  \($0): \($1)" }.sorted() }
            }
            Report.print(lines)
            guard !details.versions.isEmpty else { return }
            var table = Table(
                [("MODEL", .left), ("SIZE", .right), ("ALIASES", .left), ("NOTE", .left), ("ROOT", .left)],
                wideOnly: ["ROOT"])
            for version in details.versions {
                let notes = (version.isDeleted ? ["deleted"] : []) + (version.isLeftOut ? ["LEFT OUT"] : [])
                table.add([
                    "\(version.name)@\(version.version)", Units.bytes(version.bytes),
                    version.aliases.joined(separator: ","),
                    notes.joined(separator: ", "), version.root,
                ])
            }
            StandardOutput.line("")
            table.print()
        }
    }
}
