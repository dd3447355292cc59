internal import ArgumentParser
internal import Holdfast

// The verbs that remove versions from the bucket, and bring them back.
extension BucketCommand {
    /// `bucket purge`.
    struct Purge: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "purge",
            abstract: "Run garbage collection in the bucket now.",
            discussion: """
                The command deletes the objects that wait for deletion, and those that other owners left behind. It \
                lists them first, and asks. It keeps objects on which another cluster has a hold. It keeps the \
                versions that nobody has deleted, unless you name them. The exit status is 1 if a version stays that \
                it was meant to remove.

                Example:
                  holdfast bucket purge --dry-run
                  holdfast bucket purge --erased
                """)

        @Argument(
            help: ArgumentHelp("Also delete these versions, which only the bucket has.", valueName: "name[@version]"))
        var models: [String] = []
        @Option(help: ArgumentHelp("If versions have the same name, choose one by its content ID.", valueName: "id"))
        var content: String?
        @Option(help: ArgumentHelp("Release the hold of a cluster that is permanently gone.", valueName: "id"))
        var hold: [String] = []
        @Flag(help: "Erase only what 'model delete --now' has freed.")
        var erased = false
        @Flag(help: "Only list what would be deleted.")
        var dryRun = false
        @OptionGroup
        var consent: Consent
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            var wish = BucketPurge.Wish()
            (wish.names, wish.holds, wish.isDryRun) = (try BucketCommand.names(models), hold, dryRun || !consent.yes)
            (wish.content, wish.isErasedOnly) = (content, erased ? true : nil)
            var purge = try await ask(wish)
            if !dryRun, !consent.yes, purge.objects > 0 || !hold.isEmpty || !purge.goingVersions.isEmpty {
                try consent.require(for: purge.lines(isDone: false) + ["You cannot undo this."], json: false)
                (wish.isDryRun, wish.confirmed) = (false, purge.goingVersions.map(\.name))
                purge = try await ask(wish)
            }
            if global.json {
                StandardOutput.json(purge)
            } else if let findings = purge.findings, !dryRun {
                Report.print(
                    findings + ["Deleted \(Report.count(purge.objects, "object")), \(Units.bytes(purge.bytes))."])
            } else {
                Report.print(purge.lines(isDone: !dryRun))
            }
            if purge.isIncomplete == true, !dryRun { throw ExitCode(ExitStatus.failed) }
        }

        private func ask(_ wish: BucketPurge.Wish) async throws -> BucketPurge {
            try await global.withStore(showing: "bucket purge") { store, _ in
                try await store.purgeBucket(wish, allowingLoss: true)
            }
        }
    }

    /// `bucket import URL`.
    struct Import: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "import",
            abstract: "Recover versions from a bucket, without the old nodes or backups.",
            discussion: """
                The command attaches the bucket read-only, and downloads no weights. It skips a deleted version unless \
                you name it in full. It moves 'latest' only in a model that has none. The exit status is 1 if a \
                version cannot be recovered.

                Example:
                  holdfast bucket import s3://models/cluster-1 --key bucket.key
                """)

        @Argument(help: "s3://BUCKET/PREFIX?endpoint=URL")
        var url: String
        @Argument(help: ArgumentHelp("Import only these models or versions.", valueName: "name[@version]"))
        var models: [String] = []
        @Option(help: BucketCommand.keyHelp, completion: .file())
        var key: String?
        @Option(help: ArgumentHelp("Where a model has two histories, take this one.", valueName: "id"))
        var history: String?
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            let (location, names) = (try BucketCommand.location(url, key: key), try BucketCommand.names(models))
            let (found, status, known) = try await global.withStore(showing: "bucket import") { store, _ in
                let former = try await store.bucketStatus()?.url
                let setup = try await store.attachBucket(location)
                if let former, former != setup.url {
                    StandardError.text("WARNING: The cluster now reads \(setup.url) instead of \(former).")
                    for finding in setup.findings { StandardError.text(finding) }
                }
                let found = try await store.importFromBucket(names, history: history)
                return (found, try await store.bucketStatus(), await Self.modelNames(in: store))
            }
            if global.json {
                StandardOutput.json(found)
            } else {
                var lines =
                    found.imported.map { "Imported \($0)." }
                    + found.deleted.map {
                        "Skipped \($0): the bucket's owner has deleted it, or a failover has undone it."
                    }
                lines += found.passedOver.map { "Skipped \($0) of another history." }
                lines += Self.linesAboutLatest(found)
                lines += found.failed.map { "FAILED: \($0.name): \($0.reason)" }
                lines += [
                    "\(Report.count(found.imported.count, "version")) came back, and the cluster had \(found.present.count) already.",
                    "The bucket has no aliases, tags, policies, quotas, keys, tokens or audit trail, and no version that was "
                        + "still waiting for it.",
                ]
                if !found.present.isEmpty {
                    lines.append("The import repeats no deletion or retirement of a version that the cluster had.")
                }
                if !found.imported.isEmpty {
                    lines.append(
                        "The import has not verified the weights. To do that, type: holdfast bucket check --all")
                }
                if status?.isOwn == false {
                    lines.append(
                        "This cluster only reads the bucket. If its owner is gone, type: holdfast bucket take-over")
                }
                Report.print(lines)
            }
            if let trouble = status?.holdTrouble {
                StandardError.text(
                    "WARNING: This cluster has no hold, so the owner may delete these versions. \(trouble)")
            } else if let trouble = found.holdTrouble {
                StandardError.text(
                    "WARNING: The import began without a hold, so the owner may have deleted some of these versions. "
                        + "\(trouble) See: holdfast bucket check")
            }
            if let known { Self.warnOfOtherNames(among: known, found) }
            if !found.failed.isEmpty { throw ExitCode(ExitStatus.failed) }
        }

        /// A failure must not cost the import's report. A token may be allowed to import, and not to pull.
        private static func modelNames(in store: Store) async -> Set<String>? {
            do throws(HoldfastError) {
                return Set(try await store.models().map(\.name))
            } catch {
                StandardError.text("WARNING: The import has not compared the names of the models. \(error.message)")
                return nil
            }
        }

        private static func linesAboutLatest(_ found: BucketImport) -> [String] {
            var lines = (found.newLatest ?? []).map { "\($0) is now the latest version." }
            for reference in found.notLatest ?? [] {
                let name = reference.prefix { $0 != "@" }
                lines.append(
                    "\(name) keeps its latest version. To change that, type: holdfast model alias set \(name) latest "
                        + "\(reference.dropFirst(name.count + 1))")
            }
            for name in found.withoutLatest ?? [] {
                lines.append(
                    "\(name) has no latest version. Choose one with: holdfast model alias set \(name) latest VERSION")
            }
            return lines
        }

        /// Names the models that an imported name hides, and the deleted ones that this cluster does not know.
        private static func warnOfOtherNames(among names: Set<String>, _ found: BucketImport) {
            func model(_ reference: String) -> String { String(reference.prefix { $0 != "@" }) }
            let spellings = Dictionary(grouping: names.sorted()) { $0.lowercased() }
            for name in Set(found.imported.map(model)).sorted() {
                guard let twin = spellings[name.lowercased()]?.first(where: { $0 != name }) else { continue }
                StandardError.text(
                    "WARNING: The imported \(name) differs from \(twin) only in letter case, so readers of one may "
                        + "now get the other. Keep one, and copy the other to a new name.")
            }
            let gone = Set(found.deleted.map(model)).filter { spellings[$0.lowercased()] == nil }
            guard !gone.isEmpty else { return }
            StandardError.text(
                "Note: No version came back of \(gone.sorted().joined(separator: ", ")). A gateway may now fetch a "
                    + "stranger's model of such a name, unless its --upstream-allow leaves the name out.")
        }
    }

    private static func names(_ typed: [String]) throws -> [String] {
        try typed.map { try ModelReference(parsing: $0).description }
    }
}

extension BucketPurge {
    fileprivate func lines(isDone: Bool) -> [String] {
        let going = Set(goingVersions)
        var lines = versions.filter { findings == nil || $0.isChosen }.flatMap { version in
            let goes = going.contains(version)
            let rest = version.staysBecause == nil ? "record" : "shared objects"
            let what = version.bytes > 0 ? Units.bytes(version.bytes) : "no bytes of its own; \(rest)"
            return (goes ? ["\(version.name): \(what) \(isDone ? "deleted" : "would go")."] : [])
                + (version.staysBecause.map { ["\(goes ? "  The rest" : version.name) stays. \($0)"] } ?? [])
                + version.backups.map { "  This breaks it in the backup \($0)." }
        }
        if case let rest = bytes - min(bytes, versions.reduce(0) { $0 + $1.bytes }), rest > 0 {
            lines.append(
                "Without a record: \(Units.bytes(rest)). These are second copies, interrupted uploads, versions whose "
                    + "records are lost, or those of a former owner that ran release 0.2.0.")
        }
        lines.append(
            "\(isDone ? "Deleted" : "Would delete") \(Report.count(objects, "object")), \(Units.bytes(bytes)).")
        if keepsOldVersions == true {
            lines.append(
                "WARNING: The bucket keeps old versions of deleted objects, until you or a lifecycle rule remove them.")
        }
        if heldObjects > 0 {
            lines.append("Another cluster holds \(Report.count(heldObjects, "object")). See: holdfast bucket status")
        }
        return lines
    }
}
