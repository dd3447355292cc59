internal import ArgumentParser
internal import Holdfast

/// `holdfast bucket`: an S3 bucket as the home of the models.
struct BucketCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "bucket",
        abstract: "Keep more models than one disk holds, in an S3 bucket.",
        discussion: "Example:\n  holdfast bucket status",
        subcommands: [SetVerb.self, Status.self, Check.self, Purge.self, Leave.self, TakeOver.self, Import.self])

    /// `bucket set URL`.
    struct SetVerb: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "set",
            abstract: "Move the models to a bucket. The disks become a cache.",
            discussion: """
                The URL names an empty prefix. The credentials are as for 'backup init'. To replace them, run this \
                again. A node evicts nothing from its disk until you give it --cache-bytes. With --key, the URL may \
                name another cluster's bucket, which this one then only reads.

                The command prints the key once. Nobody can read the bucket without it.

                Example:
                  holdfast bucket set s3://models/cluster-1
                """)

        @Argument(help: "s3://BUCKET/PREFIX?endpoint=URL")
        var url: String
        @Option(help: BucketCommand.keyHelp, completion: .file())
        var key: String?
        @Flag(help: "Move even to a location that lacks some of the cluster's objects.")
        var force = false
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        private struct Document: Encodable {
            var url: String
            var key: String?
            var findings: [String]
            var scrubBytesPerMonth: UInt64?
        }

        func run() async throws {
            var location = try BucketCommand.location(url, key: key)
            let newKey = key == nil ? BackupLocation.newKey() : nil
            location.key = location.key ?? newKey
            let setup: BucketSetup
            do {
                setup = try await global.withStore(showing: "bucket set") { [location] store, _ in
                    try await store.setBucket(location, isKeyNew: newKey != nil, force: force)
                }
            } catch let error as HoldfastError where error.details[Store.mayHaveKeyDetail] != nil {
                if let newKey {
                    StandardError.text("The bucket may have been set with this key. Keep it for --key:\n  \(newKey)")
                }
                throw error
            }
            let document = Document(
                url: setup.url, key: setup.hasSentKey ? newKey : nil, findings: setup.findings,
                scrubBytesPerMonth: setup.status?.scrubBytesPerMonth)
            if global.json { return StandardOutput.json(document) }
            Report.print(
                ["The bucket is set."] + (setup.findings + (setup.status?.scrubSentences ?? [])).map { "- " + $0 })
            if let key = document.key {
                Report.print([
                    "", "This is the key. It is printed only now, and nobody can read the bucket without it.", "",
                    "  " + key, "", "Save it in a file, and keep a copy away from the cluster.",
                ])
            } else if key == nil {
                Report.print(["", BackupInit.keptKeyAdvice])
            }
            Report.print(["", "See what the cluster does with it: holdfast bucket status"])
        }
    }

    /// `bucket status`.
    struct Status: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "status",
            abstract: "Show the bucket's size, its backlog, and the state of the caches.",
            discussion: "Example:\n  holdfast bucket status")

        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        private struct Document: Encodable {
            var bucket: BucketStatus?

            func encode(to encoder: any Encoder) throws {
                var object = encoder.singleValueContainer()
                try object.encode(["bucket": bucket])
            }
        }

        func run() async throws {
            let status = try await global.withStore { try await $0.bucketStatus() }
            if global.json { return StandardOutput.json(Document(bucket: status)) }
            Report.print(status?.lines ?? ["The cluster has no bucket, so every node holds everything."])
        }
    }

    /// `bucket check`.
    struct Check: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "check",
            abstract: "Scan for bad objects. This deletes nothing.",
            discussion: """
                The leader also scans the bucket every week. The exit status is 1 if an object is bad.

                Example:
                  holdfast bucket check --all
                """)

        @Flag(help: "Also read every object. Without it, wrong bytes can go unnoticed.")
        var all = false
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        func run() async throws {
            let found = try await global.withStore(showing: "bucket check") { store, _ in
                try await store.checkBucket(readingAll: all)
            }
            if global.json {
                StandardOutput.json(found)
            } else {
                let checked = "\(all ? "Read" : "Listed") \(Report.count(found.objects, "object"))"
                Report.print(
                    [
                        "\(checked).",
                        found.badObjects == 0
                            ? (found.findings?.contains { $0.hasPrefix("WARNING") } == true
                                ? "No object is bad." : "Nothing is wrong.")
                            : "FAILED: Missing, damaged or archived: \(found.badObjects). The leader stores again what a node, "
                                + "the other site or a backup has. See what is left with: holdfast status",
                    ] + (found.findings ?? []))
            }
            if found.badObjects > 0 { throw ExitCode(ExitStatus.failed) }
        }
    }

    /// `bucket leave`.
    struct Leave: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "leave",
            abstract: "Bring all models back to every disk, and stop using the bucket.",
            discussion: """
                The command refuses if the models do not fit on a node's disk. If you interrupt it, the nodes \
                continue. To keep using the bucket instead, run 'bucket set' again. The objects in the bucket are not \
                deleted.

                Example:
                  holdfast bucket leave
                """)

        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        /// How long the command waits for a node that gets no further.
        private static let patience = Duration.seconds(20)

        func run() async throws {
            let (url, wasOwn) = try await global.withStore(showing: "bucket leave") { store, _ in
                let before = try await store.bucketStatus()
                try await store.leaveBucket()
                var (used, since) = ([UInt64?](), ContinuousClock.now)
                while let status = try await store.bucketStatus() {
                    guard status.isLeaving else {
                        throw HoldfastError(.preconditionFailed, "Somebody has set the bucket again, so it stays.")
                    }
                    let now = status.nodes.map(\.cacheBytes)
                    if exchange(&used, with: now) != now { since = .now }
                    if let obstacle = status.obstacles.first, since.duration(to: .now) > Self.patience {
                        throw HoldfastError(
                            .unavailable, "The cluster has not left the bucket yet, and keeps trying. \(obstacle)")
                    }
                    try await Task.sleep(for: .milliseconds(250))
                }
                return (before?.url ?? "", before?.isOwn == true)
            }
            await warnOfBackups()
            if global.json { return StandardOutput.json(["url": url]) }
            Report.print([
                "No node needs the bucket any more, and --cache-bytes no longer counts. The nodes erase its key, so keep your copy.",
                wasOwn
                    ? "The objects are still in \(url). Another cluster or a backup without models may need them. After a restore "
                        + "or a recovery, they may also be the last copy of later versions. Get those with 'holdfast bucket "
                        + "import' before you delete anything."
                    : "The objects in \(url) belong to another cluster, so leave them alone.",
                "The hold of this cluster ends after the grace period. To end it sooner, the bucket's "
                    + "owner can run 'holdfast bucket purge --hold ID'.",
            ])
        }

        /// It has a client of its own, because a question about backups leads a standby's client to the primary.
        private func warnOfBackups() async {
            do {
                let repositories = try await global.withStore { store in
                    try await (store.status().siteRole ?? .primary) == .primary ? store.backupRepositories() : []
                }
                for name in repositories.filter({ !$0.schedule.exclude.isEmpty }).map(\.name) {
                    StandardError.text(
                        "WARNING: The backups in '\(name)' leave models out, and no bucket takes new ones now. To save "
                            + "all models, type: holdfast backup schedule set --repository \(name) --exclude ''")
                }
            } catch {
                StandardError.text(
                    "WARNING: Check that your backups leave no models out: holdfast backup schedule show")
            }
        }
    }

    /// `bucket take-over`.
    struct TakeOver: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "take-over",
            abstract: "Let a restored, recovered or copied cluster write to its bucket.",
            discussion: """
                The command deletes nothing. If the former owner still runs, that cluster only reads the bucket from \
                then on. A restored cluster needs the key and the credentials.

                Example:
                  holdfast bucket take-over --key bucket.key
                """)

        @Option(help: BucketCommand.keyHelp, completion: .file())
        var key: String?
        @Flag(help: "Do not ask. Without a terminal, it never asks.")
        var yes = false
        @OptionGroup(title: "Global options")
        var global: GlobalOptions

        private struct Document: Encodable {
            var url: String
            var wasOwner: Bool?
            var findings: [String]
        }

        private static let change =
            "It stores its new models there. The former owner only reads, and keeps its new models on its disks. "
            + "Nothing is deleted."

        func run() async throws {
            guard let status = try await global.withStore({ try await $0.bucketStatus() }) else {
                throw HoldfastError(.notFound, "The cluster has no bucket, so every node holds everything.")
            }
            let location = try BucketCommand.location(status.url, key: key)
            if !yes, Input.isTerminal {
                StandardError.text("This cluster becomes the owner of \(status.url). \(Self.change)")
                for line in status.holdSentences { StandardError.text(line) }
                guard Input.isConfirmed() else { throw HoldfastError(.preconditionFailed, "Nothing has changed.") }
            }
            let setup = try await global.withStore(showing: "bucket take-over") { store, _ in
                guard try await store.bucketStatus()?.url == status.url else {
                    throw HoldfastError(
                        .preconditionFailed, "The bucket's address has changed meanwhile. Run the command again.")
                }
                return try await store.takeOverBucket(location)
            }
            if global.json {
                return StandardOutput.json(Document(url: setup.url, wasOwner: setup.wasOwner, findings: setup.findings))
            }
            let lines =
                setup.wasOwner == true && !status.isLeaving
                ? [
                    "This cluster was the owner already, so nothing has changed. A silent clone can still become the owner."
                ]
                : ["This cluster owns \(setup.url) now.", Self.change]
            Report.print(lines + setup.findings.map { "- " + $0 })
        }
    }

    static let keyHelp = ArgumentHelp(
        "The key that 'bucket set' has printed, or your own from age-keygen.", valueName: "file")

    static func location(_ url: String, key: String?) throws -> BackupLocation {
        guard url.hasPrefix("s3://") else {
            throw Failure.usage("This is not the address of a bucket. Write s3://BUCKET/PREFIX?endpoint=URL.")
        }
        var options = try RepositoryOptions.parse([])
        options.key = key
        return try options.location(url)
    }
}
