internal import ArgumentParser
internal import Holdfast

/// `backup run`.
struct BackupRun: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "run",
        abstract: "Make a backup now.",
        discussion: """
            The backup has every write that was acknowledged before the command began. If it is interrupted, the next \
            backup resumes its work.

            You can restore any backup in one step. The kinds differ in deduplication. An incremental backup can reuse \
            any object in the repository. A differential backup reuses only those of the last full backup. A full \
            backup uploads everything again.

            Example:
              holdfast backup run
            """)

    @Option(help: "The kind of backup. It decides which older objects are reused.")
    var kind = Choice(BackupKind.incremental)

    @Option(
        help: ArgumentHelp("Leave out the bytes of a model, or of all with a prefix: 'hub/*'.", valueName: "pattern"))
    var exclude: [String] = []

    @Option(
        help: ArgumentHelp("Limit the upload throughput per second, such as 50MB.", valueName: "size"),
        transform: BackupCommand.rate)
    var limitRate: UInt64?

    @OptionGroup
    var place: RepositoryOptions

    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func run() async throws {
        var options = BackupOptions()
        (options.kind, options.exclude, options.bytesPerSecond) = (kind.value, exclude, limitRate ?? 0)
        if place.isDirect { options.program = BackupCommand.program }
        try await global.withStore { store in
            try await place.each(global, at: store) { backups, own in
                let made = try await BackupCommand.showing("backup run", json: global.json) {
                    try await store.backUp(to: backups, options, progress: $0)
                }
                if global.json {
                    StandardOutput.json(RepositoryDocument(repository: own?.name, body: made))
                } else {
                    Report.print(lines(of: made, in: own))
                }
                guard made.lackingVersions == nil else { throw ExitCode(ExitStatus.failed) }
            }
            if place.isDirect, !exclude.isEmpty { await store.warnOfUnknownRepository() }
        }
    }

    private func lines(of made: BackupSummary, in own: BackupRepository?) -> [String] {
        var lines = [
            "Made the \(made.kind.rawValue) backup \(made.id)\(own.map { " in '\($0.name)'" } ?? "").",
            "It has revision \(made.revision) and \(made.exclude.isEmpty ? "" : "the bytes of ")\(Report.count(made.versions, "version")), \(Units.bytes(made.bytes)) in all. "
                + "It sent \(Units.bytes(made.sentBytes)) in \(Units.seconds(Double(made.milliseconds) / 1e3)).",
        ]
        if !made.exclude.isEmpty { lines.append("It leaves out the bytes of \(made.exclude.joined(separator: ", ")).") }
        if let warning = made.incompleteWarning { lines.append("\(warning) \(adviceOnMissingParts)") }
        if let warning = made.orphanWarning { lines.append(warning) }
        return lines
    }
}

private let adviceOnMissingParts =
    "Push that again. Before you delete it, run 'holdfast cluster scrub', because an unreadable file may still be good."

extension Store {
    /// The grace period of a bucket is extended only for the cluster's own repositories.
    func warnOfUnknownRepository() async {
        // The command's work is done, so a token that may not see the bucket only misses this warning.
        // The overview is of the site that has done it, which may be the primary of the site that was named.
        guard (try? await withTimeout(milliseconds: 5_000).overview().holdings?.copies?.bucket) != nil else { return }
        StandardError.text(
            "WARNING: The cluster does not know this repository. So the bucket keeps no deleted version for the backups "
                + "there that leave models out. To change that, add the repository with 'holdfast backup init'.")
    }
}

/// `backup verify [ID]`.
struct BackupVerify: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "verify",
        abstract: "Verify that backups can be restored.",
        discussion: """
            metadata   reads all metadata of the backups.
            existence  also checks that every object exists and has the right size.
            sample     also reads the next 10 GB of the data.
            all        reads every byte.
            drill      restores the newest backup, loads a model and writes a key.

            The exit status is 1 if something is damaged, or if the backup of a drill is incomplete.

            Example:
              holdfast backup verify --level drill
            """)

    @Argument(help: "One backup (default: all).")
    var id: String?

    @Option(help: "How much to check.")
    var level = Choice(BackupLevel.existence)

    @OptionGroup
    var place: RepositoryOptions

    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func run() async throws {
        try await place.each(global, isSingle: id != nil) { backups, own in
            let verdict = try await BackupCommand.showing("backup verify", json: global.json) {
                try await backups.verify(level.value, of: id, progress: $0)
            }
            if global.json {
                StandardOutput.json(RepositoryDocument(repository: own?.name, body: verdict))
            } else {
                Report.print(lines(of: verdict, in: own))
            }
            guard verdict.hasPassed else { throw ExitCode(ExitStatus.failed) }
        }
    }

    private func lines(of verdict: BackupVerdict, in own: BackupRepository?) -> [String] {
        let subject =
            verdict.passed.count == 1 ? "Backup \(verdict.passed[0])" : Report.count(verdict.passed.count, "backup")
        let isIncomplete = verdict.lackingVersions != nil && !verdict.passed.isEmpty
        let outcome = isIncomplete ? "is incomplete" : "passed the level \(verdict.level.rawValue)"
        var lines = [
            "\(subject)\(own.map { " in '\($0.name)'" } ?? "") \(outcome). "
                + "The check \(verdict.readBytes > 0 ? "read \(Units.bytes(verdict.readBytes)) in" : "took") \(Units.seconds(Double(verdict.milliseconds) / 1e3))."
        ]
        if let warning = verdict.warning { lines.append("WARNING: \(warning)") }
        if verdict.level == .drill, verdict.areBackupsWhole {
            lines.append(
                "The copy had the recorded hash\(verdict.loadedModel.map { ", loaded \($0)," } ?? "") and took a write."
            )
        }
        if let count = verdict.excludedVersions, verdict.areBackupsWhole {
            let found = verdict.versionsInBucket.map { "The drill found \($0) of them in the bucket." }
            lines.append(
                "The backup leaves out \(Report.count(count, "version")). "
                    + (found ?? "The drill has no key of a bucket, so it proves nothing about them."))
        }
        if let versions = verdict.uncheckedVersions, verdict.areBackupsWhole {
            lines.append(
                "WARNING: The drill has restored the newest moment. A restore of this backup alone may lack "
                    + Self.some(versions))
            lines.append("If 'holdfast backup list' calls the backup incomplete, its restore needs --allow-missing.")
        }
        if let versions = verdict.lackingVersions {
            lines.append("INCOMPLETE: The drill could not restore " + Self.some(versions))
            lines.append("The cluster lacked parts of that when it made the backup. \(adviceOnMissingParts)")
        } else {
            lines += (verdict.incomplete ?? []).map { "WARNING: Backup \($0) is incomplete. See: holdfast backup list" }
        }
        lines += verdict.failed.sorted { $0.key < $1.key }.map { "DAMAGED: backup \($0.key). \($0.value)" }
        if verdict.hasDamagedArchive {
            lines.append("DAMAGED: the archive. Some moments can no longer be restored.")
        }
        if let gaps = verdict.archiveGaps {
            lines.append(
                "INCOMPLETE: The archive has \(Report.count(gaps.count, "gap")), so some moments cannot be "
                    + "restored. Somebody paused the schedule, or the repository has lost pieces. See: holdfast backup list"
            )
            lines.append("The check fails until the schedule no longer keeps those moments (--keep-moments).")
        }
        if let reason = verdict.unrecorded { lines.append("The repository did not take the proof. \(reason)") }
        if verdict.hasFoundDamage {
            lines.append(
                "If the repository lacks parts that the cluster has, the next backup repairs them: holdfast backup run")
            if !verdict.failed.isEmpty {
                lines.append(
                    "A backup that stays damaged may still have the only copy of some data. "
                        + "If its manifest is whole, 'backup restore --allow-missing' brings back the undamaged parts.")
            }
        }
        return lines
    }

    private static func some(_ versions: [String]) -> String {
        versions.prefix(10).joined(separator: ", ") + (versions.count > 10 ? " and others." : ".")
    }
}

/// `backup forget ID`.
struct BackupForget: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "forget",
        abstract: "Remove a backup, and free its space.",
        discussion: """
            Other backups are not affected. Without the oldest backup, point-in-time recovery begins only at the next \
            one. The command refuses to remove the newest verified backup (exit status 2). If the backup has the last \
            copy of writes, or of a version that nobody has deleted, the command lists these, and asks.

            Example:
              holdfast backup forget 3f9c2a71d4e8b605
            """)

    @Argument(help: "The backup.")
    var id: String

    @OptionGroup
    var consent: Consent

    @OptionGroup
    var place: RepositoryOptions

    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func run() async throws {
        try await place.each(global, isSingle: true) { backups, _ in
            let freed = try await consent.asking(json: global.json) { allowingLoss in
                try await BackupCommand.showing("backup forget", json: global.json) { _ in
                    try await backups.forget(id, allowingLoss: allowingLoss)
                }
            }
            if global.json { return StandardOutput.json(["freedBytes": freed]) }
            let space =
                freed > 0
                ? "This has freed \(Units.bytes(freed))."
                : "This has freed no space. Other backups need its objects, or the bucket keeps their old versions."
            Report.print(["Forgot backup \(id). \(space)"])
        }
    }
}
