internal import ArgumentParser
internal import Holdfast

/// `backup restore [ID] --data DIR`.
struct BackupRestore: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore",
        abstract: "Make a new cluster of one node from a backup.",
        discussion: """
            With an ID it restores that backup. Without one, it restores the newest state that the repository has. For \
            point-in-time recovery, add --at or --revision. The directory must be new or empty. If the command is \
            interrupted, run it again.

            Example:
              holdfast backup restore --data ./restored
              holdfast backup restore --data ./restored --at "2026-12-17 09:41:30"
            """)

    @Argument(help: "The backup.")
    var id: String?

    @Option(
        help: ArgumentHelp("The directory to make.", valueName: "dir"), completion: .directory,
        transform: TypedPath.argument)
    var data: String

    @OptionGroup
    var moment: MomentOptions

    @Option(help: ArgumentHelp("The address of the restored node.", valueName: "host:port"))
    var listen = "127.0.0.1:7001"

    @Option(help: ArgumentHelp("The name of the new cluster (default: the old name).", valueName: "name"))
    var cluster: String?

    @Option(
        help: ArgumentHelp("A new secret, with which empty nodes join the restored one.", valueName: "file"),
        completion: .file(), transform: TypedPath.argument)
    var secretFile: String?

    @Flag(help: "If data is missing from the repository, restore the rest.")
    var allowMissing = false

    @Flag(help: DiskKey.unencryptedHelp)
    var allowUnencrypted = false

    @Flag(help: "Fetch only the models, for a node that will join the restored one.")
    var forJoining = false

    @Option(help: ArgumentHelp("Write the models into this empty prefix of a bucket.", valueName: "url"))
    var bucket: String?

    @Option(help: ArgumentHelp("The key for --bucket (default: a new one).", valueName: "file"), completion: .file())
    var bucketKey: String?

    @Option(help: ArgumentHelp("How to store models: raw, or packed (compressed).", valueName: "form"))
    var chunkForm = "raw"

    @Option(
        help: ArgumentHelp("Limit the download throughput per second, such as 50MB.", valueName: "size"),
        transform: BackupCommand.rate)
    var limitRate: UInt64?

    @OptionGroup
    var place: RepositoryOptions

    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func run() async throws {
        guard !data.isEmpty else { throw Failure.usage("--data is empty. Name a directory.") }
        let point = try moment.point(of: id)
        var options = RestoreOptions(endpoint: try Endpoint.check(listen, portZero: false))
        (options.cluster, options.allowsMissing, options.isForJoining) = (cluster, allowMissing, forJoining)
        (options.bytesPerSecond, options.allowUnencrypted) = (limitRate ?? 0, allowUnencrypted)
        options.chunkForm = try ChunkForm(chunkForm, from: "--chunk-form")
        guard bucket != nil || bucketKey == nil else { throw Failure.usage("--bucket-key needs --bucket URL.") }
        guard secretFile == nil || !forJoining else { throw Failure.usage("--for-joining takes no --secret-file.") }
        let secret = try secretFile.map(NodeCommand.secret)
        var keyed = place
        keyed.key = bucketKey
        options.bucket = try bucket.map { try keyed.location($0) }
        options.onBucketKey = {
            StandardError.text("This is the bucket's key. Save it in a file, away from the cluster:\n  \($0)")
        }
        try await place.each(global, isSingle: true) { backups, own in
            let result = try await BackupCommand.showing("backup restore", json: global.json) {
                try await backups.restore(point, into: data, options, secret: secret, progress: $0)
            }
            if global.json { StandardOutput.json(result) } else { Report.print(lines(of: result)) }
            if options.chunkForm == .packed {
                StandardError.line("Give the node --chunk-form packed too. Otherwise it unpacks the models again.")
            }
            if !result.isProtected {
                StandardError.line(
                    "The repository took no write, or did not give the backup's claim. So nothing kept others from deleting "
                        + "what was being read.")
            }
            for case let text? in [result.warning, result.shortfall] { StandardError.line("WARNING: \(text)") }
            if let models = result.newBucket, let url = own?.url ?? place.repository {
                for warning in BackupLocation.warnings(models: models, backups: url) { StandardError.text(warning) }
            }
            if result.lacksOrphan == true {
                StandardError.line(
                    "WARNING: The repository lacks the weights of an orphan of a failover.")
            }
            let remedy = result.bucket == nil ? ". Push them again" : ""
            SnapshotCommand.warn(result.excludedVersions, "These versions were left out of the backup" + remedy)
            SnapshotCommand.warn(result.unsavedVersions, "No backup has saved these versions" + remedy)
            SnapshotCommand.warn(result.damagedVersions, "The repository has lost parts of these versions" + remedy)
            advise(on: result.unsavedVersions + result.damagedVersions + result.excludedVersions, bucket: result.bucket)
        }
    }

    /// Says what versions without bytes hold up, and how to end that.
    private func advise(on lacking: [String], bucket: String?) {
        guard !forJoining else { return }
        if let bucket, self.bucket == nil {
            if !lacking.isEmpty { StandardError.line("The cluster's bucket may have them, so do not delete them.") }
            return StandardError.text(
                """
                Give the node the bucket's key as soon as it runs, with the credentials in the environment. Only then \
                can it read there, and write the hold that keeps the owner from deleting what it needs.
                  holdfast bucket set '\(bucket)' --key FILE
                If the old cluster is gone for good, make this one the owner. That deletes nothing:
                  holdfast bucket take-over
                """)
        }
        guard let first = lacking.first, let at = first.lastIndex(of: "@") else { return }
        if let bucket {
            StandardError.line(
                "WARNING: The new cluster does not read \(bucket), which may have their only copy. Keep that bucket and "
                    + "its key. To get them, run 'holdfast bucket import' at an empty cluster, and pull them there.")
        }
        StandardError.text(
            """
            Until you have pushed or deleted each of them, the node is not complete, no backup has all models, and \
            no new node votes. When the node runs, type one of these:
              holdfast model push \(first[..<at]) DIR --version \(first[at...].dropFirst())
              holdfast model delete \(first) --now
            """)
    }

    private func lines(of result: RestoreResult) -> [String] {
        let versions =
            (result.excludedVersions.isEmpty ? "" : "the bytes of ") + Report.count(result.versions, "version")
        guard !forJoining else {
            return [
                "Fetched \(versions) into \(data). When the restored node runs, join it:",
                "  " + Invitation.serve(data) + " --join HOST --join-token TOKEN",
            ]
        }
        var home =
            result.newBucket.map {
                ["The models are in \($0), which the new cluster owns. Give its nodes --cache-bytes."]
            } ?? []
        if let key = result.bucketKey { home += ["Nobody can read the bucket without this key:", "  " + key] }
        return [
            "Restored revision \(result.revision) with \(versions) into \(data). The state has the recorded hash.",
            "It began with backup \(result.backup.id)."
                + (result.revision > 0
                    ? " Its last write is from \(Units.time(milliseconds: result.lastWriteMilliseconds))." : ""),
        ] + home + SnapshotCommand.nextSteps(in: data, secretFile: secretFile) + [
            "New revisions get much higher numbers, so that none is mistaken for a lost one.",
            "The new cluster makes no backups until you run backup init there, with --key.",
        ]
    }
}

/// `backup extract [ID] --model NAME | --keys PREFIX | --all-keys`.
struct BackupExtract: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "extract",
        abstract: "Restore a model or some keys from a backup into the cluster.",
        discussion: """
            A version comes from the newest backup that has it, and keeps its name. No alias moves, and a model \
            without 'latest' gets only the backup's. To undo a deletion with its aliases, use 'holdfast model undelete'.

            Keys come from the newest backup, or from a point in time. They replace the current values, and no key is \
            deleted.

            Example:
              holdfast backup extract --model llama@3
              holdfast backup extract --keys config/ --at 20m --dry-run
            """)

    @Argument(help: "The backup.")
    var id: String?

    @Option(help: ArgumentHelp("A model, with or without a version or an alias.", valueName: "name"))
    var model: String?

    @Option(help: ArgumentHelp("Restore all keys with this prefix.", valueName: "prefix"))
    var keys: String?

    @Flag(help: "Restore every key.")
    var allKeys = false

    @Option(name: .customLong("as"), help: ArgumentHelp("Restore under this name or prefix.", valueName: "name"))
    var newName: String?

    @Flag(help: "Skip the keys or the model that the cluster already has.")
    var ifAbsent = false

    @Flag(help: "Only say what would happen.")
    var dryRun = false

    @OptionGroup
    var moment: MomentOptions

    @OptionGroup
    var place: RepositoryOptions

    @OptionGroup(title: "Global options")
    var global: GlobalOptions

    func run() async throws {
        guard [model != nil, keys != nil, allKeys].filter({ $0 }).count == 1 else {
            throw Failure.usage("Give either --model NAME or --keys PREFIX, or --all-keys.")
        }
        guard keys != "" else {
            throw Failure.usage("--keys is empty. Name a prefix, or restore every key with --all-keys.")
        }
        guard model == nil || (moment.at == nil && moment.revision == nil) else {
            throw Failure.usage("A version never changes, so it needs no moment. Name it as NAME@VERSION.")
        }
        let (reference, point) = (try model.map(ModelReference.init(parsing:)), try moment.point(of: id))
        var options = ExtractOptions()
        (options.newName, options.isIfAbsent, options.isDryRun) = (newName, ifAbsent, dryRun)
        try await global.withStore(creating: !dryRun) { store in
            try await place.each(global, at: store, isSingle: true) { backups, _ in
                let result = try await BackupCommand.showing("backup extract", json: global.json) { progress in
                    if let reference {
                        return try await store.extract(
                            model: reference, from: backups, backup: id, options, progress: progress)
                    }
                    return try await store.extract(
                        keys: Key(keys ?? ""), from: backups, at: point, options, progress: progress)
                }
                if global.json { StandardOutput.json(result) } else { Report.print(lines(of: result)) }
                if let warning = result.warning { StandardError.line("WARNING: \(warning)") }
                guard result.added + result.replaced + result.unchanged > 0 else {
                    throw HoldfastError(
                        .notFound, "No key had this prefix then. Name an older backup, or a moment with --at.")
                }
            }
        }
    }

    private func lines(of result: ExtractResult) -> [String] {
        guard let source = result.source, let target = result.target else {
            let changed = result.added + result.replaced
            let moment = moment.at == nil && moment.revision == nil ? "backup \(result.backup)" : "that moment"
            return [
                "\(dryRun ? "This would write" : "Wrote") \(Report.count(changed, "key")) from \(moment): \(result.added) added, "
                    + "\(result.replaced) replaced, \(result.unchanged) left alone. Newer keys are not deleted."
            ] + result.keys.map { "  " + $0 }
                + (changed > result.keys.count ? ["  and \(changed - result.keys.count) more"] : [])
        }
        if result.hasOtherFiles == true {
            return ["Nothing was extracted, because \(target) exists. It has OTHER files than \(source) in the backup."]
        }
        var refs = result.becameLatest == true ? ["The model had no latest version, so \(target) is that now."] : []
        if let commands = result.commands {
            let place = GlobalOptions.placeWords(in: CommandLine.arguments).map(Shell.word)
            refs.append("These refs do not name it here. To change that, type:")
            refs += commands.map { "  " + ([$0] + place).joined(separator: " ") }
        }
        if result.added == 0 {
            return [
                "The cluster has \(source) already" + (source == target ? "." : ", as \(target).")
                    + (ifAbsent
                        ? " Its bytes were not checked."
                        : dryRun
                            ? " This would send any bytes that it lacks."
                            : " None of its bytes is missing now: any that it lacked came from the backup.")
            ] + refs
        }
        if dryRun { return ["This would publish \(source) from backup \(result.backup) as \(target)."] }
        return ["Published \(source) from backup \(result.backup) as \(target)."] + refs
    }
}
